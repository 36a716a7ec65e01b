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

    def is_checked_account(self, name: str) -> bool:
        return any(_comparable(each) == _comparable(name) for each in self.options.checked_service_accounts)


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

    @property
    def all_addresses(self) -> list[Address]:
        """The addresses of `listen`, and each application's own port on their hosts."""
        hosts = {each.host for each in self.listen}
        everywhere = {each.version for each in hosts if each.is_unspecified}
        hosts = {each for each in hosts if each.is_unspecified or each.version not in everywhere}
        ports = {each.options.port for each in self.applications} - {0, *(each.port for each in self.listen)}
        return [*self.listen, *(Address(host, port) for host in hosts for port in ports)]

    def application_at(self, host: Host, port: int) -> Application | None:
        """The application at this port whose network is the smallest that contains the address.

        One without a `port` is at those of `listen`, and yields to one that names the port.
        """
        ports = {port, 0} if any(each.port == port for each in self.listen) else {port}
        at_port = (each for each in self.applications if each.options.port in ports)
        around = [(net.prefixlen, each.options.port, each) for each in at_port for net in each.networks if host in net]
        return max(around, key=lambda found: found[:2])[2] if around else None


def load_configuration(path: Path) -> Configuration:
    """Read and check a configuration file and the files that it names. Raises ConfigurationError."""
    options = load_options(path, Options, MANUAL)
    base = path.absolute().parent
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
