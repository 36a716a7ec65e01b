"""Computes the live chart of the sample program. It is pure. Positions and sizes are percentages."""

import math
from collections.abc import Iterable
from dataclasses import dataclass
from statistics import median
from typing import Final, NamedTuple

from demo.tour.sample_program import INTERVAL_S, Measurement

WINDOW_S: Final = 60.0
DECADES: Final = 4  # the scale is logarithmic, from 1 ms to 10 s


@dataclass(slots=True)
class Mark:
    """Something that the visitor has done. `until_s` is infinite while it lasts."""

    label: str
    from_s: float
    until_s: float = math.inf


class Box(NamedTuple):
    label: str
    x: float
    width: float
    height: float = 100


class Chart(NamedTuple):
    """A bar's label is its failure. The response times are those of the visible successes, or None without any."""

    bars: list[Box]
    marks: list[Box]
    median_ms: int | None
    slowest_ms: int | None


def chart_of(sign_ins: Iterable[Measurement], marks: Iterable[Mark], now_s: float) -> Chart:
    def box(label: str, from_s: float, until_s: float, height: float = 100) -> Box:
        left, right = (min(max(100 + 100 * (each - now_s) / WINDOW_S, 0), 100) for each in (from_s, until_s))
        return Box(label, round(left, 2), round(right - left, 2), round(height, 1))

    def bar(one: Measurement) -> Box:
        height = 100 if one.failure else min(100, 100 * math.log10(max(1.2, 1000 * one.seconds)) / DECADES)
        return box(one.failure, one.began_s, one.began_s + INTERVAL_S * 3 / 4, height)

    visible = [each for each in sign_ins if each.began_s + each.seconds > now_s - WINDOW_S]
    times_ms = [round(1000 * each.seconds) for each in visible if not each.failure]
    return Chart(
        [*map(bar, visible)],
        [box(each.label, each.from_s, each.until_s) for each in marks if each.until_s > now_s - WINDOW_S],
        round(median(times_ms)) if times_ms else None,
        max(times_ms, default=None),
    )
