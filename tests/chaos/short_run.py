"""Runs a program of this folder from a test."""
import pathlib
import re
import subprocess

from harness.skipping import skip_loudly


def run(script, *args):
    """Its output. It has a process of its own, since it may enter a network namespace."""
    command = ["/usr/bin/python3", pathlib.Path(__file__).parent / script, *map(str, args)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            output = process.communicate()[0]
        finally:
            process.terminate()
    if process.returncode == 77:
        skip_loudly(output.strip())
    assert process.returncode == 0, f"{script} {' '.join(map(str, args))}\n{output}"
    return output


def figure(output, name):
    return int(re.search(rf"^{name}: (\d+)$", output, re.M)[1])
