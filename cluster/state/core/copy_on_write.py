"""A dict that is copied in almost no time.

Copying a dict of 100,000 records takes so long that waiting clients notice. `CopyOnWriteDict` consists of small dicts,
its pieces. `freeze` returns the pieces themselves, and a piece is copied only when it is written to afterwards.

A piece has a few hundred records. As the dict grows, its pieces are split one after the other (linear hashing, Litwin
1980). The hash of a key decides in which piece it is. Python's hashes differ from process to process, so nothing may
depend on the order of keys.
"""

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from copy import copy
from itertools import chain, islice
from typing import Final

PIECES_MIN: Final = 256  # a power of two
RECORDS_PER_PIECE: Final = (
    256  # records in a piece on average, if there are more than PIECES_MIN; at most about twice as many
)
SORTED_AT_ONCE: Final = 500  # approximately how many records are sorted between two pauses

FrozenPieces = tuple[dict[bytes, bytes], ...]


class CopyOnWriteDict:
    """A mapping from bytes to bytes. Iteration has no particular order."""

    __slots__ = ("_count", "_mask", "_pieces", "_shared", "_split", "_wider")

    def __init__(self) -> None:
        self._pieces: list[dict[bytes, bytes]] = [{}] * PIECES_MIN
        self._shared = bytearray(b"\1") * PIECES_MIN  # 1: copy the piece before writing to it
        self._count = 0
        # The bits of a key's hash under `_mask` are the number of its piece. Pieces below `_split` were split already:
        # for their keys `_wider`, which has one bit more, gives the number.
        self._mask = PIECES_MIN - 1
        self._wider = 2 * PIECES_MIN - 1
        self._split = 0

    @classmethod
    def from_columns(cls, keys: Sequence[bytes], values: Sequence[bytes]) -> CopyOnWriteDict:
        """Build a dict from these records. If a key occurs twice, the dict is shorter than `keys`."""
        result = cls()
        if not keys:
            return result
        count = PIECES_MIN
        while count * RECORDS_PER_PIECE < len(keys):
            count *= 2
        result._mask = count - 1
        result._wider = 2 * count - 1
        result._shared = bytearray(count)
        pieces = result._pieces = [{} for _ in range(count)]
        places = map(result._mask.__and__, map(hash, keys))  # `hash(key) & mask` for each key, without a Python call
        for place, key, value in zip(places, keys, values, strict=True):
            pieces[place][key] = value
        result._count = sum(map(len, pieces))
        return result

    @classmethod
    def from_frozen(cls, pieces: FrozenPieces) -> CopyOnWriteDict:
        """Build a dict that shares the pieces that `freeze` has returned in this process."""
        result = cls()
        unsplit_count = 1 << (len(pieces).bit_length() - 1)
        result._pieces = list(pieces)
        result._shared = bytearray(b"\1") * len(pieces)
        result._count = sum(map(len, pieces))
        result._mask = unsplit_count - 1
        result._wider = 2 * unsplit_count - 1
        result._split = len(pieces) - unsplit_count
        return result

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[bytes]:
        return chain.from_iterable(self._pieces)

    def __contains__(self, key: bytes) -> bool:
        return key in self._pieces[self._piece_index(key)]

    def get(self, key: bytes) -> bytes | None:
        number = hash(key)  # _place is inlined here, because each sign-in reads a dozen records
        place = number & self._mask
        return self._pieces[place if place >= self._split else number & self._wider].get(key)

    def items(self) -> Iterator[tuple[bytes, bytes]]:
        return chain.from_iterable(piece.items() for piece in self._pieces)

    def put(self, key: bytes, value: bytes) -> None:
        place = self._piece_index(key)
        piece = self._writable_piece(place) if self._shared[place] else self._pieces[place]
        before = len(piece)
        piece[key] = value
        if len(piece) > before:
            self._count += 1
            if self._count > RECORDS_PER_PIECE * len(self._pieces):
                self._split_next()

    def discard(self, key: bytes) -> None:
        place = self._piece_index(key)
        if key in self._pieces[place]:
            del self._writable_piece(place)[key]
            self._count -= 1

    def freeze(self) -> FrozenPieces:
        """Return an immutable view of the current contents."""
        self._shared = bytearray(b"\1") * len(self._pieces)
        return tuple(self._pieces)

    def copy(self) -> CopyOnWriteDict:
        """Return an independent dict, which shares each piece until one of the two writes to it."""
        duplicate = copy(self)
        duplicate._pieces = list(self.freeze())  # noqa: SLF001 - of the same class
        duplicate._shared = self._shared.copy()  # noqa: SLF001 - after `freeze`, which marks every piece as shared
        return duplicate

    def _piece_index(self, key: bytes) -> int:
        number = hash(key)
        place = number & self._mask
        return place if place >= self._split else number & self._wider

    def _writable_piece(self, place: int) -> dict[bytes, bytes]:
        if self._shared[place]:
            self._shared[place] = 0
            self._pieces[place] = self._pieces[place].copy()
        return self._pieces[place]

    def _split_next(self) -> None:
        """Move about half of the records of piece `_split` to a new piece."""
        bit = self._mask + 1
        piece = self._pieces[self._split]
        moved = {key: value for key, value in piece.items() if hash(key) & bit}
        self._pieces[self._split] = {key: value for key, value in piece.items() if key not in moved}
        self._pieces.append(moved)
        self._shared[self._split] = 0
        self._shared.append(0)
        self._split += 1
        if self._split == bit:  # all pieces are split, so the next round begins
            self._mask = self._wider
            self._wider = 2 * self._wider + 1
            self._split = 0


def find_changed_keys(first: FrozenPieces, second: FrozenPieces) -> set[bytes]:
    """The keys whose values differ, or that only one side has. Equally many pieces divide the keys in the same way."""
    if len(first) != len(second):
        first = (dict(chain.from_iterable(piece.items() for piece in first)),)
        second = (dict(chain.from_iterable(piece.items() for piece in second)),)
    pairs = zip(first, second, strict=True)
    return {key for one, other in pairs if one is not other for key, _ in one.items() ^ other.items()}


def no_pause() -> None:
    """Do nothing. This is the `pause` of callers that need not let other threads run while they sort."""


def sorted_items(pieces: FrozenPieces, pause: Callable[[], None] = no_pause) -> Iterator[tuple[bytes, bytes]]:
    """Keys and values in order of the keys.

    `pause` is called after every SORTED_AT_ONCE records or so, before the first item is returned. A thread that sorts
    100,000 records without a pause keeps the event loop from running.
    """
    return chain.from_iterable(_sorted_parts(pieces, pause))


def sorted_digests(digests: Iterable[bytes], pause: Callable[[], None] = no_pause) -> Iterator[bytes]:
    """Digests in order, with pauses as in `sorted_items`."""
    digests = iter(digests)
    pieces = []
    while piece := dict.fromkeys(islice(digests, RECORDS_PER_PIECE), b""):
        pieces.append(piece)
    return (digest for digest, _ in sorted_items(tuple(pieces), pause))


def _sorted_parts(pieces: FrozenPieces, pause: Callable[[], None]) -> Iterator[Iterable[tuple[bytes, bytes]]]:
    """Yield all items in order, in parts of about 4 * PIECE.

    One key is sampled from each piece, at a different position each time, because the keys of a piece may be sorted.
    Every fourth key of the sorted sample begins a part. All items are distributed over the parts, and then each part is
    sorted separately. Parts are dicts, because the garbage collector would traverse lists and block the event loop.
    """
    pieces = tuple(filter(None, pieces))
    samples = (next(islice(piece, number % len(piece), None)) for number, piece in enumerate(pieces))
    bounds = sorted(samples)[4::4]
    parts: list[dict[bytes, bytes]] = [{} for _ in range(len(bounds) + 1)]
    since_pause = 0
    for piece in pieces:
        for key, value in piece.items():
            parts[bisect_right(bounds, key)][key] = value
        since_pause += len(piece)
        if since_pause >= SORTED_AT_ONCE:
            pause()
            since_pause = 0
    parts.reverse()
    while parts:
        part = parts.pop()
        keys = sorted(part)
        yield zip(keys, map(part.__getitem__, keys), strict=True)
