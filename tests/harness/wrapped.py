"""The four commands that run a service, on one configuration."""
import contextlib
import signal

from harness.locking import QuollLock
from harness.quollproc import quoll


class Wrappers(contextlib.ExitStack):
    KINDS = ("elect", "member", "run", "render")

    def __init__(self, build_dir, address, directory):
        super().__init__()
        self.build_dir, self.address, self.directory = build_dir, address, directory
        self.path, self.config = f"/wrapped/{directory.name}", f"/config/{directory.name}"
        self.rendered = directory / "rendered"
        self.changes = 0
        (directory / "template").write_text('{{ key "%s/value" }}' % self.config)
        self.change()

    def change(self):
        """Returns the new value."""
        self.changes += 1
        quoll(self.build_dir, "config", "put", "--zk", self.address, self.config, f"value={self.changes}")
        return str(self.changes)

    def start(self, kind, *args, **options):
        """Without a terminal, and with `directory` as the working directory."""
        verb, *first = {"run": ("config", "run", self.config),
                        "render": ("config", "render", "-t", "template:rendered")}.get(kind, (kind, self.path))
        wrapper = QuollLock(self.build_dir, self.address, *first, *args, verb=verb, cwd=self.directory,
                            start_new_session=True, preexec_fn=accept_signals, **options)
        self.callback(wrapper.close)
        self.callback(wrapper.end)
        self.callback(wrapper.process.terminate)
        return wrapper


def accept_signals():
    for number in signal.SIGHUP, signal.SIGINT, signal.SIGQUIT:  # the tests may run under nohup, or in the background
        signal.signal(number, signal.SIG_DFL)
