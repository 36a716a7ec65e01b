"""Finds the records of a table by something other than their keys. An index is derived, so it is never stored."""

from collections.abc import Callable, Iterable

Terms = Callable[[bytes, bytes], Iterable[bytes]]  # the distinct terms of a record, from its key and its packed value


class TermIndex:
    """The keys for each term. A single key has no set, so that the garbage collector has little to traverse."""

    __slots__ = ("_keys", "_terms")

    def __init__(self, terms: Terms) -> None:
        self._terms = terms
        self._keys: dict[bytes, bytes | set[bytes]] = {}

    def copy(self) -> "TermIndex":
        made = TermIndex(self._terms)
        made._keys = self._keys | {term: set(keys) for term, keys in self._keys.items() if isinstance(keys, set)}
        return made

    def find(self, term: bytes) -> list[bytes]:
        found = self._keys.get(term, ())
        return [found] if isinstance(found, bytes) else sorted(found)

    def count(self, term: bytes) -> int:
        found = self._keys.get(term, ())
        return 1 if isinstance(found, bytes) else len(found)

    def add(self, key: bytes, packed: bytes) -> None:
        for term in self._terms(key, packed):
            if isinstance(found := self._keys.get(term), set):
                found.add(key)
            else:
                self._keys[term] = key if found is None else {found, key}

    def replace(self, key: bytes, before: bytes | None, after: bytes | None) -> None:
        """Follow a change of a record. None stands for no record."""
        for term in () if before is None else self._terms(key, before):
            if isinstance(found := self._keys.pop(term), set):
                found.remove(key)
                self._keys[term] = found if len(found) > 1 else found.pop()
        if after is not None:
            self.add(key, after)
