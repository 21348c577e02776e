#!/usr/bin/python3
"""Runs in the guest, and executes the scripts that arrive on a virtual serial port. Each message is a line of JSON."""
import json
import os
import subprocess
import tempfile


def execute(script, seconds):
    # A pipe would stay open as long as the script's background jobs run.
    with tempfile.TemporaryFile(dir="/run") as output:
        status = subprocess.call(["timeout", "--kill-after=5", str(seconds), "bash", "-ec", script],
                                 stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        output.seek(0)
        return {"status": status, "output": output.read().decode(errors="replace")}


def main():
    port = os.open("/dev/virtio-ports/agent", os.O_RDWR)
    with open(port, closefd=False) as requests, open(port, "w") as responses:
        print(json.dumps({"id": "boot"}), file=responses, flush=True)
        for request in map(json.loads, requests):
            result = execute(request["script"], request["seconds"])
            print(json.dumps({"id": request["id"], **result}), file=responses, flush=True)


if __name__ == "__main__":
    main()
