"""Tables, the store that holds them, and the transaction in which one command changes them.

A table maps keys to packed records. Both are bytes, which take little memory and are copied quickly.
"""

from bisect import bisect_left, insort
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from enum import Enum, auto
from functools import cache
from typing import Any, Final, cast

import msgspec
from msgspec.structs import astuple

from cluster.state.core.copy_on_write import CopyOnWriteDict, FrozenPieces
from cluster.state.core.fates import LISTED, Fate, Kind, Listed, Restore, Unlisted
from cluster.state.core.records import ClusterIdentity, RequestKey
from cluster.state.core.secondary_index import SecondaryIndex, Terms
from cluster.state.core.sorted_keys import SortedKeys

_encoder: Final = msgspec.msgpack.Encoder()
SINGLE: Final = b""  # the key of a table that has one record
# Each feature declares its tables in its `records` module, which fills these.
TABLES: Final[dict[str, Table[Any]]] = {}
USER_TABLES: Final[list[Table[Any]]] = []
LARGE_ORDERED_TABLES: Final[list[Table[Any]]] = []


class AfterDeletion(Enum):
    """Whether a user's record comes back when the deleted user is restored."""

    RESTORED = auto()
    DISCARDED = auto()


class AfterRevocation(Enum):
    """What happens to a user's record when the user loses a factor or the right to sign in. See `revocation`.

    A record that a sign-in can earn, and that makes a later one easier, must not be KEPT.
    """

    KEPT = auto()
    ERASED = auto()
    ERASED_IF_LOST = auto()  # only when a phone is reported lost
    ENDED = auto()  # it has parts that must stay, so `revocation.follow` has a step for it


RESTORED: Final = AfterDeletion.RESTORED
DISCARDED: Final = AfterDeletion.DISCARDED
KEPT: Final = AfterRevocation.KEPT
ERASED: Final = AfterRevocation.ERASED
ERASED_IF_LOST: Final = AfterRevocation.ERASED_IF_LOST
ENDED: Final = AfterRevocation.ENDED


class Table[R]:
    """Everything that is known about one table. development/tables.md is generated from these declarations."""

    __slots__ = (
        "_later_defaults",
        "_later_inner_fields",
        "break_in",
        "decode",
        "differences",
        "later_fields",
        "name",
        "of_user",
        "restore",
        "revoked",
        "single",
        "terms",
        "unpacked",
    )

    def __init__(
        self,
        name: str,
        record: type[R],
        *,
        restore: Restore,
        break_in: Fate | tuple[Kind, ...],
        differences: Listed | Unlisted = LISTED,
        single: bool = False,
        unpacked: bool = False,
        later_fields: int = 0,
        later_inner_fields: int = 0,
        of_user: AfterDeletion | None = None,
        revoked: AfterRevocation | None = None,
        in_order: bool = False,
        terms: Terms | None = None,
    ) -> None:
        """Declare a table, and add it to every store.

        `restore`: what a restore or a failover does with its records.
        `break_in`: what becomes of them after a break-in, or the kinds of work that they leave to the operator.
        `differences`: how `rejoin` and `restore` list a record that differs, or why they don't.
        `single`: it has exactly one record, under the key SINGLE. `unpacked`: the state also keeps the records decoded.
        `later_fields`: how many fields at the end of the record the first release with this table does not have.
        `later_inner_fields`: the same for the records that the record's first field lists.
        `of_user`: its keys are user ids, and a record is renamed and deleted with its user.
        `revoked`: what a revocation does to such a record. Each table `of_user` must say so.
        `in_order`: it may have a million records, and is read in the order of its keys.
        `terms`: what `find` finds a record by.
        """
        assert name not in TABLES, f"there is only one table {name}"
        assert (of_user is None) == (revoked is None), f"{name} declares both `of_user` and `revoked`, or neither"
        TABLES[name] = self
        if of_user:
            USER_TABLES.append(self)
        if in_order:
            LARGE_ORDERED_TABLES.append(self)
        self.name = name
        self.decode = msgspec.msgpack.Decoder(record).decode
        self.restore = restore
        self.break_in = break_in
        self.differences = differences
        self.of_user = of_user
        self.revoked = revoked
        self.single = single
        self.terms = terms
        self.unpacked = unpacked
        self.later_fields = later_fields
        self._later_inner_fields = later_inner_fields
        self._later_defaults = _last_defaults(cast("type", record), later_fields) if later_fields else ()

    def encode(self, record: R) -> bytes:
        """Pack a record. Later fields are left out while they have their defaults, so that older nodes can read it."""
        inner_count = self._later_inner_fields
        if not (self._later_defaults or inner_count) or not isinstance(record, msgspec.Struct):
            return _encoder.encode(record)
        fields = _strip_defaults(record, self._later_defaults)
        if inner_count:
            inner_records = [
                _strip_defaults(inner, _last_defaults(inner.__class__, inner_count)) for inner in fields[0]
            ]
            fields = (inner_records, *fields[1:])
        return _encoder.encode(fields)


@cache
def _last_defaults(record: Any, count: int) -> tuple[Any, ...]:
    """The default values of the last `count` fields of a record type."""
    return tuple(field.default for field in msgspec.structs.fields(record)[-count:])


def _strip_defaults(record: msgspec.Struct, defaults: tuple[Any, ...]) -> tuple[Any, ...]:
    """A record's fields, without those at its end that have these defaults."""
    fields = astuple(record)
    while defaults and fields[-len(defaults) :] != defaults:
        defaults = defaults[1:]
    return fields[: len(fields) - len(defaults)]


IDENTITY: Final = Table(
    "identity",
    ClusterIdentity,
    single=True,
    unpacked=True,
    restore=Restore.CONVERTED,
    break_in=Fate.HARMLESS,
    differences=Unlisted.OF_NODES,
)
REQUEST_KEY: Final = Table("request_key", RequestKey, single=True, restore=Restore.KEPT, break_in=Fate.REKEYED)


class Store:
    """All tables. Only `commit` changes them, after `loading` has filled them."""

    __slots__ = ("_indexes", "_orders", "_tables")

    def __init__(self) -> None:
        self._tables = {name: CopyOnWriteDict() for name in TABLES}
        # The sorted keys. Large tables always have them, and other tables after the first call of `sorted_keys`.
        self._orders: dict[str, SortedKeys | list[bytes]] = {table.name: SortedKeys() for table in LARGE_ORDERED_TABLES}
        self._indexes = {name: SecondaryIndex(table.terms) for name, table in TABLES.items() if table.terms}

    @classmethod
    def from_frozen(cls, tables: Mapping[str, FrozenPieces]) -> Store:
        """Return a store that shares frozen tables, only to check them. It has neither indexes nor `keys_from`."""
        store = cls()
        store._tables = {name: CopyOnWriteDict.from_frozen(pieces) for name, pieces in tables.items()}
        store._orders = {}
        store._indexes = {}
        return store

    def read[R](self, table: Table[R], key: bytes) -> R | None:
        packed = self._tables[table.name].get(key)
        return None if packed is None else table.decode(packed)

    def read_packed(self, table: Table[Any], key: bytes) -> bytes | None:
        return self._tables[table.name].get(key)

    def find(self, table: Table[Any], term: bytes) -> list[bytes]:
        """The sorted keys of the records that have this term."""
        return self._indexes[table.name].find(term)

    def count_of(self, table: Table[Any], term: bytes) -> int:
        """The number of records that have this term."""
        return self._indexes[table.name].count(term)

    def read_single[R](self, table: Table[R]) -> R:
        """The record of a table that has exactly one record."""
        packed = self._tables[table.name].get(SINGLE)
        assert packed is not None, f"the state has a record {table.name}"
        return table.decode(packed)

    def sorted_keys(self, table: Table[Any]) -> Sequence[bytes]:
        """The keys of a table in order. The first call for a small table sorts them."""
        order = self._orders.get(table.name)
        if order is None:
            order = self._orders[table.name] = sorted(self._tables[table.name])
        return order

    def keys_from(self, table: Table[Any], key: bytes) -> Iterator[bytes]:
        """Iterate over the keys of a large table from `key` on. Use the iterator before the next commit."""
        order = self._orders[table.name]
        assert isinstance(order, SortedKeys), "it is one of LARGE_IN_ORDER"
        return order.starting_at(key)

    def count(self, table: Table[Any]) -> int:
        return len(self._tables[table.name])

    def pieces(self, table: Table[Any]) -> FrozenPieces:
        """Return an immutable view of the current contents of one table."""
        return self._tables[table.name].freeze()

    def freeze(self) -> dict[str, FrozenPieces]:
        """Return an immutable view of the current contents of all tables."""
        return {name: records.freeze() for name, records in self._tables.items()}

    def fill(self, name: str, records: CopyOnWriteDict, keys: list[bytes]) -> None:
        """Fill an empty table with its records. `keys` lists their keys, and may be sorted in place."""
        assert not self._tables[name], f"{name} is empty"
        self._tables[name] = records
        if name in self._orders:
            self._orders[name] = SortedKeys.from_keys(keys)

    def index(self, name: str, records: Iterable[tuple[bytes, bytes]]) -> None:
        """Index some of the records that `fill` will get."""
        if index := self._indexes.get(name):
            for key, packed in records:
                index.add(key, packed)

    def copy_without(self, names: Collection[str]) -> Store:
        """Return an independent store in which these tables are empty. It shares the records of the others."""
        duplicate = Store()
        duplicate._tables |= {name: each.copy() for name, each in self._tables.items() if name not in names}
        duplicate._orders |= {name: each.copy() for name, each in self._orders.items() if name not in names}
        duplicate._indexes |= {name: each.copy() for name, each in self._indexes.items() if name not in names}
        return duplicate

    def commit(self, writes: Mapping[tuple[str, bytes], bytes | None]) -> None:
        """Apply a transaction's writes. None deletes a record."""
        for (name, key), packed in writes.items():
            records = self._tables[name]
            # The order changes only if a new record is written, or an existing one is deleted.
            if name in self._orders and (packed is None) == (key in records):
                self._reorder(self._orders[name], key, add=packed is not None)
            if name in self._indexes:
                self._indexes[name].replace(key, records.get(key), packed)
            if packed is None:
                records.discard(key)
            else:
                records.put(key, packed)

    @staticmethod
    def _reorder(order: SortedKeys | list[bytes], key: bytes, *, add: bool) -> None:
        if isinstance(order, SortedKeys):
            if add:
                order.add(key)
            else:
                order.remove(key)
        elif add:
            insort(order, key)
        else:
            del order[bisect_left(order, key)]


class Transaction:
    """The reads and writes of one command. The store changes only when `Store.commit` gets the writes."""

    __slots__ = ("_store", "touches_unpacked", "writes")

    def __init__(self, store: Store) -> None:
        self._store = store
        self.writes: dict[tuple[str, bytes], bytes | None] = {}
        self.touches_unpacked = False  # whether it wrote to a table whose records the state also keeps decoded

    def read_packed(self, table: Table[Any], key: bytes) -> bytes | None:
        if self.writes:
            place = (table.name, key)
            if place in self.writes:
                return self.writes[place]
        return self._store.read_packed(table, key)

    def read[R](self, table: Table[R], key: bytes) -> R | None:
        packed = self.read_packed(table, key)
        return None if packed is None else table.decode(packed)

    def keys(self, table: Table[Any]) -> list[bytes]:
        """The keys of a small table in order, including this transaction's changes."""
        keys = set(self._store.sorted_keys(table))
        for (name, key), packed in self.writes.items():
            if name != table.name:
                continue
            if packed is None:
                keys.discard(key)
            else:
                keys.add(key)
        return sorted(keys)

    def find(self, table: Table[Any], term: bytes) -> list[bytes]:
        """As `Store.find`, including this transaction's changes."""
        assert table.terms is not None, "the table has an index"
        keys = set(self._store.find(table, term))
        for (name, key), packed in self.writes.items():
            if name != table.name:
                continue
            if packed is not None and term in table.terms(key, packed):
                keys.add(key)
            else:
                keys.discard(key)
        return sorted(keys)

    def has(self, table: Table[Any], term: bytes) -> bool:
        """Whether any record has this term. Unlike `find`, it takes no longer if there are many."""
        return self.count_of(table, term) > 0

    def count_of(self, table: Table[Any], term: bytes) -> int:
        """The number of records that have this term."""
        assert table.terms is not None, "the table has an index"
        count = self._store.count_of(table, term)
        for (name, key), packed in self.writes.items():
            if name != table.name:
                continue
            if packed is not None and term in table.terms(key, packed):
                count += 1
            committed = self._store.read_packed(table, key)
            if committed is not None and term in table.terms(key, committed):
                count -= 1
        return count

    def without_changes(self) -> Transaction:
        """A view without this transaction's changes."""
        return Transaction(self._store)

    def count_before(self, table: Table[Any], term: bytes) -> int:
        """The number of records that have this term, without this transaction's changes."""
        return self._store.count_of(table, term)

    def find_before(self, table: Table[Any], term: bytes) -> list[bytes]:
        """As `find`, without this transaction's changes."""
        return self._store.find(table, term)

    def keys_from(self, table: Table[Any], key: bytes) -> Iterator[bytes]:
        """As `Store.keys_from`, without this transaction's changes."""
        return self._store.keys_from(table, key)

    def keys_before(self, table: Table[Any]) -> Sequence[bytes]:
        """Return the sorted keys of a large table, without this transaction's changes. Use them immediately."""
        return self._store.sorted_keys(table)

    def records_before[R](self, table: Table[R]) -> Iterator[tuple[bytes, R]]:
        """All keys and records of a table, without this transaction's changes. Their order differs between nodes."""
        return ((key, table.decode(packed)) for piece in self._store.pieces(table) for key, packed in piece.items())

    def count(self, table: Table[Any]) -> int:
        """The number of records, including this transaction's changes."""
        count = self._store.count(table)
        for (name, key), packed in self.writes.items():
            if name != table.name:
                continue
            if packed is not None:
                count += 1
            if self._store.read_packed(table, key) is not None:
                count -= 1
        return count

    def write[R](self, table: Table[R], key: bytes, record: R) -> None:
        self._put(table, key, table.encode(record))

    def write_packed(self, table: Table[Any], key: bytes, packed: bytes) -> None:
        self._put(table, key, packed)

    def delete(self, table: Table[Any], key: bytes) -> None:
        self._put(table, key, None)

    def _put(self, table: Table[Any], key: bytes, packed: bytes | None) -> None:
        self.writes[table.name, key] = packed
        if table.unpacked:
            self.touches_unpacked = True
