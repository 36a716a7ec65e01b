"""Sites on the stage of `archive_stage`, which restore and fail over from one backup folder."""

import re
from dataclasses import dataclass

import pytest

from cluster.node.errors import DirectoryError
from cluster.node.histories.choosing import HistorySelector
from cluster.node.restore.archive_source import recover_from_archive
from cluster.node.restore.state_copy import RecoveredState
from cluster.node.storage.replay import Until
from cluster.services.problems.comparisons import find_record_problems
from cluster.state.apply import State
from cluster.state.members.records import Member
from cluster.state.restored_state import Options, Successor, reincarnate
from tests.support.node.archive_stage import KEYS, PATH, Node, Stage, run_nodes

MEMBER = Member("node-1", "127.0.0.1:7001", "127.0.0.1:7000")


@dataclass
class Site:
    """A running cluster, with its leader."""

    stage: Stage
    node: Node

    @classmethod
    def start(cls, stage: Stage) -> Site:
        return cls(stage, Node(stage, 1, leads=True, base_index=stage.first.position.index))

    def problems(self) -> set[str]:
        return {*self.node.problems.found, *(each.name for each in find_record_problems(self.node.state, 0))}

    def has(self, state: State) -> bool:
        """Whether the state is this site's, apart from changes that are still on their way to the folder."""
        at = state.position
        return at.index >= len(self.stage.entries) - 4 and self.stage.copy(at.index).state().position == at


def work(seconds: int, *sites: Site) -> None:
    """Each site makes a change every second, at a moment of its own."""
    clock = sites[0].stage.clock
    for _ in range(seconds):
        for site in sites:
            clock.seconds += 0.002
            site.stage.commit()
        run_nodes(sites[0].stage, [each.node for each in sites], 1)


def successor(stage: Stage, state: State, counter: int, *, failover: bool = False) -> Site:
    stage.clock.seconds += 1
    incarnation_id, member_id = (stage.chance.randbytes(16).hex() for _ in range(2))
    begun = Successor(counter, incarnation_id, member_id, MEMBER, stage.clock.wall_ms())
    new = stage.copy(0)
    new.first = reincarnate(state, begun, Options(failover=failover))[0]
    new.entries, new.term = [stage.entries[0]] * state.position.index, state.position.term + 1
    return Site.start(new)


def restored(stage: Stage, name: str = "", until: Until | None = None) -> RecoveredState:
    return recover_from_archive(stage.files, PATH, KEYS, until or Until(), choice=HistorySelector(name))


def restore(stage: Stage, name: str = "") -> Site:
    recovered = restored(stage, name)
    return successor(stage, recovered.state, recovered.highest_incarnation + 1)


def fail_over(site: Site) -> Site:
    return successor(site.stage, site.node.state, site.stage.identity.incarnation_counter + 1, failover=True)


def listed_by(error: DirectoryError) -> list[str]:
    return re.findall(r"(\d+-[0-9a-f-]{8,}) \(written from \S+Z to \S+Z", str(error))


def contents(stage: Stage) -> dict[str, bytes]:
    return {name: stage.files.contents(f"{PATH}/{name}") for name in stage.files.list(PATH)}


@pytest.fixture
def live() -> Site:
    site = Site.start(Stage())
    work(20, site)
    return site
