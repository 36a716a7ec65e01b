"""Reads the audit trail backward, one page at a time: the latest events that match a filter, then older ones.

A page ends when it is full or its time limit is reached, and says where the next one begins. That is a position in the
log, the same on all nodes. Only the times of events steer the search: a note has the time of the node's clock, and a
node that catches up writes older events after it.
"""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from cluster.node.events.addresses import AddressKey
from cluster.node.events.blocks import Block, BlockSummary, contains, hashes_of, list_blocks_by_file, summarize_block
from cluster.node.events.lines import WHOLE, Line, Note, address_of, chain_of, peek
from cluster.services.audit.event_source import EventPage, EventPlace, EventRecord, Missing, Wanted

WORK_S: Final = 0.002
PAUSE_S: Final = 0.0005  # after each WORK_S, for the event loop
NEEDLES_MAX: Final = 8  # with more alternatives, parsing the lines is faster
_text: Final = msgspec.json.Encoder().encode


class ReadContext(NamedTuple):
    """What a call of Events.Read adds to a search, which it runs without a time limit.

    `end` is as in `list_blocks_by_file`: the call follows the trail from there. `notes` gets the notes of gaps, newest
    first, from all files that the period touches and from the later ones.
    """

    is_abandoned: Callable[[], bool] = lambda: False
    end: tuple[int, int] | None = None
    notes: list[Line] | None = None


class Search:
    """Reads one page. `is_current`: whether the trail has the cluster's latest events.

    `known_until_ms`: how far the trail of an earlier incarnation reaches. A gap at the beginning starts there.
    """

    def __init__(
        self,
        directory: Path,
        summaries: Mapping[Block, BlockSummary],
        key: AddressKey,
        wanted: Wanted,
        before: EventPlace | None,
        *,
        is_current: bool = True,
        known_until_ms: int = 0,
        reading: ReadContext | None = None,
    ) -> None:
        self._directory = directory
        self._summaries = summaries
        self._key = key
        self._wanted = wanted
        self._before = before
        self._known_until_ms = known_until_ms
        self._reading = reading or ReadContext()
        self._hashes = hashes_of(wanted)
        self._needles = _list_needles(wanted)
        self._gaps = _Gaps(is_current=is_current)
        self._found: list[EventRecord] = []
        self._newest = 0

    def page(self, limit: int, within_s: float, monotonic: Callable[[], float] = time.monotonic) -> EventPage:
        """Return up to `limit` events, newest first."""
        began_s = paused_s = monotonic()
        reached: Line | None = None
        notes = self._reading.notes
        for block in self._list_blocks():
            if (reached and monotonic() >= began_s + within_s) or self._reading.is_abandoned():
                return self._finish_page(reached)
            if monotonic() >= paused_s + WORK_S:
                time.sleep(PAUSE_S)
                paused_s = monotonic()
            summary, data = self._get_summary(block)
            self._gaps.read(block.file, summary.outline)
            if notes is not None:
                notes += (line for line in reversed(summary.outline) if line and line.kind == Note.GAP)
            self._newest = self._newest or max((line.index for line in summary.outline if line), default=0)
            first = summary.first
            if first is None or self._is_later(first):
                continue
            for record in self._match_lines(self._list_candidate_lines(block, summary, data)):
                self._found.append(record)
                if len(self._found) == limit:
                    return self._finish_page(record)
            is_too_early = first.at_ms < self._wanted.since_ms and (notes is None or not block.offset)
            if first.index <= self._wanted.after_index or is_too_early:
                return self._finish_page(None)
            reached = first
        self._gaps.end(self._known_until_ms)
        return self._finish_page(None)

    def entry_before(self, gap: Missing) -> int:
        """The log entry of the last event before one of the page's gaps."""
        return min(place.entry for place, missing in self._gaps.found if missing == gap)

    def _list_blocks(self) -> Iterator[Block]:
        """Yield the blocks, newest first. If a file begins too late, only its beginning matters, for a gap."""
        for blocks in list_blocks_by_file(self._directory, self._reading.end):
            may_skip = (
                blocks and self._newest and (self._before or self._wanted.until_ms) and self._reading.notes is None
            )
            first = self._get_summary(blocks[-1])[0].first if may_skip else None
            if first and self._is_later(first):
                yield blocks[-1]
            else:
                yield from blocks

    def _get_summary(self, block: Block) -> tuple[BlockSummary, bytes]:
        """Return a block's summary, and its contents if they had to be read."""
        if (summary := self._summaries.get(block)) is not None:
            return summary, b""
        data = block.read(self._directory)
        return summarize_block(data), data

    def _is_later(self, event: EventRecord) -> bool:
        """Whether the event is too new for this page."""
        is_on_earlier_page = self._before is not None and EventPlace(event.index, event.number) >= self._before
        return is_on_earlier_page or 0 < self._wanted.until_ms <= event.at_ms

    def _list_candidate_lines(self, block: Block, summary: BlockSummary, data: bytes) -> Sequence[bytes]:
        """The lines of a block that may match, by its index or else by a search for the needles."""
        if not summary.hashes:
            return list(filter(self._has_needles, data.split(b"\n"))) if self._has_needles(data) else ()
        numbers = summary.candidates(self._hashes)
        lines = block.read(self._directory).split(b"\n") if numbers else []
        return [lines[number] for number in numbers if number < len(lines)]

    def _has_needles(self, data: bytes) -> bool:
        return all(any(contains(data, form) for form in forms) for forms in self._needles)

    def _match_lines(self, lines: Sequence[bytes]) -> Iterator[EventRecord]:
        for data in reversed(lines):
            line = peek(data)
            if line is None or self._is_later(line):
                continue
            if record := match_line(line, data, self._wanted, self._key):
                yield record

    def _finish_page(self, last: EventRecord | None) -> EventPage:
        """Return the page that ends with this event, or the last page."""
        wanted = self._wanted
        before = self._before
        older = None if last is None else EventPlace(last.index, last.number)
        missing = [
            gap
            for after, gap in self._gaps.found
            if (older is None or after >= older)
            and (before is None or after < before)
            and gap.to_index > wanted.after_index
            and not 0 < gap.until_ms < wanted.since_ms
            and not 0 < wanted.until_ms <= gap.since_ms
        ]
        return EventPage(self._found, older, self._newest, missing, 0 if last is None else last.at_ms)


class _Gaps:
    """Finds the periods that a trail lacks while it is read backward. `found` has each with the event before it."""

    def __init__(self, *, is_current: bool) -> None:
        self.found: list[tuple[EventPlace, Missing]] = []
        self._following: Line | None = None  # the line that was read last
        self._open: Missing | None = None  # its beginning has not been read yet
        self._file = 0
        if not is_current:
            self._lacks()

    def read(self, file: int, outline: Sequence[Line | None]) -> None:
        if file < self._file - 1:
            self._lacks()
        self._file = file
        for line in reversed(outline):
            self._following = line or self._following
            if line is None or line.kind == Note.GAP or (line.kind == Note.BEGIN and line.why):
                self._lacks()
            elif line.of and self._open:
                self.found.append((EventPlace(line.index, line.number), self._open._replace(since_ms=line.at_ms)))
                self._open = None

    def end(self, since_ms: int) -> None:
        """Note that there are no older files."""
        if self._file != 1:
            self._lacks()
        if self._open:
            self.found.append((EventPlace(0, 0), self._open._replace(since_ms=since_ms)))

    def _lacks(self) -> None:
        """Begin a gap that ends at the line that was read last, unless one is open already."""
        if self._open is None:
            line = self._following
            self._open = Missing(0, line.at_ms, line.index) if line else Missing(0, 0, WHOLE)


def match_line(line: Line, data: bytes, wanted: Wanted, key: AddressKey) -> EventRecord | None:
    """Return the event with its address and chain value if it matches. `data` are the line's bytes."""
    if not line.of or not wanted.fits(line):
        return None
    address = address_of(line, key)
    if not wanted.fits_address(address):
        return None
    return msgspec.structs.replace(line, address=address, chain=chain_of(data))


def _list_needles(wanted: Wanted) -> list[tuple[bytes, ...]]:
    """Return the byte strings that a matching line must contain: one alternative from each tuple."""
    exact = {field: [value] for field in ("request_id", "token_id", "subject") if (value := getattr(wanted, field))}
    terms = {term: wanted.terms.get(term, ()) for term in ("pseudonym", "reason", "decision", "kind")}
    needles = []
    for field, values in (exact | terms).items():
        if 0 < len(values) <= NEEDLES_MAX:
            needles.append(tuple(b'"%s":%s' % (field.encode(), _text(value)) for value in values))
    return needles
