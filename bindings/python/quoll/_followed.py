"""The base of objects that change only in wait()."""
from __future__ import annotations

import functools
import os
from typing import Any

import quoll

from ._errors import Error
from ._handle import Resource
from ._library import lib
from ._waiting import blocking, slices


class Followed(Resource):
    _lib_wait: Any
    _read_by: int | None = None  # the process that took the last result

    def _take(self, result: Any) -> bool:
        """Raises the result's error, or stores its values. Returns whether they differ from the last ones."""
        raise NotImplementedError

    def _wait_for_first(self) -> None:
        try:
            if not self.wait(quoll.ANSWER_S):
                self._object.check(lib.QUOLL_OPERATION_TIMEOUT)
        except BaseException:
            self.close()
            raise

    def _receive(self, ms: int) -> None:
        self._object.receive(self._lib_wait, ms)

    def _take_news(self) -> bool:
        try:
            result = self._object.news.pop()
        except IndexError:
            return False
        is_reread = self._read_by not in (None, os.getpid())
        self._read_by = os.getpid()
        return self._take(result) or not is_reread

    def wait(self, timeout: float | None = None) -> bool:
        """Waits for a change, at most `timeout` seconds. Returns whether there was one."""
        for ms in slices(timeout):
            pid = os.getpid()
            try:
                blocking(functools.partial(self._receive, ms))
            except Error:
                if pid == os.getpid():  # otherwise this greenlet was forked, and continues in the child
                    raise
            if self._take_news():
                return True
        return False
