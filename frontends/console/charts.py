"""Computes the data for the overview's charts, which the templates draw."""

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from frontends.console.clock import Clock
from frontends.web.languages import translated
from watchword.v1.console_pb2 import HourOfSignIns

HOUR_MS: Final = 3_600_000
HOURS: Final = 24
HEIGHT: Final = 100
LABELS: Final = 4  # the number of labels below the bars, in addition to the current hour's


class Bar(NamedTuple):
    """The bar for one hour. Heights are percentages of the scale; `before_height` is for a day earlier."""

    at: str
    accepted: int
    refused: int
    accepted_height: float
    refused_height: float
    before_height: float


class Row(NamedTuple):
    """One row of a table with bars. `share`: a percentage of the largest row."""

    name: str
    number: int
    share: float


def day_of(hours: Iterable[HourOfSignIns], clock: Clock, now_ms: int) -> tuple[Sequence[Bar], int]:
    """Return the bars for the last 24 hours, oldest first, and the number at the top of their scale."""
    known = {each.hour_ms: each for each in hours}
    last = now_ms - now_ms % HOUR_MS
    starts = [last - HOUR_MS * ago for ago in reversed(range(HOURS))]
    none = HourOfSignIns()
    counted = [(at, known.get(at, none), known.get(at - HOURS * HOUR_MS, none)) for at in starts]
    most = _round_above(max(each.accepted + each.rejected for _, now, before in counted for each in (now, before)))
    return [
        Bar(
            at=f"{clock.at(at):%H:%M}",
            accepted=now.accepted,
            refused=now.rejected,
            accepted_height=HEIGHT * now.accepted / most,
            refused_height=HEIGHT * now.rejected / most,
            before_height=HEIGHT * (before.accepted + before.rejected) / most,
        )
        for at, now, before in counted
    ], most


def _round_above(number: int) -> int:
    """Return a round, even number that is at least as large."""
    step: int = 2 * 10 ** max(0, len(str(number)) - 2)
    return max(1, math.ceil(number / step)) * step


def rows_of(counts: Mapping[str, int], most_rows: int = 8) -> Sequence[Row]:
    """Return the rows with the largest counts, in descending order."""
    ordered = sorted(counts.items(), key=lambda pair: -pair[1])[:most_rows]
    most = max([1, *(count for _, count in ordered)])
    return [Row(name, count, 100 * count / most) for name, count in ordered if count]


def in_words(counts: Iterable[tuple[int, int]], words: Mapping[int, str]) -> Counter[str]:
    """Sum counts by the translated label of their enum value. Values without a label are omitted."""
    total: Counter[str] = Counter()
    for number, count in counts:
        if number in words:
            total[translated(words[number])] += count
    return total
