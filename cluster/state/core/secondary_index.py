"""Finds the records of a table by something other than their keys. An index is derived, so it is never stored."""

from collections.abc import Callable, Iterable

Terms = Callable[[bytes, bytes], Iterable[bytes]]  # the distinct terms of a record, from its key and its packed value


class SecondaryIndex:
    """The keys for each term. A single key has no set, so that the garbage collector has little to traverse."""

    __slots__ = ("_keys", "_terms")

    def __init__(self, terms: Terms) -> None:
        self._terms = terms
        self._keys: dict[bytes, bytes | set[bytes]] = {}

    def copy(self) -> SecondaryIndex:
        duplicate = SecondaryIndex(self._terms)
        copied_sets: dict[bytes, bytes | set[bytes]] = {
            term: set(keys) for term, keys in self._keys.items() if isinstance(keys, set)
        }
        duplicate._keys = self._keys | copied_sets
        return duplicate

    def find(self, term: bytes) -> list[bytes]:
        keys = self._keys.get(term, ())
        return [keys] if isinstance(keys, bytes) else sorted(keys)

    def count(self, term: bytes) -> int:
        keys = self._keys.get(term, ())
        return 1 if isinstance(keys, bytes) else len(keys)

    def add(self, key: bytes, packed: bytes) -> None:
        for term in self._terms(key, packed):
            keys = self._keys.get(term)
            if keys is None:
                self._keys[term] = key
            elif isinstance(keys, set):
                keys.add(key)
            else:
                self._keys[term] = {keys, key}

    def replace(self, key: bytes, before: bytes | None, after: bytes | None) -> None:
        """Follow a change of a record. None stands for no record."""
        if before is not None:
            for term in self._terms(key, before):
                keys = self._keys.pop(term)
                if isinstance(keys, set):
                    keys.remove(key)
                    self._keys[term] = keys if len(keys) > 1 else keys.pop()
        if after is not None:
            self.add(key, after)
