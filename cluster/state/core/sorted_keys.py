"""The keys of a large table in order. Adding or removing one takes microseconds, for any number of keys.

In one sorted list, each new key would move half of the list in memory: half a millisecond for a million keys.
`SortedKeys` keeps them in small sorted pieces. It is maintained from the first record on, so there is never a moment
when all keys must be sorted.
"""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from itertools import chain, islice
from typing import Final, overload

PIECE_MAX: Final = 256


class SortedKeys(Sequence[bytes]):
    """A sorted sequence of unique keys. To start in the middle, `starting_at` is faster than indexing."""

    __slots__ = ("_count", "_lasts", "_pieces")

    def __init__(self) -> None:
        # No piece is empty. Pieces are tuples, because the garbage collector would traverse lists and block the event
        # loop.
        self._pieces: list[tuple[bytes, ...]] = []
        self._lasts: list[bytes] = []  # the last key of each piece
        self._count = 0

    @classmethod
    def from_keys(cls, keys: list[bytes]) -> SortedKeys:
        """Build the sequence from `keys`, which are sorted in place. That is very fast if they are already in order."""
        keys.sort()
        result = cls()
        result._count = len(keys)
        result._pieces = [tuple(keys[start : start + PIECE_MAX]) for start in range(0, len(keys), PIECE_MAX)]
        result._lasts = keys[PIECE_MAX - 1 :: PIECE_MAX]
        if len(keys) % PIECE_MAX:
            result._lasts.append(keys[-1])
        return result

    def copy(self) -> SortedKeys:
        duplicate = SortedKeys()
        duplicate._pieces = self._pieces.copy()
        duplicate._lasts = self._lasts.copy()
        duplicate._count = self._count
        return duplicate

    def add(self, key: bytes) -> None:
        """Add a key that is not there yet."""
        self._count += 1
        if not self._lasts or (key > self._lasts[-1] and len(self._pieces[-1]) == PIECE_MAX):
            self._pieces.append((key,))
            self._lasts.append(key)
        elif key > self._lasts[-1]:
            self._pieces[-1] += (key,)
            self._lasts[-1] = key
        else:
            place = bisect_left(self._lasts, key)
            piece = self._pieces[place]
            offset = bisect_left(piece, key)
            piece = self._pieces[place] = (*piece[:offset], key, *piece[offset:])
            if len(piece) > PIECE_MAX:
                half = len(piece) // 2
                self._pieces[place : place + 1] = [piece[:half], piece[half:]]
                self._lasts.insert(place, piece[half - 1])

    def remove(self, key: bytes) -> None:
        """Remove a key that is there."""
        self._count -= 1
        place = bisect_left(self._lasts, key)
        offset = bisect_left(self._pieces[place], key)
        piece = self._pieces[place] = self._pieces[place][:offset] + self._pieces[place][offset + 1 :]
        if piece:
            self._lasts[place] = piece[-1]
        else:
            del self._pieces[place], self._lasts[place]

    def starting_at(self, key: bytes) -> Iterator[bytes]:
        """All keys that are not less than `key`."""
        place = bisect_left(self._lasts, key)
        if place == len(self._lasts):
            return iter(())
        piece = self._pieces[place]
        first = islice(piece, bisect_left(piece, key), None)
        return chain(first, chain.from_iterable(islice(self._pieces, place + 1, None)))

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[bytes]:
        return chain.from_iterable(self._pieces)

    @overload
    def __getitem__(self, place: int) -> bytes: ...
    @overload
    def __getitem__(self, place: slice) -> list[bytes]: ...
    def __getitem__(self, place: int | slice) -> bytes | list[bytes]:
        if isinstance(place, slice):
            start, stop, step = place.indices(self._count)
            return [] if start >= stop else list(islice(self._iterate_from(start), 0, stop - start, step))
        if not -self._count <= place < self._count:
            raise IndexError(place)
        return next(self._iterate_from(place % self._count))

    def _iterate_from(self, start: int) -> Iterator[bytes]:
        for number, piece in enumerate(self._pieces):
            if start < len(piece):
                return chain(islice(piece, start, None), chain.from_iterable(islice(self._pieces, number + 1, None)))
            start -= len(piece)
        return iter(())
