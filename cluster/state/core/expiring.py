"""Keys for tables whose records expire. A key begins with its expiry minute, so the oldest records sort first.

The rest of a key is the digest of a secret that only its owner has.
"""

from hashlib import blake2b
from typing import Any, Final

from cluster.state.core.store import Store, Table

MINUTE_MS: Final = 60_000
MINUTE_BYTES: Final = 4
DIGEST_BYTES: Final = 28
KEY_BYTES: Final = MINUTE_BYTES + DIGEST_BYTES
FORGOTTEN_MAX: Final = 64  # per table and log entry


def minute_after(until_ms: int) -> bytes:
    return (until_ms // MINUTE_MS + 1).to_bytes(MINUTE_BYTES, "big")


def key_of(secret: bytes) -> bytes:
    """Return the key for a secret that begins with its expiry minute."""
    return secret[:MINUTE_BYTES] + blake2b(secret, digest_size=DIGEST_BYTES).digest()


def is_expired(key: bytes, now_ms: int) -> bool:
    return int.from_bytes(key[:MINUTE_BYTES], "big") * MINUTE_MS <= now_ms


def list_expired(store: Store, table: Table[Any], now_ms: int) -> list[bytes]:
    """Return the keys of the oldest expired records, up to FORGOTTEN_MAX."""
    order = store.sorted_keys(table)
    present = (now_ms // MINUTE_MS).to_bytes(MINUTE_BYTES, "big")
    if not order or order[0] >= present:
        return []
    return [key for key in order[:FORGOTTEN_MAX] if key < present]
