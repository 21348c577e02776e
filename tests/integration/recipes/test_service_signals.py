"""elect, member, config run and config render treat COMMAND as docker stop and systemd do."""
import os
import signal
import subprocess
import sys
import threading
import time

import pytest
from kazoo.security import make_acl

from harness.gate import Gate
from harness.locking import QuollLock
from harness.processes import Terminal, lives
from harness.wrapped import Wrappers
from harness.zkserver import eventually

each_wrapper = pytest.mark.parametrize("kind", Wrappers.KINDS)

# Prints the signals that it gets. Its worker dies of any signal, and otherwise exits after a line of input.
MASTER = (sys.executable, "-Suc", """if True:
    import os, signal
    if os.fork() == 0:
        os.read(0, 1)
        os._exit(0)
    signals = {signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGCHLD}
    signal.pthread_sigmask(signal.SIG_BLOCK, signals)
    print("ready")
    while (number := signal.sigwait(signals)) != signal.SIGCHLD:
        print(number.name)
    print("worker", os.wait()[1])
""")
SHELL = ("sh", "-c", '"$@"; true', "sh")


@pytest.fixture(name="wrappers")
def fixture_wrappers(build_dir, server, tmp_path):
    with Wrappers(build_dir, server.address, tmp_path) as wrappers:
        yield wrappers


def send(p, number):
    p.process.send_signal(number)
    assert p.line() == number.name


def finish_work(p):
    print(file=p.process.stdin, flush=True)
    assert p.line() == "worker 0"


@each_wrapper
@pytest.mark.parametrize("shells", (0, 2))
def test_stop_spares_the_workers(wrappers, kind, shells):
    p = wrappers.start(kind, "--stop-timeout", "5m", "--", *SHELL * shells, *MASTER)
    assert p.line() == "ready"
    send(p, signal.SIGTERM)
    finish_work(p)
    assert p.wait() == (143 if shells else 0)


@each_wrapper
@pytest.mark.parametrize("shells", (0, 2))
def test_reload_starts_no_deadline(wrappers, kind, shells):
    p = wrappers.start(kind, "--stop-timeout", "0", "--", *SHELL * shells, *MASTER)
    assert p.line() == "ready"
    for _ in range(3):
        send(p, signal.SIGHUP)
    finish_work(p)


@pytest.mark.parametrize("shell", ("sh", "bash"))
@pytest.mark.parametrize("name", ("TERM", "INT", "HUP"))
@pytest.mark.parametrize("depth", (1, 2))
def test_signal_reaches_the_service_of_a_script_that_traps_it(wrappers, shell, name, depth):
    script = (shell, "-c", f"trap '/bin/echo cleanup; exit 7' {name}; \"$@\"; true", shell)
    p = wrappers.start("run", "--stop-timeout", "30s", "--", *script * depth, *MASTER)
    assert p.line() == "ready"
    send(p, signal.Signals["SIG" + name])
    finish_work(p)
    assert p.wait() == 7 and p.process.stdout.read() == "cleanup\n" * depth


@pytest.mark.parametrize("name", ("SIGINT", "SIGQUIT"))
@pytest.mark.parametrize("launcher", [
    ("bash", *SHELL[1:]),
    (sys.executable, "-Sc", "import os, shlex, sys; os.system('exec ' + shlex.join(sys.argv[1:]))"),
], ids=("bash", "system"))
def test_signal_reaches_the_service_of_a_launcher_that_ignores_it(wrappers, launcher, name):
    p = wrappers.start("elect", "--stop-timeout", "30s", "--", *launcher, *MASTER)
    assert p.line() == "ready"
    send(p, signal.Signals[name])
    finish_work(p)


def test_service_gets_no_second_sigterm_when_its_script_exits(wrappers):
    script = """exec 3<&0; trap 'read line <go; exit' TERM; (sleep 600 & echo $!); "$@" <&3 & wait"""
    os.mkfifo(wrappers.directory / "go")
    p = wrappers.start("run", "--stop-timeout", "30s", "--", "sh", "-c", script, "sh", *MASTER)
    orphan = int(p.line())
    assert p.line() == "ready"
    send(p, signal.SIGTERM)
    (wrappers.directory / "go").write_text("\n")
    eventually(lambda: not lives(orphan), what="the end of the other processes")
    finish_work(p)


@pytest.mark.parametrize("splay", ("0", "100ms"))
@pytest.mark.parametrize("kind, action, name", [("run", "restart", "SIGTERM"), ("render", "signal:HUP", "SIGHUP")])
def test_change_spares_the_workers(wrappers, kind, action, name, splay):
    p = wrappers.start(kind, "--on-change", action, "--splay", splay, "--", *MASTER)
    assert p.line() == "ready"
    wrappers.change()
    assert p.line() == name
    finish_work(p)
    assert p.line() == ("ready" if action == "restart" else "")


def test_splay_delays_a_restart_but_not_a_stop(wrappers):
    p = wrappers.start("render", "--splay", "500h", "--", *MASTER)
    assert p.line() == "ready"
    for _ in range(2):
        value = wrappers.change()
        eventually(lambda: wrappers.rendered.read_text() == value, what="the new file")
    send(p, signal.SIGHUP)
    send(p, signal.SIGTERM)
    finish_work(p)
    assert p.wait() == 0


@each_wrapper
def test_stop_timeout_kills_every_process(wrappers, kind):
    p = wrappers.start(kind, "--stop-timeout", "50ms", "--", *MASTER)
    assert p.line() == "ready"
    p.process.terminate()
    assert p.wait() == 137
    assert "raise --stop-timeout" in p.process.stderr.read()


@each_wrapper
@pytest.mark.parametrize("trap, timeout", [("", "5m"), ("trap '' TERM;", "50ms")])
def test_failure_ends_the_other_processes(wrappers, kind, trap, timeout):
    p = wrappers.start(kind, "--stop-timeout", timeout, "--", "sh", "-c", f"{trap} sleep 600 & echo $!; exit 3")
    assert p.wait() == 3
    assert not lives(int(p.line()))


def test_success_waits_for_the_other_processes(wrappers, zk):
    p = wrappers.start("member", "--stop-timeout", "0", "--", "sh", "-c", "exec 3<&0; cat <&3 &")
    assert "status 0; waiting for the processes" in p.process.stderr.readline()
    print("alive", file=p.process.stdin, flush=True)
    assert p.line() == "alive" and zk.get_children(wrappers.path)
    assert p.end() == 0


def test_clean_stop_ends_the_other_processes(wrappers):
    p = wrappers.start("run", "--stop-timeout", "5m", "--", "sh", "-c", "sleep 600 & trap 'exit 0' TERM; echo $!; wait")
    other = int(p.line())
    p.process.terminate()
    assert p.wait() == 0 and not lives(other)


def test_ctrl_c_reaches_the_child_of_a_shell_that_writes_to_a_pipe(wrappers, build_dir, server):
    terminal = Terminal()
    wrappers.callback(os.close, terminal.ours)
    wrappers.callback(os.close, terminal.theirs)
    options = terminal.options(stdout=subprocess.PIPE)
    take_terminal = options.pop("preexec_fn")
    p = QuollLock(build_dir, server.address, wrappers.path, "--stop-timeout", "5m", "--", "sh", "-c",
                  'trap : INT; "$@"; exit 7', "sh", sys.executable, "-Suc",
                  "import signal; signal.signal(2, signal.SIG_DFL); print('ready'); signal.pause()",
                  verb="member", **options,
                  preexec_fn=lambda: (take_terminal(), signal.signal(signal.SIGINT, signal.SIG_DFL)))
    wrappers.callback(p.close)
    assert p.line() == "ready"
    terminal.type("\x03")
    assert p.wait() == 7


def test_member_leaves_while_its_service_drains(wrappers, zk):
    p = wrappers.start("member", "--stop-timeout", "5m", "--", *MASTER)
    assert p.line() == "ready"
    send(p, signal.SIGTERM)
    eventually(lambda: not zk.get_children(wrappers.path), what="an empty group")
    finish_work(p)


@pytest.mark.parametrize("flags, seconds", [(("--port", "80", "--check", "true"), 6),
                                            (("--stop-delay", "1500ms"), 1.5)], ids=["default", "flag"])
def test_member_gives_readers_time_before_it_stops_its_service(wrappers, zk, flags, seconds):
    p = wrappers.start("member", *flags, "--", *MASTER)
    assert p.line() == "ready"
    eventually(lambda: zk.get_children(wrappers.path), what="the member")
    start = time.monotonic()
    send(p, signal.SIGTERM)
    assert time.monotonic() - start > seconds - 0.05 and not zk.get_children(wrappers.path)
    finish_work(p)


def test_late_confirmation_does_not_start_the_stop_delay_again(wrappers, server):
    """A supervisor's timeout is planned for the delay and one second."""
    gate = Gate(server.port)
    wrappers.callback(gate.close)
    p = wrappers.start("member", "--zk", gate.address, "--timeout", "30s", "--stop-delay", "4s", "--", *MASTER)
    assert p.line() == "ready"
    gate.shut()
    start, late = time.monotonic(), threading.Timer(4, gate.open)
    late.start()
    send(p, signal.SIGTERM)
    assert time.monotonic() - start < 8
    finish_work(p)


def test_second_signal_ends_the_stop_delay(wrappers, zk):
    p = wrappers.start("member", "--stop-delay", "1h", "--stop-timeout", "5m", "--", *MASTER)
    assert p.line() == "ready"
    p.process.terminate()
    eventually(lambda: not zk.get_children(wrappers.path), what="an empty group")
    p.process.send_signal(signal.SIGINT)
    assert {p.line(), p.line()} == {"SIGTERM", "SIGINT"}
    finish_work(p)


def test_member_that_was_never_listed_has_no_stop_delay(wrappers):
    p = wrappers.start("member", "--stop-delay", "1h", "--check", "false", "--", "sh", "-c", "echo ready; exec cat")
    assert p.line() == "ready"
    p.process.terminate()
    assert p.wait() == 143


def test_start_first_runs_the_service_without_zookeeper_and_registers_later(wrappers, server, zk):
    gate = Gate(server.port)
    wrappers.callback(gate.close)
    gate.shut()
    flags = ("--zk", gate.address, "--timeout", "2s", "--port", str(server.port))
    p = wrappers.start("member", *flags, "--start-first", "--", "sh", "-c", "echo ready; cat; exit 3")
    assert p.line() == "ready"
    assert wrappers.start("member", *flags, "--", "true").wait() == 124
    gate.open()
    eventually(lambda: zk.get_children(wrappers.path), what="the registration")
    assert p.end() == 3


def test_start_first_logs_a_refusal_and_keeps_the_service(wrappers, zk):
    zk.create(wrappers.path, makepath=True)
    zk.set_acls(wrappers.path, [make_acl("world", "anyone", read=True, admin=True)])
    p = wrappers.start("member", "--start-first", "--", "cat")
    assert any("cannot join the group" in line for line in p.process.stderr)
    zk.set_acls(wrappers.path, [make_acl("world", "anyone", all=True)])
    eventually(lambda: zk.get_children(wrappers.path), what="the member")
    assert p.end() == 0


@pytest.mark.parametrize("kind", ("member", "run", "render"))
def test_unregistered_service_outlives_a_killed_wrapper(wrappers, kind):
    p = wrappers.start(kind, "--stop-timeout", "0", "--", "sh", "-c", "echo ready; exec cat")
    assert p.line() == "ready"
    p.process.kill()
    p.process.wait()
    for _ in range(100):  # round trips, so that the guard has its turn
        print("alive", file=p.process.stdin, flush=True)
        assert p.line() == "alive"


def test_registered_service_of_a_killed_wrapper_gets_sigterm(wrappers):
    p = wrappers.start("member", "--port", "80", "--stop-timeout", "5m", "--", *MASTER)
    assert p.line() == "ready"
    os.killpg(p.process.pid, signal.SIGKILL)
    assert p.line() == "SIGTERM"
    finish_work(p)


def test_registered_service_of_a_killed_wrapper_is_killed_after_the_stop_timeout(wrappers):
    p = wrappers.start("member", "--port", "80", "--stop-timeout", "50ms", "--",
                       "sh", "-c", "trap '' TERM; sleep 600 & echo $!; wait")
    worker = int(p.line())
    p.process.kill()
    eventually(lambda: not lives(worker), what="the end of the service")


def test_member_leaves_as_soon_as_its_service_fails(wrappers, zk):
    p = wrappers.start("member", "--stop-timeout", "5m", "--", "sh", "-c", "trap '' TERM; sleep 600 & echo $!; exit 3")
    other = int(p.line())
    eventually(lambda: not zk.get_children(wrappers.path), what="an empty group")
    os.kill(other, signal.SIGKILL)
    assert p.wait() == 3


def test_member_stops_its_service_without_zookeeper(wrappers, server):
    gate = Gate(server.port)
    wrappers.callback(gate.close)
    p = wrappers.start("member", "--zk", gate.address, "--", *MASTER)
    assert p.line() == "ready"
    gate.shut()
    send(p, signal.SIGTERM)
    gate.open()
    finish_work(p)


def test_standby_survives_a_reload_and_takes_over_despite_the_stop_timeout(wrappers, zk):
    leader = wrappers.start("elect", "--stop-timeout", "5m", "--",
                            "sh", "-c", "trap '' TERM; sleep 600 & echo $!; wait")
    worker, nodes = int(leader.line()), zk.get_children(wrappers.path)
    standby = wrappers.start("elect", "--", *MASTER)
    eventually(lambda: len(zk.get_children(wrappers.path)) > len(nodes), what="the standby")
    standby.process.send_signal(signal.SIGHUP)
    zk.delete(f"{wrappers.path}/{nodes[0]}")
    assert standby.line() == "ready" and not lives(worker)
    leader.process.terminate()
    assert leader.wait() == 143


def test_leader_that_is_cut_off_during_a_long_stop_ends_every_process_in_time(wrappers, build_dir, server):
    gate = Gate(server.port)
    wrappers.callback(gate.close)
    inner = (build_dir / "quoll", "config", "run", wrappers.config, "--splay", "1h", "--stop-timeout", "1h")
    leader = wrappers.start("elect", "--zk", gate.address, "--session-timeout", "8s", "--stop-timeout", "1h", "--",
                            *inner, "--", "sh", "-c", "trap '' TERM; sleep 600 & echo $!; wait")
    worker = int(leader.line())
    standby = wrappers.start("elect", "--", *MASTER)
    wrappers.change()
    leader.process.terminate()
    gate.shut()
    assert standby.line() == "ready" and not lives(worker)
    gate.open()
    assert leader.wait() == 123
