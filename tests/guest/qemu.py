"""A Debian guest under QEMU, with its own kernel and without a network device. build-disk makes its disk.

The CPU is emulated, so the host needs no KVM. The guest's clock counts instructions, so a busy host causes no timeouts
in it. All durations here are by that clock; harness/deadline.py limits a test by the host's.
"""
import itertools
import json
import os
import shlex
import socket
import subprocess
import tarfile

from harness.transcript import shows, steps

COMMAND_S, WAIT_S = 300, 60
FILES_BYTES = 1 << 30
# The kernel has the NVMe driver built in, and so needs no initramfs. The options after the first line save time.
KERNEL_OPTIONS = """root=/dev/nvme0n1 rootwait rw console=ttyS0 TERM=dumb lsm=apparmor
    mitigations=off nowatchdog no_timer_check tsc=reliable cryptomgr.notests norandmaps init_on_alloc=0 audit=0
    initcall_blacklist=tracer_init_tracefs,ftrace_check_for_weak_functions,trace_eval_init
    systemd.condition_needs_update=0""".replace("\n", "")
QEMU = """qemu-system-x86_64 -nodefaults -nic none -display none -accel tcg -icount shift=0 -cpu Nehalem -m 3G
    -kernel kernel -serial file:console.log -device virtio-rng
    -drive file=disk,format=raw,if=none,id=root,snapshot=on -device nvme,drive=root,serial=1
    -drive file=files,format=raw,if=virtio,readonly=on
    -device virtio-serial -device virtserialport,chardev=agent,name=agent""".split()


class Guest:
    """Its changes to the disk last until close(). The kernel's messages are in folder/console.log."""

    def __init__(self, built, folder):
        self.folder, self.ids = folder, itertools.count()
        for name in "kernel", "disk":
            (folder / name).symlink_to(built / name)
        (folder / "files").touch()
        os.truncate(folder / "files", FILES_BYTES)
        ours, theirs = socket.socketpair()
        with ours, theirs:
            self.agent = ours.makefile("rw")
            self.qemu = subprocess.Popen(["setpriv", "--pdeathsig=KILL", *QEMU, "-append", KERNEL_OPTIONS,
                                          "-chardev", f"socket,id=agent,fd={theirs.fileno()}"],
                                         cwd=folder, stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()])

    def close(self):
        self.qemu.kill()
        self.qemu.wait()
        self.agent.close()
        (self.folder / "files").unlink()

    def send(self, script, seconds):
        request = {"id": next(self.ids), "script": script, "seconds": seconds}
        print(json.dumps(request), file=self.agent, flush=True)
        return request["id"]

    def receive(self, wanted_id):
        """Skips the responses that an interrupted test has left."""
        for message in map(json.loads, self.agent):
            if message["id"] == wanted_id:
                return message
        raise AssertionError(f"the guest has stopped: see {self.folder}/console.log")

    def await_boot(self):
        self.receive("boot")
        self.run("systemctl is-system-running --wait")

    def reboot(self):
        self.send("systemctl reboot", COMMAND_S)
        self.await_boot()

    def run(self, script, seconds=COMMAND_S):
        """(exit status, output) of a script, which root runs in /root with `bash -e`."""
        response = self.receive(self.send(script, seconds))
        return response["status"], response["output"]

    def do(self, script):
        """The output of a script that must succeed, without the white space around it."""
        status, output = self.run(script)
        assert status == 0, f"{script}\nexited with status {status}:\n{output}"
        return output.strip()

    def until(self, condition):
        """Repeats a shell command until it succeeds."""
        status, output = self.run(f"until {condition}; do sleep 2; done", WAIT_S)
        assert status == 0, f"{condition}\nstill fails after {WAIT_S} s:\n{output[-2000:]}"

    def replay(self, *blocks):
        """Runs console blocks of the manual, and compares their output."""
        for block in blocks:
            for command, expected in steps(block):
                output = self.do(command)
                assert shows(output, expected), f"$ {command}\n{output}"

    def write(self, path, text):
        self.do(f"printf %s {shlex.quote(text)} | install -D -m 644 /dev/stdin {path}")

    def put(self, files):
        """Copies files and directories: {path below /root: path on the host}."""
        with open(self.folder / "files", "r+b") as disk, tarfile.open(fileobj=disk, mode="w") as archive:
            for name, path in files.items():
                archive.add(path.resolve(), name)
            assert disk.tell() < FILES_BYTES
        self.do("udevadm wait /dev/vda; blockdev --flushbufs /dev/vda; tar -xmf /dev/vda")

    def show(self, unit, name):
        """A property of a systemd unit."""
        return self.do(f"systemctl show --value --property={name} {unit}")

    def mark_journal(self):
        self.do("rm -f cursor; journalctl --sync; journalctl --lines=1 --cursor-file=cursor")

    def journal(self, options=""):
        """The lines since mark_journal()."""
        return self.do(f'journalctl --sync; journalctl --quiet --cursor="$(cat cursor)" {options}')
