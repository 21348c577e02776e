"""Builds and runs programs with a mutant. Its objects precede the libraries, so the linker omits the originals."""
import dataclasses
import functools
import json
import pathlib
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Sequence

from . import BUILD, TOP, Failure

LINKER = ["-fuse-ld=gold"] if shutil.which("ld.gold") else []  # several times faster than the default
PATIENCE_S = 3600


class DoesNotCompile(Failure):
    pass


@dataclasses.dataclass(frozen=True)
class Exit:
    status: int  # negative for a signal
    output: str


def run(command: Sequence[str | pathlib.Path], cwd: pathlib.Path = BUILD) -> Exit:
    # A file, because a server that outlives a failed test would keep a pipe open.
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        try:
            status = subprocess.run(command, cwd=cwd, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                    timeout=PATIENCE_S, check=False).returncode
        except subprocess.TimeoutExpired:
            raise Failure(f"no result after {PATIENCE_S} s: {shlex.join(map(str, command))}") from None
        output.seek(0)
        return Exit(status, output.read())


def build(targets: Iterable[str]) -> None:
    """Builds the programs without a mutant."""
    done = run([TOP / "scripts/build", BUILD, "-Dtests=true", *sorted(set(targets))], TOP)
    if done.status != 0:
        raise Failure(f"build failed:\n{done.output}")


@functools.cache
def compile_command(file: str) -> list[str]:
    for entry in json.loads((BUILD / "compile_commands.json").read_text()):
        if entry["file"].endswith(f"/{file}"):
            command = shlex.split(entry["command"])
            return command[:command.index("-MD")]
    raise Failure(f"not a compiled file: {file}")


@functools.cache
def link_command(target: str) -> list[str]:
    return shlex.split(subprocess.check_output(["ninja", "-t", "commands", "-s", target], cwd=BUILD, text=True))


class Programs:
    """The programs of the build directory."""

    folder = BUILD

    def path(self, target: str) -> pathlib.Path:
        return self.folder / target


ORIGINAL = Programs()


class MutatedPrograms(Programs):
    """The same programs with other text for some source files, in an empty folder."""

    def __init__(self, folder: pathlib.Path, sources: dict[str, str]) -> None:
        self.folder = folder
        self.objects = [self.compile(file, text) for file, text in sources.items()]

    def compile(self, file: str, text: str) -> pathlib.Path:
        source = self.folder / "mutated" / file
        source.parent.mkdir(parents=True, exist_ok=True)
        source.write_text(text, encoding="utf-8")
        done = run([*compile_command(file), "-w", "-O0", "-g0", "-iquote", (TOP / file).parent,
                    "-o", source.with_suffix(".o"), "-c", source])
        if done.status != 0:
            raise DoesNotCompile(f"mutant does not compile:\n{done.output}")
        return source.with_suffix(".o")

    def path(self, target: str) -> pathlib.Path:
        program = self.folder / target
        if not program.exists():
            program.parent.mkdir(parents=True, exist_ok=True)
            command = link_command(target)
            at = command.index("-o") + 1
            done = run([*command[:at], program, "-Wl,--strip-debug", *LINKER, *self.objects, *command[at + 1:]])
            if done.status != 0:
                raise Failure(f"mutant does not link into {target}:\n{done.output}")
        return program
