"""The files that a table `[ldap]` names."""

from dataclasses import dataclass, field
from pathlib import Path

from connectors.configuration import trusting
from connectors.errors import ConfigurationError as UnusableOption
from frontends.errors import ConfigurationError
from frontends.files import read_secret
from frontends.password.options import LdapOptions

MANUAL = "docs/radius.md"


@dataclass(frozen=True, slots=True)
class LdapAccess:
    """What the directory's servers need. `ca_file`: None for the system's CA certificates.

    `password`: of the account that finds people; empty if there is none.
    """

    ca_file: Path | None = None
    password: str = field(default="", repr=False)


def ldap_access(options: LdapOptions, base: Path) -> LdapAccess:
    """Check a table [ldap], and read the files that it names. Raises ConfigurationError."""
    path = base / options.ca_file
    if options.ca_file and not path.is_file():
        raise ConfigurationError(f"ldap.ca_file: there is no file {path}; put the directory's CA certificate there")
    try:
        trusting(options.ca_file, base, "ldap.ca_file")  # the LDAP library would not say what is wrong with it
    except UnusableOption as error:
        raise ConfigurationError(f"{error.message}; {error.advice}") from error
    if bool(options.bind_name) != (options.password is not None) or bool(options.bind_name) == bool(options.bind_as):
        raise ConfigurationError(f"ldap: set either bind_name and password, or bind_as; see {MANUAL}")
    if options.bind_name and not options.base:
        raise ConfigurationError("ldap.base: missing; people are searched below it, such as DC=corp,DC=example")
    password = b"" if options.password is None else read_secret(options.password, base, "ldap.password", 1)
    try:
        return LdapAccess(path if options.ca_file else None, password.decode())
    except UnicodeDecodeError as error:
        raise ConfigurationError("ldap.password: the file is not in UTF-8; save it so") from error
