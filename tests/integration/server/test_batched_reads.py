"""A batched read of any size shows one state, takes little memory, and lets other clients be served meanwhile."""
import contextlib
import select
import struct

import pytest

from harness import rawkeeper as k
from harness.quollens import Said
from harness.quollsrv import QuollServer
from harness.rawzk import frame
from harness.reference import stated
from harness.zkserver import WAIT_S, eventually

MEMORY_MIB, MIB = 128, 1 << 20
ROWS, ROW_BYTES = 40, 500_000  # more than sockets hold, so the server has to wait for the reader
SLICE_BYTES = 120 << 10
CREATED, CHANGED, CHILDREN = 1, 3, 4


@pytest.fixture(scope="module", name="server")
def fixture_server(build_dir):
    settings = (f"quoll.memoryInMb={MEMORY_MIB}", "quoll.netThreads=1", "preAllocSize=1024", "forceSync=no")
    with QuollServer(build_dir, args=["--http-listen", "off", *(a for s in settings for a in ("--set", s))]) as server:
        yield server


@pytest.fixture(name="writer")
def fixture_writer(server):
    """Its table /t has large rows."""
    with k.KeeperClient(server.port) as client:
        client.must(k.create("/t", b"table"))
        for path in rows():
            client.must(k.create(path, bytes(ROW_BYTES)))
        yield client
        client.must(k.remove_recursive("/t"))


def rows():
    return [f"/t/{n}" for n in range(ROWS)]


def scan():
    return k.multi_read(*map(k.get, rows()))


def post_and_wait_for_the_start(client, op):
    xid = client.post(op)
    assert select.select([client.socket], [], [], WAIT_S)[0]
    return xid


@pytest.mark.parametrize("xid64", [False, True])
def test_writes_pass_a_slow_reader_and_do_not_show(server, writer, xid64):
    last = rows()[-1]
    op = k.multi_read(*map(k.get, rows()), k.exists("/t/new", True), k.get("/t", True))
    with k.KeeperClient(server.port, xid64=xid64) as reader:
        reader.must(k.add_watch(last))
        xid = post_and_wait_for_the_start(reader, op)
        later = reader.post(k.get(last))
        for write in k.set_data(last, b"changed"), k.create("/t/new"), k.set_data("/t", b"changed"):
            writer.must(write)
        *values, new, table = reader.answer(op, xid)[1]
        assert all(value[2][0] == bytes(ROW_BYTES) for value in values)
        assert (new[1], table[2][0], table[2][1].children) == (-101, b"table", ROWS)
        assert reader.events == []
        assert reader.answer(k.get(last), later)[1][0] == b"changed"
        assert reader.events == [(CHANGED, last), (CREATED, "/t/new"), (CHANGED, "/t")]


def test_a_list_with_data_shows_one_state(server, writer):
    op = k.list_with_data("/t")
    with k.KeeperClient(server.port) as reader:
        xid = post_and_wait_for_the_start(reader, op)
        writer.must(k.multi(k.delete(rows()[0]), k.set_data(rows()[1], b""), k.create("/t/new")))
        names, _, stats, data = reader.answer(op, xid)[1]
    assert sorted(f"/t/{name}" for name in names) == sorted(rows())
    assert {stat.length for stat in stats} == set(map(len, data)) == {ROW_BYTES}


@pytest.mark.parametrize("probe", [True, False], ids=["ClickHouse", "ZooKeeper"])
@pytest.mark.usefixtures("writer")
def test_many_readers_fit_into_the_memory_for_clients(server, probe):
    with contextlib.ExitStack() as stack:
        readers = [stack.enter_context(k.KeeperClient(server.port, probe=probe)) for _ in range(20)]
        xids = [post_and_wait_for_the_start(reader, scan()) for reader in readers]
        before = server.mntr()
        assert int(before["zk_client_memory_bytes"]) < 8 * MIB
        assert int(before["zk_num_alive_connections"]) > len(readers)
        assert len(readers[0].answer(scan(), xids[0])[1]) == ROWS


def test_a_request_may_exceed_the_memory_for_clients(server):
    count = 20_000
    with k.KeeperClient(server.port) as reader:
        steps = reader.must(k.multi_read(*(k.exists(f"/{'q' * 1000}/queue-{n:010}") for n in range(count))))
    assert steps == [(3, -101, None)] * count


def test_the_requests_after_a_long_malformed_one_are_answered(server):
    steps = [k.exists("/" + "x" * 1000)] * 200
    with k.KeeperClient(server.port) as client:
        for bad in k.multi_read(*steps, k.sync(), *steps), k.Op(22, k.multi_read(*steps).body[:-20]):
            xid, later = client.post(bad), client.post(k.exists("/"))
            assert client.answer(bad, xid)[0] == -5
            assert client.answer(k.exists("/"), later)[0] == 0


def test_a_long_request_waits_for_the_write_before_it(server, writer):
    write, read = k.set_data("/t", b"mine"), k.multi_read(*[k.exists("/" + "x" * 1000)] * 200, k.get("/t"))
    writer.send(b"".join(frame(struct.pack(">ii", xid, op.code) + op.body) for xid, op in ((900, write), (901, read))))
    assert writer.answer(write, 900)[0] == 0
    assert writer.answer(read, 901)[1][-1][2][0] == b"mine"


def test_the_oldest_stalled_reader_is_closed_before_the_copies_exceed_the_limit(server, writer):
    """Each reader needs 20 MB of copies, and two of them fit."""
    said, posted = Said(server), []
    with contextlib.ExitStack() as stack:
        for version in range(3):
            reader = stack.enter_context(k.KeeperClient(server.port))
            posted.append((reader, post_and_wait_for_the_start(reader, scan())))
            for path in rows():
                writer.must(k.set_data(path, bytes([version + 1]) * ROW_BYTES))
        (oldest, xid), *others = posted
        with pytest.raises(ConnectionError):
            oldest.answer(scan(), xid)
        for version, (reader, xid) in enumerate(others, 1):
            assert reader.answer(scan(), xid)[1][-1][2][0] == bytes([version]) * ROW_BYTES
    eventually(lambda: "batched read abandoned" in said.text(), what=said.tail)


def share_of_the_memory(phrase, page="limits.md"):
    percent, tenths = stated(f"{phrase} | #.#% of memory", page)
    return MEMORY_MIB * MIB * (10 * percent + tenths) // 1000


@pytest.mark.parametrize("beyond", [False, True])
def test_size_of_the_copies(server, writer, beyond):
    """The limit is rounded down to MiB. The first reads fill the sockets, so the batches wait."""
    limit = share_of_the_memory("batched-reads)", "internals/resources.md")
    limit += int(server.mntr()["zk_client_memory_limit_bytes"]) // 2
    count = (limit if beyond else limit - 2 * MIB) // ROW_BYTES + beyond
    with contextlib.ExitStack() as stack:
        posted = []
        for first in range(0, count, ROWS):
            changed = rows()[:count - first]
            op = k.multi_read(*[k.get(rows()[-1])] * ROWS, *map(k.get, changed))
            reader = stack.enter_context(k.KeeperClient(server.port))
            posted.append((reader, op, post_and_wait_for_the_start(reader, op)))
            for path in changed:
                writer.must(k.set_data(path, bytes([first + ROWS >= count]) * ROW_BYTES))
        with pytest.raises(ConnectionError) if beyond else contextlib.nullcontext():
            for reader, op, xid in posted:
                assert reader.answer(op, xid)[1][-1][2][0] == bytes(ROW_BYTES)


def test_memory_of_all_clients(server):
    """Watches fill it, each with a long path and 8 KiB. The share of the free memory is rounded down to MiB."""
    def watch(n):
        assert client.ask(k.exists(f"/{n:0{size - 8192 - 100}}", True))[0] == -101

    size = 65536
    percent, empty = stated("plus up to #% of (memory - #)")
    free = (MEMORY_MIB * MIB - empty) * percent // 100 // MIB * MIB
    count = (share_of_the_memory("all clients together") + free) // size
    with k.KeeperClient(server.port) as client:
        for n in range(count):
            watch(n)
        client.must(k.sync())
        with pytest.raises(ConnectionError):
            for n in range(count, count + 3):
                watch(n)
            client.must(k.sync())


@pytest.mark.parametrize("persistent", [False, True])
def test_changes_during_a_batch_fire_its_watches_once_and_in_order(server, writer, persistent):
    paths = [f"/t/0/{n}" for n in range(300)]
    writer.must(k.multi(*map(k.create, paths)))
    delay = [k.filtered_list("/t/0", k.EPHEMERAL)] * 3000
    op = k.multi_read(*(k.get(path, True) for path in paths[::2]), *delay, *(k.get(path, True) for path in paths[::-1]))
    with k.KeeperClient(server.port) as reader:
        if persistent:
            reader.must(k.add_watch("/t/0", recursive=True))
        xid = reader.post(op)
        for path in paths:
            writer.must(k.set_data(path, b"changed"))
        seen = sum(value[0] == b"changed" for _, _, value in reader.answer(op, xid)[1][-len(paths):])
        assert reader.take_events() == [(CHANGED, path) for path in paths[0 if persistent else seen:]]


@contextlib.contextmanager
def long_list(writer, size):
    """Gives /t/0 children whose vector of names has `size` bytes. Yields the names."""
    count, rest = divmod(size - 4, 40_000)
    names = [f"{n:039996}" for n in range(count)] + ["x" * (rest - 4)]
    for name in names:
        writer.must(k.create(f"/t/0/{name}"))
    try:
        yield names
    finally:
        for name in names:
            writer.must(k.delete(f"/t/0/{name}"))


def test_an_event_follows_a_response_that_ends_with_a_full_slice(server, writer):
    op = k.filtered_list("/t/0")
    with long_list(writer, 60 * SLICE_BYTES), k.KeeperClient(server.port) as reader:
        reader.must(k.get("/t", True))
        xid = post_and_wait_for_the_start(reader, op)
        writer.must(k.set_data("/t", b""))
        assert reader.answer(op, xid)[0] == 0
        assert reader.frame().endswith(k.string("/t"))


@pytest.mark.parametrize("op", [k.children("/t/0"), k.filtered_list("/t/0"), k.multi_read(k.children("/t/0"))],
                         ids=["getChildren", "filtered", "multiRead"])
def test_unread_long_lists_neither_delay_nor_close_a_client(server, writer, op):
    with long_list(writer, 7 * MIB) as names, contextlib.ExitStack() as stack:
        readers = [stack.enter_context(k.KeeperClient(server.port)) for _ in range(8)]
        posted = [(reader, post_and_wait_for_the_start(reader, op)) for reader in readers]
        for reader, xid in reversed(posted):
            value = reader.answer(op, xid)[1]
            assert sorted((value[0][2] if op.code == 22 else value)[0]) == names


@pytest.mark.parametrize("code, xid64", [(8, False), (12, True)])
def test_a_list_may_exceed_the_memory_for_clients(server, writer, code, xid64):
    op, write = k.children("/t/0", True, code), k.set_data("/t", b"")
    with long_list(writer, 34 * MIB) as names, k.KeeperClient(server.port, xid64=xid64, probe=False) as reader:
        first, second = reader.post(write), reader.post(op)
        assert reader.answer(write, first)[0] == 0
        value = reader.answer(op, second)[1]
        assert sorted(value if code == 8 else value[0]) == names
        writer.must(k.multi(k.create("/t/0/a"), k.create("/t/0/b")))
        assert reader.take_events() == [(CHILDREN, "/t/0")]


def test_a_list_of_very_many_children_is_sent_in_slices(build_dir):
    names = [f"{n:020}" for n in range(stated("a list of at least # children"))]
    op = k.children("/", True)
    with QuollServer(build_dir, args=["--set", "forceSync=no"]) as server, k.KeeperClient(server.port) as writer, \
            k.KeeperClient(server.port, probe=False) as reader:
        for first in range(0, len(names), 10_000):
            writer.must(k.multi(*(k.create(f"/{name}") for name in names[first:first + 10_000])))
        xid = post_and_wait_for_the_start(reader, op)
        writer.must(k.delete(f"/{names[0]}"))
        assert int(server.mntr()["zk_client_memory_bytes"]) < MIB
        assert sorted(reader.answer(op, xid)[1][0]) == [*names, "zookeeper"]
        assert reader.take_events() == [(CHILDREN, "/")]
