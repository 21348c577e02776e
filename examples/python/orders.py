"""A service that reads live configuration and calls the Service `cart` of `make run`.

    quoll config put /config/orders greeting=Hello

`quoll member` registers it for as long as it takes requests. Run it in this folder:

    quoll member /services/orders --port 8000 --start-first --check ./healthy -- gunicorn --preload --workers 2 -b :8000 orders:wsgi

docs/library.md has the commands for uvicorn and uWSGI.
"""  # noqa: E501
import asyncio
import os
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.request import urlopen

import quoll

client = quoll.Client()
config = quoll.LiveConfig("/config/orders", client)
cart = quoll.Picker("_http._tcp.cart.shop", client)


def call_cart(retries: int = 1) -> str:
    endpoint = cart.pick()
    try:
        with urlopen(f"http://{endpoint}/", timeout=float(config.get("timeout", "2"))) as response:
            return str(response.read(), "utf-8")
    except HTTPError:
        raise  # a response, such as 404: the endpoint works
    except (OSError, HTTPException):
        cart.failed(endpoint)
        if retries == 0:
            raise
    return call_cart(retries - 1)


def order() -> str:
    return f"{config.get('greeting', 'Hello')} from {os.getpid()}: {call_cart()}"


def respond(path: str) -> bytes:
    # The health check does not call cart, whose failure would otherwise unregister every instance.
    return b"ok" if path == "/health" else order().encode()


def wsgi(environ: Any, start_response: Any) -> list[bytes]:
    body = respond(environ["PATH_INFO"])
    start_response("200 OK", [("Content-Type", "text/plain"), ("Content-Length", str(len(body)))])
    return [body]


async def asgi(scope: Any, receive: Any, send: Any) -> None:
    if scope["type"] == "http":
        body = await asyncio.to_thread(respond, scope["path"])  # urlopen blocks; pick() and config do not
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", b"text/plain")]})
        await send({"type": "http.response.body", "body": body})
