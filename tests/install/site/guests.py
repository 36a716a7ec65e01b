"""Machines with kernels of their own (User-Mode Linux), for the kernel's NFS client and server.

They see this machine's files read-only, and share a bridge in a network namespace that has no other link.
"""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

from tests.install.site import guest_init
from tests.support.debian_packages import packages


class Guest:
    def __init__(self, command):
        pipe = subprocess.PIPE
        variables = {"TMPDIR": "/dev/shm", "PATH": os.environ["PATH"], "HOME": "/dev/shm"}
        self._process = subprocess.Popen(
            command, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, env=variables, start_new_session=True
        )

    def read_answer(self):
        console = []
        for line in self._process.stdout:
            text = line.decode(errors="replace")
            if text.startswith(guest_init.ANSWER):
                return json.loads(text.removeprefix(guest_init.ANSWER))
            console.append(text)
        raise AssertionError(f"the guest has ended: {''.join(console[-40:])}")

    def attempt(self, script):
        """Run shell commands as root, and return the exit code and the output."""
        self._process.stdin.write(json.dumps(script).encode() + b"\n")
        self._process.stdin.flush()
        return self.read_answer()

    def run(self, script):
        code, output = self.attempt(script)
        assert code == 0, f"{script}\n{output}"
        return output

    def end(self):
        os.killpg(self._process.pid, signal.SIGKILL)
        self._process.communicate()


class Guests:
    """The network 192.0.2.0/29, and its guests."""

    def __init__(self, folder):
        packages("user-mode-linux", "kmod", "iproute2", "e2fsprogs", "nfs-kernel-server")
        self._folder = folder
        self._started = []
        self._namespace = subprocess.Popen(
            ["unshare", "--net", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        self._namespace.stdout.readline()
        self._in_namespace = ["nsenter", f"--net=/proc/{self._namespace.pid}/ns/net"]
        self._configure("ip link add switch up type bridge")

    def _configure(self, script):
        subprocess.run([*self._in_namespace, "sh", "-ec", script], check=True)

    def start(self, number, memory_mib, disks=0):
        """Start the guest 192.0.2.NUMBER. Its empty ext4 disks are /dev/ubda and so on."""
        self._configure(f"ip tuntap add tap{number} mode tap; ip link set tap{number} up master switch")
        options = [
            f"mem={memory_mib}M",
            f"vec0:transport=tap,ifname=tap{number}",
            "con=null",
            "con0=fd:0,fd:1",
            "quiet",
        ]
        for disk in range(disks):
            image = self._folder / f"disk-{number}-{disk}"
            subprocess.run(["mkfs.ext4", "-q", image, "128M"], check=True, capture_output=True)
            options.append(f"ubd{disk}={image}")
        options += ["root=/dev/root", "rootfstype=hostfs", "rootflags=/", "ro"]
        init = [f"init={Path(sys.executable).resolve()}", "--", guest_init.__file__]
        guest = Guest([*self._in_namespace, "linux.uml", *options, *init])
        self._started.append(guest)
        assert guest.read_answer()[0] == 0
        guest.run(f"hostname guest-{number}; ip address add 192.0.2.{number}/29 dev vec0; ip link set vec0 up")
        return guest

    def end(self):
        for guest in self._started:
            guest.end()
        self._namespace.communicate()
