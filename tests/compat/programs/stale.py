"""A program written for release 41407946, with the names that it added. Do not modernize it."""
import asyncio
import contextlib
import time

import quoll
import quoll.aio

REGISTRY, CONFIG = "/quoll/registry/zookeeper", "/config"


def pick(name):
    with quoll.Picker(name, registry=REGISTRY) as picker:
        while True:
            with contextlib.suppress(quoll.NoNode, quoll.NoEndpoint):
                return picker.pick()
            time.sleep(0.01)


def register_and_pick():
    with quoll.register("cart", 8081, root="/old") as cart, \
            quoll.register("order_service", "8080", address="127.0.0.1", root="/old") as orders:
        print("service", cart.service, orders.service, repr(orders.port))
        name = f"{orders.service}.zookeeper"
        print("picked", pick(f"{name}:main"), pick(f"{name}:8080"),
              quoll.resolve(f"{name}:main", registry=REGISTRY)[0].port)


async def with_asyncio():
    async with quoll.aio.Registration("order_service", "8080", root="/old") as orders:
        async with quoll.aio.LiveConfig(CONFIG) as live:
            print("aio", orders.service, live.stale)


register_and_pick()
with quoll.Client() as client:
    client.multi(quoll.op("create", CONFIG), quoll.op("create", f"{CONFIG}/a", b"1"))
    with quoll.LiveConfig(CONFIG) as config:
        print("config", config.stale, config["a"])
        asyncio.run(with_asyncio())
        client.multi(quoll.op("delete", f"{CONFIG}/a"), quoll.op("delete", CONFIG))
        while not config.stale:
            time.sleep(0.01)
        print("config", config.stale, config["a"])
