"""Builds a store from stored records, and validates them.

To load a million users in seconds, most steps must handle many records in one call into C. A batch has a thousand
records, because other threads cannot run during such a call.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from itertools import groupby, islice
from operator import itemgetter
from typing import Any, Final, NamedTuple

import msgspec

from cluster.state.core.copy_on_write import CopyOnWriteDict
from cluster.state.core.errors import DamagedState, NewerState
from cluster.state.core.names import serial_key
from cluster.state.core.store import IDENTITY, SINGLE, TABLES, Store
from cluster.state.settings.declarations import settings_out_of_range
from cluster.state.settings.records import SETTINGS
from cluster.state.tokens import token_ids
from cluster.state.tokens.records import SERIAL_NUMBERS, TOKENS
from cluster.state.users.records import USERS, User

Record = tuple[str, bytes, bytes]  # table, key, packed value
Columns = tuple[list[bytes], list[bytes]]  # the keys of a table, and the packed values

AT_ONCE: Final = 1_000


class Filled(NamedTuple):
    """`foreign_records` are those of the tables that a store does not hold. `has_stray_ids`: see `token_ids`."""

    foreign_records: list[Record]
    has_stray_ids: bool


def fill_store(store: Store, records: Iterable[Record], foreign: frozenset[str]) -> Filled:
    """Fill empty tables with these records, except those of the `foreign` tables. Raises NewerState or DamagedState."""
    columns: defaultdict[str, Columns] = defaultdict(lambda: ([], []))
    foreign_records: list[Record] = []
    owners = _OwnershipCheck()
    for table in (USERS, TOKENS):
        for piece in filter(None, store.pieces(table)):
            owners.add(table.name, list(piece), _decode_records(table.name, piece, piece.values()))
    records = iter(records)
    while batch := list(islice(records, AT_ONCE)):
        for name, group in groupby(batch, itemgetter(0)):
            if name in foreign:
                foreign_records += group
                continue
            _, keys, values = zip(*group, strict=True)
            owners.add(name, keys, _decode_records(name, keys, values))
            store.index(name, zip(keys, values, strict=True))
            table_keys, table_values = columns[name]
            table_keys.extend(keys)
            table_values.extend(values)
    while columns:
        name, (stored_keys, packed) = columns.popitem()
        contents = CopyOnWriteDict.from_columns(stored_keys, packed)
        if len(contents) != len(stored_keys):
            raise DamagedState(name, "a record occurs twice")
        store.fill(name, contents, stored_keys)
    _check_whole(store, owners)
    return Filled(foreign_records, owners.has_stray_ids)


def check_records(store: Store, pause: Callable[[], None]) -> None:
    """Apply the checks of `fill_store` to the records that a store has. Raises DamagedState."""
    owners = _OwnershipCheck()
    for name, pieces in store.freeze().items():
        for piece in filter(None, pieces):
            owners.add(name, list(piece), _decode_records(name, piece, piece.values()))
            pause()
    _check_whole(store, owners)


def _check_whole(store: Store, owners: _OwnershipCheck) -> None:
    for table in TABLES.values():
        if table.single and store.read_packed(table, SINGLE) is None:
            raise DamagedState(table.name, "its record is missing")
    if (setting := settings_out_of_range(store.read_single(SETTINGS))) is not None:
        raise DamagedState(SETTINGS.name, f"{setting} is out of range")
    owners.check(store)


def _decode_records(name: str, keys: Iterable[bytes], values: Iterable[bytes]) -> list[Any]:
    """Decode the records of a table, which also checks their form."""
    table = TABLES.get(name)
    if table is None:
        raise NewerState(f"has a table {name!r} that this program does not know")
    if table.single and any(key != SINGLE for key in keys):
        raise DamagedState(name, "its only record has a key")
    try:
        return list(map(table.decode, values))
    except msgspec.DecodeError, UnicodeDecodeError:
        # The cause is dropped, because it may quote the record.
        raise DamagedState(name, "a record cannot be decoded") from None


class _OwnershipCheck:
    """Checks that users and tokens refer to each other, and that each unassigned token has a serial number.

    Users list their tokens, and tokens name their user. Both give the same pairs in a different order, so the sums of
    the pairs' hashes must be equal. Looking up each token would take several times as long.
    """

    def __init__(self) -> None:
        self._by_users = 0
        self._by_tokens = 0
        self._without_user = 0
        self.has_stray_ids = False

    def add(self, name: str, keys: Sequence[bytes], records: Sequence[Any]) -> None:
        if name == USERS.name:
            self._by_users += _hash_listed_tokens(zip(keys, records, strict=True))
        elif name == TOKENS.name:
            pairs = [(key, token.user_id.encode()) for key, token in zip(keys, records, strict=True) if token.user_id]
            self._by_tokens += sum(map(hash, pairs))
            self._without_user += len(records) - len(pairs)

    def check(self, store: Store) -> None:
        """Check that users, tokens and serial numbers are consistent. Raises DamagedState."""
        version = store.read_single(IDENTITY).command_version
        if self._by_users != self._by_tokens and token_ids.can_have_stray_ids(version):
            self._discount_stray_ids(store)
        if self._by_users != self._by_tokens:
            raise DamagedState(TOKENS.name, "users and tokens do not belong together")
        numbered_without_user = 0
        for piece in store.pieces(SERIAL_NUMBERS):
            for key, packed in piece.items():
                token = store.read(TOKENS, SERIAL_NUMBERS.decode(packed).encode())
                if token is None or serial_key(token.serial) != key:
                    raise DamagedState(SERIAL_NUMBERS.name, "a serial number belongs to no token")
                if not token.user_id:
                    numbered_without_user += 1
        if numbered_without_user != self._without_user:
            raise DamagedState(TOKENS.name, "a token has neither a user nor a serial number")

    def _discount_stray_ids(self, store: Store) -> None:
        for key, corrected in token_ids.list_users_without_stray_ids(store):
            stored = store.read(USERS, key)
            assert stored is not None, "it has just been read"
            self._by_users += _hash_listed_tokens([(key, corrected)]) - _hash_listed_tokens([(key, stored)])
            self.has_stray_ids = True


def _hash_listed_tokens(users: Iterable[tuple[bytes, User]]) -> int:
    pairs = [(token_id.encode(), key) for key, user in users for token_id in user.token_ids]
    return sum(map(hash, pairs))
