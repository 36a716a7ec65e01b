"""Offline recovery key pairs (X25519). The private key opens backups even if every key-encryption key is lost.

The public key is called a *recipient*, and is a single word. Backups are sealed for it. The private key stays offline.
A file's header holds the data key wrapped for each recipient, beside the wrappings under KEKs
(development/format.md, "Keys").
Each wrapping has an ephemeral key pair of its own.
"""

from dataclasses import dataclass, field

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from datastore.errors import UnusableKey
from datastore.files import Files, read_file
from datastore.key_text import decode_key_text, is_other_text, words_of
from datastore.wrapping import (
    KEY_BYTES,
    KEY_ID_BYTES,
    NONCE_BYTES,
    TAG_BYTES,
    DataKey,
    KeyEncryptionKey,
    Random,
    WrappedKey,
    derive,
    new_data_key,
)

__all__ = [
    "OpeningKeys",
    "Recipient",
    "RecoveryKey",
    "is_recovery_text",
    "load_recipient",
    "new_recovery_key",
    "parse_recipient",
    "parse_recovery_key",
    "recipient_text",
    "recovery_text",
]

PREFIX = "recipient"
TEXT_BYTES_MAX = 16 * 1024
_HEADING = "watchword-recovery 1"
_LABEL = b"watchword/recipient/1"
_ID_LABEL = b"watchword/recipient-id/1"
_WORD_PARTS = 4  # recipient:1:ID:KEY


@dataclass(frozen=True, slots=True)
class Recipient:
    """A public key. Its id is its fingerprint: `recipient:` and 16 hex characters."""

    id: str
    key: bytes

    @classmethod
    def from_key(cls, key: bytes) -> Recipient:
        assert len(key) == KEY_BYTES, "an X25519 public key has 32 bytes"
        return cls(f"{PREFIX}:{derive(key, b'', _ID_LABEL, KEY_ID_BYTES).hex()}", key)

    def wrap(self, key: DataKey, random: Random) -> WrappedKey:
        """ECIES: an ephemeral key pair, HKDF of the shared secret, AES-256-GCM. Both ids are authenticated."""
        ephemeral_private = X25519PrivateKey.from_private_bytes(random(KEY_BYTES))
        ephemeral = ephemeral_private.public_key().public_bytes_raw()
        nonce = random(NONCE_BYTES)
        shared = ephemeral_private.exchange(X25519PublicKey.from_public_bytes(self.key))
        cipher = AESGCM(derive(shared, ephemeral + self.key, _LABEL))
        sealed = cipher.encrypt(nonce, key.key, _wrap_context(self.id, key.id))
        return WrappedKey(self.id, key.id, ephemeral + nonce + sealed)


@dataclass(frozen=True, slots=True)
class RecoveryKey:
    """A private key. `recipient` is its public key."""

    recipient: Recipient
    key: bytes = field(repr=False)

    @classmethod
    def from_key(cls, key: bytes) -> RecoveryKey:
        assert len(key) == KEY_BYTES, "an X25519 private key has 32 bytes"
        return cls(Recipient.from_key(X25519PrivateKey.from_private_bytes(key).public_key().public_bytes_raw()), key)

    @property
    def id(self) -> str:
        return self.recipient.id

    def unwrap(self, wrapped: WrappedKey) -> DataKey | None:
        """Unwrap a data key. Returns None if it was not wrapped for this key."""
        sealed = wrapped.sealed
        if len(sealed) != KEY_BYTES + NONCE_BYTES + KEY_BYTES + TAG_BYTES:
            return None
        ephemeral = sealed[:KEY_BYTES]
        nonce = sealed[KEY_BYTES:][:NONCE_BYTES]
        ciphertext = sealed[KEY_BYTES + NONCE_BYTES :]
        try:
            shared = X25519PrivateKey.from_private_bytes(self.key).exchange(
                X25519PublicKey.from_public_bytes(ephemeral)
            )
            cipher = AESGCM(derive(shared, ephemeral + self.recipient.key, _LABEL))
            return DataKey(wrapped.key_id, cipher.decrypt(nonce, ciphertext, _wrap_context(self.id, wrapped.key_id)))
        except ValueError, InvalidTag:  # ValueError: the ephemeral key is a point of low order
            return None


def _wrap_context(recipient_id: str, key_id: str) -> bytes:
    return b"\0".join((_LABEL, recipient_id.encode(), key_id.encode()))


@dataclass(frozen=True, slots=True)
class SealingKeys:
    """Seals a file that only recipients can open."""

    active: DataKey
    recipients: tuple[Recipient, ...]

    def wrap_active_key(self, random: Random) -> tuple[WrappedKey, ...]:
        return tuple(recipient.wrap(self.active, random) for recipient in self.recipients)

    def keys_for_new_file(self, random: Random) -> SealingKeys:
        return SealingKeys(new_data_key(random), self.recipients)


@dataclass(frozen=True, slots=True)
class OpeningKeys:
    """Opens files outside of a node, with any number of KEKs and recovery keys. It seals nothing."""

    keys: tuple[KeyEncryptionKey | RecoveryKey, ...]
    opened_by_recovery_key: set[str] = field(default_factory=set, compare=False)  # `open_data_key` adds the paths

    @property
    def ids(self) -> tuple[str, ...]:
        return tuple(key.id for key in self.keys)

    @property
    def keks(self) -> tuple[KeyEncryptionKey, ...]:
        return tuple(key for key in self.keys if isinstance(key, KeyEncryptionKey))

    def unwrap(self, wrapped: WrappedKey) -> DataKey | None:
        return next((key.unwrap(wrapped) for key in self.keys if key.id == wrapped.kek_id), None)


def new_recovery_key(random: Random) -> RecoveryKey:
    """A random key pair."""
    return RecoveryKey.from_key(random(KEY_BYTES))


def recipient_text(recipient: Recipient) -> str:
    """Format the public key as one word: `recipient:1:<id, 16 hex>:<key, 64 hex>`."""
    return f"{PREFIX}:1:{recipient.id.partition(':')[2]}:{recipient.key.hex()}"


def recovery_text(key: RecoveryKey) -> str:
    """The text of a file with the private key."""
    return (
        "# Recovery key of a Watchword cluster: opens every backup made with --recipient and the word below. Keep it\n"
        "# offline, away from the cluster and from its backups.\n"
        f"# {recipient_text(key.recipient)}\n"
        f"{_HEADING}\nid {key.id}\nkey {key.key.hex()}\n"
    )


def parse_recipient(source: str, text: str) -> Recipient:
    """The recipient in a text. `#` begins a comment. UnusableKey names the source."""
    words = [word for word in words_of(text) if f"{PREFIX}:" in word]  # other words may come from an email
    parts = words[0].split(":") if len(words) == 1 and len(text) <= TEXT_BYTES_MAX else []
    if len(parts) != _WORD_PARTS or parts[0] != PREFIX:
        what = (
            "it is not a recipient; specify the value from `watchword key recovery-pair` that begins with recipient:1:"
        )
        raise UnusableKey(source, what)
    if parts[1] != "1":
        raise UnusableKey(source, "it has a newer format; install a newer release")
    recipient = Recipient.from_key(_parse_hex(source, parts[3]))
    if recipient.id != f"{PREFIX}:{parts[2]}":
        raise UnusableKey(source, "the key does not match its id: the value is damaged")
    try:
        X25519PrivateKey.generate().exchange(X25519PublicKey.from_public_bytes(recipient.key))
    except ValueError as error:
        raise UnusableKey(source, "it is not a usable public key; create another pair") from error
    return recipient


def load_recipient(files: Files, given: str) -> Recipient:
    """Load a recipient. `given` is the recipient string itself or the path of a file that contains it."""
    if given.startswith(f"{PREFIX}:"):
        return parse_recipient("the recipient", given)
    return parse_recipient(given, decode_key_text(read_file(files, given, TEXT_BYTES_MAX + 1)))


def is_recovery_text(data: bytes) -> bool:
    """Whether a key file's text is that of a recovery key. If not, it may be a KEK's."""
    return words_of(decode_key_text(data))[:1] == _HEADING.split()[:1]


def parse_recovery_key(source: str, data: bytes) -> RecoveryKey:
    """The private key in a text. UnusableKey names the source, and never the text."""
    fits = len(data) <= TEXT_BYTES_MAX
    match words_of(decode_key_text(data)):
        case ["watchword-recovery", "1", "id", key_id, "key", key, *more] if fits and is_other_text(more):
            recovery = RecoveryKey.from_key(_parse_hex(source, key))
        case ["watchword-recovery", version, *_] if version != "1":
            raise UnusableKey(source, "it has a newer format; install a newer release")
        case _:
            raise UnusableKey(
                source, "it is not a recovery key; specify the file that `watchword key recovery-pair` created"
            )
    if recovery.id != key_id:
        raise UnusableKey(source, "the key does not match its id: the text is damaged")
    return recovery


def _parse_hex(source: str, text: str) -> bytes:
    try:
        value = bytes.fromhex(text)
    except ValueError:
        value = b""
    if len(value) != KEY_BYTES:
        raise UnusableKey(
            source,
            f"the key must have {KEY_BYTES} bytes in hex; it is damaged or split across lines",
        )
    return value
