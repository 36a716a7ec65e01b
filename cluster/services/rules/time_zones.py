"""Looks up a time zone's offsets for a rule. This reads files, so it must not run on the event loop."""

from bisect import bisect_left
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import Final
from zoneinfo import ZoneInfo, available_timezones

from cluster.state.rules.records import DAY_MINUTES, Rule
from watchword.v1.rules_pb2 import RuleWarning

# The years are fixed, so that a repeated request stores the same bytes.
_FIRST, _LAST = (int(datetime(year, 1, 1, tzinfo=UTC).timestamp()) // 60 for year in (2025, 2075))
_STEP: Final = 6 * DAY_MINUTES  # no zone changes its offset twice in this time


@cache
def names() -> frozenset[str]:
    return frozenset(available_timezones()) - {"localtime"}  # that one differs between machines


@cache
def offsets_of(name: str) -> tuple[tuple[int, int], ...]:
    """The `Schedule.offsets` for one of `names`."""
    zone = ZoneInfo(name)

    def offset_at(minute: int) -> int:
        return (datetime.fromtimestamp(minute * 60, zone).utcoffset() or timedelta()) // timedelta(minutes=1)

    def has_changed(minute: int) -> bool:
        return offset_at(minute) != found[-1][1]

    found = [(0, offset_at(_FIRST))]
    for start in range(_FIRST, _LAST, _STEP):
        if has_changed(start + _STEP):
            since = start + bisect_left(range(start, start + _STEP), True, key=has_changed)
            found.append((since, offset_at(since)))
    return tuple(found)


def warn_of_changed_zones(rules: Iterable[Rule]) -> list[RuleWarning]:
    """Warn of the time zones for which this node has other offsets than the rules, as after a change of the law."""
    stored = {each.schedule.time_zone: each.schedule.offsets for each in rules if each.schedule}
    return [
        RuleWarning(
            kind="time_zone_changed",
            subject=name,
            text=f"this node's data for the time zone {name} differs from that in the rules: update tzdata on all "
            "nodes, restart them, and apply the output of `watchword rules show`",
        )
        for name, offsets in stored.items()
        if name not in names() or offsets_of(name) != offsets
    ]
