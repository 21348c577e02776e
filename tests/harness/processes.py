"""Inspects processes, and runs them on a terminal."""
import fcntl
import os
import select
import termios

from harness.zkserver import WAIT_S


def state_of(pid):
    """A letter as ps(1) has it: T is stopped. X: it is gone."""
    try:
        with open(f"/proc/{pid}/stat", encoding="ascii") as f:
            return f.read().rpartition(")")[2].split()[0]
    except (FileNotFoundError, ProcessLookupError):
        return "X"


def lives(pid):
    """Neither gone nor a zombie."""
    return state_of(pid) not in "ZX"


def children_of(pid):
    with open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as f:
        return [int(x) for x in f.read().split()]


def group_lives(group):
    try:
        os.killpg(group, 0)
        return True
    except ProcessLookupError:
        return False


LISTENER = """
import os, signal, sys
def on_int(*_):
    os.write(1, b'INT' + os.linesep.encode())
signal.signal(signal.SIGINT, on_int)
# Python handles a signal that comes just before read() only when that returns: so it is interrupted now and then.
signal.signal(signal.SIGALRM, lambda *_: None)
signal.setitimer(signal.ITIMER_REAL, 0.1, 0.1)
print('started', flush=True)
for line in sys.stdin:
    print('read ' + line, end='', flush=True)
signal.setitimer(signal.ITIMER_REAL, 0)
"""


class Terminal:
    """A pseudo-terminal; the program that is started there leads its session, as a shell would."""

    def __init__(self):
        self.ours, self.theirs = os.openpty()
        self.shown = b""

    def options(self, **other):
        def take():
            fcntl.ioctl(self.theirs, termios.TIOCSCTTY, 0)
        return {"stdin": self.theirs, "stdout": self.theirs, "start_new_session": True, "preexec_fn": take} | other

    def type(self, text):
        os.write(self.ours, text.encode())

    def until(self, text):
        """What was shown before it."""
        while text.encode() not in self.shown:
            assert select.select([self.ours], [], [], WAIT_S)[0], f"no {text!r} on the terminal, but {self.shown!r}"
            self.shown += os.read(self.ours, 4096)
        before, self.shown = self.shown.split(text.encode(), 1)
        return before.decode()

    def foreground(self):
        return os.tcgetpgrp(self.ours)
