"""Finds the files that the packaged units load as credentials for a program with a hand-written configuration."""

import contextlib
import os
import re
from pathlib import Path
from typing import Final

import typer

from agent.machine.credentials import as_credentials
from watchword.text_files import CREDENTIALS_VARIABLE

FOLDER: Final = Path("/etc/watchword")
_NAMED: Final = re.compile(rb"""["']credential:([\w.-]+)["']""")
_BYTES_MAX: Final = 1 << 20


def credential_file(name: str, configuration: Path, folder: Path) -> Path:
    """The file in `folder` that the unit of `configuration` loads as `credential:NAME`."""
    if (folder / name).is_file():
        return folder / name
    program, underscore, inside = name.partition("_")
    if not underscore:
        return folder / f"{configuration.stem}.{name}"
    is_instance = program == "web" and configuration.parent.parent.name == "watchword-pages"
    return folder / (f"web-{configuration.parent.name}" if is_instance else program) / inside


def lend_credentials(context: typer.Context, configuration: Path | None) -> Path | None:
    """The callback of --config: lets a command in a terminal read the credentials that the service would get.

    File permissions still apply, so this helps only root. The command itself reports a file that can't be read.
    """
    if configuration is not None and CREDENTIALS_VARIABLE not in os.environ:
        with contextlib.suppress(OSError):
            if configuration.is_file():  # a pipe can be read only once
                with configuration.open("rb") as file:
                    names = {name.decode() for name in _NAMED.findall(file.read(_BYTES_MAX))}
                files = {name: credential_file(name, configuration.absolute(), FOLDER) for name in names}
                if any(each.is_file() for each in files.values()):
                    context.with_resource(as_credentials(files))
    return configuration
