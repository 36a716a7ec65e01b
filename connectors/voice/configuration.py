"""Reads and checks the voice connector's configuration, with the passwords and sounds in other files."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from connectors.configuration import load_options, read_secret, trusting
from connectors.errors import ConfigurationError
from connectors.voice import messages
from connectors.voice.options import Options
from connectors.voice.prompts import Prompts
from connectors.voice.trunks import Trunk

MANUAL = "docs/phones.md"
_LOOPBACK: Final = re.compile(r"(127\.[0-9.]+|localhost)(:[0-9]+)?$")


@dataclass(frozen=True, slots=True)
class Configuration:
    """`begin` is the first order to each SIP process."""

    options: Options
    profile: Path
    trunks: Sequence[Trunk]
    prompts: Prompts
    begin: messages.Begin


def load_configuration(path: Path) -> Configuration:
    """Raises ConfigurationError."""
    options = load_options(path, Options, MANUAL)
    base = path.absolute().parent
    try:
        if options.ca_file:
            trusting(options.ca_file, base, "ca_file")  # checks the file
        return Configuration(
            options,
            base / options.profile,
            tuple(_trunk(options, place, base) for place in range(len(options.trunk))),
            Prompts(base / options.prompts if options.prompts else None, options.language),
            messages.Begin(_address(options), str(base / options.ca_file) if options.ca_file else ""),
        )
    except ConfigurationError as error:
        error.message = f"{path}: {error.message}"
        raise


def _address(options: Options) -> str:
    """The SIP library never uses the loopback address by itself. A PBX on the same machine needs it."""
    are_here = all(_LOOPBACK.match(trunk.server) for trunk in options.trunk)
    return options.address or ("127.0.0.1" if are_here else "")


def _trunk(options: Options, place: int, base: Path) -> Trunk:
    trunk, name = options.trunk[place], f"trunk[{place}]"
    if trunk.register and not trunk.user:
        raise ConfigurationError(f"{name}: register needs a user", advice="set user and password")
    if trunk.srtp and trunk.transport != "tls":
        raise ConfigurationError(
            f"{name}: srtp sends its key by SIP, in plain text without TLS", advice='set transport = "tls"'
        )
    if trunk.transport == "tls" and not options.ca_file:
        raise ConfigurationError(
            f"{name}: the server's certificate could not be checked",
            advice="set ca_file to the CA's certificate (Debian: /etc/ssl/certs/ca-certificates.crt)",
        )
    return Trunk(trunk, read_secret(trunk.password, base, f"{name}.password") if trunk.password else "")
