"""Disks whose power can be cut. A test mounts them, and unmounts them at its end."""

import ctypes.util
import fcntl
import json
import os
import re
import struct
import subprocess
import sys
from pathlib import Path
from random import Random
from typing import Protocol

import pytest

from tests.support.debian_packages import program
from tests.support.end_to_end.running import Process, wait_for

ROOT = Path(__file__).resolve().parents[2]
GOING_DOWN = 0x8004587D  # FS_IOC_GOINGDOWN
WITHOUT_FLUSH = 2
IMAGE_BYTES = 64 << 20
COMMAND_S = 60


class Disk(Protocol):
    """A file system that is mounted at `at`. It is empty at first, with mode 0700."""

    at: Path

    def settle(self) -> None:
        """Makes everything on the disk durable."""

    def cut_power(self, random: Random) -> str:
        """Loses unsynced data, and mounts the rest again. No process may use the disk. Returns what was done."""

    def close(self) -> None:
        """Unmounts it."""


def run(*command: str | Path) -> None:
    done = subprocess.run([*map(str, command)], capture_output=True, text=True, timeout=COMMAND_S, check=False)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"


class UnsyncedDisk:
    """The tests' own file system (`unsynced_files`). A power cut loses all unsynced data, or a part of it."""

    def __init__(self, at: Path) -> None:
        self.at = at
        self._unmount = program("fusermount3", "fuse3")
        library = ctypes.util.find_library("fuse3")
        if not os.path.exists("/dev/fuse") or library is None:
            pytest.skip("machine: no FUSE")
        at.mkdir(mode=0o700, exist_ok=True)
        environment = {"FUSE_LIBRARY_PATH": library, "PYTHONPATH": str(ROOT)}
        module = [sys.executable, "-P", "-m", "tests.faults.unsynced_files"]
        self._process = Process(str(at), environment=environment, program=module)
        self._power = at / ".power"
        try:
            wait_for(lambda: os.path.ismount(at) or self._process.process.poll() is not None, f"{at} to be mounted")
            assert os.path.ismount(at), self._process.output
        except BaseException:  # also a cancellation or an interrupt: what was made on the machine must go
            self.close()
            raise

    def command(self, text: str) -> None:
        descriptor = os.open(self._power, os.O_WRONLY)
        try:
            os.write(descriptor, text.encode())
        finally:
            os.close(descriptor)

    @property
    def counted(self) -> dict[str, int]:
        counted: dict[str, int] = json.loads(self._power.read_bytes())
        return counted

    def settle(self) -> None:
        self.command("settle")

    def cut_power(self, random: Random) -> str:
        command = random.choice(["drop", f"tear {random.getrandbits(32)}"])
        self.command(command)
        return command

    def close(self) -> None:
        if os.path.ismount(self.at):
            run(self._unmount, "-u", "-z", self.at)
        self._process.close()


class Ext4Disk:
    """A real ext4 file system in a file. The power cut is a shutdown without a flush of its journal.

    Stop the node first if all acknowledged writes must be there afterwards. Linux 6.18 may return success for an
    fdatasync that runs during the shutdown, though its bytes are lost. In a real power cut the node would stop, too.
    """

    def __init__(self, at: Path) -> None:
        self.at = at
        self._image = at.with_name(f"{at.name}.ext4")
        if os.geteuid() != 0:
            pytest.skip("machine: only root mounts ext4")
        make = program("mkfs.ext4", "e2fsprogs")
        with self._image.open("wb") as image:
            image.truncate(IMAGE_BYTES)
        run(make, "-q", self._image)
        at.mkdir(exist_ok=True)
        self._mount()
        (at / "lost+found").rmdir()
        at.chmod(0o700)
        self.settle()

    def _mount(self) -> None:
        device = self._tried("losetup", "--find", "--show", str(self._image))
        self._tried("mount", device, str(self.at))
        run("losetup", "--detach", device)  # once it is unmounted

    @staticmethod
    def _tried(*command: str) -> str:
        """What the command prints. Skips the test if this machine has no loop devices, or no ext4."""
        done = subprocess.run(command, capture_output=True, text=True, timeout=COMMAND_S, check=False)
        if done.returncode != 0:
            assert re.search("loop device|unknown filesystem|losetup:", done.stderr), done.stderr
            pytest.skip(f"machine: {done.stderr.strip()}")
        return done.stdout.strip()

    def settle(self) -> None:
        os.sync()

    def shut_down(self) -> None:
        """Shuts the file system down. From now on, its users get errors."""
        assert os.path.ismount(self.at), "without the mount, this would shut down the machine's own file system"
        descriptor = os.open(self.at, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.ioctl(descriptor, GOING_DOWN, struct.pack("I", WITHOUT_FLUSH))
        finally:
            os.close(descriptor)

    def cut_power(self, random: Random) -> str:
        self.shut_down()
        self.mount_again()
        return "shut down"

    def mount_again(self) -> None:
        """Mounts the disk with its synced data. No process may use it.

        The image is replaced by a copy. Another test's mount namespace may still hold the former mount, which writes
        its outdated blocks to the image when that namespace ends.
        """
        run("umount", self.at)
        copy = self._image.with_suffix(".copy")
        run("cp", "--sparse=always", self._image, copy)
        copy.replace(self._image)
        self._mount()

    def close(self) -> None:
        if os.path.ismount(self.at):
            run("umount", "-l", self.at)
