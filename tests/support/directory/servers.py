"""Common parts of the tests' directory servers: a free address, a certificate, and changes by ldapmodify."""

import os
import random
import socket
import subprocess
from collections.abc import Sequence
from pathlib import Path

from tests.support.debian_packages import program
from tests.support.services.certificates import Authority

COMMAND_S = 120


def own_address(port: int) -> str:
    """A loopback address on which this port is free, for servers whose port can't be chosen."""
    while True:
        address = f"127.{random.randrange(64, 128)}.{random.randrange(256)}.{random.randrange(1, 255)}"
        with socket.socket() as probe:
            if probe.connect_ex((address, port)) != 0:
                return address


def certified(directory: Path, address: str) -> Path:
    """Write key.pem, cert.pem and ca.pem. Returns the path of ca.pem."""
    directory.mkdir(parents=True, exist_ok=True)
    authority = Authority()
    leaf = authority.leaf(host=address)
    for name, data in {
        "key.pem": leaf.key_pem,
        "cert.pem": leaf.certificate_pem,
        "ca.pem": authority.certificate_pem,
    }.items():
        path = directory / name
        path.touch(0o600)
        path.write_bytes(data)
    return directory / "ca.pem"


def change(url: str, ca_file: Path, bind_name: str, password: str, ldif: str, *options: str) -> None:
    """Apply LDIF: changes with a `changetype`, or entries to add."""
    done = subprocess.run(
        [
            program("ldapmodify", "ldap-utils"),
            "-a",
            "-x",
            "-H",
            url,
            "-D",
            bind_name,
            "-w",
            password,
            *options,
        ],
        input=ldif,
        env={**os.environ, "LDAPTLS_CACERT": str(ca_file), "LDAPTLS_REQCERT": "demand"},
        capture_output=True,
        text=True,
        timeout=COMMAND_S,
        check=False,
    )
    assert done.returncode == 0, done.stderr


def ldif(name: str, kind: str, **values: str | Sequence[str]) -> str:
    """The LDIF of one entry to add."""
    lines = [f"dn: {name}", f"objectClass: {kind}"]
    for attribute, given in values.items():
        lines += [f"{attribute}: {value}" for value in ([given] if isinstance(given, str) else given)]
    return "\n".join(lines) + "\n\n"


def modification(name: str, attribute: str, *values: str, how: str = "replace") -> str:
    lines = [f"dn: {name}", "changetype: modify", f"{how}: {attribute}", *(f"{attribute}: {value}" for value in values)]
    return "\n".join(lines) + "\n\n"
