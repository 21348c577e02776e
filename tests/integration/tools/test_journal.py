"""What systemd's journal receives: a priority before each line that needs one, and otherwise the same text."""
import contextlib
import os
import re
import resource
import signal
import socket
import subprocess

import pytest

from harness.zkserver import WAIT_S, free_port


@contextlib.contextmanager
def service(build_dir, *arguments, stream="{device}:{inode}"):
    """Yields the process, and a function that returns its next line with a given text."""
    ours, theirs = socket.socketpair()
    ours.settimeout(WAIT_S)
    with theirs:
        stat = os.fstat(theirs.fileno())
        env = os.environ | {"JOURNAL_STREAM": stream.format(device=stat.st_dev, inode=stat.st_ino)}
        process = subprocess.Popen([build_dir / "quoll", *arguments], stdin=subprocess.DEVNULL, stdout=theirs,
                                   stderr=theirs, env=env)
    with process, ours, ours.makefile() as lines:
        try:
            yield process, lambda text: next(line for line in lines if text in line)
        finally:
            process.kill()


def dns():
    return "dns", f"--zk=127.0.0.1:{free_port()}", f"--dns-listen=127.0.0.1:{free_port()}", "--http-listen=off"


@pytest.mark.parametrize("flags, start", (([], r"\d{4}-"), (["--log-json"], '{"time"')), ids=("text", "json"))
def test_warnings_and_crashes_have_their_priority(build_dir, flags, start):
    with service(build_dir, *dns(), *flags) as (process, line_with):
        assert re.match("<4>" + start, line_with("ZooKeeper is unreachable"))
        process.send_signal(signal.SIGHUP)
        assert re.match(start, line_with("SIGHUP"))
        resource.prlimit(process.pid, resource.RLIMIT_CORE, (0, 0))
        process.send_signal(signal.SIGABRT)
        assert re.match("<3>" + start, line_with("SIGABRT"))


@pytest.mark.parametrize("stream, prefix", (("{device}:{inode}", "<3>"), ("{device}:{inode}0", ""), ("{device}", ""),
                                            ("1{device}:{inode}", ""), ("{device}:{inode}x", ""), ("", "")))
def test_a_failed_start_has_a_priority_only_in_the_journal(build_dir, stream, prefix):
    with service(build_dir, "dns", "--no-such-flag", stream=stream) as (_, line_with):
        assert line_with("no-such-flag").startswith(prefix + "quoll dns: ")


def test_the_banner_names_the_signal_without_a_terminal(build_dir):
    """Scripts wait for "Ctrl-C stops it", so that text stays."""
    with service(build_dir, *dns()) as (_, line_with):
        assert line_with("stops it") == "SIGTERM or Ctrl-C stops it.\n"
