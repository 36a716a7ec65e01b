"""Derives the restorable period from a folder's intact files, and finds out what has vanished from it. It is pure.

Losses are found by entry numbers, which every file shows without a key. Times are only claimed where they are certain.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from cluster.state.members.records import Span

APPLIED_WITHIN_MS: Final = 60_000  # how far the writer of a backup may have been behind the leader


@dataclass(frozen=True, slots=True, order=True)
class IntactFile:
    """An archive file, or a backup. A backup has one entry, and restores the times from `backup_ms` on."""

    incarnation: int
    first_index: int
    last_index: int
    path: str
    key_ids: tuple[str, ...]
    backup_ms: int | None = None
    is_checked: bool = True  # False if only its header could be read, for lack of a key and a checksum


def spans_of(files: Iterable[IntactFile], end_ms: Callable[[IntactFile], int | None]) -> list[Span]:
    """The spans in the order of the log. `end_ms` gives the time of an archive file's last entry, if it is known.

    A span is a backup and the archive files that follow it without a gap. For example, backups at the entries 10, 30
    and 90 and archive files from 11 to 50 make two spans: 10 to 50, and 90 alone.
    """
    ordered = sorted(files)
    spans = list[Span]()
    for backup in ordered:
        if (at_ms := backup.backup_ms) is None:
            continue
        if spans and (backup.incarnation, backup.last_index) <= (spans[-1].incarnation, spans[-1].last_index):
            # The entries after a backup are younger than it, which tells a time even without their key.
            has_later_entries = backup.last_index < spans[-1].last_index
            proven_ms = at_ms - APPLIED_WITHIN_MS if has_later_entries else 0
            until_ms = max(spans[-1].until_ms, proven_ms)
            spans[-1] = replace(spans[-1], until_ms=until_ms, backup_ms=max(spans[-1].backup_ms, at_ms))
            continue
        last = backup
        for file in ordered:
            is_archive = file.backup_ms is None and file.incarnation == backup.incarnation
            if is_archive and file.first_index <= last.last_index + 1 <= file.last_index:
                last = file
        # At the time of the last entry, a restore can't tell whether the missing next one belongs to it.
        until_ms = 0 if last is backup else (end_ms(last) or 1) - 1
        spans.append(Span(backup.incarnation, backup.last_index, last.last_index, at_ms, until_ms, at_ms))
    return spans


def with_known_ends(spans: Iterable[Span], known: Collection[Span]) -> Iterator[Span]:
    """Yield the spans with the end times that were read while this node still had a former key."""
    for span in spans:
        until_ms = span.until_ms
        for earlier in known:
            if earlier.incarnation == span.incarnation and earlier.last_index <= span.last_index:
                until_ms = max(until_ms, earlier.until_ms)
        yield replace(span, until_ms=until_ms)


def find_missing_spans(known: Iterable[Span], present: Sequence[Span]) -> Iterator[Span]:
    """The parts of the known spans that are not present. Their `backup_ms` is the time by which pruning judges them."""
    for span in known:
        rest = span
        for part in present:
            if part.incarnation != span.incarnation:
                continue
            if max(part.first_index, rest.first_index) > min(part.last_index, rest.last_index):
                continue
            if part.first_index > rest.first_index:
                yield replace(rest, last_index=part.first_index - 1, until_ms=part.from_ms, backup_ms=part.from_ms)
            rest = replace(rest, first_index=part.last_index + 1, from_ms=max(rest.from_ms, part.until_ms))
        if rest.first_index <= rest.last_index:
            yield rest


def find_lost_spans(known: Iterable[Span], present: Sequence[Span], pruned_until_ms: int) -> list[Span]:
    """The missing spans that pruning would have left. So nodes need not tell each other what they prune.

    Pruning cuts off only what is older than the retention. Apart from that, it thins out backups that no archive file
    follows, but never the oldest.
    """

    def may_be_thinned_out(span: Span) -> bool:
        earlier = (each for each in present if each.incarnation == span.incarnation)
        return span.first_index == span.last_index and any(each.first_index < span.first_index for each in earlier)

    needed = (each for each in known if not may_be_thinned_out(each))
    return [each for each in find_missing_spans(needed, present) if each.backup_ms > pruned_until_ms]


def opens_from_ms(files: Iterable[IntactFile], key_ids: Collection[str]) -> int | None:
    """The time from which these keys are enough: 0 if they open all files, None if they don't open the latest state."""
    ordered = sorted(files)
    locked = [each for each in ordered if {*each.key_ids}.isdisjoint(key_ids)]
    if not locked:
        return 0
    last = max((each.incarnation, each.last_index) for each in locked)
    later = (each for each in ordered if (each.incarnation, each.last_index) >= last and each not in locked)
    return next((each.backup_ms for each in later if each.backup_ms), None)


def with_waiting_entries(spans: Sequence[Span], after_index: int, last_index: int) -> list[Span]:
    """Join the latest backups to the span before them, if the entries in this range are no gap.

    A backup is often ahead of the archive: for seconds at a busy site, and by entries without data at an idle one.
    """
    joined = [*spans]
    while len(joined) > 1 and joined[-2].incarnation == joined[-1].incarnation:
        if not after_index <= joined[-2].last_index < joined[-1].last_index <= last_index:
            break
        last = joined.pop()
        joined[-1] = replace(joined[-1], last_index=last.last_index)
    return joined


def periods_of(spans: Iterable[Span]) -> list[tuple[int, int]]:
    """The restorable times, oldest first. The old side of a failover counts only until the new one has begun."""
    periods: list[tuple[int, int]] = []
    for span in spans:
        periods = [(first, min(last, span.from_ms - 1)) for first, last in periods if first < span.from_ms]
        if span.from_ms <= span.until_ms:
            from_ms = span.from_ms
            if periods and periods[-1][1] == from_ms - 1:  # it continues the previous period
                from_ms, _ = periods.pop()
            periods.append((from_ms, span.until_ms))
    return periods
