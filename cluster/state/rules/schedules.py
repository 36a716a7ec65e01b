"""The weekdays and hours of a rule.

Nodes may have different time zone data, and must still decide alike. So the node that reads the rule file looks up the
zone's offsets from UTC, and they are stored in the rule.
"""

from bisect import bisect_right
from collections.abc import Iterator
from itertools import product
from operator import itemgetter
from typing import Final

from cluster.state.core.records import Record

MINUTE_MS: Final = 60_000
DAY_MINUTES: Final = 24 * 60
PERIODS_MAX: Final = 24
_WEEK_MINUTES: Final = 7 * DAY_MINUTES
_EPOCH_WEEKDAY: Final = 3  # a Thursday


class Schedule(Record, frozen=True):
    """Periods that repeat every week. All times are in minutes. A period belongs to the weekday on which it starts."""

    time_zone: str
    weekdays: tuple[int, ...]  # 0 is Monday
    periods: tuple[tuple[int, int], ...]  # the start after midnight, and the length
    offsets: tuple[tuple[int, int], ...]  # a Unix time, and the zone's offset from then on; in order, from 0

    @property
    def is_valid(self) -> bool:
        return (
            0 < len(self.weekdays) <= 7
            and 0 < len(self.periods) <= PERIODS_MAX
            and all(0 < length <= DAY_MINUTES for _, length in self.periods)
            and [since for since, _ in self.offsets[:1]] == [0]
        )

    def includes(self, at_ms: int) -> bool:
        minute = self._minute_of_week(at_ms)
        return any(
            (minute - start) // DAY_MINUTES % 7 in self.weekdays
            for start, length in self.periods
            if (minute - start) % DAY_MINUTES < length
        )

    def edges_after(self, at_ms: int) -> Iterator[int]:
        """Yield the moments in the following week at which a period starts or ends, if the offset stays the same."""
        minute = self._minute_of_week(at_ms)
        for day, (start, length) in product(self.weekdays, self.periods):
            for edge in (start, start + length):
                yield at_ms + (day * DAY_MINUTES + edge - minute) % _WEEK_MINUTES * MINUTE_MS

    def _minute_of_week(self, at_ms: int) -> int:
        minute = at_ms // MINUTE_MS
        _, offset = self.offsets[bisect_right(self.offsets, minute, key=itemgetter(0)) - 1]
        return (minute + offset + _EPOCH_WEEKDAY * DAY_MINUTES) % _WEEK_MINUTES
