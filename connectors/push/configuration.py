"""Reads and checks the push connector's configuration."""

from dataclasses import dataclass
from pathlib import Path
from typing import Final

from connectors.configuration import errors_in, load_options
from connectors.outgoing import HttpClientSettings, http_access
from connectors.push.options import Options

MANUAL: Final = "docs/site-reference.md"


@dataclass(frozen=True, slots=True)
class Configuration:
    options: Options
    profile: Path
    access: HttpClientSettings


def load_configuration(path: Path) -> Configuration:
    """Read and validate the push connector's configuration file. Raises ConfigurationError."""
    options = load_options(path, Options, MANUAL)
    base = path.absolute().parent
    with errors_in(path):
        return Configuration(options, base / options.profile, http_access(options, base))
