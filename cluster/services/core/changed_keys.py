"""Finds the records that have changed between two results of `State.pieces`, at a cost that follows the changes."""

from collections.abc import Iterable, Mapping
from itertools import zip_longest

from cluster.state.core.copy_on_write import FrozenPieces

Piece = Mapping[bytes, bytes]


def changed_pieces(pieces: FrozenPieces, former: FrozenPieces) -> list[tuple[Piece, Piece]]:
    """Return the pieces that are no longer the same object, each paired with its predecessor."""
    nothing: Piece = {}
    pairs = zip_longest(pieces, former, fillvalue=nothing)
    return [(piece, former_piece) for piece, former_piece in pairs if piece is not former_piece]


def changed_keys(piece: Piece, former: Piece) -> Iterable[bytes]:
    """The keys that were written or removed. A key that has only moved to another piece is among those of both."""
    changed = [key for key, record in piece.items() if former.get(key) is not record]
    added_count = sum(key not in former for key in changed)
    if len(piece) - added_count == len(former):  # no key was removed
        return changed
    return [*changed, *(former.keys() - piece.keys())]
