"""Reads the configuration, one TOML file. Redundant servers have the same file, except for `listen`.

Secrets are in files of their own, named by `file:PATH` (relative to the configuration) or `credential:NAME` (systemd).
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network
from pathlib import Path
from typing import Any
from unicodedata import normalize

import msgspec

from connectors.configuration import errors_in, load_options, read_secret_bytes
from frontends.addresses import Address, Host, Network, parse_address, parse_listen, parse_network
from frontends.errors import ConfigurationError
from frontends.names import Domains
from frontends.password.access import LdapAccess, ldap_accesses
from frontends.password.options import tables_of
from frontends.radius import dictionary
from frontends.radius.attribute_encryption import Encryption
from frontends.radius.options import (
    SHORT_REQUEST_S_MAX,
    AccountingOptions,
    ClientOptions,
    Options,
    UpstreamOptions,
    can_share_address,
)
from frontends.radius.packets import VALUE_BYTES_MAX, Attribute
from frontends.radius.typed import is_encoding
from watchword.gateway_exemptions import NO_EXEMPTIONS, GatewayExemptions

MANUAL = "docs/site-reference.md"
_TYPED = str.maketrans("–—’", "--'", "“”„")


@dataclass(frozen=True, slots=True)
class RadiusClient:
    """A RADIUS client, its shared secret, and the attributes of an Access-Accept for it.

    `groups` has each group under its configured name, in lowercase, and as `_as_meant` normalizes it.
    """

    options: ClientOptions
    networks: tuple[Network, ...]
    secret: bytes = field(repr=False)
    attributes: tuple[Attribute, ...] = ()
    exemptions: GatewayExemptions = NO_EXEMPTIONS
    groups: dict[str, tuple[Attribute, ...]] = field(default_factory=dict)
    address_attribute: dictionary.AddressAttribute = field(default_factory=dictionary.AddressAttribute)
    disconnect_servers: tuple[Address, ...] = ()

    def has_identifier(self, nas_identifier: str | None) -> bool:
        return not self.options.nas_identifiers or nas_identifier in self.options.nas_identifiers


@dataclass(frozen=True, slots=True)
class UpstreamServers:
    """The servers that check passwords, or those that store accounting records.

    `only` lists the attributes to copy from their responses; empty means all. `encryptions` says how attributes are
    encrypted.
    """

    servers: tuple[Address, ...]
    secret: bytes = field(repr=False)
    only: frozenset[bytes] = frozenset()
    encryptions: Mapping[bytes, Encryption] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Configuration:
    """The options, with absolute paths and the contents of the secrets.

    `encryptions` says how attributes are encrypted. `attribute_names` maps their numbers, as logged, to their names.
    """

    options: Options
    listen: tuple[Address, ...]
    profile: Path
    state_key: bytes = field(repr=False)
    clients: tuple[RadiusClient, ...]
    encryptions: Mapping[bytes, Encryption] = field(default_factory=dict)
    attribute_names: Mapping[str, str] = field(default_factory=dict, repr=False)
    ldap: tuple[LdapAccess, ...] = ()
    upstream: UpstreamServers | None = None
    accounting: UpstreamServers | None = None
    forward: UpstreamServers | None = None


class ClientTable:
    """Finds the clients for an address.

    The time does not grow with the number of clients, since packets with forged addresses are looked up too.
    """

    def __init__(self, clients: Iterable[RadiusClient]) -> None:
        self._clients: dict[Network, list[RadiusClient]] = {}
        for client in clients:
            for network in client.networks:
                self._clients.setdefault(network, []).append(client)
        lengths = {(network.version, network.prefixlen) for network in self._clients}
        self._lengths = {
            version: sorted((length for of, length in lengths if of == version), reverse=True) for version in (4, 6)
        }

    def at(self, host: Host) -> Sequence[RadiusClient]:
        """The clients whose network is the smallest that contains the address. Their `nas_identifiers` differ."""
        around = IPv4Network if host.version == 4 else IPv6Network
        networks = (around((int(host), length), strict=False) for length in self._lengths[host.version])
        return next((self._clients[network] for network in networks if network in self._clients), [])


def load_configuration(path: Path) -> Configuration:
    """Read and check a configuration file and the files that it names. Raises ConfigurationError."""
    options = load_options(path, Options, MANUAL)
    with errors_in(path):
        return _resolve_options(options, path.absolute().parent)


def _resolve_options(options: Options, base: Path) -> Configuration:
    names = dictionary.load(base / file for file in options.dictionaries)
    clients = tuple(_client(each, names, base) for each in options.clients)
    _check_unique(clients)
    Domains(options.domains, options.domain_aliases)  # checks the aliases
    for name, text in msgspec.structs.asdict(options.prompts).items():
        if len(text.encode()) > VALUE_BYTES_MAX:
            raise ConfigurationError(f"prompts.{name}: longer than {VALUE_BYTES_MAX} bytes; shorten it")
    for client in clients:
        _check_password_option(client.options, options)
    ldap = options.ldap
    upstream = options.upstream
    return Configuration(
        options=options,
        listen=parse_listen(options.listen),
        profile=base / options.profile,
        state_key=read_secret_bytes(options.state_key, base, "state_key"),
        clients=clients,
        encryptions=dictionary.encryptions_of(names),
        attribute_names=dictionary.names_of(names),
        ldap=ldap_accesses(ldap, base),
        upstream=None if upstream is None else _upstream(upstream, names, base),
        accounting=None if options.accounting is None else _resolve_accounting(options.accounting, base),
        forward=None if options.forward is None else _upstream(options.forward, names, base, "forward"),
    )


def _resolve_accounting(options: AccountingOptions, base: Path) -> UpstreamServers:
    return UpstreamServers(
        servers=tuple(parse_address(each, "accounting.servers") for each in options.servers),
        secret=read_secret_bytes(options.secret, base, "accounting.secret"),
    )


def _upstream(options: UpstreamOptions, names: Any, base: Path, table: str = "upstream") -> UpstreamServers:
    return UpstreamServers(
        servers=tuple(parse_address(each, f"{table}.servers") for each in options.servers),
        secret=read_secret_bytes(options.secret, base, f"{table}.secret"),
        only=frozenset(dictionary.name_in_packets(names, each) for each in options.attributes),
        encryptions=dictionary.encryptions_of(names),
    )


def _check_password_option(client: ClientOptions, options: Options) -> None:
    """Refuse options that accept users without any password, or that name a password check without its table."""
    ldap = client.password == "ldap"  # noqa: S105  # a value of the option
    upstream = client.password in {"radius", "relay"}
    option = "require_user_match" if not client.require_user_match else "require_token"
    exempt = not (client.require_user_match and client.require_token)
    checked = 'it needs password = "ldap" or "radius"'
    waits = client.phones == "hold" or (options.forward is not None and options.forward.wait_for_user)
    refused = {
        'timeout_s: at most 30, or 120 with phones = "hold" or forward.wait_for_user': (
            client.timeout_s > SHORT_REQUEST_S_MAX and not waits
        ),
        'password = "ldap" needs a table [ldap]': ldap and options.ldap is None,
        f'password = "{client.password}" needs a table [upstream]': upstream and options.upstream is None,
        'password = "relay" needs phones = "hold"': client.password == "relay" and client.phones != "hold",  # noqa: S105
        'code_in_password is for a password beside the code, and password = "passcode" has none': (
            client.password == "passcode" and client.code_in_password != "none"  # noqa: S105
        ),
        "exempt_networks and remember_call_s need a password beside the code": (
            client.password == "passcode" and bool(client.exempt_networks or client.remember_call_s)  # noqa: S105
        ),
        f"encoding: there is no text encoding {client.encoding}": not is_encoding(client.encoding),
        f'on_unavailable = "accept" would accept anyone who knows a user name: {checked}': (
            client.on_unavailable == "accept" and not (ldap or upstream)
        ),
        f"{option} = false would accept users without any password: {checked}": exempt and not (ldap or upstream),
        f"{option} = false needs ldap.name_attribute: another spelling of a name would avoid the code": (
            exempt and ldap and not all(each.name_attributes for each in tables_of(options.ldap))
        ),
    }
    for what, applies in refused.items():
        if applies:
            raise ConfigurationError(f"client {client.name}: {what}; see {MANUAL}")


def _as_meant(group: str) -> str:
    """Normalize a configured group name: lowercase, without typographic characters, HTML escapes or extra spaces."""
    return " ".join(normalize("NFC", group.replace("&amp;", "&")).translate(_TYPED).casefold().split())


def _client(options: ClientOptions, names: Any, base: Path) -> RadiusClient:
    with errors_in(f"client {options.name}"):
        groups = {group: dictionary.encode_attributes(names, each) for group, each in options.groups.items()}
        return RadiusClient(
            options=options,
            networks=tuple(parse_network(each) for each in options.addresses),
            secret=read_secret_bytes(options.secret, base, "secret"),
            attributes=dictionary.encode_attributes(names, options.attributes),
            exemptions=GatewayExemptions(
                tuple(parse_network(each) for each in options.exempt_networks),
                options.require_token,
                options.require_user_match,
                options.remember_call_s,
            ),
            address_attribute=dictionary.address_attribute(names, options.address_attribute),
            disconnect_servers=tuple(parse_address(each, "disconnect_servers") for each in options.disconnect_servers),
            groups={form(group): each for form in (_as_meant, str.casefold, str) for group, each in groups.items()},
        )


def _check_unique(clients: tuple[RadiusClient, ...]) -> None:
    seen: dict[object, list[tuple[str, ...]]] = {}
    for client in clients:
        claims = [(network, client.options.nas_identifiers) for network in client.networks]
        for thing, identifiers in ((client.options.name, ()), *claims):
            if not all(can_share_address(identifiers, other) for other in seen.setdefault(thing, [])):
                raise ConfigurationError(
                    f"client {client.options.name}: {thing} is used twice; give each client its own"
                )
            seen[thing].append(identifiers)
