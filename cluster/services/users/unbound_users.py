"""The users without a directory account, whom each synchronization asks for. At most sites, they are few."""

import asyncio
from collections.abc import Generator, Iterator
from itertools import filterfalse
from typing import Any

from cluster.services.core.changed_keys import changed_keys, changed_pieces
from cluster.services.core.slices import run_in_slices
from cluster.state.apply import State
from cluster.state.core.copy_on_write import FrozenPieces
from cluster.state.core.owned_names import is_owned_key
from cluster.state.core.sorted_keys import SortedKeys
from cluster.state.core.store import Table
from cluster.state.users.records import USER_DETAILS, USERS
from cluster.state.users.resolver import bound_account


class UnboundUsers:
    """Only the first call looks at all users. Later ones look at those who have changed."""

    def __init__(self) -> None:
        self._keys = SortedKeys()
        self._seen: dict[Table[Any], FrozenPieces] = {}
        self._lock = asyncio.Lock()

    async def keys_from(self, state: State, key: bytes) -> Iterator[bytes]:
        """As `State.keys_from`. Use the iterator immediately."""
        async with self._lock:
            await run_in_slices(self._refresh(state))
        return (each for each in self._keys.starting_at(key) if state.read_packed(USERS, each) is not None)

    def _refresh(self, state: State) -> Generator[None]:
        pieces: dict[Table[Any], FrozenPieces] = {table: state.pieces(table) for table in (USERS, USER_DETAILS)}
        for table, own in pieces.items():
            for piece, former in changed_pieces(own, self._seen.get(table, ())):
                for key in filterfalse(is_owned_key, changed_keys(piece, former)):
                    is_unbound = state.read_packed(USERS, key) is not None and not bound_account(state, key.decode())
                    if is_unbound != (next(self._keys.starting_at(key), None) == key):
                        (self._keys.add if is_unbound else self._keys.remove)(key)
                    yield
        self._seen = pieces
