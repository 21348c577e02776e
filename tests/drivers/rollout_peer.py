"""The programs and callers of harness/fleet.py. All times are those of the monotonic clock.

  rollout_peer.py serve LOG HOST PORT RELEASE [NAME]   appends each call to LOG. NAME is registered
  rollout_peer.py picker NAME...                       calls in turn, without a retry, and prints each lost call
  rollout_peer.py dns PORT,PORT... NAME:PORT...        the same, with these name servers and a cache for the TTL
  rollout_peer.py CALLER PORT...                       the same, through these local ports

RELEASE is "good", "failing" (it responds with an error) or "exiting" (it never listens).
"""
import contextlib
import itertools
import random
import signal
import socket
import sys
import time

PAUSE_S, TIMEOUT_S, DNS_TIMEOUT_S = 0.02, 10, 1
STARTUP_S = 0.5, 1.5


def serve(log: str, host: str, port: str, release: str, name: str = "") -> None:
    if release == "exiting":
        sys.exit("this release exits at once")
    time.sleep(random.uniform(*STARTUP_S))
    status = "200 OK" if release == "good" else "500 Internal Server Error"
    with contextlib.ExitStack() as stack:
        listener = stack.enter_context(socket.create_server((host, int(port))))
        calls = stack.enter_context(open(log, "ab", buffering=0))
        if name:
            import quoll  # only here, because it is slow to load
            stack.enter_context(quoll.register(name, port, address=host))
            signal.signal(signal.SIGTERM, lambda *_: sys.exit())
        stack.callback(listener.close)  # before the registration ends
        while True:
            with listener.accept()[0] as connection, contextlib.suppress(OSError):
                if request := connection.recv(4096).decode().split():
                    if request[1] != "/check":
                        calls.write(f"{time.monotonic():.6f} {host} {port} {request[1][1:]}\n".encode())
                    connection.sendall(f"HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n".encode())


def call(caller: str, host: str, port: int) -> None:
    with socket.create_connection((host, port), TIMEOUT_S) as connection:
        connection.sendall(f"GET /{caller} HTTP/1.0\r\n\r\n".encode())
        response = b"".join(iter(lambda: connection.recv(4096), b""))
    if not response.startswith(b"HTTP/1.1 200"):
        raise ConnectionError(f"response: {response[:24]!r}")


class Resolver:
    """Like a stub resolver, it asks the next name server if one does not respond."""

    def __init__(self, ports: str) -> None:
        self.ports = [int(port) for port in ports.split(",")]
        self.cache: dict[str, tuple[float, list[str]]] = {}

    def lookup(self, name: str) -> tuple[float, list[str]]:
        import dns.exception
        import dns.message
        import dns.query
        query = dns.message.make_query(f"{name}.svc.cluster.local", "A")
        for port in self.ports:
            with contextlib.suppress(OSError, dns.exception.Timeout):
                response = dns.query.udp(query, "127.0.0.1", DNS_TIMEOUT_S, port)
                if not response.answer:
                    raise LookupError(f"no address: {response.rcode()!r}")
                return time.monotonic() + response.answer[0].ttl, [record.address for record in response.answer[0]]
        raise LookupError("no name server responds")

    def pick(self, target: str) -> tuple[str, int]:
        name, port = target.split(":")
        if name not in self.cache or self.cache[name][0] <= time.monotonic():
            self.cache[name] = self.lookup(name)
        return random.choice(self.cache[name][1]), int(port)


def call_forever(caller: str, targets: list[str], pick) -> None:
    for target in itertools.cycle(targets):
        address = None
        try:
            address = pick(target)
            call(caller, *address)
        except Exception as error:  # each kind of caller has its own
            print(time.monotonic(), target, address, repr(error), flush=True)
        time.sleep(PAUSE_S)


def call_by_picker(names: list[str]) -> None:
    import quoll
    pickers = {name: quoll.Picker(name) for name in names}

    def pick(name: str) -> tuple[str, int]:
        endpoint = pickers[name].pick()
        return endpoint.host, endpoint.port

    call_forever("picker", names, pick)


def main(role: str, *args: str) -> None:
    if role == "serve":
        serve(*args)
    elif role == "picker":
        call_by_picker(list(args))
    elif role == "dns":
        call_forever(role, list(args[1:]), Resolver(args[0]).pick)
    else:
        call_forever(role, list(args), lambda port: ("127.0.0.1", int(port)))


if __name__ == "__main__":
    main(*sys.argv[1:])
