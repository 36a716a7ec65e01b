"""Caches verified PINs, so that a node computes the slow hash of a user's PIN once instead of at every sign-in.

The cache holds a keyed digest of the user and the PIN. The key is generated when the node starts, and never leaves its
memory. An entry is valid only for the stored hash with which it was verified.
"""

from collections.abc import Sequence
from hashlib import blake2b
from hmac import compare_digest
from typing import Final

from cluster.services.sign_in.hashing import SplitFindings, whole_of
from cluster.state.sign_in.records import PinHash
from factors import pin as pins
from factors.passcode import Split

USERS_MAX: Final = 200_000
DIGEST_BYTES: Final = 16
KEY_BYTES: Final = 32


class PinMemory:
    """The PIN cache of one event loop. When it is full, it evicts the oldest entry."""

    def __init__(self, key: bytes, users_max: int = USERS_MAX) -> None:
        self._key = key
        self._users_max = users_max
        self._digests: dict[str, tuple[bytes, bytes]] = {}  # the stored hash, and the digest

    def __len__(self) -> int:
        return len(self._digests)

    def check_splits(self, user_id: str, pin_splits: Sequence[Split], pin: PinHash | None) -> SplitFindings | None:
        """As `hashing.check_splits`, without a slow hash. Returns None if this PIN isn't cached, whatever was typed.

        After a wrong PIN, `whole` is provisional: only this process can compute it.
        """
        verified_hash, digest = self._digests.get(user_id, (b"", b""))
        if pin is None or verified_hash != pin.hash:
            return None
        typed_digests = [self._digest(user_id, split.pin) for split in pin_splits]
        right = tuple(compare_digest(each, digest) for each in typed_digests)
        first = next((place for place, split in enumerate(pin_splits) if pins.has_shape(split.pin)), 0)
        # The slow hash of a right PIN is the stored one, so its `whole` is the same as `hashing` would compute.
        first_hash = pin.hash if right[first] else typed_digests[first]
        return SplitFindings(right, whole_of(first_hash, pin_splits[first].code))

    def keep(self, user_id: str, typed: str, pin: PinHash) -> None:
        self._digests.pop(user_id, None)
        if len(self._digests) >= self._users_max:
            del self._digests[next(iter(self._digests))]
        self._digests[user_id] = pin.hash, self._digest(user_id, typed)

    def forget(self, user_id: str) -> None:
        self._digests.pop(user_id, None)

    def _digest(self, user_id: str, typed: str) -> bytes:
        data = typed.encode("utf-8", "replace") + b"\0" + user_id.encode()
        return blake2b(data, key=self._key, digest_size=DIGEST_BYTES).digest()
