"""The trails of earlier incarnations, which a node keeps in `incarnation-N-ID/events`, beside its own.

Each stays a trail of its own, because log indexes repeat after a restore, and the two sides of a failover overlap in
time. A search reads the present trail first, and then these, newest first.
"""

from __future__ import annotations

import math
import os
import time
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from cluster.node.events.addresses import AddressKey
from cluster.node.events.blocks import Block, Summary
from cluster.node.events.pages import Search
from cluster.node.events.trail import DIRECTORY
from cluster.services.audit.event_source import EARLIER, EventPage, EventPlace, EventRecord, Missing, Wanted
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


@dataclass(frozen=True, slots=True)
class History:
    """Searches the trail in `directory`, and the earlier ones. It reads files, so use it in a thread."""

    directory: Path
    summaries: Mapping[Block, Summary]
    key: AddressKey
    origins: Mapping[int, Origin]
    is_current: bool

    def page(self, wanted: Wanted, before: EventPlace | None, limit: int, within_s: float) -> EventPage:
        """As `Search.page`. `after_index` refers to the present log, so it leaves the earlier trails out."""
        trails = {"": self.directory} | ({} if wanted.after_index else earlier_trails(self.directory.parent))
        first, until_s = before.earlier if before else "", time.monotonic() + within_s
        newest = self._latest(self.directory).newest_index if first else 0
        if first not in trails:  # the previous page came from another node
            return EventPage([], None, newest, [Missing(0, 0, 0)])
        names, events, missing = [*trails][[*trails].index(first) :], list[EventRecord](), list[Missing]()
        for name, previous in zip(names, [*names[1:], None], strict=True):
            search = Search(
                trails[name],
                self.summaries,
                self.key,
                wanted,
                before._replace(earlier="") if before and name == first else None,
                is_current=self.is_current or bool(name),
                known_until_ms=self._known_until_ms(previous, trails[previous]) if previous else 0,
            )
            page = search.page(limit - len(events), until_s - time.monotonic())
            events += [replace(each, earlier=name) for each in page.events] if name else page.events
            missing += page.missing
            newest = newest if name else page.newest_index
            if page.older is not None:
                return EventPage(events, page.older._replace(earlier=name), newest, missing, page.older_ms)
        return EventPage(events, None, newest, missing)

    def _known_until_ms(self, name: str, trail: Path) -> int:
        """Until when an earlier trail tells the site's whole history: its last event, or the start of a successor."""
        last_ms = max((each.at_ms for each in self._latest(trail).events), default=0)
        return min([last_ms, *(each.at_ms for counter, each in self.origins.items() if counter > _counter(name))])

    def _latest(self, trail: Path) -> EventPage:
        return Search(trail, self.summaries, self.key, Wanted(), None).page(1, math.inf)
