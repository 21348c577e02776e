"""Programs with an /etc/hosts of their own, which a test can change while they run, and without a name server."""
import os

from harness import machine

SIZE = 1000


class OwnHosts:
    def __init__(self, folder):
        self.folder = folder
        (folder / "resolv.conf").write_text("nameserver 127.0.0.1\n")  # nobody is there: other names fail at once
        (folder / "hosts").write_text("\n" * SIZE)

    @staticmethod
    def missing():
        """Why there is no such thing here; None: there is."""
        return machine.MOUNTS.missing()

    def tell(self, names):
        """{name: address}. In place, since it is mounted, and by one call, since it is read all the time."""
        text = "127.0.0.1 localhost\n" + "".join(f"{address} {name}\n" for name, address in names.items())
        fd = os.open(self.folder / "hosts", os.O_WRONLY)
        os.pwrite(fd, text.ljust(SIZE, "\n").encode(), 0)
        os.close(fd)

    def command(self, command, hostname="localhost"):
        """The same process becomes the program."""
        script = 'mount --bind "$0/hosts" /etc/hosts; mount --bind "$0/resolv.conf" /etc/resolv.conf; hostname "$1"; shift; exec "$@"'
        return ["unshare", "--mount", "--uts", "--propagation", "private", "sh", "-ec", script, str(self.folder), hostname, *map(str, command)]
