"""Starts Debian's keepalived in place of a program's process."""

import os
from ipaddress import IPv4Address
from pathlib import Path
from typing import Final

from agent.machine import network
from agent.program_files import SOCKETS
from connectors.configuration import load_options
from frontends.errors import ConfigurationError
from frontends.site import keepalived
from frontends.site.keepalived import KeepalivedOptions

PATH: Final = "/usr/sbin/keepalived"
CONFIGURATION: Final = "keepalived.conf"


def run(file: Path) -> None:
    """Does not return. Raises ConfigurationError."""
    options = load_options(file, KeepalivedOptions, "docs/web.md")
    base = file.parent
    for place in options.places:
        if why := network.why_taken(IPv4Address(place.address)):
            advice = "correct web.floating_addresses, or let VRRP (IP protocol 112) pass between the machines"
            raise ConfigurationError(f"{why}; {advice}")
    handicap = (base / SOCKETS / keepalived.KEEPALIVED).resolve() / keepalived.HANDICAP_FILE
    (base / CONFIGURATION).write_text(keepalived.configuration_of(options, str(handicap)))
    # Release 2.3 opens the PID files even of the parts that it doesn't start.
    files = [f"--{each}pid={base}/{each}pid" for each in ("", "vrrp_", "checkers_", "bfd_")]
    files.append(f"--use-file={base / CONFIGURATION}")
    try:
        os.execv(PATH, [PATH, "--dont-fork", "--vrrp", *files])  # noqa: S606 - a fixed program, without a shell
    except OSError as error:
        raise ConfigurationError(f"{PATH} can't be run ({error.strerror}); install keepalived") from error
