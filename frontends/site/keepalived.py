"""The floating addresses of the browsers' host name, and the configuration of keepalived for them. It is pure.

The machines of a subnet elect the holder by VRRP, without the cluster. Any machine can answer any request, so two
holders endanger no sign-in. Advertisements go to a multicast group, so no machine needs a list of the others.
"""

from collections.abc import Iterable
from contextlib import suppress
from enum import IntEnum
from ipaddress import IPv4Address
from typing import Annotated, Final

from msgspec import Meta, Struct

from cluster.state.site.records import FLOATING_ADDRESSES_MAX
from frontends.errors import ConfigurationError

KEEPALIVED: Final = "keepalived"  # a program's name and command
# Switches pass 224.0.0.0/24 to all ports. In VRRP's own group, a router with the same router ID would yield to us.
GROUP: Final = "224.0.0.254"
# Another machine takes over when three are missing, so before TCP repeats a connection request after a second.
ADVERTISEMENT_S: Final = 0.25
LABEL: Final = "watchword"  # by this, the unit removes the addresses that a killed keepalived has left
HANDICAP_FILE: Final = "handicap"

Interface = Annotated[str, Meta(pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,14}\Z")]


class Handicap(IntEnum):
    """The machine with the lowest one gets the address, so it stays somewhere even if all are unhealthy.

    Among equals the holder keeps it, so a machine that returns interrupts nobody.
    """

    NONE = 0
    LEAVING = 1
    UNHEALTHY = 2


class Place(Struct, frozen=True, forbid_unknown_fields=True):
    """A floating address, and this machine's interface in its subnet."""

    address: Annotated[str, Meta(pattern=r"^[0-9.]{7,15}\Z")]
    interface: Interface


class KeepalivedOptions(Struct, frozen=True, forbid_unknown_fields=True):
    places: Annotated[tuple[Place, ...], Meta(min_length=1, max_length=FLOATING_ADDRESSES_MAX)]


def parse_addresses(texts: Iterable[str]) -> tuple[IPv4Address, ...]:
    """The value of `web.floating_addresses`, without repetitions. Raises ConfigurationError."""
    return tuple(dict.fromkeys(map(_parse_address, texts)))


def _parse_address(text: str) -> IPv4Address:
    with suppress(ValueError):
        address = IPv4Address(text)
        if not (address.is_loopback or address.is_multicast or address.is_unspecified or address.is_reserved):
            return address
    raise ConfigurationError(
        f"web.floating_addresses: {text[:50]!r} is not the IPv4 address of a host; write an unused one in the machines'"
        " subnet, such as 192.0.2.10"
    )


def router_id(address: str) -> int:
    """It differs for all addresses of a /24 subnet. keepalived also ignores advertisements for other addresses."""
    return int(IPv4Address(address)) % 255 + 1


def configuration_of(options: KeepalivedOptions, handicap_file: str) -> str:
    """Every value has passed a pattern, so none can add a line.

    When two holders meet again, the neighbors may remember the one that yields. `higher_prio_send_advert` and the
    repeated announcements correct them.
    """
    head = f"""\
global_defs {{
    vrrp_version 3
    vrrp_mcast_group4 {GROUP}
    max_auto_priority -1
}}
track_file handicap {{
    file "{handicap_file}"
    weight -50
}}
"""
    return head + "".join(
        f"""\
vrrp_instance {each.address} {{
    state BACKUP
    interface {each.interface}
    virtual_router_id {router_id(each.address)}
    priority 200
    advert_int {ADVERTISEMENT_S}
    higher_prio_send_advert true
    garp_master_delay 1
    garp_master_refresh 5
    virtual_ipaddress {{
        {each.address}/32 label {LABEL}
    }}
    track_file {{
        handicap
    }}
}}
"""
        for each in options.places
    )
