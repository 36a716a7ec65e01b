"""Encrypts users' source addresses for the audit trail, whose files are otherwise plain text.

AES-SIV is deterministic, so all nodes write the same line. The event's position and time are authenticated with the
address, so equal addresses in two events look different. development/format.md has the format.
"""

from functools import lru_cache
from hashlib import blake2b
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESSIV

from cluster.state.apply import State
from cluster.state.core.store import REQUEST_KEY, SINGLE

PADDED_TO: Final = 16  # bytes, so that all IPv4 addresses have the same length
_PURPOSE: Final = b"watchword event addresses"  # makes another key than other uses of the same secret


class AddressKey:
    """Seals and opens the address of event `number` of log entry `index`. Any thread may call it."""

    def __init__(self, request_key: bytes) -> None:
        self._cipher = AESSIV(blake2b(_PURPOSE, key=request_key, digest_size=64).digest())

    def seal(self, address: str, index: int, number: int, time: str) -> bytes:
        plain = address.encode()
        return self._cipher.encrypt(plain + bytes(-len(plain) % PADDED_TO), _position(index, number, time))

    def open(self, sealed: bytes, index: int, number: int, time: str) -> str:
        """The address; empty if it was changed, or belongs to another event or cluster."""
        try:
            return self._cipher.decrypt(sealed, _position(index, number, time)).rstrip(b"\0").decode()
        except InvalidTag:
            return ""


_cached: Final = lru_cache(maxsize=1)(AddressKey)


def key_of(state: State) -> AddressKey:
    secret = state.read(REQUEST_KEY, SINGLE)
    assert secret is not None, "every state has one"
    return _cached(secret.key)


def _position(index: int, number: int, time: str) -> list[bytes]:
    return [f"{index} {number} {time}".encode()]
