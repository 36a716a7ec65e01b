"""A program's private directory, and the form in which a systemd unit gets its contents. Programs import this too."""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import msgspec

from watchword.toml_files import MANAGED

OPTIONS_FILE: Final = f"options{MANAGED}"
SOCKETS: Final = "sockets"  # in a program's directory, a link to the folders with the sockets behind HAProxy
HAPROXY_PATH: Final = "/usr/sbin/haproxy"
CAUSE: Final = "watchword: "  # begins the line in which a program says why it ends
PAUSE: Final = "retry after seconds: "  # begins a line of a job that a server has asked to wait


class Order(msgspec.Struct, frozen=True):
    """The standard input of a unit. So root never writes into a directory that belongs to a service."""

    mode: str
    command: str
    files: dict[str, bytes]


def write_files(directory: Path, files: Mapping[str, bytes], sockets: Path) -> None:
    """Fill an empty directory. Raises OSError."""
    (directory / SOCKETS).symlink_to(sockets)
    for name, contents in files.items():
        path = directory / name
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(contents)
