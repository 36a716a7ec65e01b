"""The members, as the log defines them (paper, section 6; dissertation, section 4.1).

A configuration takes effect as soon as its entry is in a node's log, committed or not, and ends if that entry is
truncated. Each change concerns one voter, so every majority of the old configuration shares a member with every
majority of the new one. Joint consensus is not needed, and pysyncobj's fixed majorities rule it out.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache

from cluster.raft.votes import majority


@dataclass(frozen=True, slots=True)
class Configuration:
    """The sorted member IDs of a cluster. `learners` receive the log but do not vote."""

    voters: tuple[str, ...]
    learners: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        assert self.voters == tuple(sorted(set(self.voters))), "voters are sorted, each once"
        assert self.learners == tuple(sorted(set(self.learners))), "learners are sorted, each once"
        assert not set(self.voters) & set(self.learners), "a member is a voter or a learner"

    @property
    def members(self) -> tuple[str, ...]:
        return tuple(sorted((*self.voters, *self.learners)))

    def with_learner(self, member_id: str) -> Configuration:
        return Configuration(self.voters, tuple(sorted({*self.learners, member_id})))

    def with_voter(self, member_id: str) -> Configuration:
        learners = tuple(learner for learner in self.learners if learner != member_id)
        return Configuration(tuple(sorted({*self.voters, member_id})), learners)

    def without_member(self, member_id: str) -> Configuration:
        return Configuration(
            tuple(voter for voter in self.voters if voter != member_id),
            tuple(learner for learner in self.learners if learner != member_id),
        )


def find_objection(current: Configuration, new: Configuration) -> str | None:
    """Why `new` may not follow `current` in one step; None if it may."""
    if new == current:
        return "nothing changes"
    if not new.voters:
        return "no voter would be left"
    changed = set(current.voters) ^ set(new.voters)
    if len(changed) > 1:
        return "more than one voter at a time"
    if len(set(current.members) ^ set(new.members)) > 1:
        return "more than one member at a time"
    if any(member in new.voters and member not in current.learners for member in changed):
        return "a member votes only after it has caught up as a learner"
    return None


@lru_cache(maxsize=64)
def _list_other_members(configuration: Configuration, member_id: str) -> tuple[str, ...]:
    # Called for every frame and every tick.
    return tuple(member for member in configuration.members if member != member_id)


class Membership:
    """The newest configuration in this member's log, and the earlier ones that a truncation would restore.

    `changed()` is called whenever another configuration takes effect.
    """

    def __init__(self, member_id: str, base_index: int, base: Configuration) -> None:
        self.member_id = member_id
        self.changed: Callable[[], None] = lambda: None
        self._history: list[tuple[int, Configuration]] = [(base_index, base)]

    @property
    def configuration(self) -> Configuration:
        return self._history[-1][1]

    @property
    def index(self) -> int:
        """The log index of the configuration in effect."""
        return self._history[-1][0]

    @property
    def is_listed_at_base(self) -> bool:
        """Whether the applied configuration, the oldest one kept here, lists this member."""
        return self.member_id in self._history[0][1].members

    @property
    def is_voter(self) -> bool:
        return self.member_id in self.configuration.voters

    @property
    def others(self) -> tuple[str, ...]:
        return _list_other_members(self.configuration, self.member_id)

    @property
    def other_voters(self) -> tuple[str, ...]:
        return tuple(member for member in self.configuration.voters if member != self.member_id)

    @property
    def majority(self) -> int:
        return majority(len(self.configuration.voters))

    def on_appended(self, index: int, configuration: Configuration) -> None:
        assert index > self.index, "configurations come in the order of the log"
        self._history.append((index, configuration))
        self.changed()

    def on_truncated(self, from_index: int) -> None:
        """Drop the configurations of truncated entries, which begin at `from_index`."""
        before = len(self._history)
        while len(self._history) > 1 and self._history[-1][0] >= from_index:
            self._history.pop()
        if len(self._history) != before:
            self.changed()

    def on_applied(self, index: int) -> None:
        """Drop the configurations before an applied one, since applied entries are never truncated."""
        while len(self._history) > 1 and self._history[1][0] <= index:
            del self._history[0]

    def on_snapshot_installed(self, index: int, configuration: Configuration) -> None:
        """Start again from a snapshot's configuration."""
        self._history = [(index, configuration)]
        self.changed()
