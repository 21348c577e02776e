"""Registers this program as an instance of a service."""
from __future__ import annotations

from typing import Any

from ._client import Client
from ._convert import struct
from ._handle import Handle, Resource
from ._library import lib


class Registration(Resource):
    """An instance in Curator's format. It lasts until close() or the program's exit, even without a reference, and
    returns after an outage. The logger "quoll" reports what prevents it. A forked child neither keeps nor removes it.
    """

    def __init__(self, name: str, port: int, client: Client | None = None, *, address: str | None = None,
                 root: str | None = None) -> None:
        def opener(client: Client, _inherited: Any, ret: Any) -> Any:
            options = struct("quoll_register_options", name=name, port=port, address=address, root=root)
            return lib.quoll_register(client.c, options, ret)

        self.name, self.port = name, port
        # The callback refers to self, so the object is never collected before it is closed.
        super().__init__(Handle(f"{name}:{port}", client, opener, lib.quoll_registration_close), self.close)


def register(name: str, port: int, client: Client | None = None, *, address: str | None = None,
             root: str | None = None) -> Registration:
    """Registers this program below ROOT/NAME, in the background. root defaults to /services, and address to the local
    address of the connection to ZooKeeper."""
    return Registration(name, port, client, address=address, root=root)
