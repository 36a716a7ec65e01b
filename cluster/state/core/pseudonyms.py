"""Pseudonyms of users for the audit trail: a keyed hash of the user id, the same on every node.

The key is derived from the cluster's REQUEST_KEY. Without that key, names cannot be tested against a pseudonym.
"""

from hashlib import blake2b
from typing import Final

PSEUDONYM_BYTES: Final = 16
_PURPOSE: Final = b"watchword events"  # separates this key from others derived from the same secret


class Pseudonyms:
    """Computes pseudonyms. `pseudonym_of` returns 32 hexadecimal digits, and is thread-safe."""

    __slots__ = ("_hash",)

    def __init__(self, request_key: bytes) -> None:
        derived = blake2b(_PURPOSE, key=request_key, digest_size=32).digest()
        self._hash = blake2b(key=derived, digest_size=PSEUDONYM_BYTES)

    def pseudonym_of(self, user_id: str) -> str:
        return self.digest(user_id.encode()).hex()

    def digest(self, user_key: bytes) -> bytes:
        """Return the pseudonym as bytes. `user_key` is the encoded user id."""
        hasher = self._hash.copy()
        hasher.update(user_key)
        return hasher.digest()
