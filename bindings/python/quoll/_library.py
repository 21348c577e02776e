"""Loads libquoll: the copy in a wheel, or else the system's."""
import contextlib
import importlib
import pathlib
from typing import Any

import cffi

_FOLDER = pathlib.Path(__file__).absolute().parent
_TYPES = ["char[]", "char **", "void *", "void **", "quoll_client **", "struct quoll_result **", "struct quoll_op[]",
          "struct quoll_stat", "char *[]",
          *(f"struct quoll_{name}options *" for name in ("", "resolve_", "lock_", "group_", "register_"))]


def _load() -> Any:
    # An interpreter with its own OpenSSL, such as conda's, cannot use the system's older one, and the first to be
    # loaded serves both. `ssl` itself must not be imported before gevent has patched it.
    with contextlib.suppress(ImportError):
        importlib.import_module("_ssl")
    if (_FOLDER / "libquoll.so").exists():
        return ffi.dlopen(str(_FOLDER / "libquoll.so"))
    try:
        return ffi.dlopen("libquoll.so.0")
    except OSError as error:
        raise OSError("cannot load libquoll.so.0: install Quoll's wheel, which includes it, or run "
                      "'sudo make install && sudo ldconfig' in Quoll's source tree") from error


def _look_up_names() -> None:
    """cffi takes locks at the first use of a name. That must not happen on a helper thread: gevent may have patched
    them, and a forked child would inherit them locked."""
    for name in _TYPES:
        ffi.typeof(name)
    for name in dir(lib):
        if not hasattr(lib, name):
            raise OSError(f"libquoll is older than this package: it lacks {name}; upgrade the library")


ffi: Any = cffi.FFI()
ffi.cdef((_FOLDER / "quoll.cdef").read_text(encoding="utf-8"))
lib: Any = _load()
_look_up_names()
