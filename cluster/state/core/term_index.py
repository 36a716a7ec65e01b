"""Finds the records of a table by something other than their keys. An index is derived, so it is never stored."""

from collections.abc import Callable, Iterable
from typing import Final

Terms = Callable[[bytes, bytes], Iterable[bytes]]  # the distinct terms of a record, from its key and its packed value
_SEPARATOR: Final = b"\xff"  # keys are UTF-8, which never has this byte


class TermIndex:
    """The keys for each term. They are joined, so that the garbage collector has nothing to traverse."""

    __slots__ = ("_keys", "_terms")

    def __init__(self, terms: Terms) -> None:
        self._terms = terms
        self._keys: dict[bytes, bytes] = {}

    def find(self, term: bytes) -> list[bytes]:
        joined = self._keys.get(term)
        return [] if joined is None else sorted(joined.split(_SEPARATOR))

    def add(self, key: bytes, packed: bytes) -> None:
        for term in self._terms(key, packed):
            joined = self._keys.get(term)
            self._keys[term] = key if joined is None else joined + _SEPARATOR + key

    def replace(self, key: bytes, before: bytes | None, after: bytes | None) -> None:
        """Follow a change of a record. None stands for no record."""
        for term in () if before is None else self._terms(key, before):
            if others := [each for each in self._keys.pop(term).split(_SEPARATOR) if each != key]:
                self._keys[term] = _SEPARATOR.join(others)
        if after is not None:
            self.add(key, after)
