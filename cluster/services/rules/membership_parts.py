"""The stored memberships in parts, with digests. So a connector lists only the parts that differ from its directory."""

import asyncio
from collections import defaultdict
from collections.abc import Generator

from cluster.services.core.changed_keys import changed_keys, changed_pieces
from cluster.services.core.slices import run_in_slices
from cluster.state.apply import State
from cluster.state.core.copy_on_write import FrozenPieces
from cluster.state.rules.group_lists import LIST_PARTS, digest_of_accounts, part_of
from cluster.state.rules.records import MEMBERSHIPS


class MembershipParts:
    """Only the first call looks at all accounts. Later ones look at the parts that have changed."""

    def __init__(self) -> None:
        self._parts: list[dict[bytes, bytes]] = [{} for _ in range(LIST_PARTS)]
        self._digests: dict[int, dict[str, bytes]] = {}  # by part and lease
        self._seen: FrozenPieces = ()
        self._lock = asyncio.Lock()

    async def digests(self, state: State, lease: str) -> list[bytes]:
        """The digest of each part of what was stored under this lease."""
        async with self._lock:
            await self._refresh(state)
            await run_in_slices(self._hash())
            return [self._digests[part].get(lease) or digest_of_accounts(()) for part in range(LIST_PARTS)]

    async def keys_from(self, state: State, part: int, key: bytes) -> list[bytes]:
        async with self._lock:
            await self._refresh(state)
            return sorted(each for each in self._parts[part] if each >= key)

    async def _refresh(self, state: State) -> None:
        pieces = state.pieces(MEMBERSHIPS)
        try:
            await run_in_slices(self._follow(pieces))
        except asyncio.CancelledError:  # the parts belong to neither state, so the next call begins anew
            self._parts = [{} for _ in range(LIST_PARTS)]
            self._digests = {}
            self._seen = ()
            raise
        self._seen = pieces

    def _follow(self, pieces: FrozenPieces) -> Generator[None]:
        """Removals come first, since a record may have moved to another piece."""
        changed = changed_pieces(pieces, self._seen)
        for is_removal in (True, False):
            for piece, former in changed:
                for key in changed_keys(piece, former):
                    if is_removal != (key in piece):
                        self._digests.pop(part := part_of(key.decode()), None)
                        if is_removal:
                            del self._parts[part][key]
                        else:
                            self._parts[part][key] = piece[key]
                yield

    def _hash(self) -> Generator[None]:
        for part in set(range(LIST_PARTS)) - self._digests.keys():
            accounts = defaultdict[str, list[tuple[str, tuple[str, ...]]]](list)
            for key, packed in self._parts[part].items():
                for lease, groups in MEMBERSHIPS.decode(packed):
                    accounts[lease].append((key.decode(), groups))
            self._digests[part] = {lease: digest_of_accounts(each) for lease, each in accounts.items()}
            yield
