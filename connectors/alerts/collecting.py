"""Decides when one channel gets a message, and what is in it. It is pure.

Problems, lockouts and other events each have their own share of the hourly cap, so that an attacker who causes lockouts
can't delay anything else. What exceeds a share waits, and goes with the next message of any topic. A problem that
another one explains causes no message of its own.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from textwrap import shorten
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from connectors.alerts.messages import LOCKOUT, RESOLVED, Alert
from watchword.event_follower import EventPosition

HOUR_MS: Final = 3_600_000
LISTED_MAX: Final = 20  # events of one kind in a message; the others are only counted

Topic = Literal["problems", "events", "lockouts"]


class Delivered(Struct, frozen=True):
    """What a channel has received. The cluster stores it for the next machine that sends."""

    place: EventPosition  # all events up to here
    problems: dict[str, Alert] = {}
    messages: tuple[tuple[int, Topic], ...] = ()  # of the last hour, each with its time


@dataclass(frozen=True, slots=True)
class Problems:
    """The site's problems, by a key that stays while a problem lasts.

    A missing problem may still exist if its machine is `silent`, or unless the list `is_complete`.
    """

    current: Mapping[str, Alert]
    acknowledged: Collection[str] = ()
    silent: Collection[str] = ()
    is_complete: bool = True


@dataclass(frozen=True, slots=True)
class Batch:
    """The contents of one message."""

    topic: Topic
    changes: Mapping[str, Alert]
    listed: list[Alert]
    counts: Counter[str]
    place: EventPosition

    def alerts(self) -> list[Alert]:
        others = self.counts - Counter(each.kind for each in self.listed)
        more = (Alert(kind, f"and {count:,} more", count=count) for kind, count in others.items())
        return [*self.changes.values(), *self.listed, *more]


class Collector:
    """Collects alerts for one channel. Times are Unix times, since other machines continue the count."""

    def __init__(self, delivered: Delivered, collect_ms: int, per_hour: int) -> None:
        self.delivered = delivered
        self.unshared: set[str] = set()  # problems that were announced without a quorum, which no other machine knows
        self._collect_ms = collect_ms
        quarter = per_hour // 4
        self._shares: dict[Topic, int] = {"problems": per_hour - 2 * quarter, "events": quarter, "lockouts": quarter}
        self._changes: dict[str, tuple[int, Alert]] = {}  # each with the time at which it was first seen
        self.rewind()

    def rewind(self) -> None:
        """Forget the collected events, so that they can be read again or be sent by another machine."""
        self.place = self.delivered.place
        self._listed = defaultdict[str, list[Alert]](list)
        self._counts = Counter[str]()
        self._first_ms: dict[str, int] = {}

    def adopt(self, stored: Delivered) -> None:
        """Continue from what another machine has stored."""
        self.unshared -= stored.problems.keys()
        own = {key: self.delivered.problems[key] for key in self.unshared}
        self.delivered = replace(stored, problems=stored.problems | own)
        self.rewind()

    def begin_by(self, place: EventPosition) -> None:
        """Go back to this place if it is earlier, because the first one came from a clock that may be ahead."""
        if place < self.place:
            self.place = place
            self.delivered = replace(self.delivered, place=place)

    def see_event(self, place: EventPosition, alert: Alert | None, now_ms: int) -> None:
        """Note an event of the audit trail, unless this channel has had it. Most events have no alert."""
        if place <= self.place:
            return
        self.place = place
        if alert is not None:
            self._counts[alert.kind] += 1
            self._first_ms.setdefault(alert.kind, now_ms)
            if len(self._listed[alert.kind]) < LISTED_MAX:
                self._listed[alert.kind].append(alert)
        elif not self._counts and place.at_ms > self.delivered.place.at_ms + HOUR_MS:
            self.delivered = replace(self.delivered, place=place)  # the next machine then has little to read

    def see_problems(self, problems: Problems, now_ms: int, *, standby: bool = False) -> None:
        """Compare the list with what was announced. On `standby`, only the ends of `unshared` problems count."""
        announced = self.delivered.problems
        changes = {
            key: alert for key, alert in problems.current.items() if not standby and _is_news(alert, announced.get(key))
        }
        if problems.is_complete:
            ended = {*(self.unshared if standby else announced)} - {*problems.current, *problems.acknowledged}
            changes |= {key: announced[key] for key in sorted(ended) if announced[key].machine not in problems.silent}
        # A consequence may last a little longer than its cause, so its time begins when that has ended.
        since_ms = {key: at_ms for key, (at_ms, alert) in self._changes.items() if not alert.caused_by}
        self._changes = {key: (since_ms.get(key, now_ms), alert) for key, alert in changes.items()}

    def find_due_batch(self, now_ms: int) -> Batch | None:
        """Return the message to send now, if any. It stays due until `record_delivery` is called."""
        waiting: list[tuple[Topic, int]] = [
            ("problems", at) for at, each in self._changes.values() if not each.caused_by
        ]
        waiting += [("lockouts" if kind == LOCKOUT else "events", first) for kind, first in self._first_ms.items()]
        ready = {topic for topic, since_ms in waiting if abs(now_ms - since_ms) >= self._collect_ms}
        used = Counter(topic for _, topic in self._recent(now_ms))
        topic = next((each for each, share in self._shares.items() if each in ready and used[each] < share), None)
        if topic is None:
            return None
        # A change that has only just appeared may be a restart or an election, so it waits for a message of its own.
        changes = {
            key: each
            for key, (at, each) in self._changes.items()
            if each.caused_by or 2 * abs(now_ms - at) >= self._collect_ms
        }
        listed = [each for alerts in self._listed.values() for each in alerts]
        return Batch(topic, changes, listed, self._counts.copy(), self.place)

    def record_delivery(self, batch: Batch, now_ms: int) -> None:
        """Note that the message has arrived. Events that came in the meantime wait for the next one."""
        problems = dict(self.delivered.problems)
        for key, alert in batch.changes.items():
            del self._changes[key]
            if alert.kind == RESOLVED:
                del problems[key]
            else:
                problems[key] = _all_clear(alert)
        self.unshared = {*self.unshared, *batch.changes} & problems.keys()
        self.delivered = Delivered(batch.place, problems, (*self._recent(now_ms), (now_ms, batch.topic)))
        for alert in batch.listed:
            self._listed[alert.kind].remove(alert)
        self._counts -= batch.counts
        self._first_ms = dict.fromkeys(self._counts, now_ms)

    def _recent(self, now_ms: int) -> list[tuple[int, Topic]]:
        return [each for each in self.delivered.messages if abs(now_ms - each[0]) < HOUR_MS]  # clocks may be set back


def _is_news(problem: Alert, announced: Alert | None) -> bool:
    """A problem that people were told of is never hidden afterward, so that they also get its all-clear."""
    if announced is None:
        return True
    return not problem.caused_by and (bool(announced.caused_by) or announced.severity != problem.severity)


def _all_clear(problem: Alert) -> Alert:
    """It quotes only the beginning of the problem, because the cluster has little space for it."""
    return replace(problem, kind=RESOLVED, text=shorten(problem.text, 160, placeholder=" …"))
