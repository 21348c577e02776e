"""nginx, gunicorn and Celery finish their work in flight through a change, a reload and a stop under the wrappers."""
import contextlib
import http.client
import re
import signal
import socket
import subprocess
import sys

import pytest

from harness.either import either_server
from harness.wrapped import Wrappers
from harness.zkserver import WAIT_S, eventually, free_port

WORK = """
import socket

def work():
    with socket.create_connection(("127.0.0.1", %d)) as backend:
        return backend.makefile("rb").read().split()[-1]
"""


class Program(contextlib.ExitStack):
    """Each job connects to `backend`, and lasts until the test answers there."""

    stop_signal = signal.SIGTERM
    on_change = "signal:HUP"

    def __init__(self, directory):
        super().__init__()
        self.directory, self.port = directory, free_port()
        self.backend = self.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.backend.settimeout(WAIT_S)
        self.log = self.enter_context(open(directory / "log", "a"))
        self.command = self.prepare(self.backend.getsockname()[1])

    def submit(self):
        """Returns a function that waits for the result."""
        client = self.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, WAIT_S)))
        eventually(lambda: client.connect() is None, what="the port")
        client.request("GET", "/")
        return lambda: client.getresponse().read()

    def signals_handled(self):
        return len(re.findall(self.handled, (self.directory / "log").read_text()))

    @contextlib.contextmanager
    def job(self):
        result = self.submit()
        with self.backend.accept()[0] as call:
            yield
            call.sendall(b"HTTP/1.0 200 OK\r\n\r\ndone")
            call.shutdown(socket.SHUT_WR)
            assert result() == b"done"

    def survives(self, action):
        with self.job():
            before = self.signals_handled()
            action()
            eventually(lambda: self.signals_handled() > before, what=(self.directory / "log").read_text)


class Nginx(Program):
    stop_signal = signal.SIGQUIT
    handled = "gracefully shutting down"

    def prepare(self, backend):
        paths = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (self.directory / "nginx.conf").write_text(f"""
            daemon off; pid nginx.pid; error_log stderr notice; events {{}}
            http {{ access_log off; {paths}
                server {{ listen 127.0.0.1:{self.port};
                          location / {{ proxy_pass http://127.0.0.1:{backend}; }} }} }}""")
        return "/usr/sbin/nginx", "-p", self.directory, "-c", "nginx.conf", "-e", "stderr"


class Gunicorn(Program):
    handled = "Handling signal: (hup|term)"

    def prepare(self, backend):
        (self.directory / "web.py").write_text(WORK % backend + """
def application(environ, start_response):
    start_response("200 OK", [])
    return [work()]
""")
        return sys.executable, "-m", "gunicorn", "--bind", f"127.0.0.1:{self.port}", "web"


class Celery(Program):
    on_change = "restart"
    handled = "Warm shutdown|Restarting celery"

    def prepare(self, backend):
        (self.directory / "queue.d").mkdir()
        (self.directory / "tasks.py").write_text(WORK % backend + """
import celery, pathlib
app = celery.Celery(broker="filesystem://")
app.conf.broker_transport_options = {"data_folder_in": "queue.d", "data_folder_out": "queue.d"}
app.conf.worker_enable_remote_control = False

@app.task
def job(result):
    if not pathlib.Path(result).exists():  # this broker delivers a finished job again after a restart
        pathlib.Path(result).write_bytes(work())
""")
        # On SIGHUP, Celery executes its script again.
        (self.directory / "start.py").write_text("import celery.__main__; celery.__main__.main()")
        return sys.executable, "-u", "start.py", "-A", "tasks", "worker", "--concurrency", "1"

    def submit(self):
        # Each signal restarts Celery, and the old process may take another job until then.
        eventually(lambda: (self.directory / "log").read_text().count("[queues]") > self.signals_handled(),
                   what="the next worker")
        result = self.directory / f"result-{self.signals_handled()}"
        subprocess.run([sys.executable, "-c", f"import tasks; tasks.job.delay('{result}')"], cwd=self.directory,
                       check=True)
        return lambda: eventually(result.read_bytes, what="the result")


@pytest.mark.parametrize("kind", Wrappers.KINDS)
@pytest.mark.parametrize("program_class", (Nginx, Gunicorn, Celery))
def test_work_in_flight_is_finished(build_dir, tmp_path, program_class, kind):
    with (either_server(build_dir, "quoll") as server, Wrappers(build_dir, server.address, tmp_path) as wrappers,
          program_class(tmp_path) as program):
        flags = ("--on-change", program.on_change) if kind in ("run", "render") else ()
        wrapper = wrappers.start(kind, *flags, "--stop-timeout", "1m", "--", *program.command,
                                 stdout=program.log, stderr=program.log)
        if flags:
            program.survives(wrappers.change)
        program.survives(lambda: wrapper.process.send_signal(signal.SIGHUP))
        program.survives(lambda: wrapper.process.send_signal(program.stop_signal))
        assert wrapper.wait() == 0
