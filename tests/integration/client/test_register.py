"""A program registers itself in Curator's format: quoll_register, and quoll member --port."""
import contextlib
import json
import socket
import subprocess

import pytest

from harness import javaclient, machine
from harness.either import server_of_each_kind
from harness.gate import Gate
from harness.locking import QuollLock
from harness.paths import TOP
from harness.quollproc import quoll as command
from harness.rawzk import end_session
from harness.skipping import need, need_curator
from harness.zkserver import eventually

fixture_server = server_of_each_kind(tickTime=500, maxSessionTimeout=60000)


@pytest.fixture(name="register")
def fixture_register(quoll, server):
    """Calls the C functions with a new client. Returns the error code, and a function that unregisters."""
    ffi, lib = quoll.ffi, quoll.lib

    def call(function, struct, handle, fields, before=(), after=()):
        fields = {k: ffi.new("char[]", v.encode()) if isinstance(v, str) else v for k, v in fields.items()}
        if "weight" in fields:
            fields["weight"] = ffi.new("int32_t *", fields["weight"])
        ret = ffi.new(f"{handle} **")
        return function(*before, ffi.new(f"{struct} *", {"size": ffi.sizeof(struct), **fields}), ret, *after), ret[0]

    def register(**fields):
        options = {"servers": server.address}
        _, client = call(lib.quoll_open, "struct quoll_options", "quoll_client", options, after=[ffi.NULL])
        stack.callback(lib.quoll_close, client, ffi.NULL, ffi.NULL)
        err, made = call(lib.quoll_register, "struct quoll_register_options", "quoll_registration", fields, [client])
        return err, lambda: lib.quoll_registration_close(made)

    with contextlib.ExitStack() as stack:
        yield register


def only_instance(zk, service):
    return f"{service}/{eventually(lambda: zk.get_children(service), what='the registration')[0]}"


@pytest.mark.parametrize("given, address", [({}, "127.0.0.1"), ({"address": "0.0.0.0"}, "127.0.0.1"),
                                            ({"address": "fd00::1"}, "fd00::1"), ({"address": "a.test"}, "a.test")])
def test_instance_is_listed_until_it_is_closed(register, zk, given, address):
    err, close = register(name="web", port=8080, **given)
    assert err == 0
    node = only_instance(zk, "/services/web")
    expected = {"name": "web", "id": node.split("/")[-1], "address": address, "port": 8080, "serviceType": "DYNAMIC"}
    assert json.loads(zk.get(node)[0]).items() >= expected.items()
    close()
    assert not zk.exists(node)


@pytest.mark.parametrize("weight", [None, 1, 10000])
def test_quolls_mark_and_the_weight_are_written_beside_the_payload(quoll, register, build_dir, server, zk, weight):
    given, flags = ({}, ()) if weight is None else ({"weight": weight}, ("--weight", str(weight)))
    _, close = register(name="c", port=80, **given)
    member = QuollLock(build_dir, server.address, "/services/command", "--port", "80", *flags, verb="member")
    with (contextlib.closing(member), quoll.Client(server.address) as client,
          quoll.register("python", 80, client, **given)):
        for name in "c", "command", "python":
            instance = json.loads(zk.get(only_instance(zk, f"/services/{name}"))[0])
            assert instance["payload"] is None
            assert instance["metadata"] == {"quoll.dev/registrant": "quoll", **{k: str(v) for k, v in given.items()}}
        member.process.terminate()
        member.wait()
    close()


@pytest.mark.parametrize("weight", [-1, 10001, 2 ** 32, "", "5%"])
def test_python_refuses_an_invalid_weight(quoll, weight):
    with pytest.raises(quoll.BadArguments, match="expected a weight from 0 to 10000"):
        quoll.register("web", 80, weight=weight)


def test_instance_returns_after_a_lost_session(register, server, zk):
    _, close = register(name="web", port=80, root="/other")
    node = only_instance(zk, "/other/web")
    data, stat = zk.get(node)
    end_session(server, stat.ephemeralOwner)
    eventually(lambda: zk.exists(node).ephemeralOwner != stat.ephemeralOwner, what="the next session")
    assert zk.get(node)[0] == data
    close()


@pytest.mark.parametrize("wrong", [{"name": ""}, {"name": "a/b"}, {"name": ".."}, {"port": 0}, {"port": 65536},
                                   {"address": ""}, {"address": "10.0.0.1:80"}, {"address": "10.0.0.256"},
                                   {"root": ""}, {"root": "services"}, {"weight": -1}, {"weight": 10001}], ids=str)
def test_invalid_option_is_refused(quoll, register, wrong):
    assert register(**{"name": "web", "port": 80, **wrong})[0] == quoll.lib.QUOLL_BAD_ARGUMENTS


@pytest.mark.parametrize("args", ["/services/web --address a", "/services/web --port 80 --data x", "/web --port 80",
                                  "/services/web --port 80 --address a:80", "/services/web --port 0",
                                  "/services/web --weight 5", "/services/web --port 80 --weight 10001",
                                  "/services/web --port 80 --weight -1", "/services/web --port 80 --weight 0.5",
                                  "/services/web --port 80 --start-first --wait 1s"])
def test_invalid_flag_is_refused(build_dir, server, args):
    done = command(build_dir, "member", "--zk", server.address, *args.split(), "--", "true", check=False)
    assert done.returncode == 2


@pytest.mark.parametrize("flags, address", [((), "127.0.0.1"), (("--address", "::1"), "::1")])
def test_loopback_address_does_not_depend_on_how_localhost_resolves(build_dir, server, zk, flags, address):
    need(machine.IPV6)
    with contextlib.closing(Gate(server.port, socket.create_server(("::1", 0), family=socket.AF_INET6))) as gate:
        member = QuollLock(build_dir, f"[::1]:{gate.port}", "/services/local", "--port", "80", *flags, verb="member")
        with contextlib.closing(member):
            assert json.loads(zk.get(member.line())[0])["address"] == address


def test_curator_finds_a_member(build_dir, server, tmp_path):
    """The reader has a payload class of its own, as Spring Cloud does."""
    need_curator()
    java = javaclient.command(TOP / "tests/drivers/java/ServiceWatch.java", tmp_path, javaclient.CURATOR_JARS)
    member = QuollLock(build_dir, server.address, "/services/shop", "--port", "81", "--weight", "5", verb="member")
    with contextlib.closing(member):
        assert member.line().startswith("/services/shop/")
        with subprocess.Popen([*java, server.address, "/services", "shop"], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, text=True) as curator:
            assert "http://127.0.0.1:81" in curator.stdout.readline()
