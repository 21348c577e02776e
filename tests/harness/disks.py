"""Simulates the loss of a disk."""
import shutil


def lose_disk(server, keep=None):
    """The server, which does not run, gets an empty one; whoever attaches it writes myid again. keep: the other files
    stay, as after `rm -r version-2`."""
    data = server.datadir / "data"
    shutil.rmtree(data / "version-2" if keep else data)
    data.mkdir(exist_ok=True)
    (data / "myid").write_text(f"{server.myid}\n")
