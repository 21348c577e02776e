"""The programs of test_real_move.py and test_real_move_outside.py.

serve LETTER PORT [AGE]   responds with the letter, by HTTP on PORT and by gRPC on PORT + 1, until SIGTERM.
                          AGE is the maximum age of a gRPC connection, in seconds
WAY TARGET                calls until the first failure, without a retry, and prints each response
"""
import concurrent.futures
import os
import signal
import socket
import sys
import threading
import time

import grpc


def serve(letter: bytes, port: int, age_s: int = 0) -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    where = grpc.unary_unary_rpc_method_handler(lambda request, context: letter)
    options = [("grpc.max_connection_age_ms", 1000 * age_s)] if age_s else []
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(1), options=options)
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("web", {"Where": where})])
    server.add_insecure_port(f"0.0.0.0:{port + 1}")
    server.start()
    threading.Thread(target=serve_http, args=(letter, port), daemon=True).start()
    signal.sigwait({signal.SIGTERM})
    server.stop(10).wait()


def serve_http(letter: bytes, port: int) -> None:
    listener = socket.create_server(("", port))
    while True:
        with listener.accept()[0] as connection:
            try:
                if connection.recv(4096):
                    connection.sendall(b"HTTP/1.0 200 OK\r\n\r\n" + letter)
            except ConnectionResetError:  # the kubelet's probe
                pass


def get(host: str, port: int) -> bytes:
    with socket.create_connection((host, port), 30) as connection:
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        response = connection.makefile("rb").read()
    assert b" 200 " in response, response
    return response[-1:]


def call(way: str, target: str) -> None:
    if way == "grpc":
        where = grpc.insecure_channel(target, [("grpc.enable_retries", 0)]).unary_unary("/web/Where")
    elif way == "picker":
        import quoll

        picker = quoll.Picker(target)
    while True:
        if way == "grpc":
            os.write(1, where(b"", timeout=30))
        elif way == "picker":
            picked = picker.pick()
            os.write(1, get(picked.host, picked.port))
        else:
            os.write(1, get(target.split(":")[0], int(target.split(":")[1])))
        time.sleep(0.02 if way == "pod" else 0.002)


if sys.argv[1] == "serve":
    serve(sys.argv[2].encode(), *map(int, sys.argv[3:]))
else:
    call(*sys.argv[1:])
