"""In an ensemble on one host, a member may have the address 0.0.0.0, as on Apache ZooKeeper."""
import pytest
from kazoo.exceptions import BadArgumentsError

from harness import reconfens
from harness.clients import close, connect
from harness.reconfens import Changing, config_text, wait_mode
from harness.skipping import need_apache
from harness.zkserver import eventually, free_port


def write_lines_with(monkeypatch, host):
    monkeypatch.setattr(reconfens, "line_of",
                        lambda port, role: f"{host}:{free_port()}:{free_port()}:{role};127.0.0.1:{port}")


@pytest.mark.parametrize("kinds, others", [("qqq", "127.0.0.1"), ("qqq", "0.0.0.0"), ("aaq", "127.0.0.1")])
def test_a_voter_at_the_wildcard_address_joins_and_takes_part_in_elections(build_dir, monkeypatch, kinds, others):
    if "a" in kinds:
        need_apache()
    write_lines_with(monkeypatch, others)
    with Changing(build_dir, kinds) as e:
        write_lines_with(monkeypatch, "0.0.0.0")
        new = e.joiner()
        assert "server.4=0.0.0.0:" in e.reconfig(joining=f"server.4={e.lines[4]}")
        eventually(lambda: all(b"server.4=0.0.0.0:" in config_text(s)[0] for s in e.servers))
        wait_mode(e, new, "follower")
        assert "reconfiguration unavailable" not in e.logs(1000)
        e.leader().kill9()  # the three others are all needed now
        client = connect(e.leader().address)
        client.create("/after")
        close(client)


def test_a_wildcard_with_the_port_of_another_member_is_refused(build_dir):
    """That line is meant for another host."""
    with Changing(build_dir, "qq") as e:
        quorum, election = e.lines[1].split(":")[1:3]
        with pytest.raises(BadArgumentsError):
            e.reconfig(joining=f"server.3=0.0.0.0:{quorum}:{election}:observer;127.0.0.1:{free_port()}")
        eventually(lambda: "server 3 has the address 0.0.0.0" in e.logs(), what=e.logs)
