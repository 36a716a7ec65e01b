"""The trails of other nodes, which `watchword events import` has copied to `imported-INCARNATION-MEMBER/events`.

They stay as their nodes wrote them, so their chains can still be verified. All trails of one incarnation have the same
events at the same places. A search therefore reads one trail, and turns to the next only for the entries that it lacks.
"""

import os
import re
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from cluster.node.events.lines import WHOLE, Line
from cluster.node.events.pages import Search
from cluster.node.events.trail import DIRECTORY, number_of
from cluster.services.audit.event_source import EventPage, EventPlace, FilePart, Missing, Wanted
from watchword.paths import is_file, list_matching

IMPORTED: Final = re.compile(r"imported-(?P<incarnation>[0-9a-f]{8})-[0-9a-f]{8}")
PART_BYTES: Final = 512 * 1024
SearchFactory = Callable[[Path, Wanted, EventPlace | None], Search]


def imported_name(begin: Line) -> str:
    """The folder for the file that has this first line."""
    return f"imported-{begin.incarnation[:8]}-{begin.node[:8]}"


def list_imported_trails(node_directory: Path) -> dict[Path, str]:
    """The imported trails, each with the beginning of its incarnation's ID."""
    matches = (IMPORTED.fullmatch(each.name) for each in list_matching(node_directory, "imported-*"))
    return {node_directory / match[0] / DIRECTORY: match["incarnation"] for match in matches if match}


def file_parts(folder: Path) -> Iterator[FilePart]:
    """The files of a trail, or of all trails in a node's directory. Raises OSError."""
    inner = [each for each in list_matching(folder) if each.name != "lost+found"]  # only root may list that
    folders = (folder, *inner, *(each / DIRECTORY for each in inner))
    paths = [path for each in folders for path in list_matching(each)]
    for path in sorted(paths):
        if number_of(path.name) is not None and is_file(path):
            with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NOFOLLOW)) as file:
                offset = 0
                while data := file.read(PART_BYTES):
                    yield FilePart(offset, data)
                    offset += len(data)


def read_page_across_trails(
    searching: SearchFactory,
    trails: Sequence[Path],
    wanted: Wanted,
    before: EventPlace | None,
    limit: int,
    until_s: float,
) -> EventPage:
    """A page of the first trail, with its gaps filled from the others. `until_s` is a monotonic time."""
    search = searching(trails[0], wanted, before)
    page = search.page(limit, until_s - time.monotonic())
    is_long_enough = before is not None and before <= EventPlace(page.newest_index + 1, 0)
    gaps = [each for each in page.missing if not (each.to_index == WHOLE and is_long_enough)]
    if not gaps or len(trails) == 1:
        return replace(page, missing=gaps)
    pages = [page]
    missing = list[Missing]()
    for gap in gaps:
        wanted_in_gap = replace(wanted, after_index=max(wanted.after_index, search.entry_before(gap)))
        end = EventPlace(gap.to_index + 1, 0)
        pages.append(
            read_page_across_trails(searching, trails[1:], wanted_in_gap, min(before or end, end), limit, until_s)
        )
        missing += (_intersect_gaps(gap, each) for each in pages[-1].missing)
    by_place = {event.place: event for part in pages for event in part.events}
    events = [by_place[place] for place in sorted(by_place, reverse=True)]
    # The page ends where the first of these searches has stopped, or where it is full.
    ends = [(each.older, each.older_ms) for each in pages if each.older]
    ends += [(each.place, each.at_ms) for each in events[limit - 1 : limit]]
    if not ends:
        return EventPage(events, None, page.newest_index, missing)
    older, older_ms = max(ends)
    missing = [each for each in missing if each.to_index >= older.entry]
    return EventPage([each for each in events if each.place >= older], older, page.newest_index, missing, older_ms)


def _intersect_gaps(one: Missing, other: Missing) -> Missing:
    """The period that both trails lack. An `until_ms` of 0 means that it has no known end."""
    since_ms = max(one.since_ms, other.since_ms)
    ends = filter(None, (one.until_ms, other.until_ms))
    until_ms = min(ends, default=0)
    return Missing(since_ms, until_ms and max(since_ms, until_ms), min(one.to_index, other.to_index))
