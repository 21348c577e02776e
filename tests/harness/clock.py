"""A clock that stands still until the test moves it, so that a timeout is checked to the millisecond without a wait."""
import ctypes
import mmap
import select
import time

from harness.paths import preloadable
from harness.zkserver import eventually


class Shared(ctypes.Structure):
    """struct manual_clock of drivers/manual_clock.c."""
    _fields_ = [(name, ctypes.c_int64) for name in ("now_ms", "ping", "pong")]


def is_readable(sock):
    """Whether bytes or the end of the connection have arrived."""
    return bool(select.select([sock], [], [], 0)[0])


class ManualClock:
    """The monotonic clock of the one process that is started with `env`. Its main thread must run an event loop."""

    def __init__(self, build_dir, directory):
        library, file = build_dir / "tests/drivers/manual_clock.so", directory / "clock"
        assert library.exists(), f"{library} is missing: build the target 'drivers'"
        file.write_bytes(bytes(ctypes.sizeof(Shared)))
        with open(file, "r+b") as opened:
            self.shared = Shared.from_buffer(mmap.mmap(opened.fileno(), 0))
        # A day ahead of the kernel, which would otherwise end each wait for an absolute time at once.
        self.shared.now_ms = int(time.monotonic() + 86400) * 1000
        self.env = {"LD_PRELOAD": preloadable(library), "MANUAL_CLOCK": str(file),
                    "ASAN_OPTIONS": "verify_asan_link_order=0"}

    def settle(self):
        """Waits until the main thread has handled its input and its due timers."""
        self.shared.ping += 1
        eventually(lambda: self.shared.pong == self.shared.ping, what="an idle event loop")

    def jump(self, ms):
        self.shared.now_ms += ms

    def advance(self, ms, step_ms=None):
        """A periodic timer needs steps of its period, because it fires only once in each step."""
        self.settle()
        while ms > 0:
            step = min(ms, step_ms or ms)
            self.jump(step)
            self.settle()
            ms -= step

    def run_until(self, condition, what="condition"):
        """For a start or a stop that needs some timers. The clock runs slower than the real one."""
        return eventually(lambda: self.jump(5) or condition(), what=what)

    def expect_after(self, ms, happened, step_ms=None, slack_ms=0):
        """`happened()` must be false one millisecond before that time, and become true by `slack_ms` after it."""
        self.advance(ms - 1, step_ms)
        assert not happened(), f"it happened before {ms} ms"
        self.jump(1 + slack_ms)
        eventually(happened, what=f"the event that is due after {ms} ms")
