"""quoll lock beside the locks of Curator and kazoo at the same path, on both engines: never do two hold it, and everybody has turns."""
import json

import pytest

from harness.either import server_of_each_kind
from harness.locking import Contest, Curator, QuollLock, curators_locks
from harness.quollproc import quoll
from harness.skipping import need_curator
from harness.zkserver import eventually

ROUNDS = 4


fixture_server = server_of_each_kind()


@pytest.fixture(scope="module", name="java")
def fixture_java(tmp_path_factory):
    need_curator()
    return curators_locks(tmp_path_factory.mktemp("classes"))


def test_09_11_12_curator(build_dir, server, zk, java):
    """Each of Curator's locks. That the judge sees overlaps is shown where Curator and kazoo are alone: they do not know each other."""
    contests = {kind: Contest() for kind in ("mutex", "selector", "latch", "read", "write", "control")}
    for kind, contest in contests.items():
        if kind == "control":
            lock = zk.Lock(f"/curator/{kind}")
            contest.add("kazoo", lambda turn, lock=lock: under(lock, turn))
            continue
        contest.add_quoll("one", build_dir, server.address, f"/curator/{kind}")
        contest.add_quoll("two", build_dir, server.address, f"/curator/{kind}")
        if kind in ("read", "write"):
            contest.add_quoll("sharer", build_dir, server.address, "-s", f"/curator/{kind}")
    curator = Curator(java, server.address, contests)
    try:
        for contest in contests.values():
            contest.until(ROUNDS)
        eventually(lambda: contests["control"].overlaps, what="an overlap that the judge sees")
    finally:
        for contest in contests.values():
            contest.over.set()
        for contest in contests.values():
            contest.finish()
        curator.close()
    assert not {kind: c.overlaps for kind, c in contests.items() if c.overlaps and kind != "control"}


def test_14_semaphore(build_dir, server, java):
    """Never three hold it who want it for two, Curator's InterProcessSemaphoreV2 among them."""
    contest = Contest(2)
    for name in ("one", "two", "three", "four"):
        contest.add_quoll(name, build_dir, server.address, "--holders", "2", "/curator/semaphore")
    curator = Curator(java, server.address, {"semaphore": contest})
    try:
        contest.until(2)
    finally:
        contest.finish()
        curator.close()
    assert not contest.overlaps


def test_14_so_many_at_once(build_dir, server):
    """Two hold it, and a third one waits."""
    path, locks = "/semaphore", []

    def listed():
        return json.loads(quoll(build_dir, "lock", "--list", path, "-o", "json", "--zk", server.address).stdout)

    def lock(*args):
        locks.append(QuollLock(build_dir, server.address, path, "--holders", "2", *args))
        return locks[-1]

    try:
        first, _ = lock().held(), lock().held()
        assert lock("--wait", "300ms").wait() == 122
        last = lock()
        eventually(lambda: [r["held"] for r in listed()] == [True, True, False], what="all three in the list")
        assert first.end() == 0
        assert last.held().end() == 0
        assert [r["held"] for r in listed()] == [True]
    finally:
        for p in locks:
            p.close()


def under(lock, turn):
    with lock:
        turn()


def test_10_12_kazoo(build_dir, server, zk):
    contests = {kind: Contest() for kind in ("Lock", "Election", "WriteLock")}
    for kind, contest in contests.items():
        path = f"/kazoo/{kind}"
        theirs = getattr(zk, kind)(path)
        contest.add("kazoo", theirs.run if kind == "Election" else lambda turn, lock=theirs: under(lock, turn))
        contest.add_quoll("one", build_dir, server.address, path)
        contest.add_quoll("two", build_dir, server.address, path)
        if kind == "WriteLock":
            contest.add_quoll("sharer", build_dir, server.address, "-s", path)
    try:
        for contest in contests.values():
            contest.until(ROUNDS)
    finally:
        for contest in contests.values():
            contest.over.set()
        for contest in contests.values():
            contest.finish()
    assert not {kind: c.overlaps for kind, c in contests.items() if c.overlaps}


def test_10_kazoo_read_lock(build_dir, server, zk):
    """No contest: kazoo's ReadLock may wait for writers that came after it, who wait for it, also when they are kazoo's."""
    path = "/kazoo/read"

    def tried(*args):
        lock = QuollLock(build_dir, server.address, "-n", *args, path, "--", "true")
        try:
            return lock.wait()
        finally:
            lock.close()

    with zk.ReadLock(path):
        assert (tried(), tried("-s")) == (122, 0)
    ours = QuollLock(build_dir, server.address, path).held()
    try:
        assert not zk.ReadLock(path).acquire(blocking=False)
        assert ours.end() == 0
    finally:
        ours.close()
    assert zk.ReadLock(path).acquire(blocking=False)


def test_12_13_sharers_and_their_order(build_dir, server, zk):
    """Three share it. Who wants it alone waits for them, and a sharer that comes later waits for him."""
    path, locks = "/sharers", []

    def lock(*args):
        locks.append(QuollLock(build_dir, server.address, path, *args))
        return locks[-1]

    def waiting(number):
        eventually(lambda: len(zk.get_children(path)) == number, what=f"{number} nodes")

    try:
        first = [lock("-s").held() for _ in range(3)]
        alone = lock()
        waiting(3 * 2 + 4)
        late = lock("-s")
        waiting(4 * 2 + 4)
        assert [p.end() for p in first] == [0] * 3
        alone.held()
        assert len(zk.get_children(path)) == 2 + 4, "the late one still waits"
        assert alone.end() == 0
        assert late.held().end() == 0
    finally:
        for p in locks:
            p.close()


def test_list(build_dir, server, zk):
    """Who holds and who waits, of every kind, in order; a text from outside cannot write to the terminal."""
    path, locks = "/listed", []

    def lock(*args):
        locks.append(QuollLock(build_dir, server.address, path, *args))
        eventually(lambda: len(zk.get_children(path)) == 1 + 2 * len(locks) + 2 * ("-s" not in args), what="its nodes")

    def listed(*args):
        return quoll(build_dir, "lock", "--list", path, "--zk", server.address, *args).stdout

    assert listed("-o", "json") == "[]\n"
    theirs = zk.Lock(path, "db1\33[2J")
    theirs.acquire()
    try:
        lock("--id", "a", "-s")
        lock("--id", "b", "-s")
        lock("--id", "c")
        nodes = {name: zk.get(f"{path}/{name}")[1] for name in zk.get_children(path)}

        def rows():
            return [(r["held"], r["id"], r["kind"]) for r in json.loads(listed("-o", "json"))]

        assert rows() == [(True, "db1\33[2J", "kazoo"), (False, "a", "quoll"), (False, "b", "quoll"), (False, "c", "quoll")]
        first = json.loads(listed("-o", "json"))[0]
        stat = nodes[first["node"].rsplit("/", 1)[1]]
        assert (first["fence"], first["since"]) == (str(stat.czxid), stat.ctime)
        table = listed().splitlines()
        assert [line.split()[:2] for line in table] == [["STATE", "ID"], ["held", "db1?[2J"], ["-", "a"], ["-", "b"], ["-", "c"]]
        theirs.release()
        assert rows() == [(True, "a", "quoll"), (True, "b", "quoll"), (False, "c", "quoll")]
    finally:
        for p in locks:
            p.close()
