"""The trails of earlier incarnations, which a node keeps in `incarnation-N-ID/events`, beside its own.

Each stays a trail of its own, because log indexes repeat after a restore, and the two sides of a failover overlap in
time. A search reads the present trail first, and then these, newest first.

The replaced cluster, or old side, may go on recording events that this node never sees. That period is missing on every
page that reaches into it or beyond, because the pages of one search may come from different nodes.
"""

import math
import os
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from cluster.node.events.addresses import AddressKey
from cluster.node.events.blocks import Block, BlockSummary
from cluster.node.events.imported_trails import list_imported_trails, read_page_across_trails
from cluster.node.events.pages import ReadContext, Search
from cluster.node.events.trail import DIRECTORY
from cluster.services.audit.event_source import EARLIER, EventPage, EventPlace, EventRecord, Missing, Wanted
from cluster.state.core.records import ClusterIdentity
from cluster.state.members.origins import old_side_until_ms
from cluster.state.members.records import Origin
from watchword.paths import list_matching

KEPT_PREFIX: Final = "incarnation-"


def kept_name(counter: int, incarnation_id: str) -> str:
    """The name of the folder with an earlier incarnation's files."""
    return f"{KEPT_PREFIX}{counter}-{incarnation_id[:8]}"


def list_earlier_trails(node_directory: Path) -> dict[str, Path]:
    """The trails that can be read, by `N-ID`, newest first."""
    trails = {
        each.name.removeprefix(KEPT_PREFIX): each / DIRECTORY
        for each in list_matching(node_directory, f"{KEPT_PREFIX}*")
    }
    names = sorted(filter(EARLIER.fullmatch, trails), key=_order, reverse=True)
    return {name: trails[name] for name in names if _is_readable(trails[name])}


def _is_readable(trail: Path) -> bool:
    try:
        return all(os.access(each, os.R_OK) for each in trail.iterdir())
    except OSError:
        return False


def _counter(name: str) -> int:
    return int(name.partition("-")[0])


def _order(name: str) -> tuple[int, str]:
    return _counter(name), name


def _name_predecessor(origin: Origin) -> str:
    """The `N-ID` of the incarnation that this restore or failover has replaced."""
    return kept_name(origin.from_counter, origin.from_incarnation).removeprefix(KEPT_PREFIX)


@dataclass(frozen=True, slots=True)
class TrailHistory:
    """Searches the trail in `directory`, and the earlier ones. It reads files, so use it in a thread."""

    directory: Path
    summaries: Mapping[Block, BlockSummary]
    key: AddressKey
    identity: ClusterIdentity
    origins: Mapping[int, Origin]
    is_current: bool
    now_ms: int
    reading: ReadContext | None = None

    def page(self, wanted: Wanted, before: EventPlace | None, limit: int, within_s: float) -> EventPage:
        """Read one page of all trails, like `Search.page`. With `after_index`, only the present trail is read."""
        trails = {"": [self.directory]} if wanted.after_index else self._list_trails()
        page = self._search_incarnations(trails, wanted, before, limit, within_s)
        if wanted.after_index:
            return page
        old_sides = self._old_sides(trails, max(wanted.since_ms, page.older_ms), wanted.until_ms)
        return EventPage(page.events, page.older, page.newest_index, [*page.missing, *old_sides], page.older_ms)

    def _list_trails(self) -> dict[str, list[Path]]:
        """The trails of each incarnation, newest first. Its first trail is the one that reaches furthest."""
        earlier = {name: [trail] for name, trail in list_earlier_trails(self.directory.parent).items()}
        names = {name.partition("-")[2]: name for name in (*map(_name_predecessor, self.origins.values()), *earlier)}
        present = [self.directory]
        for trail, incarnation in list_imported_trails(self.directory.parent).items():
            if not _is_readable(trail):
                continue
            if self.identity.incarnation_id.startswith(incarnation):
                present.append(trail)
            else:  # an unknown incarnation is one that a restore has undone
                name = names.get(incarnation, f"{self.identity.incarnation_counter - 1}-{incarnation}")
                earlier.setdefault(name, []).append(trail)
        for trails in earlier.values():
            if len(trails) > 1:
                trails.sort(key=self._last_ms, reverse=True)
        return {"": present} | {name: earlier[name] for name in sorted(earlier, key=_order, reverse=True)}

    def _old_sides(self, trails: Mapping[str, Sequence[Path]], since_ms: int, until_ms: int) -> Iterator[Missing]:
        """For each replaced cluster, the period after its last event that is known here, if it overlaps this one."""
        for origin in self.origins.values():
            end_ms = old_side_until_ms(origin, self.now_ms)
            if 0 < end_ms < since_ms:
                continue
            kept = trails.get(_name_predecessor(origin))
            last_ms = self._last_ms(kept[0]) if kept else origin.last_ms
            if not 0 < until_ms <= last_ms:
                yield Missing(min(last_ms, end_ms or last_ms), end_ms, 0, old_side=True)

    def _search_incarnations(
        self,
        trails: Mapping[str, Sequence[Path]],
        wanted: Wanted,
        before: EventPlace | None,
        limit: int,
        within_s: float,
    ) -> EventPage:
        """Search one incarnation after another, from where the previous page has ended. The present one is named ""."""
        first = before.earlier if before else ""
        until_s = time.monotonic() + within_s
        newest_index = self._read_latest_event(self.directory).newest_index if first else 0
        if first not in trails:  # the previous page came from another node
            return EventPage([], None, newest_index, [Missing(0, 0, 0)])
        names = list(trails)
        names = names[names.index(first) :]
        events = list[EventRecord]()
        missing = list[Missing]()
        for name, previous in zip(names, [*names[1:], None], strict=True):
            known_until_ms = self._find_coverage_end_ms(previous, trails[previous][0]) if previous else 0
            searching = partial(self._make_search, trails[name][0], known_until_ms)
            start = before._replace(earlier="") if before and name == first else None
            page = read_page_across_trails(searching, trails[name], wanted, start, limit - len(events), until_s)
            if name:
                events += [replace(event, earlier=name) for event in page.events]
            else:
                events += page.events
                newest_index = page.newest_index
            origin = self.origins.get(_counter(name) if name else max(self.origins, default=0))
            inherited = origin.index if origin and _name_predecessor(origin) == previous else -1
            missing += [each for each in page.missing if each.to_index > inherited]  # the rest is the old side's
            if page.older is not None:
                return EventPage(events, page.older._replace(earlier=name), newest_index, missing, page.older_ms)
        return EventPage(events, None, newest_index, missing)

    def _make_search(
        self, first: Path, known_until_ms: int, trail: Path, wanted: Wanted, before: EventPlace | None
    ) -> Search:
        """Create the search of one trail. Only an incarnation's `first` trail is taken to reach its end."""
        is_own = trail == self.directory
        return Search(
            trail,
            self.summaries,
            self.key,
            wanted,
            before,
            is_current=self.is_current if is_own else trail == first,
            known_until_ms=known_until_ms,
            reading=ReadContext(self.reading.is_abandoned) if self.reading and not is_own else self.reading,
        )

    def _find_coverage_end_ms(self, name: str, trail: Path) -> int:
        """Until when an earlier trail tells the site's whole history: its last event, or the start of a successor."""
        starts = (each.at_ms for counter, each in self.origins.items() if counter > _counter(name))
        return min([self._last_ms(trail), *starts])

    def _last_ms(self, trail: Path) -> int:
        return max((each.at_ms for each in self._read_latest_event(trail).events), default=0)

    def _read_latest_event(self, trail: Path) -> EventPage:
        return Search(trail, self.summaries, self.key, Wanted(), None).page(1, math.inf)
