"""Sends messages in their envelope, but none before the state that it reports is on disk.

Paper, section 5 (figure 2): "persistent state is updated on stable storage before responding to RPCs". Every frame
waits until its term and vote are synced. Votes and acknowledgements also wait for all journal writes before them. A
frame keeps the term in which it was made.
"""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Protocol

from cluster.raft.log import EngineLog
from cluster.raft.messages import Body, Frame, encode
from datastore.journal import Journal

# While a sync hangs, each heartbeat adds an acknowledgment. The oldest frames are dropped, as a network may drop them.
HELD_MAX: Final = 1024


class Clock(Protocol):
    """The member's clocks: monotonic seconds, and wall time in milliseconds UTC.

    `is_trusted` is False after the wall clock has jumped away from the monotonic one. This member then stamps no
    entries.
    """

    def monotonic(self) -> float: ...
    def wall_ms(self) -> int: ...
    def is_trusted(self) -> bool: ...


class Outbound(Protocol):
    """Sends a frame to a peer. Never blocks, and may lose the frame."""

    def send(self, member_id: str, frame: bytes) -> None: ...


@dataclass(frozen=True, slots=True)
class SenderFields:
    """The sender's fields of the envelope; see `messages`."""

    incarnation: str
    member: str
    session: bytes
    start_term: int
    start_index: int


@dataclass(frozen=True, slots=True)
class _HeldFrame:
    """A frame that may be sent once `journal.synced` has reached `needs`."""

    needs: int
    member: str
    term: int
    body: Body


class Wire:
    """All outgoing frames of this member."""

    def __init__(
        self,
        sender: SenderFields,
        journal: Journal,
        log: EngineLog,
        clock: Clock,
        outbound: Outbound,
        digest_for: Callable[[str], tuple[int, bytes] | None],
    ) -> None:
        self._sender = sender
        self._journal = journal
        self._log = log
        self._clock = clock
        self._outbound = outbound
        self._digest_for = digest_for
        self._held: deque[_HeldFrame] = deque(maxlen=HELD_MAX)

    def post(self, member: str, body: Body, *, claims: bool = False) -> None:
        """Send a message. With `claims`, it asserts this member's log or vote, and waits for all writes to sync."""
        needs = self._journal.written if claims else self._log.hard_state_written
        held = _HeldFrame(needs, member, self._journal.current_term, body)
        if needs <= self._journal.synced:
            self._send(held)
        else:
            self._held.append(held)

    def release(self) -> None:
        """Send the frames that waited for the last sync, in their order."""
        synced = self._journal.synced
        waiting: deque[_HeldFrame] = deque(maxlen=HELD_MAX)
        for held in self._held:
            if held.needs <= synced:
                self._send(held)
            else:
                waiting.append(held)
        self._held = waiting

    def forget(self, member: str) -> None:
        """Drop the frames that wait for a peer whose connection has ended."""
        self._held = deque((held for held in self._held if held.member != member), maxlen=HELD_MAX)

    def _send(self, held: _HeldFrame) -> None:
        sender = self._sender
        frame = Frame(
            sender.incarnation,
            sender.member,
            sender.session,
            sender.start_term,
            sender.start_index,
            self._clock.wall_ms(),
            held.term,
            held.body,
            self._digest_for(held.member),
        )
        self._outbound.send(held.member, encode(frame))
