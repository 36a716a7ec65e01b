"""The interface through which the Events service reads the node's audit trail."""

import re
from collections.abc import AsyncGenerator, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from operator import attrgetter
from typing import Final, NamedTuple, Protocol

import msgspec

from watchword.addresses import matcher

USERS_FIELD: Final = "users"  # of a rule. In the trail, each of its values ends with PSEUDONYM_MARK and a pseudonym
PSEUDONYM_MARK: Final = "~"
EARLIER: Final = re.compile(r"[0-9]{1,19}-[0-9a-f]{8}")  # an earlier incarnation: its counter, and the start of its id


class Change(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """The old and the new value of one option. events.proto describes the fields, in ValueChange."""

    field: str
    old: tuple[str, ...] = ()
    new: tuple[str, ...] = ()
    unchanged: int = 0
    omitted: int = 0


class EventRecord(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """One event of the audit trail, which names users by pseudonyms. Fields that do not apply are empty.

    `time` is that of the event's log entry, in UTC. A log entry may cause several events: this is event `number` of
    `of`. `changed` are names of fields. `method` is the name of an accepted sign-in's Proof, since command version 8.
    `step`: the acceptance didn't end its sign-in, since command version 9, as are `changes` and `by_user`.
    Readers fill in `address` and `chain`, the chain value of the event's line.
    A page's events have `earlier`, as in EventPlace.
    """

    index: int
    time: str
    kind: str
    decision: str = ""
    reason: str = ""
    pseudonym: str = ""
    subject: str = ""
    token_id: str = ""
    client: str = ""
    application: str = ""
    request_id: str = ""
    number: int = 0
    of: int = 0
    changed: tuple[str, ...] = ()
    step: bool = False
    rule: str = ""
    revision: int = 0
    method: str = ""
    count: int = 0
    changes: tuple[Change, ...] = ()
    by_user: bool = False
    address: str = ""
    chain: str = ""
    earlier: str = ""

    @property
    def place(self) -> EventPlace:
        return EventPlace(self.index, self.number, self.earlier)

    @property
    def at_ms(self) -> int:
        """`time` in milliseconds since 1970; 0 if the text is not a time."""
        try:
            return round(datetime.fromisoformat(self.time).timestamp() * 1000)
        except ValueError:
            return 0


@dataclass(frozen=True, slots=True)
class GapRecord:
    """Log entries whose events are missing in the audit trail."""

    from_index: int
    to_index: int


def application_of(event: EventRecord) -> str:
    """Return the application that a user signed in to, or that was changed."""
    return event.subject if event.kind.startswith(("application_", "saml_key_")) else event.application


# The values by which the console searches events, and which the node therefore indexes.
TERMS: Final[Mapping[str, Callable[[EventRecord], str]]] = {
    **{name: attrgetter(name) for name in ("pseudonym", "kind", "decision", "reason", "method")},
    "caller": lambda event: event.pseudonym if event.by_user else event.client.partition("/")[2].partition("/")[0],
    "application": lambda event: application_of(event).casefold(),
    "rule": lambda event: event.rule.casefold(),
}


@dataclass(frozen=True)
class Wanted:
    """A filter for events. An event must match every field that is neither empty nor 0.

    `applications` and `rule` match in any case. `callers` are names or pseudonyms without a prefix such as `client/`.
    `address` may be a network. `method` also matches events that have none recorded. `whole_history` is as in
    ReadEventsRequest; pages always cover it.
    """

    pseudonym: str = ""
    kinds: frozenset[str] = frozenset()
    decision: str = ""
    reason: str = ""
    token_id: str = ""
    client: str = ""
    application: str = ""
    request_id: str = ""
    subject: str = ""
    since_ms: int = 0
    until_ms: int = 0
    after_index: int = 0
    address: str = ""
    applications: frozenset[str] = frozenset()
    callers: frozenset[str] = frozenset()
    rule: str = ""
    method: str = ""
    whole_history: bool = False

    @cached_property
    def terms(self) -> Mapping[str, Collection[str]]:
        """The allowed values of each of the TERMS that this filter limits, usually the most selective first."""
        allowed: dict[str, Collection[str]] = {
            "pseudonym": {self.pseudonym} - {""},
            "rule": {self.rule.casefold()} - {""},
            "caller": self.callers,
            "reason": {self.reason} - {""},
            "application": {each.casefold() for each in self.applications or {self.application} - {""}},
            "method": {self.method, ""} if self.method else (),
            "decision": {self.decision} - {""},
            "kind": self.kinds,
        }
        return {term: values for term, values in allowed.items() if values}

    @cached_property
    def fits_address(self) -> Callable[[str], bool]:
        return matcher(self.address)

    def fits(self, event: EventRecord) -> bool:
        """Whether the event matches, apart from `address`, which has to be decrypted first."""
        exact = (
            (self.token_id, event.token_id),
            (self.application, event.application),
            (self.request_id, event.request_id),
            (self.subject, event.subject),
        )
        return (
            event.index > self.after_index
            and self.since_ms <= event.at_ms
            and (not self.until_ms or event.at_ms < self.until_ms)
            and all(TERMS[term](event) in values for term, values in self.terms.items())
            # A client that was revoked and added again has a number after its name: client/vpn/2.
            and (not self.client or f"{event.client}/".startswith(f"{self.client}/"))
            and all(not wanted or wanted == found for wanted, found in exact)
        )


class FilePart(NamedTuple):
    """A part of one of the trail's files. The offset 0 begins the next file."""

    offset: int
    data: bytes


@dataclass(frozen=True, slots=True)
class EventBatch:
    """Events and gaps, in the order of the log. `missing` is as in ReadEventsResponse."""

    events: Sequence[EventRecord] = ()
    gaps: Sequence[GapRecord] = ()
    missing: Sequence[Missing] | None = None


class EventPlace(NamedTuple):
    """An event's place in the log, the same on all nodes. `earlier` is empty in the present incarnation's log."""

    entry: int
    number: int
    earlier: str = ""


class Missing(NamedTuple):
    """A period for which a node's trail may lack events, up to log entry `to_index`. A time of 0 is an open end."""

    since_ms: int
    until_ms: int
    to_index: int
    old_side: bool = False  # as in TrailGap


@dataclass(frozen=True, slots=True)
class EventPage:
    """A page of events, newest first. `older` is where the next page begins, or None if there are no older events.

    `newest_index` is the last log entry in the trail. `missing` has the gaps in this page's part of the trail,
    and `older_ms` is the time at `older`.
    """

    events: Sequence[EventRecord]
    older: EventPlace | None
    newest_index: int = 0
    missing: Sequence[Missing] = ()
    older_ms: int = 0


class SourceClosed(Exception):
    """The node is stopping. The client can continue at another node."""


class EventSource(Protocol):
    def read(self, wanted: Wanted, *, limit: int, follow: bool) -> AsyncGenerator[EventBatch]:
        """The last `limit` events that match, oldest first. With `follow`, new events come after them.

        A batch comes at least every quarter of a second, even if it is empty.

        Raises:
            SourceClosed
        """
        ...

    def files(self) -> AsyncGenerator[FilePart]:
        """The files of all trails that the node has."""
        ...

    async def names(self, pseudonyms: frozenset[str]) -> dict[str, str]:
        """Return the names of current and former users, keyed by pseudonym."""
        ...


class PagedEvents(Protocol):
    async def page(self, wanted: Wanted, before: EventPlace | None, limit: int, within_s: float) -> EventPage:
        """Return the latest matching events before a position. After `within_s`, return those found so far."""
        ...

    async def update_index(self) -> None:
        """Index the events that are new, which makes searches faster."""
        ...
