"""A connection on the wire protocol, and common ACLs."""
import base64
import hashlib
import socket
import struct


BOB = "bob:" + base64.b64encode(hashlib.sha1(b"bob:secret").digest()).decode()
OPEN = [(31, "world", "anyone")]


class Closed(Exception):
    pass


class Link:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=20)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.buffer = b""

    def send(self, data):
        try:
            self.socket.sendall(data)
        except OSError:
            pass  # the end shows when reading

    def receive(self, n):
        while len(self.buffer) < n:
            try:
                part = self.socket.recv(1 << 16)
            except ConnectionResetError:
                part = b""
            if not part:
                raise Closed()
            self.buffer += part
        got, self.buffer = self.buffer[:n], self.buffer[n:]
        return got

    def frame(self):
        return self.receive(struct.unpack(">i", self.receive(4))[0])

    def hang_up(self):
        """Half-close and wait for the end: then the server has forgotten the connection."""
        try:
            self.socket.shutdown(socket.SHUT_WR)
            while self.socket.recv(65536):
                pass
        except OSError:
            pass
        self.socket.close()
