"""Finds the names of users by their pseudonyms, which can't be reversed: those of all users are computed.

The index follows the state at a cost that depends on the changes, so a user who was just added has a name at once.
"""

import asyncio
from collections.abc import Generator, Iterable
from contextlib import suppress
from typing import Final

from cluster.services.core.changed_keys import Piece, changed_pieces
from cluster.services.core.slices import run_in_slices
from cluster.state.apply import State
from cluster.state.core.copy_on_write import FrozenPieces
from cluster.state.users import former_users
from cluster.state.users.records import FORMER_USERS, USERS

TABLES: Final = (USERS, FORMER_USERS)


class UserNames:
    """The names of the present and former users, for one event loop."""

    def __init__(self) -> None:
        self._names: dict[bytes, bytes] = {}  # by the digest of the pseudonym
        self._indexed: dict[str, FrozenPieces] = {}  # by the table's name
        self._lock = asyncio.Lock()

    async def find(self, state: State, pseudonyms: Iterable[str]) -> dict[str, str]:
        """Return the names by pseudonym. An unknown name from a sign-in is left out: it may even be a password."""
        digests: dict[str, bytes] = {}
        for pseudonym in pseudonyms:
            with suppress(ValueError):
                digests[pseudonym] = bytes.fromhex(pseudonym)
        if any(digest not in self._names for digest in digests.values()):
            async with self._lock:
                await run_in_slices(self._index_changes(state))
        keys = {pseudonym: self._names.get(digest) for pseudonym, digest in digests.items()}
        return {
            pseudonym: key.decode()
            for pseudonym, key in keys.items()
            if key is not None and former_users.is_named(state, key)
        }

    def _index_changes(self, state: State) -> Generator[None]:
        digest = state.pseudonyms.digest
        tables = {table.name: state.pieces(table) for table in TABLES}
        changed: list[tuple[Piece, Piece]] = []
        for name, pieces in tables.items():
            changed += changed_pieces(pieces, self._indexed.get(name, ()))
        for piece, former in changed:
            for key in former.keys() - piece.keys():
                if not former_users.is_named(state, key):  # otherwise it has moved to another piece or table
                    self._names.pop(digest(key), None)
            yield
        for piece, former in changed:
            self._names.update((digest(key), key) for key in piece.keys() - former.keys())
            yield
        self._indexed = tables
