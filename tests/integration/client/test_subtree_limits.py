"""The commands for subtrees with large trees, bad files, terminals and secured servers."""
import contextlib
import os
import resource
import subprocess

import pytest

from harness.either import either_server
from harness.pki import Pki
from harness.quollens import QuollMember
from harness.subtrees import fill, objects
from harness.subtrees import fixture_cli, fixture_top  # noqa: F401
from harness.zkserver import WAIT_S, free_port

HEADER = '{"format":"quoll-export","version":1,"root":"/r","acls":true}\n'


def capped(megabytes):
    return lambda: resource.setrlimit(resource.RLIMIT_DATA, (megabytes << 20,) * 2)


@pytest.mark.no_tsan("the sanitizer exceeds any limit on memory")
def test_memory_does_not_grow_with_the_data(cli, zk, top):
    for i in range(80):
        zk.create(f"{top}/{i}", b"x" * 1_000_000)
    assert cli.start("export", top, stdout=subprocess.DEVNULL, preexec_fn=capped(64)).wait(WAIT_S) == 0
    cli("rm", "-r", top)


def test_a_walk_ends_when_its_reader_leaves(cli, server, zk, top):
    fill(zk, top, [f"{i:040}" for i in range(20_000)])
    before = int(server.mntr()["zk_packets_received"])
    with cli.start("ls", "-R", top, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as walk:
        assert walk.stdout.readline() == f"{top}\n".encode()
        walk.stdout.close()
        assert walk.stderr.read() == b""
    assert int(server.mntr()["zk_packets_received"]) - before < 10_000


@pytest.mark.no_tsan("the sanitizer exceeds any limit on memory")
@pytest.mark.parametrize("text, message", [
    (HEADER + "x" * (33 << 20), ":2: too large"), (HEADER + "[" + "0," * (8 << 20), ":2: more than 2000 JSON values"),
    (None, "/dev/zero:1: not UTF-8")], ids=("line", "values", "endless"))
def test_an_oversized_file_is_refused_in_little_memory(cli, tmp_path, text, message):
    file = tmp_path / "file"
    file.write_text(text or "")
    run = cli.start("import", file if text else "/dev/zero", stderr=subprocess.PIPE, text=True, preexec_fn=capped(128))
    assert message in run.communicate(timeout=WAIT_S)[1] and run.returncode == 2


@pytest.mark.no_tsan("the sanitizer exceeds any limit on memory")
@pytest.mark.parametrize("line_mb, megabytes, message", [
    (15, 12, "not enough memory"), (7, 16, "not enough memory"), (7, 28, "not enough memory"),
    (31, 256, "jute.maxbuffer")], ids=("reading", "decoding", "parsing", "enough"))
def test_a_long_line_ends_with_its_cause_under_any_memory_limit(cli, tmp_path, line_mb, megabytes, message):
    file = tmp_path / "file"
    data = "x" * (line_mb << 20)
    file.write_text(HEADER + '{"path":"/r","data":"' + data + '","acl":["world:anyone:r"]}\n{"end":true}\n')
    run = cli.start("import", file, stderr=subprocess.PIPE, text=True, preexec_fn=capped(megabytes))
    assert message in run.communicate(timeout=WAIT_S)[1] and run.returncode == 1


def test_a_server_without_acl_checks_and_with_small_requests(cli, build_dir):
    with either_server(build_dir, "quoll", skipACL="yes", **{"jute.maxbuffer": 8000}) as other:
        cli.env["QUOLL_ZK"] = other.address
        cli("create", "/a", "x" * 5000, "--acl", "world:anyone:r")
        cli("create", "/a/b", "x" * 5000)
        assert "jute.maxbuffer" in cli("mv", "/a", "/b", status=1).stderr
        cli("cp", "-r", "/a", "/b")
        cli("acl", "set", "-R", "/b", "world:anyone:ra")
        cli("rm", "-r", "/a")
        cli("import", "-", stdin=HEADER + '{"path":"/r","data":"","acl":["world:anyone:r"]}\n'
            '{"path":"/r/n-0000000500","data":"","acl":["world:anyone:r"]}\n{"end":true}\n')
        cli("mv", "/r", "/s")  # its steps do not fit in one request
        assert cli.lines("create", "-s", "/s/n-") == ["/s/n-0000000501"]


def test_thousands_of_small_znodes_can_be_moved(cli, zk, top):
    fill(zk, f"{top}/a", [f"n{i:04}" for i in range(4000)], b"value")
    assert objects(cli.lines("mv", f"{top}/a", f"{top}/b", "-o", "json")) == [{"moved": 4001}]
    assert objects(cli.lines("rm", "-r", f"{top}/b", "-o", "json")) == [{"dryRun": False, "deleted": 4001}]


@pytest.mark.parametrize("command", ["find T/a -delete", "mv T/a T/c", "cp -r --delete T/b T/a"])
def test_a_refused_question_changes_nothing(cli, zk, top, command):
    fill(zk, f"{top}/a", [str(i) for i in range(101)])
    zk.create(f"{top}/b")
    ours, theirs = os.openpty()
    os.write(ours, b"n\n")
    status = cli.start(*command.replace("T", top).split(), stdin=theirs, stdout=theirs, stderr=theirs).wait(WAIT_S)
    os.close(theirs)
    os.close(ours)
    assert status == 1 and zk.exists(f"{top}/a").numChildren == 101
    cli(*command.replace("T", top).split())


def test_the_number_of_patterns_is_limited(cli, top):
    cli("du", top, *["--exclude=a"] * 100)
    assert "the limit is 100" in cli("du", top, *["--exclude=a"] * 101, status=2).stderr


def test_an_error_in_the_last_line_prevents_all_writes(cli, zk):
    text = HEADER + '{"path":"/r","data":"","acl":["world:anyone:cdrwa"]}\n{"path":"/r/a","data":1}\n{"end":true}\n'
    assert "invalid export file stdin:3:" in cli("import", "-", stdin=text, status=2).stderr
    assert not zk.exists("/r")


@pytest.mark.parametrize("command", ["tree T", "du T", "find T", "grep one T", "grep one T -o json", "export T",
                                     "diff T/a\u202eb T", "cp -r -n T /copy", "acl get -R T", "acl audit T/a\u202eb"])
def test_stored_text_is_escaped_on_a_terminal(cli, zk, top, command):
    zk.create(f"{top}/a\u202eb", "one\x1b[2J\u009b".encode())
    ours, theirs = os.openpty()
    cli.start(*command.replace("T", top).split(), stdout=theirs).wait(WAIT_S)
    os.close(theirs)
    shown = b""
    with contextlib.suppress(OSError), open(ours, "rb", buffering=0) as terminal:  # EIO is the end
        while chunk := terminal.read(65536):
            shown += chunk
    assert "\\u202e" in shown.decode().lower() and not set(shown.decode()) & set("\x1b\u009b\u202e")


def test_acls_and_copies_with_tls_and_sasl(cli, build_dir, tmp_path):
    pki = Pki(tmp_path, "ca")
    both, _ = pki.key("web", subject="/O=Shop/CN=web")
    jaas = tmp_path / "jaas.conf"
    jaas.write_text('Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_joe="pw"; };')
    props = {"secureClientPort": free_port(), "secureClientPortAddress": "127.0.0.1", "preAllocSize": 64,
             "ssl.keyStore.location": both, "ssl.trustStore.location": pki.ca, "java.security.auth.login.config": jaas,
             "authProvider.sasl": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"}
    address = f"127.0.0.1:{props['secureClientPort']}"
    cli.env = {"QUOLL_ZK": address, "QUOLL_AUTH": "sasl:joe:pw", "QUOLL_TLS_CA": str(pki.ca),
               "QUOLL_TLS_CERT": str(both)}
    with QuollMember(build_dir, 0, props, args=["--http-listen", "off"]):
        cli("create", "-p", "/a/b")
        cli("acl", "set", "-R", "/a", "sasl:ann:cdrwa", status=1)
        cli("acl", "set", "-R", "/a", "sasl:joe:cdrwa")
        cli("acl", "set", "/a/b", "x509:CN=web,O=Shop:ra,sasl:joe:w")
        cli("cp", "-r", "/a", f"zk://{address},{address}/c")
        assert cli.lines("acl", "get", "/c/b") == ["x509:CN=web,O=Shop:ra,sasl:joe:w"]


@pytest.mark.parametrize("typed, meant", [("exprot", "export"), ("deleteall", "rm -r"), ("acl audti", "audit"),
                                          ("ls --recusive", "--recursive"), ("ls -r", "--recursive"),
                                          ("cp --dry", "--dry-run"), ("get -zk=secret", "--zk"), ("xyzzy", None)])
def test_a_mistyped_name_gets_a_suggestion(cli, typed, meant):
    error = cli(*typed.split(), status=2).stderr
    assert (f"(did you mean '{meant}'?)" in error if meant else "did you mean" not in error) and "secret" not in error


@pytest.mark.parametrize("flags", ["-rf", "-fr", "-Rf", "-R"])
def test_short_flags_may_be_combined(cli, zk, top, flags):
    zk.create(f"{top}/a")
    assert "unknown flag" in cli("rm", f"{flags}x", top, status=2).stderr
    cli("rm", flags, top)
    assert not zk.exists(top)


def test_ls_and_find_take_several_exclusions(cli, zk, top):
    fill(zk, top, ["a", "b", "c"])
    for command in (["ls", "-R"], ["find"]):
        assert cli.lines(*command, top, "--exclude", "a", "--exclude", "b") == [top, f"{top}/c"]
    cli("ls", top, "--exclude", "a", status=2)


def test_two_new_servers_with_equal_zxids_are_not_taken_for_one(cli, build_dir):
    with either_server(build_dir, "quoll") as one, either_server(build_dir, "quoll") as other:
        cli("create", "/a", "--zk", one.address)
        cli("create", "/b", "--zk", other.address)
        cli("cp", "-r", "-n", f"zk://{one.address}/", f"zk://{other.address}/below")
        cli("cp", "-r", "--delete", f"zk://{one.address}/", f"zk://{other.address}/")
        assert cli.lines("ls", "/", "--zk", other.address) == ["a", "zookeeper"]
