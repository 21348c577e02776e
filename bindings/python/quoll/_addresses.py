"""Where a Service can be reached."""
from typing import Any, NamedTuple

from ._convert import text


class Address(NamedTuple):
    """An address and port of a Service. name is the port's."""

    host: str
    port: int
    name: str
    protocol: str


class Endpoint(NamedTuple):
    """What a Picker returns. It is an address for `socket`, and its str() is HOST:PORT for a URL."""

    host: str
    port: int

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}" if self.port else host


def addresses_of(result: Any) -> list[Address]:
    found = (result.addresses[i] for i in range(result.address_count))
    return [Address(text(a.host), a.port, text(a.port_name), text(a.protocol)) for a in found]
