"""Key-encryption keys (KEKs) and data keys. Files are sealed under random data keys, which KEKs wrap.

The header of every file holds its data key, wrapped. So the KEK opens every file, also those that were sealed under an
earlier data key. A KEK's id is its fingerprint. So a wrong key or passphrase is recognized by its id, and is not taken
for damage.
"""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Protocol

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

Random = Callable[[int], bytes]  # n -> n random bytes; `os.urandom` in production

KEY_BYTES = 32
KEY_ID_BYTES = 8
NONCE_BYTES = 12
TAG_BYTES = 16
_WRAP_LABEL = b"watchword/wrap/1"


def derive(key: bytes, salt: bytes, info: bytes, length: int = KEY_BYTES) -> bytes:
    """HKDF-SHA-256 (RFC 5869)."""
    return HKDF(algorithm=SHA256(), length=length, salt=salt, info=info).derive(key)


@dataclass(frozen=True, slots=True)
class KeyEncryptionKey:
    """A 32-byte key-encryption key. Its ID is derived from the key and has 16 hex characters."""

    id: str
    key: bytes = field(repr=False)

    @classmethod
    def from_key(cls, key: bytes) -> KeyEncryptionKey:
        assert len(key) == KEY_BYTES, "a key-encryption key has 32 bytes"
        return cls(derive(key, b"", b"watchword/kek-id/1", KEY_ID_BYTES).hex(), key)

    def unwrap(self, wrapped: WrappedKey) -> DataKey | None:
        """Unwrap a data key. Returns None if it was not wrapped with this key."""
        return unwrap(self, wrapped)


def new_kek(random: Random) -> KeyEncryptionKey:
    """A random key-encryption key."""
    return KeyEncryptionKey.from_key(random(KEY_BYTES))


@dataclass(frozen=True, slots=True)
class DataKey:
    """A random 32-byte data key with a random ID of 16 hex characters. Every node has its own data keys.

    `number` is the cluster's key rotation for which the node generated the key; 0 before the first rotation.
    """

    id: str
    key: bytes = field(repr=False)
    number: int = 0


def new_data_key(random: Random, number: int = 0) -> DataKey:
    """A random data key."""
    return DataKey(random(KEY_ID_BYTES).hex(), random(KEY_BYTES), number)


@dataclass(frozen=True, slots=True)
class WrappedKey:
    """The data key `key_id`, wrapped under the KEK `kek_id`: nonce (12), ciphertext (32), tag (16).

    `datastore.recipients` has the layout for a recipient.
    """

    kek_id: str
    key_id: str
    sealed: bytes


def _wrap_context(kek_id: str, key_id: str) -> bytes:
    return b"\0".join((_WRAP_LABEL, kek_id.encode(), key_id.encode()))


def wrap(kek: KeyEncryptionKey, key: DataKey, random: Random) -> WrappedKey:
    """Wrap a data key with AES-256-GCM and a random nonce. Both IDs are authenticated."""
    nonce = random(NONCE_BYTES)
    return WrappedKey(kek.id, key.id, nonce + AESGCM(kek.key).encrypt(nonce, key.key, _wrap_context(kek.id, key.id)))


def unwrap(kek: KeyEncryptionKey, wrapped: WrappedKey) -> DataKey | None:
    """The data key without its number, which is in the file's header. None if `kek` has not wrapped it."""
    nonce = wrapped.sealed[:NONCE_BYTES]
    sealed = wrapped.sealed[NONCE_BYTES:]
    if len(nonce) + len(sealed) != NONCE_BYTES + KEY_BYTES + TAG_BYTES:
        return None
    try:
        return DataKey(wrapped.key_id, AESGCM(kek.key).decrypt(nonce, sealed, _wrap_context(kek.id, wrapped.key_id)))
    except InvalidTag:
        return None


class KeyWrapper(Protocol):
    """A further key that can open a file: `datastore.recipients.Recipient`."""

    @property
    def id(self) -> str: ...

    def wrap(self, key: DataKey, random: Random) -> WrappedKey: ...


class KeyUnwrapper(Protocol):
    """The keys that open files: a node's `KeyRing`, or `datastore.recipients.OpeningKeys`."""

    @property
    def ids(self) -> tuple[str, ...]:
        """The ids of the keys."""

    def unwrap(self, wrapped: WrappedKey) -> DataKey | None:
        """Unwraps with the key that `wrapped` names. None if that key is missing, or if it has not wrapped this."""


class SealingKeySource(Protocol):
    """The keys that seal files: a node's `KeyRing`, or `datastore.recipients.SealingKeys`."""

    @property
    def active(self) -> DataKey:
        """The data key that seals the contents."""

    def wrap_active_key(self, random: Random) -> tuple[WrappedKey, ...]:
        """The active data key, wrapped for every key that may open the file."""

    def keys_for_new_file(self, random: Random) -> SealingKeySource:
        """The keys for one file. A recipient learns its data key, so no other file may have that key."""


@dataclass(frozen=True, slots=True)
class KeyRing:
    """A node's keys.

    - `active` is the data key that seals new files, except those with recipients.
    - `kek` wraps it, and so do `other_keks` while a KEK is being exchanged, and the `recipients` of a backup.
    - Any of the KEKs opens a file. `held` are further KEKs that only open files.
    """

    kek: KeyEncryptionKey
    active: DataKey
    other_keks: tuple[KeyEncryptionKey, ...] = ()
    held: tuple[KeyEncryptionKey, ...] = ()
    recipients: tuple[KeyWrapper, ...] = ()

    @classmethod
    def generate(cls, kek: KeyEncryptionKey, random: Random) -> KeyRing:
        """A ring with a new data key."""
        return cls(kek, new_data_key(random))

    @property
    def wrapping(self) -> tuple[KeyEncryptionKey, ...]:
        """The KEKs that open new files."""
        return (self.kek, *self.other_keks)

    @property
    def keks(self) -> tuple[KeyEncryptionKey, ...]:
        """All KEKs."""
        return (*self.wrapping, *self.held)

    @property
    def ids(self) -> tuple[str, ...]:
        return tuple(kek.id for kek in self.keks)

    def unwrap(self, wrapped: WrappedKey) -> DataKey | None:
        return next((unwrap(kek, wrapped) for kek in self.keks if kek.id == wrapped.kek_id), None)

    def wrap_active_key(self, random: Random) -> tuple[WrappedKey, ...]:
        """The active data key, wrapped under every KEK in `wrapping` and for every recipient."""
        for_keks = tuple(wrap(kek, self.active, random) for kek in self.wrapping)
        return for_keks + tuple(recipient.wrap(self.active, random) for recipient in self.recipients)

    def keys_for_new_file(self, random: Random) -> KeyRing:
        return replace(self, active=new_data_key(random, self.active.number)) if self.recipients else self
