"""Attribute values that two machines encrypt with their shared secret and the request's authenticator.

Values from an upstream server are decrypted here and encrypted again for the gateway. Only the key stream changes:
salts stay unique, and each value keeps its length.
"""

import hashlib
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from frontends.radius.packets import Attribute, Hop, Type

BLOCK_BYTES = 16
SALT_BYTES = 2
VENDOR_BYTES = 4
# The numbers of FreeRADIUS dictionaries, as in encrypt=2: RFC 2865, section 5.2; RFC 2868, section 3.5; Ascend's own.
USER_PASSWORD = 1
SALTED = 2
ASCEND = 3


class Encryption(NamedTuple):
    """How the values of an attribute are encrypted. If `tagged`, an unencrypted tag precedes the value."""

    method: int
    tagged: bool = False


def decrypt_attributes(
    attributes: Iterable[Attribute], encryptions: Mapping[bytes, Encryption], hop: Hop
) -> Iterator[Attribute]:
    """The attributes with readable values. The keys of `encryptions` are those of `packets.name_of`."""
    return _convert_attributes(attributes, encryptions, hop, encrypt=False)


def encrypt_attributes(
    attributes: Iterable[Attribute], encryptions: Mapping[bytes, Encryption], hop: Hop
) -> Iterator[Attribute]:
    """The reverse of `decrypt_attributes`."""
    return _convert_attributes(attributes, encryptions, hop, encrypt=True)


def _convert_attributes(
    attributes: Iterable[Attribute], encryptions: Mapping[bytes, Encryption], hop: Hop, *, encrypt: bool
) -> Iterator[Attribute]:
    for kind, value in attributes:
        if kind == Type.VENDOR_SPECIFIC:
            yield kind, _vendor_value(value, encryptions, hop, encrypt=encrypt)
        else:
            encryption = encryptions.get(bytes([kind]))
            yield kind, value if encryption is None else _value(value, encryption, hop, encrypt=encrypt)


def _vendor_value(value: bytes, encryptions: Mapping[bytes, Encryption], hop: Hop, *, encrypt: bool) -> bytes:
    """One or more attributes of a vendor (RFC 2865, section 5.26). A value with another layout is left unchanged."""
    name = bytes([Type.VENDOR_SPECIFIC]) + value[:VENDOR_BYTES]
    found = value[:VENDOR_BYTES]
    at = VENDOR_BYTES
    while at < len(value):
        size = value[at + 1] if at + 1 < len(value) else 0
        if size < 2 or at + size > len(value):
            return value
        encryption = encryptions.get(name + value[at : at + 1])
        inner = value[at + 2 : at + size]
        found += value[at : at + 2]
        found += inner if encryption is None else _value(inner, encryption, hop, encrypt=encrypt)
        at += size
    return found


def _value(value: bytes, encryption: Encryption, hop: Hop, *, encrypt: bool) -> bytes:
    method = encryption.method
    begin = int(encryption.tagged) + (SALT_BYTES if method == SALTED else 0)
    salt = value[begin - SALT_BYTES : begin] if method == SALTED else b""
    before = hop.authenticator + hop.secret if method == ASCEND else hop.secret + hop.authenticator + salt
    found = value[:begin]
    for at in range(begin, len(value), BLOCK_BYTES):
        block = value[at : at + BLOCK_BYTES]
        changed = bytes(a ^ b for a, b in zip(block, hashlib.md5(before).digest(), strict=False))  # noqa: S324  # the RFCs' hash
        found += changed
        before = hop.secret + (changed if encrypt else block)
    return found
