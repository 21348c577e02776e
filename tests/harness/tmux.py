"""A real terminal whose screen a test can read: one tmux server with a socket of its own."""
import os
import subprocess

from harness.zkserver import eventually


class Screen:
    """Runs the command in `folder`, which is also its home."""

    def __init__(self, folder, command, columns=100, **env):
        self.socket = folder / "tmux"
        self.env = {"PATH": os.environ["PATH"], "HOME": str(folder), "LC_ALL": "C.UTF-8", **env}
        self.tmux("-f", "/dev/null", "new-session", "-d", "-x", columns, "-y", 50, "-c", folder, "env", *command)

    def tmux(self, *args):
        return subprocess.run(["tmux", "-u", "-S", self.socket, *map(str, args)], env=self.env, check=True,
                              capture_output=True, encoding="utf-8").stdout

    def type(self, text):
        self.tmux("send-keys", "-H", *(f"{byte:x}" for byte in text.encode()))

    def lines(self):
        """Wrapped lines are joined, and the empty ones at the end are left out."""
        return [line.rstrip() for line in self.tmux("capture-pane", "-p", "-J").rstrip().split("\n")]

    def until(self, check):
        return eventually(lambda: check(self.lines()), what=lambda: "\n".join(self.lines()))

    def shows(self, text):
        self.until(lambda lines: any(text in line for line in lines))

    def ends_with(self, text):
        self.until(lambda lines: lines[-1].endswith(text))

    def is_open(self):
        try:
            return self.tmux("has-session") == ""
        except subprocess.CalledProcessError:
            return False

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        if self.is_open():
            self.tmux("kill-server")
