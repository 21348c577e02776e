"""A server with one directory on a small disk."""
import pathlib

from harness import machine
from harness.skipping import need


class SmallDisk:
    """Mixed into a server. The directory `small` is a tmpfs in a private mount namespace, new at each start."""
    size = 64 << 20
    preparation = ":"  # a shell command that runs before the server; $0 is the directory

    def use_small_disk(self, name):
        """name: "data" for dataDir, or any other for a separate dataLogDir."""
        need(machine.MOUNTS)
        self.small = self.datadir / name
        self.small.mkdir()
        if name != "data":
            self.props["dataLogDir"] = self.small

    def command(self):
        args, env = super().command()
        script = (f'mount -t tmpfs -o size={self.size} none "$0" && echo {self.myid or 0} >"$0/myid" && '
                  f'{{ {self.preparation}; exec "$@"; }}')
        return ["unshare", "--mount", "--propagation", "private", "sh", "-c", script, self.small, *args], env

    def inside(self, path):
        return pathlib.Path(f"/proc/{self.process.pid}/root{path}")
