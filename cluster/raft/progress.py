"""Tracks how much of the log each follower has, and what to send it next, so that each entry is sent once. Pure.

A follower is in one of three modes, as in etcd's raft: *probe* (send one message, then wait), *replicate* (send without
waiting for acknowledgements), *snapshot* (the entries that it needs were compacted).
"""

import enum
import math
from collections import deque
from dataclasses import dataclass, field
from typing import Final

# A follower is considered to have lost entries after this many rejections over this many seconds, without accepting
# any. A few rejections prove nothing, since they may be late replies to earlier messages.
DENIALS_MIN: Final = 50
DENYING_S: Final = 5.0


class Mode(enum.Enum):
    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "snapshot"


@dataclass(slots=True)
class Progress:
    """The progress of one follower during one term of this leader.

    `match` is the highest index that is known to equal ours on the follower's disk, `next` the next index to send.
    Times are monotonic seconds: `heard` of the follower's last frame, `sent` of our last append or heartbeat, `moved`
    of the last change of `match`.
    """

    next: int
    match: int = 0
    mode: Mode = Mode.PROBE
    sent: float = -math.inf
    heard: float = -math.inf
    moved: float = -math.inf
    waiting: bool = False
    commit_sent: int = 0
    in_flight_bytes: int = 0
    _in_flight: deque[tuple[int, int]] = field(default_factory=deque)
    _round_s: float = math.inf  # duration of the last round
    _round_end: int = field(init=False)
    _round_began: float = -math.inf
    _denials: int = 0
    _denying_since: float = 0.0

    def __post_init__(self) -> None:
        self._round_end = self.next - 1

    def on_entries_sent(self, last_index: int, size_bytes: int, now: float) -> None:
        """Record that entries up to `last_index` were sent."""
        if self.mode is Mode.PROBE:
            self.waiting = True
        else:
            if not self._in_flight:
                self.moved = now
            self.next = last_index + 1
            self._in_flight.append((last_index, size_bytes))
            self.in_flight_bytes += size_bytes
        self.sent = now

    def on_accepted(self, index: int, now: float) -> None:
        """Record that the follower's log matches ours up to `index`."""
        self.heard = now
        self.waiting = False
        self._denials = 0
        if index > self.match:
            self.match = index
            self.moved = now
            while self._in_flight and self._in_flight[0][0] <= index:
                self.in_flight_bytes -= self._in_flight.popleft()[1]
        self.next = max(self.next, self.match + 1)
        if self.mode is Mode.PROBE or (self.mode is Mode.SNAPSHOT and index >= self.next - 1):
            self.mode = Mode.REPLICATE
            self.moved = now

    def count_round(self, last_index: int, now: float) -> None:
        """End the round if the follower has all entries that our log had when the round began; begin the next one."""
        if self.match >= self._round_end:
            self._round_s = now - self._round_began
            self._round_end = last_index
            self._round_began = now

    def has_caught_up(self, now: float, within_s: float) -> bool:
        """Whether the last round and the current one took less than `within_s` (dissertation, section 4.2.1).

        It need not have all entries: while clients send requests, some are always in flight.
        """
        return self.mode is Mode.REPLICATE and max(self._round_s, now - self._round_began) < within_s

    def on_rejected(self, hint: int, last_index: int, now: float) -> None:
        """Record that the follower lacks the entry before our message. A late reply never lowers `match`."""
        self.heard = now
        if self.mode is Mode.SNAPSHOT:
            return
        if hint <= self.match:
            if not self._denials:
                self._denying_since = now
            self._denials += 1
        next_index = min(max(hint, self.match + 1), last_index + 1)
        if not (self.waiting and next_index == self.next):  # otherwise it asks for the probe that is on its way
            self._probe(next_index)

    @property
    def has_lost_entries(self) -> bool:
        return self.match > 0 and self._denials >= DENIALS_MIN and self.heard - self._denying_since >= DENYING_S

    def on_contact_lost(self) -> None:
        """Probe the follower again after its connection has ended, since entries in flight may be lost."""
        self._denials = 0
        self._probe(self.match + 1 if self.match else self.next)
        self.sent = -math.inf

    def begin_snapshot(self, index: int) -> None:
        self._probe(index + 1)
        self.mode = Mode.SNAPSHOT

    def end_snapshot(self, last_index: int) -> None:
        self._probe(min(self.next, last_index + 1))
        self.sent = -math.inf

    def is_stalled(self, now: float, timeout: float) -> bool:
        """Whether entries are in flight, and `match` has not moved for `timeout` seconds."""
        return self.mode is Mode.REPLICATE and self.next - 1 > self.match and now - self.moved > timeout

    def probe_from_match(self) -> None:
        self._probe(self.match + 1)

    def _probe(self, next_index: int) -> None:
        self.mode = Mode.PROBE
        self.next = next_index
        self.waiting = False
        self._in_flight.clear()
        self.in_flight_bytes = 0

    @property
    def may_send(self) -> bool:
        """Whether entries may be sent now: always while replicating, and once while probing.

        Heartbeats repeat a probe without its entries. Copies would only pile up before a follower that is slow.
        """
        return self.mode is Mode.REPLICATE or not self.waiting
