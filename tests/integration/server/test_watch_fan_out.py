"""One change with many watchers: other requests are served meanwhile, and no read overtakes an event."""
import contextlib
import select
import socket

import pytest

from harness.quollsrv import QuollServer
from harness.rawzk import EXISTS, GET, RawClient, create, set_data, with_watch

WATCHERS = 600
EVENT_XID = -1
STAT_REPLY_BYTES = 4 + 16 + 68


@pytest.fixture
def crowd(build_dir):
    """A writer, and the clients that watch /node. One network thread serves them all."""
    args = ["--set", "maxClientCnxns=0", "--set", "quoll.netThreads=1"]
    with QuollServer(build_dir, args=args) as server, contextlib.ExitStack() as stack:
        writer, *watchers = (stack.enter_context(contextlib.closing(RawClient(server.port, timeout_ms=40000)))
                             for _ in range(1 + WATCHERS))
        writer.call(create(1, "/node"))
        for w in watchers:
            w.call(with_watch(1, GET, "/node", True))
        yield writer, watchers


def test_a_request_is_served_before_most_watchers_are_notified(crowd):
    writer, watchers = crowd
    writer.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, 2 * STAT_REPLY_BYTES)  # readable with both replies
    with select.epoll() as poll:  # reports sockets in the order in which they became readable
        for c in (writer, *watchers):
            poll.register(c.socket, select.EPOLLIN | select.EPOLLONESHOT)
        writer.send(set_data(2, "/node", b"new") + with_watch(3, EXISTS, "/node"))
        order = []
        while len(order) <= WATCHERS:
            ready = poll.poll(20)
            assert ready, "a watcher was not notified"
            order += [fd for fd, _ in ready]
    assert order.index(writer.socket.fileno()) < WATCHERS // 2


def test_an_event_that_waits_for_its_turn_precedes_the_read(crowd):
    writer, watchers = crowd
    assert writer.call(set_data(2, "/node", b"new"))[2] == 0
    for i, w in enumerate(reversed(watchers)):
        if i % 3 == 0:
            w.close()
        else:
            w.send(with_watch(2, GET, "/node"))
    for w in watchers:
        if w.socket.fileno() >= 0:
            assert [w.reply()[0], w.reply()[0]] == [EVENT_XID, 2]
