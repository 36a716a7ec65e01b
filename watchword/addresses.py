"""Compares the source addresses in the audit trail with what was searched for. Nodes and their clients use it alike."""

from collections.abc import Callable
from contextlib import suppress
from ipaddress import IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network


def comparable(address: str) -> str:
    """Return the same text for each spelling of an IP address. A gateway may also report other text."""
    if ":" in address:
        with suppress(ValueError):
            parsed = IPv6Address(address)
            return str(parsed.ipv4_mapped or parsed)
    return address.casefold()


def network_in(text: str) -> IPv4Network | IPv6Network | None:
    """Parse a network such as 192.0.2.0/24. It may be written with any of its addresses."""
    with suppress(ValueError):
        return ip_network(text, strict=False) if "/" in text else None
    return None


def is_address_or_network(text: str) -> bool:
    with suppress(ValueError):
        return bool(ip_network(text, strict=False))
    return False


def matcher(wanted: str) -> Callable[[str], bool]:
    """Return the test for an address, a network or another text. An empty one matches everything."""
    network = network_in(wanted)
    wanted_text = comparable(wanted)

    def matches(address: str) -> bool:
        if network is None:
            return not wanted or comparable(address) == wanted_text
        with suppress(ValueError):
            return ip_address(comparable(address)) in network
        return False

    return matches
