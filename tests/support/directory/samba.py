"""A real Active Directory domain, run by Samba on a loopback address of its own."""

import fcntl
import hashlib
import os
import re
import shutil
import socket
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.debian_packages import packages, program
from tests.support.directory.servers import certified, change, own_address
from tests.support.end_to_end.running import Process, wait_for
from tests.support.kept_files import kept_path

PACKAGES = (
    "samba",
    "samba-ad-dc",
    "samba-ad-provision",
    "samba-dsdb-modules",
    "samba-vfs-modules",
    "winbind",
    "ldb-tools",
    "python3-samba",
)
BASE = "DC=example,DC=test"
ADMINISTRATOR, ADMINISTRATOR_PASSWORD = "administrator@example.test", "Administrator-1"
READER, READER_PASSWORD = "watchword@example.test", "Reader-12345"
LDAPS = 636
FILL_S = 600


def provisioned(forest: str = "") -> Path:
    """The directory of an empty domain. Those of other forests have the same name, but other SIDs."""

    def provision(directory: Path) -> None:
        (directory / "empty.conf").write_text("[global]\n")
        run(
            *("samba-tool", "domain", "provision", "-s", str(directory / "empty.conf"), f"--targetdir={directory}"),
            *("--dns-backend=NONE", "--use-rfc2307", "--host-ip=127.0.0.1", "--host-name=dc1", "--server-role=dc"),
            *("--realm=EXAMPLE.TEST", "--domain=EXAMPLE", f"--adminpass={ADMINISTRATOR_PASSWORD}"),
        )

    return kept(f"empty{forest}", provision)


def filled(entries: str, forest: str = "") -> Path:
    """The directory of a domain with these entries, and an account that may only read."""

    def fill(directory: Path) -> None:
        empty = provisioned(forest)
        shutil.copytree(empty, directory, symlinks=True, dirs_exist_ok=True)
        configuration = directory / "etc" / "smb.conf"
        configuration.write_text(configuration.read_text().replace(str(empty), str(directory)))
        program = str(Path(__file__).with_name("samba_database.py"))
        name = READER.partition("@")[0]
        run("/usr/bin/python3", "-P", program, str(configuration), name, READER_PASSWORD, stdin=entries)

    return kept(hashlib.sha256((entries + forest).encode()).hexdigest()[:16], fill)


def kept(name: str, make: Callable[[Path], None]) -> Path:
    """A directory that is made only once on this machine. Tests copy it."""
    directory = kept_path(f"samba-{name}")
    with directory.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / "ready").exists():
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir(mode=0o700)
            make(directory)
            (directory / "ready").touch()
    return directory


def run(*command: str, stdin: str = "") -> None:
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=FILL_S, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


class Domain:
    """A domain controller. `entries`: its first entries, as LDIF. The first time, 10,000 people take half a minute."""

    def __init__(self, directory: Path, entries: str, forest: str = "") -> None:
        if os.geteuid() != 0:
            pytest.skip("machine: a domain controller listens on ports that only root may have")
        packages(*PACKAGES)
        golden = filled(entries, forest)
        shutil.copytree(golden, directory, symlinks=True)
        self.address = own_address(LDAPS)
        self.url = f"ldaps://{self.address}"
        self.ca_file = certified(directory / "private" / "tls", self.address)
        self._configuration = directory / "etc" / "smb.conf"
        self._configure(golden, directory)
        self.start()

    def _configure(self, golden: Path, directory: Path) -> None:
        text = self._configuration.read_text().replace(str(golden), str(directory))
        text = re.sub(r"server services = .*", "server services = ldap, cldap", text)
        options = {
            "pid directory": directory,
            "ncalrpc dir": directory / "ncalrpc",
            "log file": directory / "log",
            "dcerpc endpoint servers": "-all",
            "interfaces": f"{self.address}/8",
            "bind interfaces only": "yes",
            "disable netbios": "yes",
            "tls enabled": "yes",
        }
        lines = "".join(f"\t{name} = {value}\n" for name, value in options.items())
        self._configuration.write_text(text.replace("[sysvol]", f"{lines}\n[sysvol]", 1))

    def start(self) -> None:
        options = (
            "--foreground",
            "--no-process-group",
            "-M",
            "single",
            "--debug-stdout",
            "-s",
            str(self._configuration),
        )
        self.process = Process(*options, program=(program("samba", "samba-ad-dc"),))
        wait_for(self._answers, f"Samba to listen: {self.process.output}")

    def _answers(self) -> bool:
        assert self.process.process.poll() is None, self.process.output
        with socket.socket() as probe:
            return probe.connect_ex((self.address, LDAPS)) == 0

    def change(self, entries: str) -> None:
        """Change entries while the server runs."""
        change(self.url, self.ca_file, ADMINISTRATOR, ADMINISTRATOR_PASSWORD, entries)

    def close(self) -> None:
        self.process.close()
