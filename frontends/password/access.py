"""Validates the `[ldap]` tables, and reads the files that they refer to."""

from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from connectors.configuration import make_trust_context, read_secret
from connectors.ldap import GLOBAL_CATALOG_PORTS, endpoint_of
from frontends.errors import ConfigurationError
from frontends.password.options import LdapOptions, LdapTables, tables_of

MANUAL = "docs/site-reference.md"


@dataclass(frozen=True, slots=True)
class LdapAccess:
    """The credentials for a directory's servers. `ca_file` is None to use the system's CA certificates.

    `password` belongs to the service account that searches for users, and is empty if there is none.
    """

    ca_file: Path | None = None
    password: str = field(default="", repr=False)


def ldap_accesses(option: LdapTables, base: Path) -> tuple[LdapAccess, ...]:
    """Check all tables, and that no domain has two directories. Raises ConfigurationError."""
    tables = tables_of(option)
    listed = Counter(domain for each in tables for domain in {*map(str.casefold, each.domains)} or {""})
    for domain, count in listed.items():
        if count > 1:
            what = f"list {domain}" if domain else "have no domains"
            raise ConfigurationError(f"ldap.domains: {count} tables {what}; give each domain to one directory")
    return tuple(ldap_access(each, base) for each in tables)


def ldap_access(options: LdapOptions, base: Path) -> LdapAccess:
    """Check a table [ldap], and read the files that it names. Raises ConfigurationError."""
    path = base / options.ca_file
    if options.ca_file and not path.is_file():
        raise ConfigurationError(f"ldap.ca_file: there is no file {path}; put the directory's CA certificate there")
    make_trust_context(options.ca_file, base, "ldap.ca_file")
    if bool(options.bind_name) != (options.password is not None) or bool(options.bind_name) == bool(options.bind_as):
        raise ConfigurationError(f"ldap: set either bind_name and password, or bind_as; see {MANUAL}")
    try:
        ports = {endpoint_of(each)[2] for each in options.servers}
    except ValueError:
        raise ConfigurationError("ldap.servers: not a URL; write each like ldaps://dc-1.corp.example") from None
    if options.bind_name and not options.base and not ports <= GLOBAL_CATALOG_PORTS:
        raise ConfigurationError(
            "ldap.base: missing; set it, such as DC=corp,DC=example, or use the global catalog (port 3269) for a forest"
        )
    # Stored by 0.2.0: a password may have an invisible character, such as a tab.
    password = read_secret(options.password, base, "ldap.password", allow_invisible=True) if options.password else ""
    return LdapAccess(path if options.ca_file else None, password)
