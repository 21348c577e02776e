"""A relay on loopback that records the requests of ZooKeeper clients with 32-bit xids."""
import socket
import struct
from typing import NamedTuple

from harness.gate import Gate
from harness.rawkeeper import Body

PING, MULTI, MULTI_READ = 11, 14, 22
CREATES = (1, 15, 19, 21, 502)
# What follows the path of a step, unless the step creates a znode or sets its data.
STEP_TAILS = {2: ">i", 3: "?", 4: "?", 8: "?", 12: "?", 13: ">i", 500: "?b", 501: ">i", 503: ">I", 504: ">i68x",
              505: ">i", 506: "?b??"}


class Step(NamedTuple):
    op: int
    path: str
    watch: bool


class Request(NamedTuple):
    op: int
    size: int
    steps: list  # of a multi or multiRead; any other request with a path is its own step


def read_step(op, body):
    path, watch = body.text(), False
    if op in CREATES:
        body.buffer()
        body.vector(lambda: (body.unpack(">i"), body.text(), body.text()))
        body.unpack(">iq" if op == 21 else ">i")
    elif op == 5:
        body.buffer()
        body.unpack(">i")
    else:
        watch = body.unpack(STEP_TAILS[op])[0] is True
    return Step(op, path, watch)


def read_request(frame):
    body, steps = Body(frame), []
    _, op = body.unpack(">ii")
    if op in (MULTI, MULTI_READ):
        while not (header := body.unpack(">i?i"))[1]:
            steps.append(read_step(header[0], body))
    elif op in (5, *CREATES, *STEP_TAILS):
        steps.append(read_step(op, body))
    return Request(op, len(frame), steps)


class RequestRelay(Gate):
    """Listens on `port`. `requests` has every request except pings. `edit` may change a frame, but not its length."""

    def __init__(self, target, edit=lambda request, frame: frame):
        self.requests, self.edit = [], edit
        super().__init__(target)

    def pieces(self, source, from_client):
        source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return self.recorded(source) if from_client else super().pieces(source, from_client)

    def recorded(self, client):
        with client.makefile("rb") as stream:
            connected = False
            while len(length := stream.read(4)) == 4:
                frame = stream.read(struct.unpack(">i", length)[0])
                if connected and (request := read_request(frame)).op != PING:
                    self.requests.append(request)
                    frame = self.edit(request, frame)
                connected = True
                yield length + frame

    def take(self):
        """The requests since the last call."""
        taken, self.requests = self.requests, []
        return taken

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.close()
