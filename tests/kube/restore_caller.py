"""The program of a pod: connects to each HOST:PORT in turn, and prints it with the peer's greeting or the error."""
import itertools
import socket
import sys
import time

for target in itertools.cycle(sys.argv[1:]):
    host, port = target.split(":")
    try:
        with socket.create_connection((host, int(port)), timeout=10) as connection:
            outcome = connection.makefile().readline().strip()
    except OSError as error:
        outcome = repr(error)
    print(target, outcome, flush=True)
    time.sleep(0.05)
