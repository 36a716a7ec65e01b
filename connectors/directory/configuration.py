"""Reads and checks the directory connector's configuration and its password file."""

from dataclasses import dataclass, field
from pathlib import Path

from msgspec.structs import replace

from connectors.configuration import errors_in, load_options, make_trust_context, read_secret
from connectors.directory.options import DirectoryOptions, Options
from connectors.errors import ConfigurationError
from connectors.outgoing import Failover

MANUAL = "docs/site-reference.md"
USER_NAMES = {"active-directory": ("userPrincipalName", "sAMAccountName"), "ldap": ("uid",)}


@dataclass(frozen=True, slots=True)
class Access:
    """The directory's servers, and the account to read it with."""

    servers: Failover[str]
    bind_name: str
    password: str = field(repr=False)
    ca_file: Path | None = None
    allow_plain: bool = False
    timeout_s: float = 30.0
    page_size: int = 500


@dataclass(frozen=True, slots=True)
class Configuration:
    options: Options
    profile: Path
    access: Access


def load_configuration(path: Path) -> Configuration:
    """Read and validate the directory connector's configuration file. Raises ConfigurationError."""
    options = load_options(path, Options, MANUAL)
    base = path.absolute().parent
    with errors_in(path):
        if not options.attributes.user_name:
            attributes = replace(options.attributes, user_name=USER_NAMES[options.directory.kind])
            options = replace(options, attributes=attributes)
        return Configuration(options, base / options.profile, _access(options.directory, base))


def _access(options: DirectoryOptions, base: Path) -> Access:
    plain = [server for server in options.servers if server.startswith("ldap:")]
    if options.allow_plain and not plain:
        raise ConfigurationError("directory.allow_plain: all servers are ldaps://", advice="remove the option")
    if options.ca_file and not (base / options.ca_file).is_file():
        raise ConfigurationError(
            f"directory.ca_file: there is no file {base / options.ca_file}", advice="put the CA certificate there"
        )
    if options.ca_file:
        make_trust_context(options.ca_file, base, "directory.ca_file")
    return Access(
        Failover(options.servers),
        options.bind_name,
        read_secret(options.password, base, "directory.password"),
        base / options.ca_file if options.ca_file else None,
        options.allow_plain,
        options.timeout_s,
        options.page_size,
    )
