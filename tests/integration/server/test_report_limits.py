"""Four-letter words that wait for a report thread, at the limit that the reference states."""
import contextlib
import pathlib
import resource
import select
import signal
import socket

from harness.faulty import HANG, FaultyEnsemble
from harness.reference import stated
from harness.zkserver import WAIT_S, eventually


def test_number_of_waiting_words(build_dir):
    """Two reports hang in the disk, and one word more than the limit arrives after them."""
    def ask():
        client = stack.enter_context(socket.create_connection(("127.0.0.1", server.port), WAIT_S))
        client.sendall(b"dirs")
        return client

    limit = stated("waiting reports | # for each word")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    props = {"maxClientCnxns": 0, "nio.sessionlessCnxnTimeout": 600000}
    with FaultyEnsemble(build_dir, "q", props) as ensemble, contextlib.ExitStack() as stack:
        server = ensemble.leader()
        with server.disk(["list"], HANG):
            first = ask()
            eventually(lambda: server.control.hits, what="a hanging report")
            clients, ends = [ask() for _ in range(limit + 2)], select.poll()
            for client in clients:
                ends.register(client, select.POLLIN)
            assert ends.poll(WAIT_S * 1000)
        assert [client.recv(7) for client in (first, *clients)].count(b"datadir") == 2 + limit


def test_a_word_costs_no_more_when_many_wait(build_dir):
    """The network thread serves other clients too, so it must not look at every waiting word for each new one."""
    def cpu_ns() -> int:
        return sum(int((task / "schedstat").read_text().split()[0]) for task in net_threads)

    def cost_ns(clients: list[socket.socket]) -> int:
        before = cpu_ns()
        server.process.send_signal(signal.SIGSTOP)  # so that a slow sender adds no periodic work
        for client in clients:
            client.sendall(b"dirs")
        server.process.send_signal(signal.SIGCONT)
        assert server.four_letter("ruok") == "imok"
        return cpu_ns() - before

    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    props = {"maxClientCnxns": 0, "nio.sessionlessCnxnTimeout": 600000, "quoll.netThreads": 1}
    with FaultyEnsemble(build_dir, "q", props) as ensemble, contextlib.ExitStack() as stack:
        server = ensemble.leader()
        tasks = pathlib.Path(f"/proc/{server.process.pid}/task").iterdir()
        net_threads = [task for task in tasks if (task / "comm").read_text() == "quoll-net\n"]
        crowd = [stack.enter_context(socket.create_connection(("127.0.0.1", server.port), WAIT_S)) for _ in range(9000)]
        assert server.four_letter("ruok") == "imok"
        with server.disk(["list"], HANG):
            costs = [cost_ns(crowd[i:i + 500]) for i in range(0, len(crowd), 500)]
        assert min(costs[-4:]) < 5 * costs[0]
