"""Parses the IP addresses and networks in configurations and requests, and listens on them."""

import re
import socket
from collections.abc import Iterable
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address
from itertools import permutations

from frontends.errors import ConfigurationError
from watchword.errors import ProfileError
from watchword.gateway_exemptions import network_in
from watchword.profile import checked_endpoint

WRITTEN_LENGTH_MAX = 64  # of an address with its port
_CISCO_PREFIX = "ip:source-ip="
_WITH_SUFFIX = re.compile(r"\[(.+)\](?::[0-9]{1,5})?|(.+)\[[0-9]{1,5}\]|(.+\..+)(?::[0-9]{1,5}|/32)|(.+:.+)/128")

Host = IPv4Address | IPv6Address
Network = IPv4Network | IPv6Network


@dataclass(frozen=True, slots=True)
class Address:
    """An address to listen on, or an upstream server's."""

    host: Host
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


def ip_address_in(text: str) -> str:
    """Return the IP address in a gateway's text, such as `192.0.2.1[4500]`. It is empty for any other text."""
    text = text.removeprefix(_CISCO_PREFIX)
    if len(text) <= WRITTEN_LENGTH_MAX and (found := _WITH_SUFFIX.fullmatch(text)):
        text = "".join(found.groups(""))
    try:
        ip_address(text)
    except ValueError:
        return ""
    return text


def parse_network(text: str, option: str = "addresses") -> Network:
    """Parse an address or a network. Raises ConfigurationError."""
    try:
        return network_in(text)
    except ValueError as error:
        raise ConfigurationError(f"{option}: {error}; write 192.0.2.1 or 192.0.2.0/24") from error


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


def listen(address: Address) -> socket.socket:
    """Open a socket. Raises ConfigurationError if it can't listen on the address."""
    family = socket.AF_INET6 if address.host.version == 6 else socket.AF_INET
    try:
        listener = socket.create_server((str(address.host), address.port), family=family, backlog=512)
    except OSError as error:
        raise ConfigurationError(
            f"{address.host} port {address.port}: can't listen ({error.strerror}); correct `listen`, or stop the"
            " program that uses this port"
        ) from error
    # Connections inherit this option. asyncio sets it only on sockets that were created with an explicit protocol
    # number. Without it, a response takes 40 ms longer, because its second packet waits for the client to acknowledge
    # the first.
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return listener
