"""A program written for release 4d1cf76e, with the names that it added. Do not modernize it."""
import asyncio
import contextlib
import time

import quoll
import quoll.aio

NAME, REGISTRY, CONFIG = "_main._tcp.cart.zookeeper", "/quoll/registry/zookeeper", "/config"


def await_endpoints(picker, count):
    while True:
        with contextlib.suppress(quoll.NoNode, quoll.NoEndpoint):
            if len({picker.pick(), picker.pick()}) == count:
                return
        time.sleep(0.01)


def blocking():
    with quoll.register("cart", 8080, address="192.0.2.1", root="/old"), quoll.Registration("cart", 8081, root="/old"):
        with quoll.Picker(NAME, registry=REGISTRY) as picker:
            await_endpoints(picker, 2)
            picker.failed(quoll.Endpoint("192.0.2.1", 8080))
            print("picked", picker.pick(), picker.pick().host, picker.pick().port)
    with quoll.Client() as client:
        client.create(CONFIG)
        with quoll.Config(CONFIG, client) as config:
            config.put({"a": "1", "b": "2"})
        with quoll.LiveConfig(CONFIG, client) as live:
            print("config", live["a"], live.get("none", "default"), len(live), sorted(live.snapshot().items()))


async def with_asyncio():
    async with quoll.aio.Client() as client:
        await client.create("/old-aio", b"1")
        await client.set("/old-aio", b"2", version=0)
        value, stat = await client.get("/old-aio")
        print("znode", value, stat.version, await client.children("/old-aio"))
        await client.delete("/old-aio")
        async with quoll.aio.Lock("/lock", client) as lock:
            print("lock", lock.valid_ms > 0, await client.exists(lock.node) is not None)
        async with quoll.aio.Group("/group", "me", b"here", client=client) as group:
            async for members in group:
                if members:
                    print("group", members)
                    break
        async with quoll.aio.Config(CONFIG, client) as config:
            await config.put({"b": None})
        async with quoll.aio.LiveConfig(CONFIG, client) as live:
            print("config", live.snapshot())
        async with quoll.aio.Registration("pay", 9000, client, address="2001:db8::1", root="/old"):
            name = "_main._tcp.pay.zookeeper"
            async with quoll.aio.Service(name, client, registry=REGISTRY) as service:
                async for addresses in service:
                    if addresses:
                        break
            async with quoll.aio.Picker(name, client, registry=REGISTRY) as picker:
                print("picked", picker.pick(), (await quoll.aio.resolve(name, registry=REGISTRY))[0].port)


blocking()
asyncio.run(with_asyncio())
