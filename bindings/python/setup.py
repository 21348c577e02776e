"""Adds quoll.cdef, the declarations that cffi needs, to wheels and source distributions."""
import pathlib
import runpy

from setuptools import setup
from setuptools.command.build_py import build_py
from setuptools.command.sdist import sdist

HERE = pathlib.Path(__file__).resolve().parent
CDEF = "quoll/quoll.cdef"


def write_cdef(folder: str) -> None:
    """A source distribution brings the file along. In the repository, it is generated from quoll.h."""
    if (HERE / "PKG-INFO").exists():
        text = (HERE / CDEF).read_text(encoding="utf-8")
    else:
        top = HERE.parents[1]
        cdef = runpy.run_path(str(top / "src/libquoll/cdef.py"))["cdef"]
        text = cdef((top / "include/quoll/quoll.h").read_text(encoding="utf-8"))
    pathlib.Path(folder, CDEF).write_text(text, encoding="utf-8")


class BuildWithHeader(build_py):
    def run(self) -> None:
        super().run()
        write_cdef(self.build_lib)


class SdistWithHeader(sdist):
    def make_release_tree(self, base_dir: str, files: list[str]) -> None:
        super().make_release_tree(base_dir, files)
        write_cdef(base_dir)


setup(cmdclass={"build_py": BuildWithHeader, "sdist": SdistWithHeader})
