"""A small network of namespaces: a client and three endpoints, each joined to a node that forwards.

    client 10.66.1.2 --- 10.66.1.1 node 10.66.2.1 --- 10.66.2.2 e1
                                        10.66.3.1 --- 10.66.3.2 e2
                                        10.66.4.1 --- 10.66.4.2 e3

IPv6 likewise: fd66:1::2, fd66:1::1, and so on. A socket belongs for ever to the namespace in which it was made, so
everything runs in this process, but the programs under test.
"""
import contextlib
import ctypes
import os
import selectors
import socket
import subprocess
import threading

from harness import machine

CLONE_NEWNET = 0x40000000
libc = ctypes.CDLL(None, use_errno=True)


def missing():
    """Why this machine cannot have such a network; None: it can."""
    return machine.NETWORKS.missing() or machine.IPV6_NETWORKS.missing()


def run(*command, **kwargs):
    done = subprocess.run([str(c) for c in command], capture_output=True, text=True, check=False, **kwargs)
    assert done.returncode == 0, f"{' '.join(map(str, command))}: {done.stderr}"
    return done.stdout


class Host:
    """One namespace."""

    def __init__(self, lab, name):
        self.name = name
        self.ns = f"quoll-{os.getpid()}-{name}"
        run("ip", "netns", "add", self.ns)
        self.fd = os.open(f"/run/netns/{self.ns}", os.O_RDONLY | os.O_CLOEXEC)
        self.lab = lab
        self.run("ip", "link", "set", "lo", "up")
        # Addresses of IPv6 are of use at once.
        self.run("sysctl", "-qw", "net.ipv6.conf.default.accept_dad=0", "net.ipv6.conf.all.accept_dad=0")

    def command(self, *command):
        return ["ip", "netns", "exec", self.ns, *[str(c) for c in command]]

    def run(self, *command, **kwargs):
        return run(*self.command(*command), **kwargs)

    @contextlib.contextmanager
    def inside(self):
        """This thread, and those that it starts meanwhile, are in the namespace."""
        assert libc.setns(self.fd, CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
        try:
            yield self
        finally:
            assert libc.setns(self.lab.home, CLONE_NEWNET) == 0

    def socket(self, kind=socket.SOCK_STREAM, address="0.0.0.0", port=0, timeout=10):
        """A bound socket, or one that will be bound by itself."""
        with self.inside():
            s = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, kind)
        s.settimeout(timeout)
        if port:
            s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if port or address not in ("0.0.0.0", "::"):
            s.bind((address, port))
        return s

    def ask(self, address, port, timeout=10, source=None, source_port=0):
        """Connects: (who answers, what address it sees)."""
        any_address = "::" if ":" in address else "0.0.0.0"
        with self.socket(socket.SOCK_STREAM, source or any_address, source_port, timeout) as s:
            s.connect((address, port))
            return tuple(s.makefile().readline().split())

    def ask_udp(self, address, port, timeout=10, sock=None):
        """The same with a datagram; an endpoint that is not there is ConnectionRefusedError."""
        s = sock or self.socket(socket.SOCK_DGRAM, "::" if ":" in address else "0.0.0.0", 0, timeout)
        try:
            s.connect((address, port))
            s.send(b"who")
            return tuple(s.recv(200).decode().split())
        finally:
            if not sock:
                s.close()


class Answers(threading.Thread):
    """Servers that say who they are and whom they see, and TCP also which address it was: to every connection and for every message.
    One thread for all."""

    def __init__(self):
        super().__init__(daemon=True)
        self.selector = selectors.DefaultSelector()
        self.stopping = False
        self.start()

    def listen(self, host, address, port):
        made = [host.socket(kind, address, port) for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM)]
        for s, answer in zip(made, (self.accept, self.datagram)):
            s.setblocking(False)
            if answer == self.accept:
                s.listen(4096)
            self.selector.register(s, selectors.EVENT_READ, (answer, host.name))
        return made

    def run(self):
        while not self.stopping:
            for key, _ in self.selector.select(0.2):
                answer, name = key.data
                try:
                    answer(key.fileobj, name)
                except BlockingIOError:
                    pass
                except OSError:  # the client has gone
                    if answer == self.message:
                        self.end(key.fileobj)
        for key in list(self.selector.get_map().values()):
            self.end(key.fileobj)

    def accept(self, s, name):
        while True:
            c, peer = s.accept()
            c.setblocking(False)
            self.selector.register(c, selectors.EVENT_READ, (self.message, name))
            c.send(f"{name} {peer[0]} {c.getsockname()[0]}\n".encode())

    def message(self, c, name):
        if not c.recv(2048):
            self.end(c)
        else:
            c.send(f"{name} {c.getpeername()[0]} {c.getsockname()[0]}\n".encode())

    @staticmethod
    def datagram(s, name):
        while True:
            _, peer = s.recvfrom(2048)
            s.sendto(f"{name} {peer[0]}\n".encode(), peer)

    def end(self, s):
        """Also for the sockets that listen() gave: from then on their port refuses."""
        try:
            self.selector.unregister(s)
        except (KeyError, ValueError):  # the latter: another thread has just closed it
            pass
        s.close()


class Lab:
    """The network above. Endpoints answer at ports 8080 and 9090, TCP and UDP."""

    def __init__(self):
        self.home = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        self.hosts = []
        self.answers = Answers()
        self.node, self.client = self.host("node"), self.host("client")
        self.node.run("sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
        self.endpoints = [self.host(f"e{i}") for i in (1, 2, 3)]
        for number, host in enumerate([self.client, *self.endpoints], 1):
            self.join(host, number)
        for e in self.endpoints:
            for port in (8080, 9090):
                self.answers.listen(e, e.ip, port)
                self.answers.listen(e, e.ip6, port)

    def host(self, name):
        self.hosts.append(Host(self, name))
        return self.hosts[-1]

    def join(self, host, number):
        host.ip, host.gateway = f"10.66.{number}.2", f"10.66.{number}.1"
        host.ip6, host.gateway6 = f"fd66:{number}::2", f"fd66:{number}::1"
        self.node.run("ip", "link", "add", f"to-{host.name}", "type", "veth", "peer", "name", "eth0", "netns", host.ns)
        for where, device, ip, ip6 in ((self.node, f"to-{host.name}", host.gateway, host.gateway6), (host, "eth0", host.ip, host.ip6)):
            where.run("ip", "link", "set", device, "up")
            where.run("ip", "address", "add", f"{ip}/24", "dev", device)
            where.run("ip", "address", "add", f"{ip6}/64", "dev", device, "nodad")
        host.run("ip", "route", "add", "default", "via", host.gateway)
        host.run("ip", "route", "add", "default", "via", host.gateway6)

    def close(self):
        self.answers.stopping = True
        self.answers.join()
        for h in self.hosts:
            os.close(h.fd)
            run("ip", "netns", "delete", h.ns)
        os.close(self.home)
