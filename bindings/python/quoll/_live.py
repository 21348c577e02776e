"""The base of objects that are always current, also in a forked child."""
from __future__ import annotations

import atexit
import contextlib
import functools
import os
import time
import weakref

import quoll

from ._errors import Error
from ._handle import Handle, Resource
from ._library import lib
from ._log import warn
from ._threads import native_sleep, per_process, process_lock, start_thread
from ._waiting import blocking, for_waits, slices

_FRESH_WITHIN_S = 1  # how long a child waits for ZooKeeper before it uses what it has inherited
_IDLE_CHILD_S = 1  # by then, a child has called exec() or closed the file descriptors that it does not know
_handles: weakref.WeakSet[Handle] = weakref.WeakSet()


class Live(Resource):
    """Subclasses call _resume() before a read unless _pid is this process."""

    def __init__(self, handle: Handle, harmless: tuple[int, ...] = (), hint: str | None = None) -> None:
        super().__init__(handle)
        self._pid = os.getpid()
        self._fresh_by = per_process(lambda: time.monotonic() + _FRESH_WITHIN_S)
        try:
            if (code := self._wait_until_read(quoll.ANSWER_S)) not in harmless:
                handle.check(code, hint)
        except BaseException:
            self.close()
            raise
        _handles.add(handle)

    def close(self) -> None:
        """Any thread or signal handler may call it, also repeatedly."""
        if self._object.using._is_owned():  # a handler has interrupted a read, which must return first
            self._object.closed = True
            for_waits().submit(self._closer)
        else:
            super().close()

    def _wait_once(self, ms: int) -> int:
        """QUOLL_OPERATION_TIMEOUT until this process has read the object from ZooKeeper."""
        raise NotImplementedError

    def _wait_until_read(self, timeout: float) -> int:
        for ms in slices(timeout):
            if (code := blocking(functools.partial(self._wait_once, ms))) != lib.QUOLL_OPERATION_TIMEOUT:
                break
        return code

    def _resume(self) -> None:
        self._object.reopen_after_fork()
        if self._wait_until_read(self._fresh_by() - time.monotonic()) == lib.QUOLL_OPERATION_TIMEOUT:
            warn(f"no response from ZooKeeper after fork(): {self._what} keeps the parent's last state meanwhile")
        self._pid = os.getpid()


def _follow_in_child() -> None:
    """An idle worker follows too, or an outage would leave it with the state of its start."""
    handles = [handle for handle in _handles if not handle.closed]

    def reopen() -> None:
        native_sleep(_IDLE_CHILD_S)
        with process_lock():
            while handles:
                with contextlib.suppress(Error, ValueError):  # the first use raises it again
                    handles.pop().reopen_after_fork()

    def cancel() -> None:
        with process_lock():
            handles.clear()

    if handles:
        atexit.register(cancel)
        start_thread(reopen)


os.register_at_fork(after_in_child=_follow_in_child)
