"""The addresses and redirect URIs that a console may write. The programs accept all of them, and some more."""

import re
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Final

from cluster.state.core.names import PORT_MAX
from cluster.state.site.records import WEB_KINDS, Application

NETWORKS_MAX: Final = 256
URIS_MAX: Final = 32
URI_CHARACTERS_MAX: Final = 200
URI_PERIODS_MAX: Final = 30  # more may look like a dotted key, which the site file limits
_URI: Final = re.compile(
    r"(?:https://[A-Za-z0-9._-]+|http://(?:localhost|127\.0\.0\.1|\[::1\]))(?::(?P<port>[0-9]{1,5}))?"
    r"(?:[/?][A-Za-z0-9!$%&()*+./:=?@\[\]^_`{|}~-]*)?"
)
_ENTITY_ID: Final = re.compile(rf"[!-~]{{1,{URI_CHARACTERS_MAX}}}")
_NETWORK: Final = re.compile(r"[0-9a-fA-F.:]{2,45}(?:/[0-9]{1,3})?")
_MAPPED: Final = IPv6Network("::ffff:0:0/96")  # servers treat these as IPv4 addresses


def has_plain_peers(application: Application) -> bool:
    """Whether the addresses or redirect URIs are valid, and in the forms that a console may write."""
    peers = application.peers
    if application.kind in WEB_KINDS:
        return 0 < len(peers) <= URIS_MAX and all(map(_is_uri, peers))
    return 0 < len(peers) <= NETWORKS_MAX and len({*map(_network, peers)} - {None}) == len(peers)


def are_plain_entity_ids(ids: tuple[str, ...]) -> bool:
    return 0 < len(ids) <= URIS_MAX and all(
        _ENTITY_ID.fullmatch(each) and each.count(".") <= URI_PERIODS_MAX for each in ids
    )


def _is_uri(text: str) -> bool:
    found = _URI.fullmatch(text) if len(text) <= URI_CHARACTERS_MAX and text.count(".") <= URI_PERIODS_MAX else None
    return found is not None and int(found["port"] or 0) <= PORT_MAX


def _network(text: str) -> IPv4Network | IPv6Network | None:
    try:
        network = ip_network(text if _NETWORK.fullmatch(text) else "")
    except ValueError:
        return None
    return None if isinstance(network, IPv6Network) and network.subnet_of(_MAPPED) else network
