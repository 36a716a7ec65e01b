"""The addresses, URLs and texts that a console may write. The programs accept all of them, and some more."""

import re
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Final

from cluster.state.core.names import GROUP, PORT_MAX, SOURCED_GROUPS_BYTES_MAX
from cluster.state.site.records import WEB_KINDS, Application, Details

NETWORKS_MAX: Final = 256
URIS_MAX: Final = 32
URI_CHARACTERS_MAX: Final = 200
URI_PERIODS_MAX: Final = 30  # more may look like a dotted key, which the site file limits
DISPLAY_NAME_BYTES_MAX: Final = 100
GROUPS_MAX: Final = 100
SERVICE_ACCOUNTS_MAX: Final = 32
SERVICE_ACCOUNT_BYTES_MAX: Final = 256
_TEXT: Final = re.compile(r"(?!file:)[^\x00-\x1f\x7f-\x9f]*")  # the site file takes `file:` for the start of a path
_UUID: Final = re.compile(r"[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}")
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
    if application.kind == "entra":
        return len(peers) == 1 and _UUID.fullmatch(peers[0]) is not None
    if application.kind in WEB_KINDS:
        return 0 < len(peers) <= URIS_MAX and all(map(is_plain_url, peers))
    return 0 < len(peers) <= NETWORKS_MAX and len({*map(_network, peers)} - {None}) == len(peers)


def wrong_details(kind: str, details: Details) -> list[str]:
    """The fields whose values are invalid, or don't belong to this kind of application."""
    groups = details.groups
    accounts = details.service_accounts
    entra_id = details.application_id
    valid = {
        "display_name": is_plain_text(details.display_name, DISPLAY_NAME_BYTES_MAX),
        "entity_ids": _are_entity_ids(details.entity_ids) if kind == "saml" else not details.entity_ids,
        "groups": not groups or (kind in WEB_KINDS and _are_groups(groups)),
        "application_id": not entra_id or (kind == "entra" and _UUID.fullmatch(entra_id)),
        "service_accounts": not accounts or (kind == "ldap" and _are_accounts(accounts)),
    }
    return [field for field, is_valid in valid.items() if not is_valid]


def is_plain_text(text: str, bytes_max: int) -> bool:
    return len(text.encode()) <= bytes_max and text.count(".") <= URI_PERIODS_MAX and _TEXT.fullmatch(text) is not None


def _are_groups(groups: tuple[str, ...]) -> bool:
    fit = len(groups) <= GROUPS_MAX and len(";".join(groups).encode()) <= SOURCED_GROUPS_BYTES_MAX
    return fit and all(GROUP.fullmatch(each) and is_plain_text(each, SOURCED_GROUPS_BYTES_MAX) for each in groups)


def _are_accounts(names: tuple[str, ...]) -> bool:
    are_plain = all(each and is_plain_text(each, SERVICE_ACCOUNT_BYTES_MAX) for each in names)
    return are_plain and len(names) <= SERVICE_ACCOUNTS_MAX


def _are_entity_ids(ids: tuple[str, ...]) -> bool:
    return 0 < len(ids) <= URIS_MAX and all(
        _ENTITY_ID.fullmatch(each) and is_plain_text(each, URI_CHARACTERS_MAX) for each in ids
    )


def is_plain_url(text: str) -> bool:
    found = _URI.fullmatch(text) if len(text) <= URI_CHARACTERS_MAX and text.count(".") <= URI_PERIODS_MAX else None
    return found is not None and int(found["port"] or 0) <= PORT_MAX


def _network(text: str) -> IPv4Network | IPv6Network | None:
    try:
        network = ip_network(text if _NETWORK.fullmatch(text) else "")
    except ValueError:
        return None
    return None if isinstance(network, IPv6Network) and network.subnet_of(_MAPPED) else network
