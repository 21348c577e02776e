"""The program of a pod: responds with its host name by TCP on 8080 and by gRPC on 9090, and stops gracefully."""
import concurrent.futures
import signal
import socket
import threading

import grpc

NAME = socket.gethostname().encode()


class Responder(grpc.GenericRpcHandler):
    def service(self, _details):
        return grpc.unary_unary_rpc_method_handler(lambda request, context: NAME)


def greet():
    listener = socket.create_server(("::", 8080), family=socket.AF_INET6, dualstack_ipv6=True)
    while True:
        with listener.accept()[0] as connection:
            try:
                connection.sendall(NAME + b"\n")
            except ConnectionError:  # a readiness probe
                pass


signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
# A stopping server cancels the calls that still arrive. Behind a node port, only the server can move its clients.
OPTIONS = [("grpc.max_connection_age_ms", 2000)]
server = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [Responder()], options=OPTIONS)
server.add_insecure_port("[::]:9090")
server.start()
threading.Thread(target=greet, daemon=True).start()
signal.sigwait({signal.SIGTERM})
server.stop(10).wait()
