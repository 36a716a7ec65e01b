"""Reads and checks the configuration of the LDAP proxy."""

import ssl
from dataclasses import dataclass, field
from pathlib import Path

from connectors.configuration import errors_in, load_options, read_secret_bytes
from connectors.ldap_entries import canonical_name
from frontends.addresses import Address, Host, Network, parse_listen, parse_network
from frontends.ldap_proxy.options import ClientOptions, Options, directory_of
from frontends.password.access import LdapAccess, ldap_accesses
from frontends.server_certificate import load_certificate

MANUAL = "docs/site-reference.md"


@dataclass(frozen=True, slots=True)
class Application:
    """`directory`: its index in the option `ldap`."""

    options: ClientOptions
    networks: tuple[Network, ...]
    directory: int

    def service_account(self, name: str) -> str:
        """The listed service account with this name, as it is listed; empty if there is none.

        The proxy binds with the listed spelling, so a name that only looks the same can't be another account's.
        """
        return next((each for each in self.options.service_accounts if _comparable(each) == _comparable(name)), "")


def _comparable(name: str) -> str:
    return canonical_name(name) if "=" in name else name.casefold()


@dataclass(frozen=True, slots=True)
class Configuration:
    """The options, with absolute paths and the contents of the secrets. `tls` is None without a certificate."""

    options: Options
    listen: tuple[Address, ...]
    profile: Path
    state_key: bytes = field(repr=False)
    applications: tuple[Application, ...]
    accesses: tuple[LdapAccess, ...]
    tls: ssl.SSLContext | None

    def application_at(self, host: Host) -> Application | None:
        """The application whose network is the smallest that contains the address."""
        around = [(net.prefixlen, each) for each in self.applications for net in each.networks if host in net]
        return max(around, key=lambda found: found[0])[1] if around else None


def load_configuration(path: Path) -> Configuration:
    """Read and check a configuration file and the files that it names. Raises ConfigurationError."""
    options, base = load_options(path, Options, MANUAL), path.absolute().parent
    with errors_in(path):
        return Configuration(
            options=options,
            listen=parse_listen(options.listen),
            profile=base / options.profile,
            state_key=read_secret_bytes(options.state_key, base, "state_key"),
            applications=tuple(_application(each, options) for each in options.clients),
            accesses=ldap_accesses(options.ldap, base),
            tls=load_certificate(options, base) if options.certificate_file else None,
        )


def _application(client: ClientOptions, options: Options) -> Application:
    networks = tuple(parse_network(text, f"applications.{client.name}.addresses") for text in client.addresses)
    return Application(client, networks, directory_of(client, options.ldap))
