"""A store as it would be after a transaction, without a copy of its tables. Dry runs read it."""

from collections.abc import Iterator, Sequence
from typing import Any

from cluster.state.core.store import SINGLE, Store, Table, Transaction


class Overlay(Store):
    """A read-only store with a transaction's writes. It can't be frozen, and later changes of `below` show through."""

    __slots__ = ("_below", "_transaction")

    def __init__(self, below: Store, transaction: Transaction) -> None:
        self._below = below
        self._transaction = transaction

    def read[R](self, table: Table[R], key: bytes) -> R | None:
        return self._transaction.read(table, key)

    def read_packed(self, table: Table[Any], key: bytes) -> bytes | None:
        return self._transaction.read_packed(table, key)

    def find(self, table: Table[Any], term: bytes) -> list[bytes]:
        return self._transaction.find(table, term)

    def count_of(self, table: Table[Any], term: bytes) -> int:
        return self._transaction.count_of(table, term)

    def read_single[R](self, table: Table[R]) -> R:
        record = self.read(table, SINGLE)
        assert record is not None, f"the state has a record {table.name}"
        return record

    def sorted_keys(self, table: Table[Any]) -> Sequence[bytes]:
        return self._transaction.keys(table) if self.written_keys(table) else self._below.sorted_keys(table)

    def keys_from(self, table: Table[Any], key: bytes) -> Iterator[bytes]:
        if self.written_keys(table):
            return (each for each in self.sorted_keys(table) if each >= key)
        return self._below.keys_from(table, key)

    def count(self, table: Table[Any]) -> int:
        return self._transaction.count(table)

    def written_keys(self, table: Table[Any]) -> set[bytes]:
        """The keys that the transaction has written or deleted."""
        return {key for name, key in self._transaction.writes if name == table.name}
