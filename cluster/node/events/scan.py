"""Reads a file of the trail from its beginning, and finds the first damaged line."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Final, NamedTuple

from cluster.node.events.lines import (
    CHAIN_START,
    LINE_BYTES_MAX,
    ChainedLine,
    DamagedLine,
    Line,
    Note,
    Place,
    place_of,
    verify_line,
)

CHUNK_BYTES: Final = 1 << 20
CUT: Final = "is cut off before its end"

ReadAt = Callable[[int, int], bytes]


class RawLine(NamedTuple):
    """A line without its line end. `end`: the offset after it. `complete`: False if the file ends within the line."""

    data: bytes
    end: int
    complete: bool


@dataclass(slots=True)
class Scan:
    """The intact beginning of a file. `problem` says what is wrong with the next line; empty: the file is intact."""

    begin: Line | None = None
    last: Line | None = None
    chain: bytes = CHAIN_START
    lines: int = 0
    good_bytes: int = 0
    problem: str = ""
    oldest: int = 1  # the number of the first file that the node has kept

    @property
    def torn(self) -> bool:
        """Whether the last line is incomplete, because the process or the machine stopped while writing it."""
        return self.problem == CUT

    @property
    def place(self) -> Place:
        assert self.last is not None, "the file has at least its first line"
        return place_of(self.last)


def raw_lines(read_at: ReadAt, offset: int = 0) -> Iterator[RawLine]:
    """The lines from `offset` on. Only the beginning of a line is kept if it is too long."""
    rest = b""
    read_until = offset
    end = offset
    while chunk := read_at(read_until, CHUNK_BYTES):
        read_until += len(chunk)
        pieces = (rest + chunk).split(b"\n")
        rest = pieces.pop()
        # The dropped part of a line that is too long still counts for the offset of the next one.
        dropped = read_until - len(rest) - end - sum(len(piece) + 1 for piece in pieces)
        for piece in pieces:
            end += len(piece) + 1 + dropped
            dropped = 0
            yield RawLine(piece, end, complete=True)
        if len(rest) > LINE_BYTES_MAX:
            rest = rest[: LINE_BYTES_MAX + 1]
    if read_until > end:
        yield RawLine(rest, read_until, complete=False)


def scan(read_at: ReadAt, on_chain: Callable[[bytes], None] = lambda _chain: None) -> Scan:
    """Verify a file line by line, up to the first damaged one. `on_chain` gets the chain value of each intact line."""
    result = Scan()
    for raw in raw_lines(read_at):
        try:
            verified = _verify_next_line(raw, result)
        except DamagedLine as error:
            result.problem = error.what
            return result
        result.begin = result.begin or verified.line
        result.last = verified.line
        result.chain = verified.chain
        result.oldest = max(result.oldest, verified.line.oldest)
        on_chain(verified.chain)
        result.lines += 1
        result.good_bytes = raw.end
    return result


def _verify_next_line(raw: RawLine, so_far: Scan) -> ChainedLine:
    """Verify the line that follows the part in `found`. Raises DamagedLine."""
    if not raw.complete:
        raise DamagedLine(CUT)
    verified = verify_line(raw.data, None if so_far.last is None else so_far.chain)
    if so_far.last is None:
        return verified
    if verified.line.kind == Note.BEGIN:
        raise DamagedLine("is a first line in the middle of a file")
    if verified.line.index < place_of(so_far.last).entry:
        raise DamagedLine("goes back in the log")
    return verified
