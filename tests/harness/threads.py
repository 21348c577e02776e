"""Lists the threads of a child process, and stops one of them while the others run."""
import collections
import contextlib
import ctypes
import os
import pathlib
import time

PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207
WAIT_ALL = 0x40000000  # __WALL: threads too

libc = ctypes.CDLL(None, use_errno=True)
libc.ptrace.argtypes = [ctypes.c_long] * 4


def threads_of(pid):
    """Thread IDs by name. The first thread is "main"; the second of those that share a name is NAME.2, and so on."""
    threads, seen = {"main": pid}, collections.Counter()
    for tid in sorted(int(entry) for entry in os.listdir(f"/proc/{pid}/task") if int(entry) != pid):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            name = pathlib.Path(f"/proc/{pid}/task/{tid}/comm").read_text().strip()
            seen[name] += 1
            threads[name if seen[name] == 1 else f"{name}.{seen[name]}"] = tid
    return threads


def read_threads(pid, file):
    """That file of each thread in /proc. Threads come and go: each report has its own."""
    texts = []
    for tid in os.listdir(f"/proc/{pid}/task"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            texts.append(pathlib.Path(f"/proc/{pid}/task/{tid}/{file}").read_text())
    return texts


def await_output(process):
    """Quoll's output thread writes a log line after the fact. Waits for up to 5 s until that thread sleeps."""
    if process is None or process.returncode is not None:
        return
    deadline = time.monotonic() + 5
    with contextlib.suppress(FileNotFoundError, ProcessLookupError, KeyError):
        stat = pathlib.Path(f"/proc/{process.pid}/task/{threads_of(process.pid)['quoll-output']}/stat")
        while stat.read_text().split()[2] in "RD" and time.monotonic() < deadline:
            time.sleep(0.002)


def ptrace(request, tid):
    if libc.ptrace(request, tid, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), f"ptrace of thread {tid}: {os.strerror(ctypes.get_errno())}")


@contextlib.contextmanager
def stopped(tid):
    """Must be entered and left by the same thread. Raises PermissionError where ptrace is not allowed."""
    ptrace(PTRACE_SEIZE, tid)
    ptrace(PTRACE_INTERRUPT, tid)
    os.waitpid(tid, WAIT_ALL)
    try:
        yield
    finally:
        try:
            ptrace(PTRACE_DETACH, tid)
        except ProcessLookupError:
            # The process has exited. Its parent cannot reap it before the tracer has reaped this thread.
            if f"Tgid:\t{tid}\n" not in pathlib.Path(f"/proc/{tid}/status").read_text():
                os.waitpid(tid, WAIT_ALL)
