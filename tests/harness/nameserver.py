"""A host with its own network, nsswitch.conf, resolv.conf and /etc/hosts, and a name server that the test controls."""
import contextlib
import os
import selectors
import shlex
import socket
import struct
import threading

from harness import machine
from harness.netlab import CLONE_NEWNET, libc
from harness.skipping import need
from harness.transcript import Shell

A, PTR, AAAA = 1, 12, 28
NO_DATA, FORMERR, SERVFAIL, NXDOMAIN, REFUSED = 0, 1, 2, 3, 5
SILENT, CLOSED = "silent", "closed"
NAME_SERVER = "nameserver 127.0.0.1\n"


def record(kind, value):
    if kind == PTR:
        data = b"".join(bytes([len(label)]) + label.encode() for label in value.split(".")) + b"\0"
    else:
        data = socket.inet_pton(socket.AF_INET if kind == A else socket.AF_INET6, value)
    return b"\xc0\x0c" + struct.pack("!HHIH", kind, 1, 0, len(data)) + data


class NameServer:
    """`answer(name, kind)` returns an address or a name, an rcode, or SILENT."""

    def __init__(self, sock, answer):
        self.sock, self.answer, self.asked = sock, answer, []
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.serve)
        self.thread.start()

    def serve(self):
        with self.sock, selectors.DefaultSelector() as selector:
            selector.register(self.sock, selectors.EVENT_READ)
            while not self.stopping.is_set():
                if selector.select(0.02):
                    self.reply(*self.sock.recvfrom(512))

    def reply(self, query, client):
        labels, at = [], 12
        while query[at]:
            labels.append(query[at + 1:at + 1 + query[at]].decode())
            at += 1 + query[at]
        name, (kind,) = ".".join(labels), struct.unpack_from("!H", query, at + 1)
        self.asked.append((name, kind))
        result = self.answer(name, kind)
        if result != SILENT:
            rcode, records = (result, b"") if isinstance(result, int) else (0, record(kind, result))
            head = struct.pack("!5H", 0x8180 | rcode, 1, bool(records), 0, 0)
            self.sock.sendto(query[:2] + head + query[12:at + 5] + records, client)

    def close(self):
        self.stopping.set()
        self.thread.join()


class NamedHost(Shell):
    """A shell on that host. `modules` is the line "hosts:" of its nsswitch.conf."""

    def __init__(self, build_dir, folder, modules, resolv_conf=NAME_SERVER, hosts=""):
        need(machine.NETWORKS, machine.MOUNTS)
        if "myhostname" in modules:
            need(machine.MYHOSTNAME)
        env = {"PATH": f"{build_dir}:/usr/bin:/usr/sbin:/bin", "HOME": str(folder)}
        super().__init__(folder, env, isolated=False, inside=("unshare", "--net", "--mount", "--uts"))
        self.folder, self.servers = folder, []
        self.do("ip link set lo up && hostname localhost")
        for name, text in (("nsswitch.conf", f"passwd: files\ngroup: files\nhosts: {modules}\n"),
                           ("resolv.conf", resolv_conf + "options timeout:1 attempts:1\n"),
                           ("hosts", "127.0.0.1 localhost\n" + hosts)):
            (folder / name).write_text(text)
            self.do(f"mount --bind {shlex.quote(str(folder / name))} /etc/{name}")

    def socket(self, kind=socket.SOCK_STREAM):
        with contextlib.ExitStack() as stack:
            home, there = (os.open(f"/proc/{pid}/ns/net", os.O_RDONLY) for pid in ("thread-self", self.process.pid))
            for fd in home, there:
                stack.callback(os.close, fd)
            assert libc.setns(there, CLONE_NEWNET) == 0
            stack.callback(libc.setns, home, CLONE_NEWNET)
            return socket.socket(type=kind)

    def serve(self, answer, address="127.0.0.1"):
        """`answer` is a function as for NameServer, one result for all queries, or CLOSED."""
        sock = self.socket(socket.SOCK_DGRAM)
        sock.bind((address, 0 if answer == CLOSED else 53))
        self.servers.append(NameServer(sock, answer if callable(answer) else lambda name, kind: answer))
        return self.servers[-1]

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.close()
        for server in self.servers:
            server.close()
