"""A client's settings: its arguments, and the commands' variables unless the program names the servers."""
from __future__ import annotations

import os
import re
from typing import Any

from ._convert import c_string, milliseconds, struct
from ._library import ffi

_SEPARATORS = ", \t\r\n"
_UNITS_MS = {"": 1, "ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000}


class Default(int):
    """A parameter's default value, which can be told from the same number as an argument."""


def split_identities(variable: str) -> list[str]:
    """As the commands split QUOLL_AUTH: a password may contain commas, and a lone one may end with any character."""
    items = re.split(f",[{_SEPARATORS}]*(?=(?:digest|sasl|kerberos|x509|ip|ensemble):)", variable.lstrip(_SEPARATORS))
    items = [item.rstrip(_SEPARATORS) if len(items) > 1 else item for item in items if item]
    if any(":" not in item and item != "kerberos" for item in items):
        raise ValueError("invalid QUOLL_AUTH: expected SCHEME:CREDENTIALS, such as digest:user:password")
    return items


class Settings:
    """The variables are read once, so that a forked child connects as its parent did."""

    def __init__(self, servers: str | None, auth: str | None, timeout: float, options: dict[str, Any]) -> None:
        if servers and not isinstance(servers, (str, os.PathLike, ffi.CData)):
            raise TypeError(f"invalid argument servers: expected a str such as 'zk1:2181,zk2:2181', not "
                            f"{type(servers).__name__}")
        self._variables = {} if servers else {name: value for name, value in os.environ.items()
                                              if name.startswith("QUOLL_") and value}
        self.servers: str = servers or self._variables.get("QUOLL_ZK") or "127.0.0.1:2181"
        if auth is None:
            self.identities = split_identities(self._variables.get("QUOLL_AUTH", ""))
        else:
            self.identities = [auth] if auth else []
        self.timeout_ms = milliseconds(timeout)
        if isinstance(timeout, Default):
            self.timeout_ms = self._duration_ms("QUOLL_TIMEOUT") or self.timeout_ms
        if "hosts" in options:  # kazoo's name; a KeyError, as for any unknown option
            raise KeyError("unknown option hosts: write servers='HOST:PORT'")
        files = ["tls_ca"] if "tls_cert" in options else ["tls_ca", "tls_cert", "tls_key"]
        self.options: dict[str, Any] = {name: self._variables.get(f"QUOLL_{name.upper()}") for name in files}
        if "session_timeout_ms" not in options:
            self.options["session_timeout_ms"] = self._duration_ms("QUOLL_SESSION_TIMEOUT")
        self.options.update(options)

    def session_key(self) -> object:
        """Equal for settings that can share a session."""
        return self.servers, self.identities, self.timeout_ms, self.options

    def lookup(self, name: str, options: dict[str, Any]) -> tuple[bytes, Any]:
        """The name and the struct quoll_resolve_options for a Service. An option that is None has its default."""
        c_name, options = c_string(name), dict(options)
        service, colon, port = name.partition(":")
        if "QUOLL_NAMESPACE" in self._variables and re.fullmatch(r"(_[^.]+\._[^.]+\.)?[^.]+", service):
            c_name = c_string(f"{service}.{self._variables['QUOLL_NAMESPACE']}{colon}{port}")
        if options.get("outside") and options.get("endpoints") is None:
            options["endpoints"] = False  # the variable would override `outside`
        if options.get("registry") is None:
            options["registry"] = self._registry()
        for switch in "endpoints", "outside":
            options[switch] = self.switch(switch, options.get(switch))
        return c_name, struct("quoll_resolve_options", **options)

    def switch(self, name: str, given: bool | None) -> bool:
        if given is not None:
            return given
        value = self._variables.get(f"QUOLL_{name.upper()}", "false")
        if value.lower() not in ("true", "false"):
            raise ValueError(f"invalid QUOLL_{name.upper()} {value!r}: expected true or false")
        return value.lower() == "true"

    def _registry(self) -> str:
        clusters = self._variables.get("QUOLL_CLUSTER", "").replace(",", " ").split() or ["default"]
        return f"{self._variables.get('QUOLL_REGISTRY_ROOT', '/quoll/registry').rstrip('/')}/{','.join(clusters)}"

    def _duration_ms(self, name: str) -> int:
        value = self._variables.get(name, "0")
        found = re.fullmatch(r"([0-9]+)(ms|s|m|h|)", value.strip())
        if not found or (duration := int(found[1]) * _UNITS_MS[found[2]]) >= 2**31:
            raise ValueError(f"invalid {name} {value!r}: expected a duration such as 500ms, 10s or 5m")
        return duration
