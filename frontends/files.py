"""Reads what the configurations of front ends have in common: TOML files, addresses to listen on, and secrets.

Secrets are in files of their own, named by `file:PATH` (relative to the configuration) or `credential:NAME` (systemd).
"""

from collections.abc import Iterable
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from itertools import permutations
from pathlib import Path
from typing import TypeVar

import msgspec

from frontends.errors import ConfigurationError
from watchword import text_files
from watchword.errors import ProfileError
from watchword.profile import checked_endpoint
from watchword.text_files import UnusableFile, read_limited
from watchword.toml_files import option_problem, toml_of

FILE_BYTES_MAX = 1 << 20
SECRET_BYTES_MIN = 16  # RFC 2865, section 3
SECRET_BYTES_MAX = 1024
IPV4_BEGINS_AT_BIT = 96  # of an IPv6 address like ::ffff:192.0.2.1

Host = IPv4Address | IPv6Address
Network = IPv4Network | IPv6Network
Options = TypeVar("Options", bound=msgspec.Struct)


@dataclass(frozen=True, slots=True)
class Address:
    """An address to listen on, or an upstream server's."""

    host: Host
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


def read_options(path: Path, kind: type[Options], manual: str) -> Options:
    """The options in a TOML file. Raises ConfigurationError."""
    try:
        return msgspec.convert(toml_of(read_limited(path, FILE_BYTES_MAX)), kind, strict=True)
    except msgspec.ValidationError as error:
        problem, advice = option_problem(str(error), [each.name for each in msgspec.structs.fields(kind)], manual)
        raise ConfigurationError(f"{path}: {problem}; {advice}") from error
    except UnusableFile as error:
        raise ConfigurationError(f"{path}: {error}; {error.advice or 'name it with --config FILE'}") from error


def parse_network(text: str, option: str = "addresses") -> Network:
    """Parse an address or a network. Raises ConfigurationError."""
    try:
        network = ip_network(text.strip())
    except ValueError as error:
        raise ConfigurationError(f"{option}: {error}; write 192.0.2.1 or 192.0.2.0/24") from error
    if isinstance(network, IPv6Network) and (host := network.network_address.ipv4_mapped):
        return ip_network((host, max(0, network.prefixlen - IPV4_BEGINS_AT_BIT)))  # packets from there are seen so
    return network


def parse_address(text: str, option: str) -> Address:
    """Parse `ADDRESS:PORT`, with IPv6 addresses in brackets. Raises ConfigurationError."""
    try:
        host, _, port = checked_endpoint(text).rpartition(":")
        return Address(ip_address(host.strip("[]")), int(port))
    except (ProfileError, ValueError) as error:
        raise ConfigurationError(
            f'{option}: {text} is not an address with a port; write it like "192.0.2.1:1812"'
        ) from error


def parse_listen(texts: Iterable[str]) -> tuple[Address, ...]:
    """The addresses of the option `listen`. Raises ConfigurationError if one of them includes another one."""
    addresses = tuple(parse_address(each, "listen") for each in texts)
    for one, other in permutations(addresses, 2):
        is_alike = one.port == other.port and one.host.version == other.host.version
        if is_alike and (one.host.is_unspecified or one.host == other.host):
            raise ConfigurationError(f"listen: {one.host} includes {other.host} at port {one.port}; name only one")
    return addresses


def read_secret(spec: str, base: Path, option: str, bytes_min: int = SECRET_BYTES_MIN) -> bytes:
    """The one line in the file that `file:PATH` or `credential:NAME` names. Raises ConfigurationError."""
    data = text_files.secret_of(read_private(spec, base, option, 4 * (SECRET_BYTES_MAX + 4)))
    if b"\n" in data:
        raise ConfigurationError(f"{option}: {private_path(spec, base, option)} must hold one line; remove the others")
    if not bytes_min <= len(data) <= SECRET_BYTES_MAX:
        raise ConfigurationError(
            f"{option}: {private_path(spec, base, option)} must hold one line of {bytes_min} to"
            f" {SECRET_BYTES_MAX} bytes" + ("; `openssl rand -base64 32` makes one" if bytes_min > 1 else "")
        )
    return data


def private_path(spec: str, base: Path, option: str) -> Path:
    """The file that `file:PATH` or `credential:NAME` names. Raises ConfigurationError."""
    try:
        return text_files.private_path(spec, base)
    except UnusableFile as error:
        raise ConfigurationError(f"{option}: {error}; {error.advice}") from error


def read_private(spec: str, base: Path, option: str, bytes_max: int) -> bytes:
    """The first `bytes_max` bytes of a file that only this user may read. Raises ConfigurationError."""
    try:
        return text_files.read_private(spec, base, bytes_max)[1]
    except UnusableFile as error:
        raise ConfigurationError(f"{option}: {error}; {error.advice}") from error
