"""Where the source tree is, and how to name its files to programs that split a path at spaces."""
import atexit
import functools
import os
import pathlib
import re
import shutil
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]


@functools.cache
def preloadable(library):
    """A value for LD_PRELOAD, which has no way to quote a space or a colon."""
    if not re.search("[ :]", str(library)):
        return str(library)
    folder = tempfile.mkdtemp(prefix="quoll-preload-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    os.chmod(folder, 0o755)
    os.symlink(library, f"{folder}/{library.name}")
    return f"{folder}/{library.name}"
