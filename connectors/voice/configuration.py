"""Reads and checks the voice connector's configuration, its password files and its prompts."""

import re
import socket
import ssl
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Address, ip_network
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from connectors.configuration import errors_in, load_options, make_trust_context, read_secret
from connectors.errors import ConfigurationError
from connectors.voice import messages
from connectors.voice.options import Options, TrunkOptions
from connectors.voice.prompts import Prompts
from connectors.voice.trunks import Trunk

MANUAL = "docs/site-reference.md"
HOSTS: Final = Path("/etc/hosts")
PORTS_A_PROCESS: Final = 2  # one for UDP and TCP, and the next one for TLS
RTP_PORTS_MIN: Final = 10  # for each process
_LOOPBACK: Final = re.compile(r"127\.[0-9.]+")


@dataclass(frozen=True, slots=True)
class Configuration:
    """`begin` has what the SIP processes need to start; `begin_of` divides its ports among them."""

    options: Options
    profile: Path
    trunks: Sequence[Trunk]
    prompts: Prompts
    begin: messages.Begin

    def begin_of(self, process: int) -> messages.Begin:
        """Build the first command for a SIP process (from 0). Each has its own SIP ports and share of the RTP ports."""
        first, last = self.begin.rtp_ports
        share = (last - first + 1) // self.options.processes
        return replace(
            self.begin,
            port=self.begin.port and self.begin.port + PORTS_A_PROCESS * process,
            rtp_ports=(first + share * process, first + share * (process + 1) - 1),
        )


def load_configuration(path: Path) -> Configuration:
    """Read and validate the voice connector's configuration file. Raises ConfigurationError."""
    options = load_options(path, Options, MANUAL)
    base = path.absolute().parent
    with errors_in(path):
        return Configuration(
            options,
            base / options.profile,
            tuple(_trunk(options, place, base) for place in range(len(options.trunk))),
            Prompts(base / options.prompts if options.prompts else None, options.language),
            messages.Begin(
                _address(options),
                _ca_file(options, base),
                options.port,
                _rtp_ports(options),
                ipv4_only=any(trunk.public_address for trunk in options.trunk),
            ),
        )


def _address(options: Options) -> str:
    """Choose the local address. A PBX on this machine needs loopback, which the SIP library never picks itself."""
    if not options.address:
        return "127.0.0.1" if all(map(_is_local, options.trunk)) else ""
    try:
        with socket.socket(socket.AF_INET6 if ":" in options.address else socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.bind((options.address, 0))
    except OSError:
        raise ConfigurationError(
            f"address: {options.address} is not an IP address of this machine",
            advice="remove it; behind NAT, set the trunk's public_address instead",
        ) from None
    return options.address


def _next_hop(trunk: TrunkOptions) -> tuple[str, str]:
    """The host that gets the trunk's requests, and its port with the colon, if there is one."""
    host, colon, port = (trunk.outbound_proxy or trunk.server).partition(":")
    return host.lower(), colon + port


def _listed_address(host: str) -> str:
    """The IPv4 address of a name in /etc/hosts, or an empty string."""
    with suppress(OSError):
        for line in HOSTS.read_text(errors="replace").lower().splitlines():
            address, *names = line.partition("#")[0].split() or [""]
            if host in names and ":" not in address:
                return address
    return "127.0.0.1" if host == "localhost" else ""


def _is_local(trunk: TrunkOptions) -> bool:
    host, _ = _next_hop(trunk)
    return _LOOPBACK.fullmatch(_listed_address(host) or host) is not None


def _proxy(trunk: TrunkOptions) -> str:
    """Where the requests go, if not simply to `server`.

    A name from /etc/hosts gets a port, since the SIP library would otherwise wait for SRV records from DNS. A local
    PBX's name is replaced by its address, since the library resolves nothing on a machine that has only loopback. TLS
    needs the name, to check the certificate.
    """
    host, port = _next_hop(trunk)
    address = _listed_address(host)
    if not address:
        return trunk.outbound_proxy or ""
    if trunk.transport == "tls":
        return host + (port or ":5061")
    return (address if _is_local(trunk) else host) + (port or ":5060")


def _ca_file(options: Options, base: Path) -> str:
    """The CA certificates for TLS: those of `ca_file`, or the system's."""
    if options.ca_file:
        make_trust_context(options.ca_file, base, "ca_file")  # checks the file
        return str(base / options.ca_file)
    if not any(trunk.transport == "tls" for trunk in options.trunk):
        return ""
    system = ssl.get_default_verify_paths().cafile
    if system is None:
        raise ConfigurationError(
            "the certificate of a trunk with TLS could not be checked",
            advice="set ca_file to the certificate of the CA that issued it",
        )
    return system


def _rtp_ports(options: Options) -> tuple[int, int]:
    found = re.fullmatch(r"([0-9]+)-([0-9]+)", options.rtp_ports)
    fewest = RTP_PORTS_MIN * options.processes
    first, last = (int(found[1]), int(found[2])) if found else (0, 0)
    if first < 1_024 or last > 65_535 or last - first + 1 < fewest:
        raise ConfigurationError(
            f"rtp_ports: {options.rtp_ports!r} is not a range of at least {fewest} ports between 1024 and 65535",
            advice='write it like "20000-20199"',
        )
    return first, last


def _trunk(options: Options, place: int, base: Path) -> Trunk:
    trunk = options.trunk[place]
    name = f"trunk[{place}]"
    if trunk.register and not trunk.user:
        raise ConfigurationError(f"{name}: register needs a user", advice="set user and password")
    if trunk.register and trunk.from_user not in ("", trunk.user):
        raise ConfigurationError(
            f"{name}: a trunk that registers always calls as its user",
            advice="remove from_user; if the password belongs to another name, set login",
        )
    if trunk.srtp and trunk.transport != "tls":
        raise ConfigurationError(
            f"{name}: srtp sends its key by SIP, in plain text without TLS", advice='set transport = "tls"'
        )
    try:
        IPv4Address(trunk.public_address or "127.0.0.1")
    except ValueError:
        raise ConfigurationError(
            f"{name}.public_address: {trunk.public_address!r} is not an IPv4 address",
            advice='write it like "203.0.113.7"',
        ) from None
    for network in trunk.media_networks:
        try:
            ip_network(network)
        except ValueError:
            raise ConfigurationError(
                f"{name}.media_networks: {network!r} is not a network", advice='write it like "203.0.113.0/24"'
            ) from None
    if trunk.public_address and ":" in options.address:
        raise ConfigurationError(f"{name}.public_address needs IPv4", advice="remove it, or change address")
    password = read_secret(trunk.password, base, f"{name}.password") if trunk.password else ""
    if '"' in password or "\\" in password:
        raise ConfigurationError(
            f"{name}.password: the SIP library can't use a password with a double quote or a backslash",
            advice="set another password in the PBX or at the provider",
        )
    return Trunk(trunk, password, proxy=_proxy(trunk))
