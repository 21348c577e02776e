"""For the tests of the console's views."""
from __future__ import annotations

from typing import Any

from harness.console import Console, UpWithConsole


def ask(console: Console | UpWithConsole, url: str, status: int = 200, method: str = "GET", body: Any = None) -> Any:
    """The JSON of a response that must have this status; None if it has no body."""
    response = console.api.request(method, url, body)
    assert response.status == status, response.body
    return response.json if response.body else None
