"""Changes the log's configuration, one step at a time, to match the member records in the state.

The records say which nodes should be members, and the log's configuration says which ones are. The leader compares the
two and takes the next step. It keeps no state that a new leader would need. A removal that is impossible for 5 s,
because too few of the other nodes respond, is abandoned: otherwise it would block the next removal.
"""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final, Protocol

from cluster.raft.errors import ChangeRefused
from cluster.raft.membership import Configuration
from cluster.state.members.records import Member

GIVE_UP_S: Final = 5.0
# The cluster accepts no commands during a leadership transfer, so attempts are this far apart.
HAND_ON_AGAIN_S: Final = 2.0


@dataclass(frozen=True, slots=True)
class TransferFirst:
    """The leader itself is to be removed, so another node must lead first."""


def next_step(
    members: Mapping[str, Member], configuration: Configuration, leader: str, is_filled: Callable[[str], bool]
) -> Configuration | TransferFirst | None:
    """The next configuration; None if there is nothing to do, or not yet.

    `members`: the state's records by member id. Removals come first, because an addition may need them.
    """
    for member_id in configuration.members:
        member = members.get(member_id)
        if member is None or member.leaving:
            return TransferFirst() if member_id == leader else configuration.without_member(member_id)
    for member_id in sorted(members):
        if member_id not in configuration.members and not members[member_id].leaving:
            return configuration.with_learner(member_id)
    for member_id in configuration.learners:
        if is_filled(member_id):
            return configuration.with_voter(member_id)
    return None


class ConfigurableEngine(Protocol):
    """The part of `cluster.raft.engine.Engine` that is used here."""

    @property
    def configuration(self) -> Configuration: ...
    @property
    def member_id(self) -> str: ...
    @property
    def transferring(self) -> bool: ...
    def has_caught_up(self, member_id: str) -> bool: ...
    def change_configuration(self, new: Configuration) -> None: ...
    def transfer_leadership(self, member_id: str | None = None) -> None: ...


class MembershipDriver:
    """Drives membership changes. Call `step` about every 100 ms on the leader.

    `refused` is the reason why the last step was impossible. `settle(member_id, gone)` proposes to end a removal:
    `gone` is True if it is complete and False if it is abandoned.
    """

    def __init__(
        self,
        engine: ConfigurableEngine,
        members: Callable[[], Mapping[str, Member]],
        monotonic: Callable[[], float],
        settle: Callable[[str, bool], None],
    ) -> None:
        self._engine = engine
        self._members = members
        self._monotonic = monotonic
        self._settle = settle
        self._leaving: str | None = None
        self._leaving_since = 0.0
        self._handed_on_at = -math.inf
        self.refused: str | None = None

    def step(self) -> None:
        members = self._members()
        if not self._end_overdue_removal(members):
            self._change_configuration(members)

    def _change_configuration(self, members: Mapping[str, Member]) -> None:
        engine = self._engine
        step = next_step(members, engine.configuration, engine.member_id, engine.has_caught_up)
        match step:
            case None:
                self.refused = None
            case TransferFirst():
                self.request_transfer(None)
            case Configuration():
                try:
                    engine.change_configuration(step)
                    self.refused = None
                except ChangeRefused as refused:
                    self.refused = refused.reason

    def request_transfer(self, member_id: str | None) -> None:
        """Transfer leadership to that member, or to any if None; at most once every HAND_ON_AGAIN_S."""
        now = self._monotonic()
        if not self._engine.transferring and now - self._handed_on_at >= HAND_ON_AGAIN_S:
            self._handed_on_at = now
            self._engine.transfer_leadership(member_id)

    def pause(self) -> None:
        """Forget the removal in progress, because this node is no longer the leader."""
        self._leaving = None
        self._handed_on_at = -math.inf

    def _end_overdue_removal(self, members: Mapping[str, Member]) -> bool:
        """End a removal that has lasted for GIVE_UP_S. Returns whether it did."""
        leaving = next((member_id for member_id in sorted(members) if members[member_id].leaving), None)
        now = self._monotonic()
        if leaving is None or leaving != self._leaving:
            self._leaving = leaving
            self._leaving_since = now
            return False
        if now - self._leaving_since < GIVE_UP_S:
            return False
        self._settle(leaving, leaving not in self._engine.configuration.members)
        return True
