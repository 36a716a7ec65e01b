"""Sends commands of this node to the leader in groups, and answers each command once.

1. Waiting commands are packed into a *group* under a random id. A busy node first collects more (`watchword.batching`).
2. The group is handed to the leader, which puts it into the log.
3. When this node applies the log entry, it finds its group by the id and answers the commands with their results.

A group is handed over again, with the same id and bytes, until this node has applied it or all its deadlines have
passed. The leader may then append it twice; the request ids in the commands make the second application harmless. A
group's id never gets other contents, because results are matched to commands by their position.

This module has no clock, loop or socket: the node (or the simulator) calls it and passes in callbacks.
"""

import logging
import math
from collections import Counter, deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from cluster.raft.messages import Group
from cluster.raft.settings import RaftSettings
from cluster.services.core.node_interfaces import QueueFull, Unavailable, UnavailableCause
from cluster.state.core.shares import is_within_share
from watchword.batching import NODE_SHARE, Batching

__all__ = ["Backoff", "CommandTooLarge", "Proposer", "ProposerLimits", "QueueFull", "Unavailable", "UnavailableCause"]


GROUP_ID_BYTES = 16


class CommandTooLarge(ValueError):
    """A command is larger than the largest group. The services' limits should have refused it."""


class Backoff(NamedTuple):
    """An exponential backoff: the delay before a group is sent again doubles each time, up to a maximum."""

    first_s: float
    most_s: float


REFUSED_BACKOFF = Backoff(0.05, 0.4)
SILENCE_BACKOFF = Backoff(0.4, 3.2)


@dataclass(frozen=True, slots=True)
class ProposerLimits:
    """Limits of the queue and of a group, and how often an unanswered group is handed over again."""

    group_commands_max: int = 512
    group_bytes_max: int = 256 * 1024
    # The cost of a command is counted in passcode checks. A group is never divided, so it may cost as much as one log
    # entry: applying a more expensive entry would delay everything else.
    group_cost_max: int = RaftSettings().entry_cost_max
    groups_in_flight_max: int = 2
    queue_commands_max: int = 10_000  # waiting and in flight together
    queue_bytes_max: int = 16 * 1024 * 1024
    refused: Backoff = REFUSED_BACKOFF  # after "not leader", "full" or "clock", or if no leader is known
    silence: Backoff = SILENCE_BACKOFF  # handed over, but not applied here yet

    def __post_init__(self) -> None:
        assert self.group_commands_max > 0, "a group holds at least one command"
        assert self.groups_in_flight_max > 0, "at least one group must be allowed in flight"
        assert self.queue_bytes_max >= self.group_bytes_max, "the queue must hold a whole group"


class _Command[R]:
    """One command that waits for its answer. `resolve` becomes None once it has been called."""

    __slots__ = ("client", "cost", "data", "deadline", "resolve", "since")

    def __init__(
        self,
        data: bytes,
        cost: int,
        since: float,
        deadline: float,
        resolve: Callable[[R | Unavailable], None],
        client: str,
    ) -> None:
        self.client = client
        self.data = data
        self.since = since
        self.cost = cost
        self.deadline = deadline
        self.resolve: Callable[[R | Unavailable], None] | None = resolve


class _GroupInFlight[R]:
    """A group that was handed over, its waiting commands, and the time to hand it over again."""

    __slots__ = ("again_at", "commands", "group", "wait_s")

    def __init__(self, group: Group, commands: list[_Command[R]]) -> None:
        self.group = group
        self.commands = commands
        self.again_at = 0.0  # monotonic seconds
        self.wait_s = 0.0


class Proposer[R]:
    """Batches and sends commands. Call all methods in one thread. Exceptions in callbacks are logged, not raised.

    - `pack` makes a group's payload of commands.
    - `hand_over` gives a group to the leader. It returns False if no leader is known or the leader takes no more.
    - `call_soon` runs a function after the present call stack, never inside it: the engine's apply must not hand
      over groups.
    - `again` is true for a result that says "not done, try again": the command then goes first into the next group.
    - `on_answered` receives each outcome, and how many seconds the command waited for it.
    """

    def __init__(
        self,
        *,
        limits: ProposerLimits,
        pack: Callable[[Sequence[bytes]], bytes],
        hand_over: Callable[[Group], bool],
        monotonic: Callable[[], float],
        random_bytes: Callable[[int], bytes],
        again: Callable[[R], bool] = lambda _result: False,
        call_soon: Callable[[Callable[[], None]], object],
        on_answered: Callable[[R | Unavailable, float], None] = lambda _outcome, _seconds: None,
        log: logging.Logger | None = None,
    ) -> None:
        self._limits = limits
        self._pack = pack
        self._hand_over = hand_over
        self._monotonic = monotonic
        self._random_bytes = random_bytes
        self._again = again
        self._call_soon = call_soon
        self._on_answered = on_answered
        self._log = log or logging.getLogger(__name__)
        self._waiting: deque[_Command[R]] = deque()
        self._groups: dict[bytes, _GroupInFlight[R]] = {}  # by group id, oldest first
        self._batching = Batching(NODE_SHARE)
        self._unanswered = 0
        self._held_bytes = 0
        self._unanswered_of: Counter[str] = Counter()  # by client
        self._bytes_of: Counter[str] = Counter()  # of those commands
        self._earliest_deadline = math.inf  # a lower bound: no unanswered command has an earlier one
        self._is_tick_scheduled = False
        self._stopped = False

    @property
    def unanswered(self) -> int:
        """The number of commands that wait for their answer, in a group or not."""
        return self._unanswered

    @property
    def groups_in_flight(self) -> int:
        return len(self._groups)

    def submit(
        self, command: bytes, cost: int, deadline: float, resolve: Callable[[R | Unavailable], None], client: str = ""
    ) -> None:
        """Take a command; `resolve` is called exactly once, never from within this call.

        `cost` is counted in passcode checks, at least 1; `deadline` is a time of the monotonic clock. A `client` gets
        only its share of the queue, also if it cancels its calls. The node's own commands have no client.

        Raises:
            QueueFull, CommandTooLarge: the command was not taken, and `resolve` is never called.
        """
        if len(command) > self._limits.group_bytes_max:
            raise CommandTooLarge(f"a command of {len(command)} bytes; at most {self._limits.group_bytes_max} fit")
        over_count = self._unanswered >= self._limits.queue_commands_max
        over_bytes = self._held_bytes + len(command) > self._limits.queue_bytes_max
        if over_count or over_bytes or (client and not self._is_within_share(client)):
            raise QueueFull(f"{self._unanswered} commands are waiting for an answer; try again later")
        self._waiting.append(_Command(command, cost, self._monotonic(), deadline, resolve, client))
        self._unanswered += 1
        self._unanswered_of[client] += 1
        self._bytes_of[client] += len(command)
        self._held_bytes += len(command)
        self._earliest_deadline = min(self._earliest_deadline, deadline)
        self._tick_soon()

    def tick(self) -> None:
        """Check deadlines, and hand over groups that are due. Call every 10 to 20 ms."""
        self._is_tick_scheduled = False
        if self._stopped:
            self.stop()
            return
        now = self._monotonic()
        self._expire_commands(now)
        for group in list(self._groups.values()):
            if now >= group.again_at:
                self._send_group(group, now)
        self._send_new_groups(now)

    def on_group_applied(self, group_id: bytes, results: Sequence[R]) -> None:
        """Answer the commands of a group that this node has applied. Groups of other nodes are ignored."""
        group = self._groups.pop(group_id, None)
        if group is None:
            return
        assert len(results) == len(group.commands), "there is one result for each command, in the same order"
        self._release_bytes(group)
        for command, result in zip(reversed(group.commands), reversed(results), strict=True):
            if command.resolve is not None and self._again(result):
                self._waiting.appendleft(command)
                self._held_bytes += len(command.data)
        for command, result in zip(group.commands, results, strict=True):
            if not self._again(result):
                self._answer(command, result)
        self._tick_soon()

    def on_leader_changed(self, leader: str | None) -> None:
        """Resend all groups, since the previous leader may have lost them. `leader` is None if no leader is known."""
        if leader is not None:
            self._resend_all_groups()

    def on_group_refused(self, group_id: bytes) -> None:
        """Resend a group soon, because the receiver answered "not leader", "full" or "clock"."""
        group = self._groups.get(group_id)
        if group is not None:
            self._back_off(group, self._monotonic(), taken=False)

    def on_snapshot_installed(self) -> None:
        """Resend all groups, since the snapshot may include groups whose results this node has not seen.

        The request IDs in the commands then retrieve the stored answers.
        """
        self._resend_all_groups()

    def stop(self) -> None:
        """Answer all commands with Unavailable and take no more: the node stops or has failed."""
        self._stopped = True
        commands = list(self._list_all_commands())
        self._groups.clear()
        self._waiting.clear()
        self._held_bytes = 0
        for command in commands:
            self._answer(command, Unavailable(UnavailableCause.STOPPED))

    def _is_within_share(self, client: str) -> bool:
        by_count = is_within_share(self._unanswered_of[client], self._unanswered, self._limits.queue_commands_max)
        return by_count and is_within_share(self._bytes_of[client], self._held_bytes, self._limits.queue_bytes_max)

    def _list_all_commands(self) -> Iterator[_Command[R]]:
        for group in self._groups.values():
            yield from group.commands
        yield from self._waiting

    def _tick_soon(self) -> None:
        if not self._is_tick_scheduled:
            self._is_tick_scheduled = True
            self._call_soon(self.tick)

    def _resend_all_groups(self) -> None:
        for group in self._groups.values():
            group.again_at = -math.inf
            group.wait_s = 0.0
        if self._groups:
            self._tick_soon()

    def _send_group(self, group: _GroupInFlight[R], now: float) -> None:
        taken = self._hand_over(group.group)
        if group.group.group_id in self._groups:  # a lone leader may have applied it at once
            self._back_off(group, now, taken=taken)

    def _back_off(self, group: _GroupInFlight[R], now: float, *, taken: bool) -> None:
        pace = self._limits.silence if taken else self._limits.refused
        group.wait_s = min(max(pace.first_s, group.wait_s * 2), pace.most_s)
        group.again_at = now + group.wait_s

    def _send_new_groups(self, now: float) -> None:
        """Pack waiting commands into groups, up to the number that may be in flight."""
        while self._waiting:
            is_collecting = self._batching.wait_s(now, unsent=len(self._waiting), unanswered=self._unanswered) > 0
            if is_collecting or len(self._groups) >= self._limits.groups_in_flight_max:
                return
            if commands := self._take_next_commands():
                self._batching.sent(now, unsent=len(self._waiting))
                group_id = self._random_bytes(GROUP_ID_BYTES)
                assert len(group_id) == GROUP_ID_BYTES, "the source of randomness returned another length"
                assert group_id not in self._groups, "group ids must be random"
                payload = self._pack([command.data for command in commands])
                group = _GroupInFlight(Group(group_id, payload, sum(command.cost for command in commands)), commands)
                self._groups[group_id] = group
                self._send_group(group, now)

    def _take_next_commands(self) -> list[_Command[R]]:
        """Take the commands for the next group. A command that exceeds a group's cost limit is sent alone."""
        limits = self._limits
        taken: list[_Command[R]] = []
        size = 0
        cost = 0
        while self._waiting and len(taken) < limits.group_commands_max:
            command = self._waiting[0]
            fits = size + len(command.data) <= limits.group_bytes_max and cost + command.cost <= limits.group_cost_max
            if taken and not fits:
                break
            self._waiting.popleft()
            if command.resolve is None:
                self._held_bytes -= len(command.data)
                continue
            taken.append(command)
            size += len(command.data)
            cost += command.cost
        return taken

    def _expire_commands(self, now: float) -> None:
        """Answer commands whose deadline has passed. Looks at all of them, but only after the earliest deadline."""
        if now < self._earliest_deadline:
            return
        unanswered = [command for command in self._list_all_commands() if command.resolve is not None]
        self._earliest_deadline = min(
            (command.deadline for command in unanswered if command.deadline > now), default=math.inf
        )
        for command in unanswered:
            if command.deadline <= now:
                self._answer(command, Unavailable(UnavailableCause.DEADLINE))
        for group_id, group in list(self._groups.items()):
            if all(command.resolve is None for command in group.commands):
                del self._groups[group_id]
                self._release_bytes(group)
        while self._waiting and self._waiting[0].resolve is None:
            self._held_bytes -= len(self._waiting.popleft().data)

    def _release_bytes(self, group: _GroupInFlight[R]) -> None:
        self._held_bytes -= sum(len(command.data) for command in group.commands)

    def _answer(self, command: _Command[R], outcome: R | Unavailable) -> None:
        resolve = command.resolve
        command.resolve = None
        if resolve is None:
            return
        self._unanswered -= 1
        self._unanswered_of[command.client] -= 1
        self._bytes_of[command.client] -= len(command.data)
        if not self._unanswered_of[command.client]:
            del self._unanswered_of[command.client], self._bytes_of[command.client]
        try:
            self._on_answered(outcome, self._monotonic() - command.since)
            resolve(outcome)
        except Exception as error:  # noqa: BLE001
            # A bug in the caller must not stop apply, or make the engine apply the entry again.
            self._log.error("a caller's callback raised %s; its answer is lost", type(error).__name__)
