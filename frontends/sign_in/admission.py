"""Decides which sign-ins start while there are more than a program can finish.

A new sign-in needs one of a few *places*. Of those that wait, known names go first, and among equals the newest,
because its caller is surely still there. One that has waited too long is turned away before it has cost anything.

A sign-in *steps aside* while it only waits for somebody else, such as a phone. Later steps of a sign-in start there, so
they don't wait for new ones. An application gets a place, or room at the side, only while it has less than is free.
So it can't take more than half.

Admission decides only the order, and grants nothing. frontends/DESIGN.md says which proof each rank rests on.
"""

import asyncio
from collections import Counter, OrderedDict, defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass, field
from enum import IntEnum
from itertools import compress, islice
from math import inf
from typing import Any, Final, NamedTuple, NoReturn

from structlog.typing import FilteringBoundLogger

from frontends.password.options import LdapOptions
from watchword import errors
from watchword.client import Client
from watchword.first_factor_calls import LOGON_NAMES_MAX, NAME_BYTES_MAX, NAMES_MAX
from watchword.names import bare_name
from watchword.v1.cluster_pb2 import FrontEndLoad

PLACES: Final = 64  # of one application: enough to fill the cluster's batches, and done in well under a second
ASIDE_MAX: Final = 4_096
WAITING_MAX: Final = 4_096
KNOWN_MAX: Final = 1_000_000
WAIT_S: Final = 4.0  # for a caller that may give up after five seconds
PAGE_WAIT_S: Final = 10.0  # for a user in a browser
# Overload is reported once sign-ins have been turned away for LASTING_S without a pause of PAUSE_S.
LASTING_S = 30.0
PAUSE_S = 10.0
REPORTED_S = 60.0
ASK_PAUSE_S = 0.05
ASK_AGAIN_S = 1.0
RECORD_PAUSE_S = 1.0


class TurnedAway(errors.Overloaded):
    """No work was begun for a request. Front ends render this as they do an overloaded cluster."""

    reason = "TURNED_AWAY"


class Arrival(NamedTuple):
    """A request for admission.

    - `application`: its key, which never comes from the request.
    - `name`: as it was typed.
    - `until`: the time on the event loop's clock after which an answer would come too late.
    - `has_begun`: the request has a state that an earlier step has sealed.
    - `has_left`: whether the caller has closed its connection, if it has one.
    """

    application: str
    name: str
    until: float
    has_begun: bool = False
    has_left: Callable[[], Awaitable[bool]] | None = None


class _Rank(IntEnum):
    BEGUN = 0
    KNOWN = 1
    OTHER = 2


class _Shares:
    """Counts how much of a limit each application uses."""

    def __init__(self, most: int) -> None:
        self._most = most
        self._total = 0
        self.used = Counter[str]()

    def has_room(self, application: str) -> bool:
        return self.used[application] < max(1, self._most - self._total)

    def add(self, application: str, count: int) -> None:
        self.used[application] += count
        self._total += count

    @property
    def ratio(self) -> float:
        """1 means that an application has no room."""
        return min(1.0, (self._total + max(self.used.values(), default=0)) / self._most)


@dataclass(eq=False, slots=True, repr=False)
class _Entry:
    """A request. `turn` is set while it waits, and `among` is the limit toward which it counts once it is admitted."""

    application: str
    typed: str
    name: str  # without the domain
    rank: _Rank
    among: _Shares | None = None
    turn: asyncio.Future[None] | None = None


@dataclass(slots=True)
class _Queue:
    """The requests of one application that wait, by rank and oldest first."""

    ranks: tuple[OrderedDict[_Entry, None], ...] = field(default_factory=lambda: tuple(OrderedDict() for _ in _Rank))

    def __len__(self) -> int:
        return sum(map(len, self.ranks))

    @property
    def first(self) -> _Entry:
        return next(reversed(next(filter(None, self.ranks))))

    @property
    def last(self) -> _Entry:
        return next(iter(next(filter(None, reversed(self.ranks)))))


@dataclass(slots=True)
class _Overload:
    """When an application's requests were turned away, on the event loop's clock."""

    since: float = -inf
    latest: float = -inf
    reported_until: float = -inf
    logged: float = -inf
    unlogged: int = 0


class FrontEndAdmission:
    """The admission of one program, in which each request has its own task.

    There are enough places to keep the connections to the directories of `tables` busy.
    """

    def __init__(self, log: FilteringBoundLogger | None = None, tables: Iterable[LdapOptions] = ()) -> None:
        self._log = log
        self._places = _Shares(2 * max([PLACES, *(each.binds_max * 5 // 4 for each in tables)]))
        self._aside = _Shares(ASIDE_MAX)
        self._queues: dict[str, _Queue] = {}  # none is empty
        self._waiting = 0
        self._entries: dict[asyncio.Task[Any] | None, _Entry] = {}
        self._unasked: dict[_Entry, None] = {}  # they wait
        self._has_unasked = asyncio.Event()
        self._known: set[str] = set()
        self._unrecorded: dict[str, str] = {}  # the user of each logon name that the cluster may not know
        self._preferred: set[str] = set()  # a known name goes first with only one request at a time
        self._overloads = defaultdict[str, _Overload](_Overload)

    @asynccontextmanager
    async def enter(self, arrival: Arrival) -> AsyncIterator[None]:
        """Run the block when it is this request's turn, or at once if it is admitted already. Raises TurnedAway."""
        if (task := asyncio.current_task()) in self._entries:
            yield
            return
        rank = _Rank.BEGUN if arrival.has_begun else _Rank.OTHER
        entry = self._entries[task] = _Entry(arrival.application, arrival.name, bare_name(arrival.name), rank)
        try:
            await self._admit(entry, arrival)
            yield
        finally:
            del self._entries[task]
            if entry.rank is _Rank.KNOWN:
                self._preferred.remove(entry.name)
            self._end_wait(entry)
            self._move(entry, None)
            self._fill_places()

    def step_aside(self) -> None:
        """Give up this request's place for good, if it has one and there is room at the side."""
        self._step_aside(self._entries.get(asyncio.current_task()))

    @contextmanager
    def stepping_aside(self, after_s: float) -> Iterator[None]:
        """Step aside if the block takes longer than this."""
        entry = self._entries.get(asyncio.current_task())
        timer = asyncio.get_running_loop().call_later(after_s, self._step_aside, entry)
        try:
            yield
        finally:
            timer.cancel()

    def note_accepted(self, *names: str) -> None:
        """Let these names go first from now on. Call it only for names that have signed in."""
        if len(self._known) < KNOWN_MAX:
            self._known.update(filter(None, map(bare_name, names)))

    def note_user(self, user: str) -> None:
        """Say whose password this request has given. The cluster is told if the typed name is not that user's own."""
        entry = self._entries.get(asyncio.current_task())
        if entry is None or entry.name in self._known or entry.name == bare_name(user):
            return
        if _can_be_sent(entry.name) and len(self._unrecorded) < WAITING_MAX:
            self._unrecorded[entry.name] = user

    @asynccontextmanager
    async def exchange_names_with(self, cluster: Client) -> AsyncIterator[None]:
        """While the block runs, ask the cluster about waiting names that are new here, and tell it logon names."""
        tasks = [asyncio.create_task(each(cluster)) for each in (self._keep_asking, self._keep_recording)]
        try:
            yield
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)

    def load(self) -> FrontEndLoad:
        """The report for `watchword status` and the metrics."""
        now = asyncio.get_running_loop().time()
        return FrontEndLoad(
            overloaded=sorted(name for name, each in self._overloads.items() if now < each.reported_until),
            used_ratios={
                "places": self._places.ratio,
                "aside": self._aside.ratio,
                "waiting": self._waiting / WAITING_MAX,
            },
        )

    async def _keep_recording(self, cluster: Client) -> NoReturn:
        """Names that are lost here are recorded at their first sign-in after the next restart."""
        while True:
            await asyncio.sleep(RECORD_PAUSE_S)
            unsent = iter(self._unrecorded.items())
            self._unrecorded = {}
            with suppress(errors.WatchwordError):
                while part := dict(islice(unsent, LOGON_NAMES_MAX)):
                    await cluster.record_logon_names(part)

    async def _keep_asking(self, cluster: Client) -> NoReturn:
        """Each round asks about all names, since more than one call can take may have come during the previous one."""
        while True:
            await self._has_unasked.wait()
            self._has_unasked.clear()
            asked = [*self._unasked]
            self._unasked = {}
            parts = (asked[at : at + NAMES_MAX] for at in range(0, len(asked), NAMES_MAX))
            answered = await asyncio.gather(*(self._ask(cluster, each) for each in parts))
            await asyncio.sleep(ASK_PAUSE_S if all(answered) else ASK_AGAIN_S)

    async def _ask(self, cluster: Client, entries: list[_Entry]) -> bool:
        try:
            answers = await cluster.find_known_names([each.typed for each in entries])
        except errors.WatchwordError:
            return False
        for entry in compress(entries, answers):
            self.note_accepted(entry.name)
            self._promote(entry)
        return True

    def _promote(self, entry: _Entry) -> None:
        """Let a known name go first, unless it does so with another request, or its request has stopped waiting."""
        if entry.turn is not None and entry.name not in self._preferred:
            ranks = self._queues[entry.application].ranks
            ranks[_Rank.KNOWN][entry] = ranks[entry.rank].pop(entry)
            entry.rank = _Rank.KNOWN
            self._preferred.add(entry.name)

    async def _admit(self, entry: _Entry, arrival: Arrival) -> None:
        now = asyncio.get_running_loop().time
        if entry.rank is _Rank.BEGUN and self._aside.has_room(entry.application):
            self._move(entry, self._aside)
        elif self._places.has_room(entry.application):  # then none of this application waits
            self._move(entry, self._places)
        else:
            await self._wait(entry, arrival.until)
        if entry.among is None or now() >= arrival.until:
            self._note_overload(entry.application, now())
            raise TurnedAway("there are more sign-ins than this server can finish")
        if arrival.has_left is not None and await arrival.has_left():
            raise TurnedAway("the caller has left")

    async def _wait(self, entry: _Entry, until: float) -> None:
        loop = asyncio.get_running_loop()
        turn = entry.turn = loop.create_future()
        self._queues.setdefault(entry.application, _Queue()).ranks[entry.rank][entry] = None
        self._waiting += 1
        if entry.rank is _Rank.OTHER and entry.name in self._known:
            self._promote(entry)
        elif entry.rank is _Rank.OTHER and _can_be_sent(entry.typed):
            self._unasked[entry] = None
            self._has_unasked.set()
        if self._waiting > WAITING_MAX:
            self._end_wait(max(self._queues.values(), key=len).last)
        timer = loop.call_at(until, self._end_wait, entry)
        try:
            await turn
        finally:
            timer.cancel()

    def _end_wait(self, entry: _Entry) -> None:
        turn = entry.turn
        entry.turn = None
        if turn is None:
            return
        queue = self._queues[entry.application]
        del queue.ranks[entry.rank][entry]
        self._unasked.pop(entry, None)
        self._waiting -= 1
        if not queue:
            del self._queues[entry.application]
        if not turn.done():  # its task may have been canceled
            turn.set_result(None)

    def _fill_places(self) -> None:
        while ready := [queue.first for name, queue in self._queues.items() if self._places.has_room(name)]:
            entry = min(ready, key=lambda each: (self._places.used[each.application], each.rank))
            self._move(entry, self._places)
            self._end_wait(entry)

    def _step_aside(self, entry: _Entry | None) -> None:
        if entry is not None and entry.among is self._places and self._aside.has_room(entry.application):
            self._move(entry, self._aside)
            self._fill_places()

    def _move(self, entry: _Entry, to: _Shares | None) -> None:
        if entry.among is not None:
            entry.among.add(entry.application, -1)
        if to is not None:
            to.add(entry.application, 1)
        entry.among = to

    def _note_overload(self, application: str, now: float) -> None:
        own = self._overloads[application]
        own.since = now if now - own.latest > PAUSE_S else own.since
        own.latest = now
        if now - own.since >= LASTING_S:
            own.reported_until = now + REPORTED_S
        own.unlogged += 1
        if self._log is not None and now - own.logged >= PAUSE_S:
            self._log.warning("turned_away", application=application, count=own.unlogged)
            own.logged = now
            own.unlogged = 0


def _can_be_sent(name: str) -> bool:
    return name.isprintable() and 0 < len(name.encode()) <= NAME_BYTES_MAX


def deadline_after(seconds: float) -> float:
    """`Arrival.until` for a request that has just been read from its connection."""
    return asyncio.get_running_loop().time() + seconds
