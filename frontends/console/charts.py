"""Computes the data for the dashboard's charts, which the templates draw. Each figure has a link to its sign-ins."""

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from datetime import timedelta
from itertools import pairwise
from typing import Final, NamedTuple

from frontends.console.clock import Clock
from frontends.console.pages import address
from frontends.console.sign_ins import METHODS, SIGN_INS
from frontends.console.trail_search import UNNAMED
from frontends.console.words import REASONS
from frontends.web.languages import said, translated
from watchword.v1.console_pb2 import GetOverviewResponse, HourOfSignIns

HOUR_MS: Final = 3_600_000
DAY_MS: Final = 24 * HOUR_MS
ROWS_MAX: Final = 10
PERIODS: Final = {1: said("24 hours"), 7: said("7 days"), 30: said("30 days")}


class Bar(NamedTuple):
    """The sign-ins of an hour or a day. `before` is the number in the same hour of the previous day."""

    at: str
    link: str
    accepted: int
    refused: int
    before: int
    is_known: bool


class Row(NamedTuple):
    """One row of a table with bars."""

    name: str
    number: int
    link: str


def edges_of(days: int, clock: Clock) -> list[int]:
    """Return the times between the bars, including both ends: hours for one day, or else the reader's days.

    The cluster counts by hours of UTC, so in a time zone such as India's, a day begins with its first full hour.
    """
    if days == 1:
        end = (clock.now_ms // HOUR_MS + 1) * HOUR_MS
        return list(range(end - DAY_MS, end + 1, HOUR_MS))
    starts = (clock.start_ms(clock.now.date() + timedelta(days=each)) for each in range(1 - days, 2))
    return [each + -each % HOUR_MS for each in starts]


def counted_since_ms(found: GetOverviewResponse) -> int:
    """Return the time before which there are no figures. A node that doesn't say has the last 48 hours."""
    return found.counted_since_ms or (found.now_ms // HOUR_MS - 47) * HOUR_MS


def bars_of(found: GetOverviewResponse, edges: Sequence[int], clock: Clock, application: str = "") -> list[Bar]:
    accepted = Counter({each.hour_ms: each.accepted for each in found.hours})
    refused = Counter({each.hour_ms: each.rejected for each in found.hours})
    by_hour = edges[1] - edges[0] == HOUR_MS
    return [
        Bar(
            at=f"{clock.at(since):%H:%M}" if by_hour else clock.day(clock.at(since)),
            link=address(SIGN_INS, since=max(since, counted_since_ms(found)), until=until, application=application),
            accepted=sum(accepted[each] for each in range(since, until, HOUR_MS)),
            refused=sum(refused[each] for each in range(since, until, HOUR_MS)),
            before=accepted[since - DAY_MS] + refused[since - DAY_MS] if by_hour else 0,
            is_known=until > counted_since_ms(found),
        )
        for since, until in pairwise(edges)
    ]


def scale_of(bars: Iterable[Bar]) -> int:
    """Return a round, even number that is at least as large as each bar."""
    number = max(max(each.accepted + each.refused, each.before) for each in bars)
    step: int = 2 * 10 ** max(0, len(str(number)) - 2)
    return max(1, math.ceil(number / step)) * step


def breakdowns(period: HourOfSignIns, since_ms: int, names: Mapping[str, str]) -> dict[str, list[Row]]:
    """Return the largest counts by reason, method and application. `names` are the applications' names by ID."""

    def rows(field: str, counts: Iterable[tuple[str, int, object]]) -> list[Row]:
        largest = sorted(counts, key=lambda each: (-each[1], each[0]))[:ROWS_MAX]
        return [
            Row(name, count, address(SIGN_INS, since=since_ms, **{field: str(key)})) for name, count, key in largest
        ]

    def label_counts(counts: Mapping[int, int], labels: Mapping[int, str]) -> list[tuple[str, int, int]]:
        return [(translated(labels[key]), count, key) for key, count in counts.items() if key in labels]

    spellings = dict[str, str]()
    applications = Counter[str]()
    for application in period.applications:
        name = names.get(application.application.casefold(), application.application)
        applications[spellings.setdefault(name.casefold(), name)] += application.accepted + application.rejected
    others = translated(said("others"))
    return {
        "reasons": rows("reason", label_counts({each.reason: each.count for each in period.reasons}, REASONS)),
        "methods": rows("method", label_counts({each.method: each.count for each in period.methods}, METHODS)),
        "applications": rows("application", ((name or others, n, name or UNNAMED) for name, n in applications.items())),
    }
