"""A node's private key on its disk, encrypted: a copy of the disk alone is not enough to act as the node.

The file is PKCS #8 in PEM (RFC 5958), encrypted with a password that is derived from the key-encryption key. `init` and
`join` write the key in plain text, and so may an operator; the running node then encrypts it.
"""

from collections.abc import Iterable
from pathlib import Path
from typing import Final, NamedTuple

from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)

from cluster.node.errors import CertificateError
from datastore.keys import KeyEncryptionKey
from datastore.wrapping import derive

PURPOSE: Final = b"watchword/node-key-password/1"
PASSWORD_BYTES: Final = 32
_ENCRYPTED: Final = b"-----BEGIN ENCRYPTED PRIVATE KEY-----"


class OpenedKey(NamedTuple):
    """`pem` in plain text, and the id of the key-encryption key that the file needs; empty if it is in plain text."""

    pem: bytes
    kek_id: str


def password_of(kek: KeyEncryptionKey) -> bytes:
    return derive(kek.key, b"", PURPOSE, PASSWORD_BYTES).hex().encode()


def open_key(path: Path, data: bytes, keks: Iterable[KeyEncryptionKey]) -> OpenedKey:
    """Decrypt `data`, the contents of `path`. Plain text is returned unchecked: its user finds out whether it is a key.

    Raises:
        CertificateError: the key is encrypted, and none of `keks` opens it.
    """
    if _ENCRYPTED not in data:
        return OpenedKey(data, "")
    for kek in keks:
        try:
            key = load_pem_private_key(data, password_of(kek))
        except ValueError:
            continue
        return OpenedKey(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()), kek.id)
    raise CertificateError(
        f"{path}: is damaged, or encrypted with a key-encryption key that is not configured; specify that key, "
        "or let the"
        " node join again"
    )


def sealed_key(pem: bytes, kek: KeyEncryptionKey) -> bytes:
    """The encrypted contents for the disk. Raises ValueError if `pem` is not a private key in plain text."""
    key = load_pem_private_key(pem, None)
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(password_of(kek)))
