"""Encrypts values with AES-256-GCM. Each value has its own key, derived from `state_key` and 16 random bytes.

Every server with the same `state_key` can decrypt them.
"""

import os

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

SALT_BYTES = 16
KEY_BYTES = 32
NONCE = bytes(12)  # constant, since each key encrypts only one text


def seal(state_key: bytes, purpose: bytes, text: bytes, bound_to: bytes) -> bytes:
    """Encrypt a value, which makes it 32 bytes longer. `unseal` needs the same `purpose` and `bound_to`."""
    salt = os.urandom(SALT_BYTES)
    return salt + AESGCM(_key(state_key, purpose, salt)).encrypt(NONCE, text, bound_to)


def unseal(state_key: bytes, purpose: bytes, sealed: bytes, bound_to: bytes) -> bytes | None:
    """Decrypt a value. Returns None if it was not sealed with this key, `purpose` and `bound_to`."""
    salt = sealed[:SALT_BYTES]
    rest = sealed[SALT_BYTES:]
    try:
        return AESGCM(_key(state_key, purpose, salt)).decrypt(NONCE, rest, bound_to)
    except InvalidTag:
        return None


def _key(state_key: bytes, purpose: bytes, salt: bytes) -> bytes:
    return HKDF(SHA256(), KEY_BYTES, salt, purpose).derive(state_key)
