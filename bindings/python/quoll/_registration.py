"""Registers this program as an instance of a service."""
from __future__ import annotations

from typing import Any

from ._client import Client
from ._convert import struct, text
from ._errors import BadArguments, check
from ._handle import Handle, Resource
from ._library import lib
from ._log import logger


def _port_number(name: str, port: int | str) -> int:
    """Takes text too, as it comes from a variable."""
    number = (int(port) if port.strip().isdecimal() else 0) if isinstance(port, str) else port
    if not hasattr(number, "__index__"):
        raise TypeError(f"invalid argument port: expected int or str, not {type(port).__name__}")
    if not 0 < number < 65536:
        raise BadArguments(lib.QUOLL_BAD_ARGUMENTS, f"{name}:{port}", "expected a port from 1 to 65535")
    return number


class Registration(Resource):
    """An instance in Curator's format. It lasts until close() or the program's exit, even without a reference, and
    returns after an outage. The logger "quoll" reports what prevents it. A forked child neither keeps nor removes it.
    A program that a signal kills stays listed until its session expires, so call close() at SIGTERM.

    service: the name to look up, without the namespace. It differs from `name` if that is not a valid Service name.
    """

    def __init__(self, name: str, port: int | str, client: Client | None = None, *, address: str | None = None,
                 root: str | None = None) -> None:
        port = _port_number(name, port)

        def opener(client: Client, _inherited: Any, ret: Any) -> Any:
            options = struct("quoll_register_options", name=name, port=port, address=address, root=root)
            code = lib.quoll_register(client.c, options, ret)
            if code == lib.QUOLL_BAD_ARGUMENTS:
                check(code, f"{name}:{port}", "expected a name without a slash, an address without a port, and an "
                      f"absolute root; got name={name!r}, address={address!r}, root={root!r}")
            return code

        self.name, self.port = name, port
        # The callback refers to self, so the object is never collected before it is closed.
        super().__init__(Handle(f"{name}:{port}", client, opener, lib.quoll_registration_close), self.close)
        self.service = text(lib.quoll_registration_service(self._handle))
        logger.info("registering: port %d of the Service %s", port, self.service)


def register(name: str, port: int | str, client: Client | None = None, *, address: str | None = None,
             root: str | None = None) -> Registration:
    """Registers this program below ROOT/NAME, in the background. root defaults to /services, and address to the local
    address of the connection to ZooKeeper."""
    return Registration(name, port, client, address=address, root=root)
