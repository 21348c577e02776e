"""Runs the ```console blocks of a manual page in one shell, and compares the output with the page.

A command starts with "$ " and continues on lines that start with "> ". The lines below it must appear in its output;
"..." stands for any text, and the amount of white space does not matter. A command with expected output is repeated
until the output matches, as a reader would repeat it while a server starts.
"""
import os
import re
import shutil
import signal
import subprocess

from harness.paths import TOP
from harness.zkserver import eventually

END = "end of command, status"


def steps(text):
    """[(command, expected lines)]"""
    found = []
    for block in re.findall(r"^```console\n(.*?)^```", text, re.M | re.S):
        for line in block.splitlines():
            if line.startswith("$ "):
                found.append([line[2:], []])
            elif line.startswith("> "):
                found[-1][0] += "\n" + line[2:]
            else:
                found[-1][1].append(line)
    return found


def without_section(text, heading):
    shorter = re.sub(rf"^#+ {re.escape(heading)}\n.*?(?=^#)", "", text, flags=re.M | re.S)
    assert shorter != text, f"no section {heading}"
    return shorter


def shows(output, expected):
    def squeeze(line):
        return " ".join(line.split())

    lines = [squeeze(line) for line in output.splitlines()]
    patterns = [".*".join(map(re.escape, squeeze(line).split("..."))) for line in expected]
    return all(any(re.fullmatch(pattern, line) for line in lines) for pattern in patterns)


def installed(build_dir, folder):
    """The environment of a user who has installed this build, with the Python package."""
    package = shutil.copytree(TOP / "bindings/python/quoll", folder / "site/quoll")
    shutil.copy(build_dir / "src/libquoll/quoll.cdef", package)
    return {"PATH": f"{build_dir}:/usr/bin:/usr/sbin:/bin", "HOME": str(folder), "PYTHONPATH": str(package.parent),
            "LD_LIBRARY_PATH": str(build_dir / "src/libquoll")}


class Shell:
    """Bash in a network namespace of its own, where the fixed ports of the manual are free, unless isolated=False."""

    def __init__(self, folder, env, isolated=True):
        self.process = subprocess.Popen(["unshare", "--net", "bash"] if isolated else ["bash"], cwd=folder, env=env,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                        text=True, start_new_session=True)
        if isolated:
            assert self.run("ip link set lo up")[0] == 0

    def run(self, command):
        """(exit status, output)"""
        print(f"{command}\nprintf '\\n{END} %d\\n' $?", file=self.process.stdin, flush=True)
        output = ""
        for line in self.process.stdout:
            if line.startswith(END):
                return int(line.split()[-1]), output
            output += line
        raise AssertionError(f"the shell exited at: {command}\n{output}")

    def follow(self, text):
        assert steps(text), "the page has no commands"
        for command, expected in steps(text):
            self.step(command, expected)

    def step(self, command, expected):
        attempts = []

        def works():
            attempts.append(self.run(command))
            return attempts[-1][0] == 0 and shows(attempts[-1][1], expected)

        if expected:
            eventually(works, what=lambda: f"{expected} from {command!r}; it gave {attempts[-1]}")
        else:
            assert works(), f"{command!r} gave {attempts[-1]}"

    def close(self):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.communicate()
