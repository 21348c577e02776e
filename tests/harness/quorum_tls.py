"""Ensembles whose servers use TLS."""


from harness.clients import assert_equal_trees, close, connect, create_at_last
from harness.pki import PASSWORD
from harness.quollens import expect_empty
from harness.zkserver import WAIT_S, eventually


def tls_props(pki, keys, p12=False):
    key = (
        {"ssl.quorum.keyStore.location": keys[1], "ssl.quorum.keyStore.password": PASSWORD}
        if p12
        else {"ssl.quorum.keyStore.location": keys[0]}
    )
    return {"sslQuorum": "true", **key, "ssl.quorum.trustStore.location": pki.ca}


def write_through_leader_change(ens):
    zk = connect(ens.hosts)
    zk.create("/before", b"1" * 100000)
    leader = ens.leader()
    leader.kill9()
    create_at_last(zk, "/after", b"2")
    leader.start()
    close(zk)
    assert assert_equal_trees(ens)["/after"][0] == b"2"


def try_one(ens):
    """A client is served."""
    zk = connect(ens.hosts)
    zk.create("/works", b"")
    close(zk)


def start_without(ens, outsider):
    """Starts all, and waits until all but one serve."""
    expect_empty(*ens.servers)
    for s in ens.servers:
        s.start(wait=False)
    for s in ens.servers:
        if s is not outsider:
            s.wait_ready()


def logs_say(servers, told):
    eventually(
        lambda: any(told in s.log_path.read_text() for s in servers),
        what=lambda: f"{told}: {[s.log_tail() for s in servers]}",
    )


def end_by_itself(server):
    """The log of a server that refuses its settings."""
    server.start(wait=False)
    assert server.process.wait(WAIT_S) not in (0, None)
    server.process = None
    return server.log_path.read_text()
