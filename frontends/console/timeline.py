"""Computes the timeline of the page Backups, which its template draws. It is pure. Positions are percentages."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from frontends.console.charts import DAY_MS
from frontends.console.clock import Clock
from watchword.health import Period

SHORTEST_MS: Final = 4 * 60_000  # so that each label is another minute
LABELS: Final = 4
WIDTH_MIN: Final = 0.5  # a gap of a minute must still be visible in a year
SLOTS: Final = 60  # of several marks in one slot, only the last is drawn


class Stretch(NamedTuple):
    """`kind` is "restorable", "earlier-kit" or "gap"."""

    kind: str
    from_ms: int
    until_ms: int


def stretches_of(period: Period) -> list[Stretch]:
    """The period from its beginning to its end. Restorable times are rounded inward to seconds, as in `status`."""
    found = [Stretch("gap", first, _up(last)) for first, last in period.gaps]
    kit_ms = period.earlier_kit_before_ms or 0
    for first, last in period.parts:
        if first < kit_ms:
            found.append(Stretch("earlier-kit", _up(first), max(_up(first), min(last, kit_ms))))
        if kit_ms <= last:
            found.append(Stretch("restorable", begin := _up(max(first, kit_ms)), max(begin, last)))
    return sorted(found, key=lambda each: each[1:])


def _up(at_ms: int) -> int:
    return at_ms + -at_ms % 1000


def nearest_ms(period: Period, at_ms: int) -> int | None:
    """The whole second itself if it can be restored; otherwise the last one before it, or else the first one."""
    parts = [(_up(first), last - last % 1000) for first, last in period.parts if _up(first) <= last]
    earlier = [min(last, at_ms) for first, last in parts if first <= at_ms]
    return max(earlier, default=parts[0][0] if parts else None)


@dataclass(frozen=True, slots=True)
class Axis:
    from_ms: int
    until_ms: int

    @classmethod
    def from_period(cls, period: Period, days: int, now_ms: int) -> Axis:
        """The last days, or with 0 the whole period."""
        until_ms = max(now_ms, period.until_ms)
        return cls(until_ms - (days * DAY_MS or max(SHORTEST_MS, until_ms - period.from_ms)), until_ms)

    def x(self, at_ms: int) -> float:
        return round(min(max(100 * (at_ms - self.from_ms) / (self.until_ms - self.from_ms), 0), 100), 2)

    def boxes(self, stretches: Sequence[Stretch]) -> list[tuple[Stretch, float, float]]:
        """The visible stretches with their positions and widths. Gaps come last, so that nothing covers them."""
        visible = sorted(
            (stretch for stretch in stretches if stretch.until_ms >= self.from_ms),
            key=lambda stretch: stretch.kind == "gap",
        )
        widths = ((each, max(WIDTH_MIN, round(self.x(each.until_ms) - self.x(each.from_ms), 2))) for each in visible)
        return [(each, min(self.x(each.from_ms), 100 - width), width) for each, width in widths]

    def marks(self, times_ms: Iterable[int]) -> list[int]:
        return [*{self.x(each) * SLOTS // 100: each for each in sorted(times_ms) if each >= self.from_ms}.values()]

    def labels(self, clock: Clock) -> list[str]:
        """Evenly spaced times, without the present at the end."""
        step_ms = (self.until_ms - self.from_ms) // LABELS
        times = (clock.at(self.from_ms + number * step_ms) for number in range(LABELS))
        return [*map(clock.day if step_ms >= DAY_MS else clock.text, times)]
