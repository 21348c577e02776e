"""A relay in front of a port, that can be shut: bytes wait then, as they do where a cable fails, and connections stay open. New ones fail."""
import contextlib
import socket
import threading
import time

from harness.zkserver import free_port


class Gate:
    """forth: what clients send passes; back: what is answered. stop_before: the next request with these bytes waits, and shuts the gate forth."""

    def __init__(self, port, listener=None):
        self.target = port
        self.forth, self.back, self.stopped = threading.Event(), threading.Event(), threading.Event()
        self.stop_before = None
        self.bytes_per_s = None  # of each direction; None: unlimited
        self.sockets, self.silenced = [], set()
        self.listener = listener or socket.create_server(("127.0.0.1", free_port()))
        self.port = self.listener.getsockname()[1]
        self.open()
        threading.Thread(target=self.accept, daemon=True).start()

    @property
    def address(self):
        return f"127.0.0.1:{self.port}"

    def open(self):
        self.forth.set()
        self.back.set()

    def shut(self):
        self.forth.clear()
        self.back.clear()

    def accept(self):
        with contextlib.suppress(OSError):  # closed
            while True:
                client = self.listener.accept()[0]
                threading.Thread(target=self.join, args=(client,), daemon=True).start()

    def connect(self):
        return socket.create_connection(("127.0.0.1", self.target))

    def join(self, client):
        try:
            if not self.forth.is_set():
                raise ConnectionRefusedError
            server = self.connect()
        except OSError:
            client.close()
            return
        self.sockets += [client, server]
        threading.Thread(target=self.pass_on, args=(server, client, self.back), daemon=True).start()
        self.pass_on(client, server, self.forth)
        for s in (client, server):  # closed when the other direction has let go of them, too
            with contextlib.suppress(ValueError):  # dropped
                self.sockets.remove(s)

    def pieces(self, source, from_client):
        """The bytes of one direction. A subclass may inspect them."""
        while data := source.recv(1 << 16):
            yield data

    def pass_on(self, source, sink, may):
        with contextlib.suppress(OSError):
            for data in self.pieces(source, may is self.forth):
                if source in self.silenced:
                    continue
                if may is self.forth and self.stop_before and self.stop_before in data:
                    self.stop_before = None
                    may.clear()
                    self.stopped.set()
                may.wait()
                if self.bytes_per_s:
                    time.sleep(len(data) / self.bytes_per_s)
                sink.sendall(data)
        for s in (source, sink):
            with contextlib.suppress(OSError):
                s.shutdown(socket.SHUT_RDWR)

    def silence(self):
        """The existing connections stay open and lose all bytes. New ones work."""
        self.silenced = set(self.sockets)

    def drop(self):
        """Ends all connections; what waits is lost."""
        sockets, self.sockets = self.sockets, []
        for s in sockets:
            with contextlib.suppress(OSError):
                s.shutdown(socket.SHUT_RDWR)

    def close(self):
        with contextlib.suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        self.open()
        self.drop()
