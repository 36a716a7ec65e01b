"""Divides the audit trail's files into blocks, and keeps an index of the newest ones in memory.

The index has a 16-bit hash of each line's search terms, so a search reads only the lines that may match. It only saves
time: a block without an entry is read and searched. It is never stored, because it is derived from users' IP addresses.
"""

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

from cluster.node.events.addresses import AddressKey
from cluster.node.events.lines import LINE_BYTES_MAX, Line, Note, address_of, peek
from cluster.node.events.trail import file_name, number_of
from cluster.services.audit.event_source import TERMS, Wanted
from watchword.addresses import comparable, network_in

BLOCK_BYTES: Final = 128 * 1024
INDEXED_MAX: Final = 8_192  # blocks: 1 GiB of files, which is about 2.5 million events


class Block(NamedTuple):
    """The lines of a file that begin within BLOCK_BYTES from `offset`. They end before `reach`."""

    file: int
    inode: int
    offset: int
    reach: int

    def read(self, directory: Path) -> bytes:
        """Return the complete lines, or none if the file has been removed."""
        try:
            with (directory / file_name(self.file)).open("rb") as file:
                if self.offset:
                    file.seek(self.offset - 1)
                    file.readline(BLOCK_BYTES + LINE_BYTES_MAX)
                begin = file.tell()
                data = file.read(max(0, self.offset + BLOCK_BYTES - begin))
                if data and not data.endswith(b"\n"):
                    data += file.readline(LINE_BYTES_MAX)
        except FileNotFoundError:
            return b""
        return data[: data.rfind(b"\n", 0, self.reach - begin) + 1]


def list_blocks_by_file(directory: Path, end: tuple[int, int] | None = None) -> Iterator[list[Block]]:
    """Yield the blocks of each file, beginning with the newest file and its last block.

    `end` is a file's number and an offset in it. What comes after it is left out.
    """
    numbers = (number_of(name) for name in os.listdir(directory))
    for number in sorted((each for each in numbers if each is not None), reverse=True):
        if end and number > end[0]:
            continue
        try:
            file = os.stat(directory / file_name(number))
        except FileNotFoundError:
            return  # it was the oldest file, and was removed
        size = end[1] if end and number == end[0] else file.st_size
        yield [
            Block(number, file.st_ino, offset, min(size, offset + BLOCK_BYTES + LINE_BYTES_MAX))
            for offset in reversed(range(0, size, BLOCK_BYTES))
        ]


class BlockSummary(NamedTuple):
    """What a search needs to know about a block without reading it.

    `outline` has its notes, its damaged lines (as None), and the first and last event of each run between them.
    `hashes` has one character per line for each search term, or is empty if the block is not indexed.
    """

    outline: Sequence[Line | None]
    hashes: Mapping[str, str]

    @property
    def first(self) -> Line | None:
        """The first event."""
        return next((line for line in self.outline if line and line.of), None)

    def candidates(self, wanted: Mapping[str, frozenset[str]]) -> Sequence[int]:
        """Return the numbers of the lines that have one of the wanted hashes for each term."""
        if not all(any(map(self.hashes[term].__contains__, allowed)) for term, allowed in wanted.items()):
            return ()
        numbers: Sequence[int] = range(len(self.hashes["kind"]))
        for term, allowed in wanted.items():
            column = self.hashes[term]
            numbers = [number for number in numbers if column[number] in allowed]
        return numbers


def hashes_of(wanted: Wanted) -> dict[str, frozenset[str]]:
    """The hashes of the wanted values, by search term. The index can find an address, but not a network."""
    is_indexed = wanted.address and network_in(wanted.address) is None
    terms = {"address": {comparable(wanted.address)}, **wanted.terms} if is_indexed else wanted.terms
    return {term: frozenset(_hash_values(values)) for term, values in terms.items()}


def _hash_values(values: Iterable[str]) -> str:
    """One character for each value: its 16-bit hash."""
    return "".join([chr(hash(value) & 0xFFFF) for value in values])


def contains(data: bytes, text: bytes) -> bool:
    return data.rfind(text) >= 0  # in these lines, it takes a third less time than `in`


def summarize_block(data: bytes) -> BlockSummary:
    """Summarize a block that is not indexed. If both of its ends are events and it notes no gap, they are enough."""
    ends = [peek(data[: data.find(b"\n")]), peek(data[data.rfind(b"\n", 0, -1) + 1 : -1])]
    if all(line and line.of for line in ends) and not contains(data, b'"kind":"%s"' % Note.GAP.encode()):
        return BlockSummary(ends, {})
    return BlockSummary(_outline([peek(each) for each in data.split(b"\n")[:-1]]), {})


def _index_block(data: bytes, key: AddressKey) -> BlockSummary:
    lines = [peek(each) for each in data.split(b"\n")[:-1]]
    readable = [line or Line(0, "", "") for line in lines]
    hashes = {term: _hash_values(map(value_of, readable)) for term, value_of in TERMS.items()}
    hashes["address"] = _hash_values(comparable(address_of(line, key)) for line in readable)
    return BlockSummary(_outline(lines), hashes)


def _outline(lines: Sequence[Line | None]) -> list[Line | None]:
    """Leave out each event that stands between two others."""
    is_event = [False, *(bool(line and line.of) for line in lines), False]
    return [line for number, line in enumerate(lines) if not all(is_event[number : number + 3])]


class TrailIndex:
    """The summaries of the newest blocks. One thread at a time may refresh them while others search."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self.summaries: dict[Block, BlockSummary] = {}

    def refresh(self, key: AddressKey) -> Iterator[Block]:
        """Index the blocks that are new or have grown, newest first, and yield each of them."""
        blocks = list(islice((block for file in list_blocks_by_file(self._directory) for block in file), INDEXED_MAX))
        self.summaries = {block: self.summaries[block] for block in blocks if block in self.summaries}
        for block in blocks:
            if block not in self.summaries:
                self.summaries[block] = _index_block(block.read(self._directory), key)
                yield block
