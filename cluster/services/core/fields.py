"""Validates the fields of requests, and returns them in the form that the cluster stores.

Each function raises CallError (INVALID_ARGUMENT) for a wrong value. The error says what the field must be and never
quotes the value, because users type passcodes into the wrong field.
"""

import re
from typing import Final

from cluster.services import limits
from cluster.services.errors import invalid
from cluster.services.owned.staff_names import keeps_prefix
from cluster.state.core import names
from cluster.state.core.owned_names import is_owned
from factors.token_identifier import without_identifier
from watchword.keyboards import in_ascii
from watchword.names import is_visible, normalised_name

_VISIBLE_ASCII: Final = re.compile(r"[\x21-\x7e]+")
_LABEL: Final = r"[A-Za-z0-9_](?:[A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?"
_HOST: Final = re.compile(rf"{_LABEL}(?:\.{_LABEL})*|[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*")
# A server may listen on these addresses, but no client can connect to them.
ANY_ADDRESS: Final = frozenset({"0.0.0.0", "::", "0:0:0:0:0:0:0:0"})  # noqa: S104 - refused, not listened on


def request_id(value: str) -> str:
    return visible_ascii("request_id", value, limits.REQUEST_ID_CHARACTERS_MAX)


def token_id(value: str) -> str:
    return visible_ascii("token_id", value, limits.TOKEN_ID_CHARACTERS_MAX)


def serial_number(value: str) -> str:
    shape = "must be 1 to 64 letters, digits or any of . _ : / -, the first a letter or a digit"
    return _check_pattern("serial", value, names.SERIAL_NUMBER, shape)


def client_name(value: str) -> str:
    return _check_pattern("name", value, names.CLIENT_NAME, "must be 1 to 64 letters, digits or any of . _ @ -")


def lease_name(value: str) -> str:
    return _check_pattern("name", value, names.LEASE_NAME, "must be 1 to 64 letters, digits or any of . _ @ / -")


def node_name(value: str) -> str:
    shape = "must be 1 to 64 letters, digits or any of . _ : -, the first a letter or a digit"
    return _check_pattern("name", value, names.NODE_NAME, shape)


def kek_id(value: str) -> str:
    """Validate the id of a key-encryption key."""
    return _check_pattern(
        "kek_id", value, names.KEK_ID, "must be the 16 hexadecimal digits that `watchword key list` shows"
    )


def _check_pattern(field: str, value: str, pattern: re.Pattern[str], shape: str) -> str:
    if not pattern.fullmatch(value):
        raise invalid(field, shape)
    return value


def node_address(field: str, value: str) -> tuple[str, str]:
    """Validate the HOST:PORT at which other machines reach a node. Returns it, and the host alone."""
    try:
        address = names.parse_address(check_max_bytes(field, value, limits.MEMBER_ADDRESS_BYTES_MAX))
    except ValueError:
        address = None
    # An IPv6 zone (%eth0) has a meaning on one machine only.
    if address is None or "%" in address.host:
        raise invalid(field, "must be HOST:PORT, or [ADDRESS]:PORT for IPv6")
    if address.host in ANY_ADDRESS:
        raise invalid(field, "must be an address that other machines can connect to")
    return value, address.host


def host(field: str, value: str) -> str:
    """Validate a host name or an IP address for a certificate."""
    if len(value) > limits.HOST_CHARACTERS_MAX or value in ANY_ADDRESS or not _HOST.fullmatch(value):
        raise invalid(field, "must be host names or IP addresses, without a port")
    return value


def visible_ascii(field: str, value: str, characters_max: int) -> str:
    if len(value) > characters_max or not _VISIBLE_ASCII.fullmatch(value):
        raise invalid(field, f"must be 1 to {characters_max} visible ASCII characters")
    return value


def user_id(value: str) -> str:
    """Validate and normalize a user name, so that all spellings of a name identify the same user."""
    if not value:
        raise invalid("user_id", "must not be empty")
    if is_owned(value) and keeps_prefix():
        return shown_text("user_id", value, limits.USER_ID_BYTES_MAX)
    return name_part("user_id", value)


def name_part(field: str, value: str) -> str:
    """Validate and normalize a user name or a prefix of one, which may be empty."""
    shown_text(field, value, limits.USER_ID_BYTES_MAX)
    normalised = normalised_name(value)
    # Case folding may lengthen a name: one ligature becomes three letters.
    if len(normalised.encode()) > limits.USER_ID_BYTES_MAX:
        raise invalid(field, f"must be at most {limits.USER_ID_BYTES_MAX} bytes of UTF-8 after case folding")
    return normalised


def shown_text(field: str, value: str, bytes_max: int) -> str:
    """Validate text for display, which must have no control or invisible characters. It may be empty."""
    check_max_bytes(field, value, bytes_max)
    if not is_visible(value):
        raise invalid(field, "must not contain control or invisible characters")
    return value


def check_max_bytes(field: str, value: str, bytes_max: int) -> str:
    """Validate the length of a text in UTF-8. Characters are counted first, so that a long text is never copied."""
    try:
        fits = len(value) <= bytes_max and len(value.encode()) <= bytes_max
    except UnicodeEncodeError:
        raise invalid(field, "must be valid Unicode text") from None
    if not fits:
        raise invalid(field, f"must be at most {bytes_max} bytes of UTF-8")
    return value


def passcode(field: str, value: str) -> str:
    """Validate a passcode that a user or a YubiKey typed, and strip the YubiKey's identifier.

    The state decides whether it is a code, and counts a failure if it is not.
    """
    if not value:
        raise invalid(field, "must not be empty")
    return without_identifier(in_ascii(check_max_bytes(field, value, limits.PASSCODE_BYTES_MAX)))


def check_length(field: str, value: bytes, length: int) -> bytes:
    if len(value) != length:
        raise invalid(field, f"must be {length} bytes")
    return value


def check_range(field: str, value: int, least: int, most: int) -> int:
    if not least <= value <= most:
        raise invalid(field, f"must be {least:,} to {most:,}, not {value:,}")
    return value
