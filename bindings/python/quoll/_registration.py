"""Registers this program as an instance of a service."""
from __future__ import annotations

from typing import Any, Mapping

from ._client import Client
from ._convert import struct, text
from ._errors import BadArguments, check
from ._handle import Handle, Resource
from ._library import ffi, lib
from ._log import logger
from ._threads import process_lock


def _number(what: str, argument: str, value: int | str, lowest: int, highest: int) -> int:
    """Takes text too, as it comes from a variable."""
    number = (int(value) if value.strip().isdecimal() else -1) if isinstance(value, str) else value
    if not hasattr(number, "__index__"):
        raise TypeError(f"invalid argument {argument}: expected int or str, not {type(value).__name__}")
    if not lowest <= number <= highest:
        raise BadArguments(lib.QUOLL_BAD_ARGUMENTS, what, f"expected a {argument} from {lowest} to {highest}")
    return number


class Registration(Resource):
    """An instance in Curator's format. It lasts until close() or the program's exit, even without a reference, and
    returns after an outage. The logger "quoll" reports what prevents it. A forked child neither keeps nor removes it.
    A program that a signal kills stays listed until its session expires, so call close() at SIGTERM.

    service: the name to look up, without the namespace. It differs from `name` if that is not a valid Service name.
    """

    def __init__(self, name: str, port: int | str, client: Client | None = None, *, address: str | None = None,
                 root: str | None = None, weight: int | str | None = None,
                 labels: Mapping[str, str] | None = None) -> None:
        port = _number(f"{name}:{port}", "port", port, 1, 65535)
        c_weight = None
        if weight is not None:
            c_weight = ffi.new("int32_t *", _number(f"{name}:{port}: weight {weight!r}", "weight", weight, 0, 10000))
        if not all(isinstance(part, str) for label in (labels or {}).items() for part in label):
            raise TypeError("invalid argument labels: expected keys and values of type str")
        # A NUL would end the text early, whereas the library refuses a space.
        c_texts = [ffi.new("char[]", f"{k}={v}".replace("\0", " ").encode()) for k, v in (labels or {}).items()]

        def opener(client: Client, _inherited: Any, ret: Any) -> Any:
            c_labels = ffi.new("char *[]", [*c_texts, ffi.NULL])
            options = struct("quoll_register_options", name=name, port=port, address=address, root=root,
                             weight=c_weight, labels=c_labels)
            code = lib.quoll_register(client.c, options, ret)
            if code == lib.QUOLL_BAD_ARGUMENTS:
                hint = f"; labels take letters, digits and -_./, up to 1024 bytes; got {labels!r}" if labels else ""
                check(code, f"{name}:{port}", "expected a name without a slash, an address without a port, and an "
                      f"absolute root; got name={name!r}, address={address!r}, root={root!r}{hint}")
            return code

        self.name, self.port = name, port
        # The callback refers to self, so the object is never collected before it is closed.
        super().__init__(Handle(f"{name}:{port}", client, opener, lib.quoll_registration_close), self.close)
        with process_lock():
            self._object._lease.connection.registrations.add(self._object)
        self.service = text(lib.quoll_registration_service(self._handle))
        logger.info("registering: port %d of the Service %s", port, self.service)


def register(name: str, port: int | str, client: Client | None = None, *, address: str | None = None,
             root: str | None = None, weight: int | str | None = None,
             labels: Mapping[str, str] | None = None) -> Registration:
    """Registers this program below ROOT/NAME, in the background. root defaults to /services, and address to the one
    from which this host reaches ZooKeeper's servers. weight is its share of the traffic, relative to the other
    instances: 0 (no new traffic) to 10000, by default 100. labels describe it, such as {"version": "2.4"}."""
    return Registration(name, port, client, address=address, root=root, weight=weight, labels=labels)
