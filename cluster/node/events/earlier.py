"""The trails of earlier incarnations, which a node keeps in `incarnation-N-ID/events`, beside its own.

Each stays a trail of its own, because log indexes repeat after a restore, and the two sides of a failover overlap in
time. A search reads the present trail first, and then these, newest first.

The replaced cluster, or old side, may go on recording events that this node never sees. That period is missing on every
page that reaches into it or beyond, because the pages of one search may come from different nodes.
"""

from __future__ import annotations

import math
import os
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from cluster.node.events.addresses import AddressKey
from cluster.node.events.blocks import Block, Summary
from cluster.node.events.pages import Reading, Search
from cluster.node.events.trail import DIRECTORY
from cluster.services.audit.event_source import EARLIER, EventPage, EventPlace, EventRecord, Missing, Wanted
from cluster.state.members.origins import old_side_until_ms
from cluster.state.members.records import Origin

KEPT_PREFIX: Final = "incarnation-"


def kept_name(counter: int, incarnation_id: str) -> str:
    """The name of the folder with an earlier incarnation's files."""
    return f"{KEPT_PREFIX}{counter}-{incarnation_id[:8]}"


def earlier_trails(node_directory: Path) -> dict[str, Path]:
    """The trails that can be read, by `N-ID`, newest first."""
    found = {each.name.removeprefix(KEPT_PREFIX): each / DIRECTORY for each in node_directory.glob(f"{KEPT_PREFIX}*")}
    names = sorted(filter(EARLIER.fullmatch, found), key=lambda name: (_counter(name), name), reverse=True)
    return {name: found[name] for name in names if _is_readable(found[name])}


def _is_readable(trail: Path) -> bool:
    try:
        return all(os.access(each, os.R_OK) for each in trail.iterdir())
    except OSError:
        return False


def _counter(name: str) -> int:
    return int(name.partition("-")[0])


def _replaced(origin: Origin) -> str:
    return kept_name(origin.from_counter, origin.from_incarnation).removeprefix(KEPT_PREFIX)


@dataclass(frozen=True, slots=True)
class History:
    """Searches the trail in `directory`, and the earlier ones. It reads files, so use it in a thread."""

    directory: Path
    summaries: Mapping[Block, Summary]
    key: AddressKey
    origins: Mapping[int, Origin]
    is_current: bool
    now_ms: int
    reading: Reading | None = None

    def page(self, wanted: Wanted, before: EventPlace | None, limit: int, within_s: float) -> EventPage:
        """As `Search.page`. `after_index` refers to the present log, so it leaves the earlier trails out."""
        trails = {"": self.directory} | ({} if wanted.after_index else earlier_trails(self.directory.parent))
        page = self._page(trails, wanted, before, limit, within_s)
        if wanted.after_index:
            return page
        old_sides = self._old_sides(trails, max(wanted.since_ms, page.older_ms), wanted.until_ms)
        return EventPage(page.events, page.older, page.newest_index, [*page.missing, *old_sides], page.older_ms)

    def _old_sides(self, trails: Mapping[str, Path], since_ms: int, until_ms: int) -> Iterator[Missing]:
        """For each replaced cluster, the period after its last event that is known here, if it overlaps this one."""
        for origin in self.origins.values():
            if not 0 < (end_ms := old_side_until_ms(origin, self.now_ms)) < since_ms:
                trail = trails.get(_replaced(origin))
                last_ms = self._last_ms(trail) if trail else origin.last_ms
                if not 0 < until_ms <= last_ms:
                    yield Missing(min(last_ms, end_ms or last_ms), end_ms, 0, old_side=True)

    def _page(
        self, trails: Mapping[str, Path], wanted: Wanted, before: EventPlace | None, limit: int, within_s: float
    ) -> EventPage:
        first, until_s = before.earlier if before else "", time.monotonic() + within_s
        newest = self._latest(self.directory).newest_index if first else 0
        if first not in trails:  # the previous page came from another node
            return EventPage([], None, newest, [Missing(0, 0, 0)])
        names, events, missing = [*trails][[*trails].index(first) :], list[EventRecord](), list[Missing]()
        of_earlier = Reading(self.reading.is_abandoned) if self.reading else None
        for name, previous in zip(names, [*names[1:], None], strict=True):
            search = Search(
                trails[name],
                self.summaries,
                self.key,
                wanted,
                before._replace(earlier="") if before and name == first else None,
                is_current=self.is_current or bool(name),
                known_until_ms=self._known_until_ms(previous, trails[previous]) if previous else 0,
                reading=of_earlier if name else self.reading,
            )
            page = search.page(limit - len(events), until_s - time.monotonic())
            events += [replace(each, earlier=name) for each in page.events] if name else page.events
            origin = self.origins.get(_counter(name) if name else max(self.origins, default=0))
            inherited = origin.index if origin and _replaced(origin) == previous else -1
            missing += [each for each in page.missing if each.to_index > inherited]  # the rest is the old side's
            newest = newest if name else page.newest_index
            if page.older is not None:
                return EventPage(events, page.older._replace(earlier=name), newest, missing, page.older_ms)
        return EventPage(events, None, newest, missing)

    def _known_until_ms(self, name: str, trail: Path) -> int:
        """Until when an earlier trail tells the site's whole history: its last event, or the start of a successor."""
        starts = (each.at_ms for counter, each in self.origins.items() if counter > _counter(name))
        return min([self._last_ms(trail), *starts])

    def _last_ms(self, trail: Path) -> int:
        return max((each.at_ms for each in self._latest(trail).events), default=0)

    def _latest(self, trail: Path) -> EventPage:
        return Search(trail, self.summaries, self.key, Wanted(), None).page(1, math.inf)
