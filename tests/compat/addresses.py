"""A member whose file `members` has `addresses=java`, so that it chooses its addresses as Apache ZooKeeper does."""
import socket

from harness.quollens import QuollMember
from harness.zkserver import eventually, free_port

# Debian gives a host's own name this address. The resolver also returns it for NAME, without an entry in /etc/hosts.
OWN_ADDRESS, NAME = "127.0.1.1", "127.0.257"


def member_on(build, folder, ports):
    member = QuollMember(build, 1, {"server.1": f"{NAME}:{ports['quorum']}:{ports['election']}", "initLimit": 20,
                                    "syncLimit": 10, "standaloneEnabled": "false", "preAllocSize": 1})
    (member.datadir / "data").symlink_to(folder / "addresses")
    return member


def free_ports():
    return {"quorum": free_port(), "election": free_port()}


def members_file(folder):
    return (folder / "addresses/members").read_text().splitlines()


def accepts(address, port):
    with socket.socket() as connection:
        return connection.connect_ex((address, port)) == 0


def write(build, folder):
    (folder / "addresses").mkdir()
    with member_on(build, folder, free_ports()) as member:
        eventually(lambda: "history=whole" in members_file(folder), what=member.log_tail)
        member.stop()
    assert "addresses=java" in members_file(folder)


def observe(build, folder):
    """Without the line, the ports would open on all addresses. New ports make the member rewrite the file."""
    ports = free_ports()
    with member_on(build, folder, ports) as member:
        eventually(lambda: all(accepts(OWN_ADDRESS, port) for port in ports.values()), what=member.log_tail)
        eventually(lambda: f":{ports['quorum']}:" in str(members_file(folder)), what="a rewritten file")
        return {"accepts on another address": {name: accepts("127.0.0.1", port) for name, port in ports.items()},
                "keeps the line": "addresses=java" in members_file(folder)}
