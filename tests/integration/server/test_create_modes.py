"""Every create opcode with every flag, alone and in a multi, has the result that it has on Apache ZooKeeper."""
import itertools

import pytest

from harness import apache, zkjute as j
from harness.either import either_server
from harness.link import OPEN
from harness.quollens import Ensemble, assert_digests_agree
from harness.rawzk import Session
from harness.skipping import need_apache
from harness.zkserver import eventually

MARSHALLING, BAD_ARGUMENTS, NODE_EXISTS = -5, -8, -110
TTL_MS = 3600_000
PLAIN = {0: "persistent", 1: "ephemeral", 2: "persistent", 3: "ephemeral", 4: "persistent"}
CONTAINERS = dict.fromkeys(range(5), "container")
WITH_TTL = {5: "ttl", 6: "ttl"}
SEQUENTIAL = (2, 3, 6)
# (opcode, in a multi): what each flag creates, and the error of all other flags
MODES = {
    (j.CREATE, False): (PLAIN, BAD_ARGUMENTS),
    (j.CREATE2, False): (PLAIN, BAD_ARGUMENTS),
    (j.CREATE_CONTAINER, False): (CONTAINERS, BAD_ARGUMENTS),
    (j.CREATE_TTL, False): (WITH_TTL, BAD_ARGUMENTS),
    (j.CREATE, True): ({**PLAIN, 4: "container"}, MARSHALLING),
    (j.CREATE2, True): ({**PLAIN, 4: "container"}, MARSHALLING),
    (j.CREATE_CONTAINER, True): (CONTAINERS, MARSHALLING),
    (j.CREATE_TTL, True): ({**PLAIN, 4: "container", **WITH_TTL}, BAD_ARGUMENTS),
}


def differs_in_apache_38(op, in_multi, flags):
    return in_multi and op != j.CREATE_TTL and (flags not in PLAIN or op == j.CREATE_CONTAINER and flags != 4)


def create(session, op, in_multi, path, flags):
    """The error, or the path of the new znode."""
    body = j.create_ttl(path, b"x", OPEN, flags, TTL_MS) if op == j.CREATE_TTL else j.create(path, b"x", OPEN, flags)
    if not in_multi:
        err, result = session.call(op, body)
        return err or result[0]
    err, results = session.call(j.MULTI, j.multi([(op, body)]))
    return err or results[0][1] or results[0][2][0]


def check_modes(server, apache_decides):
    """Returns the paths of the containers, and of the other znodes that can have children."""
    session, containers, others = Session(server), [], []
    for ((op, in_multi), (kinds, error)), flags in itertools.product(MODES.items(), range(-1, 8)):
        if apache_decides and apache.IS_38 and differs_in_apache_38(op, in_multi, flags):
            continue
        name = f"/op{op}-multi{in_multi}-flags{flags}-"
        path = create(session, op, in_multi, name, flags)
        if flags not in kinds:
            assert path == error, name
            continue
        assert isinstance(path, str) and path.startswith(name), (name, path)
        assert len(path) - len(name) == 10 * (flags in SEQUENTIAL), path
        owner = session.call(j.EXISTS, j.path_flag(path, False))[1][0]["ephemeralOwner"]
        assert owner == (session.id if kinds[flags] == "ephemeral" else 0), name
        if flags not in SEQUENTIAL:
            assert create(session, op, in_multi, name, flags) == NODE_EXISTS, name
        if kinds[flags] != "ephemeral":
            (containers if kinds[flags] == "container" else others).append(path)
    return containers, others


def check_only_containers_are_removed(server, containers, others):
    """The containers lose their child last, so the cleanup that removes them has seen the others without one."""
    session = Session(server)
    for path in others + containers:
        assert session.call(j.CREATE, j.create(f"{path}/child", b"", OPEN, 0))[0] == 0
        assert session.call(j.DELETE, j.path_version(f"{path}/child", -1))[0] == 0

    def names():
        return {f"/{name}" for name in session.call(j.GET_CHILDREN, j.path_flag("/", False))[1][0]}

    eventually(lambda: not names() & set(containers), what="the removal of the containers")
    assert names() >= set(others)


def with_quick_cleanup(server):
    if isinstance(server, apache.ApacheServer):
        server.env["JAVA_TOOL_OPTIONS"] = "-Dznode.container.checkIntervalMs=100"
    else:
        server.args += ["--set", "znode.container.checkIntervalMs=100"]
    return server


@pytest.mark.parametrize("kind", ["quoll", "apache"])
def test_create_modes_on_a_standalone_server(build_dir, kind):
    with with_quick_cleanup(either_server(build_dir, kind)) as server:
        check_only_containers_are_removed(server, *check_modes(server, kind == "apache"))


@pytest.mark.parametrize("kinds", ["aqQ", "qaQ"])
def test_create_modes_in_a_mixed_ensemble(build_dir, kinds):
    """The second of the two voters leads. An Apache leader logs a wrong digest for some of these requests."""
    need_apache()
    ensemble = Ensemble(build_dir, kinds)
    follower, leader, observer = map(with_quick_cleanup, ensemble.servers)
    with ensemble:
        assert ensemble.leader() is leader
        containers, others = check_modes(follower if kinds[0] == "q" else observer, kinds[1] == "a")
        check_only_containers_are_removed(follower, containers, others)
        if kinds[1] == "q":
            assert_digests_agree(ensemble.servers)
        assert "digest mismatch" not in observer.log_path.read_text()
        observer.stop()
        observer.start()
        assert Session(observer).call(j.EXISTS, j.path_flag(others[-1], False))[0] == 0
