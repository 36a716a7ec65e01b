"""The option `nodes.certificate_names` of the site file. Commands, agents and nodes all check it here."""

import re
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address
from typing import Any, Final

from cluster.state.site.permitted_option import WrongOption

TABLE: Final = "nodes"
OPTION: Final = "certificate_names"
PLACE: Final = f"{TABLE}.{OPTION}"
NAMES_MAX: Final = 16
NAME_CHARACTERS_MAX: Final = 253
_LABEL: Final = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
_DNS_NAME: Final = re.compile(rf"(?:{_LABEL}\.)*(?![0-9]+\Z){_LABEL}")  # a number at the end is a mistyped IP address


def names_in(tables: Mapping[str, Any]) -> tuple[str, ...]:
    """The names in a site file's tables, which may be unchecked, as certificates spell them. Raises WrongOption."""
    table = tables.get(TABLE, {})
    listed = table.get(OPTION, []) if isinstance(table, dict) else None
    if not isinstance(listed, list) or not all(isinstance(each, str) for each in listed):
        raise WrongOption(f"{PLACE}: this must be a list of texts", 'write it like ["watchword.example.org"]')
    if len(listed) > NAMES_MAX:
        raise WrongOption(f"{PLACE}: there are {len(listed):,} names, and the limit is {NAMES_MAX}", "remove some")
    return tuple(sorted({_check_name(each) for each in listed}))


def _check_name(text: str) -> str:
    with suppress(ValueError):
        address = ip_address(text)
        if not (address.is_unspecified or address.is_multicast or "%" in text):
            return str(address)
    if text.isascii() and len(text) <= NAME_CHARACTERS_MAX and _DNS_NAME.fullmatch(text.lower()):
        return text.lower()
    raise WrongOption(
        f"{PLACE}: {text[:80]!a} is not the DNS name or IP address of a host",
        "write it in ASCII, without a port, a wildcard or a final period",
    )
