"""A service that registers itself, reads live configuration and calls the Service `cart` of `make run`.

    quoll config put /config/orders greeting=Hello
    gunicorn --preload --workers 2 orders:wsgi
    gunicorn --worker-class gevent --workers 2 orders:wsgi
    uvicorn --workers 2 orders:asgi
    celery --app tasks --broker redis://localhost worker
"""
import asyncio
import os
from typing import Any
from urllib.request import urlopen

import quoll

client = quoll.Client()
config = quoll.LiveConfig("/config/orders", client)
cart = quoll.Picker("_http._tcp.cart.shop", client)
quoll.register("orders", int(os.environ.get("PORT", "8000")), client)


def call_cart(retries: int = 1) -> str:
    endpoint = cart.pick()
    try:
        with urlopen(f"http://{endpoint}/", timeout=float(config.get("timeout", "2"))) as response:
            return str(response.read(), "utf-8")
    except OSError:
        cart.failed(endpoint)
        if retries == 0:
            raise
    return call_cart(retries - 1)


def order() -> str:
    return f"{config['greeting']} from {os.getpid()}: {call_cart()}"


def wsgi(environ: Any, start_response: Any) -> list[bytes]:
    body = order()
    start_response("200 OK", [("Content-Type", "text/plain")])
    return [body.encode()]


async def asgi(scope: Any, receive: Any, send: Any) -> None:
    if scope["type"] == "http":
        body = await asyncio.to_thread(order)  # urlopen blocks; a pick and a read of the configuration do not
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", b"text/plain")]})
        await send({"type": "http.response.body", "body": body.encode()})
