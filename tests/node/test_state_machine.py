"""What the state machine adapter passes on, in which order, and how a newer command ends its service."""

from collections.abc import Sequence

import pytest

from cluster.node.consensus.state_machine import DIGESTS_KEPT, StateMachineAdapter
from cluster.raft.membership import Configuration
from cluster.raft.messages import Group
from cluster.state.core.errors import NewerCommand


class Counter:
    """A state whose digest is the last index. Its results repeat the applied entry."""

    def __init__(self, start: int = 0, newer_at: int | None = None) -> None:
        self.index = start
        self.newer_at = newer_at
        self.configurations: list[tuple[Sequence[str], Sequence[str]]] = []

    @property
    def running_digest(self) -> bytes:
        return self.index.to_bytes(32, "big")

    def apply(self, index: int, term: int, stamp_ms: int, group_payloads: Sequence[bytes]) -> Sequence[Sequence[str]]:
        if index == self.newer_at:
            raise NewerCommand(index, 9, 2)
        assert index == self.index + 1
        self.index = index
        return [[f"{index}:{term}:{stamp_ms}:{payload.decode()}"] for payload in group_payloads]

    def configure(self, index: int, term: int, stamp_ms: int, voters: Sequence[str], learners: Sequence[str]) -> None:
        self.index = index
        self.configurations.append((voters, learners))


class Watched:
    """An adapter, and its callbacks in order."""

    def __init__(self, state: Counter) -> None:
        self.calls: list[tuple[object, ...]] = []
        self.replica: StateMachineAdapter[str] = StateMachineAdapter(
            state,
            on_results=lambda group_id, results: self.calls.append(("results", group_id, list(results))),
            on_newer_command=lambda newer: self.calls.append(("newer", str(newer))),
            on_applied=lambda index, stamp_ms, _: self.calls.append(("applied", index, stamp_ms)),
        )


def digest(index: int) -> bytes:
    return index.to_bytes(32, "big")


def test_the_results_of_each_group_are_passed_on_after_the_entry() -> None:
    watched = Watched(Counter())
    groups = [Group(b"a", b"one"), Group(b"b", b"two")]
    assert watched.replica.apply(1, 4, 700, groups) == digest(1)
    assert watched.calls == [
        ("applied", 1, 700),
        ("results", b"a", ["1:4:700:one"]),
        ("results", b"b", ["1:4:700:two"]),
    ]


def test_an_entry_without_groups_changes_only_the_state() -> None:
    watched = Watched(Counter())
    assert watched.replica.apply(1, 1, 5, []) == digest(1)
    assert watched.calls == [("applied", 1, 5)]


def test_the_latest_digests_are_kept_by_index() -> None:
    replica = Watched(Counter()).replica
    for index in range(1, DIGESTS_KEPT + 3):
        replica.apply(index, 1, 0, [])
    assert replica.digest_at(DIGESTS_KEPT + 2) == digest(DIGESTS_KEPT + 2)
    assert replica.digest_at(3) == digest(3)
    assert replica.digest_at(2) is None
    assert replica.digest_at(DIGESTS_KEPT + 3) is None


def test_a_newer_command_ends_the_service_and_nothing_more_is_applied() -> None:
    state = Counter(newer_at=2)
    watched = Watched(state)
    watched.replica.apply(1, 1, 0, [])
    assert not watched.replica.out_of_service
    assert watched.replica.apply(2, 1, 0, [Group(b"a", b"new")]) is None
    assert watched.replica.out_of_service
    assert watched.replica.apply(3, 1, 0, [Group(b"b", b"known")]) is None
    assert watched.replica.configure(4, 1, 0, Configuration(("m",), ())) is None
    assert (state.index, state.configurations) == (1, [])
    assert [what for what, *_ in watched.calls] == ["applied", "newer"], (
        "no command is answered from a state that is not current"
    )
    assert watched.replica.digest_at(2) is None


def test_a_configuration_is_applied_and_has_a_digest() -> None:
    state = Counter()
    watched = Watched(state)
    assert watched.replica.configure(1, 2, 9, Configuration(("m", "n"), ("o",))) == digest(1)
    assert state.configurations == [(("m", "n"), ("o",))]
    assert watched.replica.digest_at(1) == digest(1)
    assert watched.calls == []


def test_a_snapshot_replaces_the_state_and_clears_the_digests() -> None:
    watched = Watched(Counter())
    watched.replica.apply(1, 1, 0, [])
    other = Counter(50)
    watched.replica.replace(other)
    assert watched.replica.state is other
    assert watched.replica.digest_at(1) is None
    assert watched.replica.apply(51, 1, 0, []) == digest(51)


def test_an_exception_of_apply_is_passed_on() -> None:
    watched = Watched(Counter())
    with pytest.raises(AssertionError):
        watched.replica.apply(7, 1, 0, [])
    assert watched.calls == []
