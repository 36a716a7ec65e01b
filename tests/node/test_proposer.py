"""The proposer with a scripted engine: groups, limits, repeated hand-over, deadlines, and one answer each."""

from collections.abc import Callable, Sequence

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.node.consensus.proposer import (
    CommandTooLarge,
    Proposer,
    ProposerLimits,
    QueueFull,
    Unavailable,
    UnavailableCause,
)
from cluster.raft.messages import Group
from cluster.raft.settings import RaftSettings
from cluster.state.tokens.commands import ResyncToken
from watchword.batching import INTERVAL_S

LATE = "late"
SMALL = ProposerLimits(group_commands_max=4, group_bytes_max=100, group_cost_max=10, queue_commands_max=20)


class ScriptedEngine:
    """Takes or refuses groups, and applies them when asked. A payload is its commands, joined by zeros."""

    def __init__(self, limits: ProposerLimits = SMALL) -> None:
        self.now = 100.0
        self.takes = True
        self.handed: list[tuple[bytes, list[bytes]]] = []
        self.soon: list[Callable[[], None]] = []
        self.answers: dict[bytes, list[object]] = {}
        self._drawn = 0
        self.proposer: Proposer[str] = Proposer(
            limits=limits,
            pack=b"\0".join,
            hand_over=self._hand_over,
            monotonic=lambda: self.now,
            random_bytes=self._random_bytes,
            again=lambda result: result == LATE,
            call_soon=self.soon.append,
        )

    def _hand_over(self, group: Group) -> bool:
        self.handed.append((group.group_id, group.payload.split(b"\0")))
        return self.takes

    def _random_bytes(self, count: int) -> bytes:
        self._drawn += 1
        return self._drawn.to_bytes(count, "big")

    def submit(self, *commands: bytes, cost: int = 1, within: float = 10.0, client: str = "") -> None:
        for command in commands:
            answers = self.answers.setdefault(command, [])
            self.proposer.submit(command, cost, self.now + within, answers.append, client)

    def run_soon(self) -> None:
        while self.soon:
            self.soon.pop(0)()

    def after(self, seconds: float) -> None:
        self.now += seconds
        self.proposer.tick()
        self.run_soon()

    def apply(self, number: int) -> None:
        """Apply the group of that hand-over. The result of a command is its text in capitals."""
        group_id, commands = self.handed[number]
        self.proposer.on_group_applied(group_id, [command.decode().upper() for command in commands])
        self.run_soon()

    def contents(self) -> list[list[bytes]]:
        return [commands for _, commands in self.handed]


def test_a_command_is_handed_over_and_answered_when_it_is_applied() -> None:
    engine = ScriptedEngine()
    engine.submit(b"a")
    assert engine.handed == []  # never within the caller's call
    engine.run_soon()
    assert engine.contents() == [[b"a"]]
    engine.apply(0)
    assert engine.answers == {b"a": ["A"]}
    assert (engine.proposer.unanswered, engine.proposer.groups_in_flight) == (0, 0)


def test_commands_of_one_loop_turn_share_a_group() -> None:
    engine = ScriptedEngine()
    engine.submit(b"a", b"b", b"c")
    engine.run_soon()
    assert engine.contents() == [[b"a", b"b", b"c"]]


def test_commands_wait_while_the_maximum_of_groups_is_in_flight() -> None:
    engine = ScriptedEngine()
    for command in (b"a", b"b", b"c", b"d"):
        engine.submit(command)
        engine.run_soon()
    assert engine.contents() == [[b"a"], [b"b"]]
    engine.apply(1)
    assert engine.contents() == [[b"a"], [b"b"], [b"c", b"d"]]


def test_a_group_has_a_maximum_of_commands() -> None:
    engine = ScriptedEngine()
    engine.submit(*(bytes([letter]) for letter in b"abcdefg"))
    engine.run_soon()
    assert [len(commands) for commands in engine.contents()] == [4, 3]


def test_a_group_has_a_maximum_of_bytes() -> None:
    engine = ScriptedEngine()
    engine.submit(b"a" * 60, b"b" * 60)
    engine.run_soon()
    assert [len(commands) for commands in engine.contents()] == [1, 1]


def test_a_group_has_a_maximum_cost_and_an_expensive_command_goes_alone() -> None:
    engine = ScriptedEngine(ProposerLimits(group_cost_max=10, groups_in_flight_max=9))
    engine.submit(b"a", b"b", cost=5)
    engine.submit(b"big", cost=1000)
    engine.submit(b"c")
    engine.run_soon()
    assert engine.contents() == [[b"a", b"b"], [b"big"], [b"c"]]


def test_a_command_larger_than_a_group_is_refused() -> None:
    engine = ScriptedEngine()
    with pytest.raises(CommandTooLarge):
        engine.submit(b"x" * 101)
    assert engine.proposer.unanswered == 0


def test_a_full_queue_refuses_commands_until_others_are_answered() -> None:
    engine = ScriptedEngine()
    engine.submit(*(b"%d" % number for number in range(20)))
    engine.run_soon()
    with pytest.raises(QueueFull):
        engine.submit(b"one more")
    engine.apply(0)
    engine.submit(b"x")


def test_the_queue_has_a_maximum_of_bytes() -> None:
    engine = ScriptedEngine(ProposerLimits(group_bytes_max=100, queue_bytes_max=200, groups_in_flight_max=1))
    engine.submit(b"a" * 100, b"b" * 100, within=1.0)
    engine.run_soon()
    with pytest.raises(QueueFull):
        engine.submit(b"c")
    engine.after(1.0)
    engine.submit(b"d" * 100, b"e" * 100)


@pytest.mark.parametrize(("size", "share"), [(1, 15), (100, 6)])
def test_one_client_leaves_room_in_the_queue(size: int, share: int) -> None:
    engine = ScriptedEngine(ProposerLimits(group_bytes_max=100, queue_commands_max=20, queue_bytes_max=800))
    for _ in range(2):
        engine.submit(*[b"a" * size] * share, within=1.0, client="portal")
        with pytest.raises(QueueFull):
            engine.submit(b"a", client="portal")
        engine.submit(b"b" * size, within=1.0, client="vpn")
        engine.after(1.0)


def test_the_same_group_is_handed_over_again_to_a_new_leader() -> None:
    engine = ScriptedEngine()
    engine.submit(b"a")
    engine.run_soon()
    engine.proposer.on_leader_changed(None)
    engine.run_soon()
    assert len(engine.handed) == 1
    engine.proposer.on_leader_changed("b2")
    assert len(engine.handed) == 1  # not within the engine's call
    engine.run_soon()
    assert engine.handed[0] == engine.handed[1]


def test_the_same_group_is_handed_over_again_after_a_snapshot() -> None:
    engine = ScriptedEngine()
    engine.submit(b"a")
    engine.run_soon()
    engine.proposer.on_snapshot_installed()
    engine.run_soon()
    assert engine.handed[0] == engine.handed[1]


def test_the_wait_before_another_hand_over_doubles_up_to_a_maximum() -> None:
    engine = ScriptedEngine()
    engine.submit(b"a", within=30.0)
    engine.run_soon()
    times = []
    for _ in range(1000):
        before = len(engine.handed)
        engine.after(0.01)
        if len(engine.handed) > before:
            times.append(round(engine.now - 100.0, 2))
    assert times == pytest.approx([0.4, 1.2, 2.8, 6.0, 9.2], abs=0.06)


def test_a_refused_group_is_handed_over_again_soon() -> None:
    engine = ScriptedEngine()
    engine.submit(b"a")
    engine.run_soon()
    engine.proposer.on_group_refused(engine.handed[0][0])
    engine.after(0.01)
    assert len(engine.handed) == 1
    engine.after(0.8)
    assert len(engine.handed) == 2
    engine.proposer.on_group_refused(b"unknown")


def test_without_a_leader_a_group_is_handed_over_until_one_takes_it() -> None:
    engine = ScriptedEngine()
    engine.takes = False
    engine.submit(b"a")
    engine.run_soon()
    engine.after(0.05)
    engine.after(0.1)
    assert len(engine.handed) == 3
    engine.takes = True
    engine.after(0.2)
    engine.apply(3)
    assert engine.answers == {b"a": ["A"]}


def test_a_group_keeps_its_contents_when_a_command_expires() -> None:
    """Results are matched by position, so a late application of the first hand-over must still fit."""
    engine = ScriptedEngine()
    engine.submit(b"a", within=0.3)
    engine.submit(b"b", within=10.0)
    engine.run_soon()
    engine.after(0.5)
    assert engine.answers == {b"a": [Unavailable(UnavailableCause.DEADLINE)], b"b": []}
    assert engine.handed[1] == engine.handed[0]
    engine.apply(0)
    assert engine.answers == {b"a": [Unavailable(UnavailableCause.DEADLINE)], b"b": ["B"]}


def test_a_group_whose_commands_all_expired_is_dropped() -> None:
    engine = ScriptedEngine()
    engine.submit(b"a", within=0.3)
    engine.run_soon()
    engine.after(0.3)
    assert engine.proposer.groups_in_flight == 0
    engine.after(60.0)
    assert len(engine.handed) == 1
    engine.apply(0)
    assert engine.answers == {b"a": [Unavailable(UnavailableCause.DEADLINE)]}


def test_commands_expire_while_they_wait_for_a_group() -> None:
    engine = ScriptedEngine(ProposerLimits(groups_in_flight_max=1))
    engine.submit(b"a", within=10.0)
    engine.run_soon()
    engine.submit(b"b", within=20.0)
    engine.submit(b"c", within=0.5)
    engine.after(0.5)
    assert engine.answers[b"c"] == [Unavailable(UnavailableCause.DEADLINE)]
    engine.apply(0)
    assert engine.contents()[-1] == [b"b"]


def test_a_group_applied_twice_is_answered_once() -> None:
    engine = ScriptedEngine()
    engine.submit(b"a")
    engine.run_soon()
    engine.proposer.on_group_applied(b"f" * 16, ["X"])
    engine.apply(0)
    engine.apply(0)
    assert engine.answers == {b"a": ["A"]}


def test_a_callback_that_raises_does_not_affect_others(caplog: pytest.LogCaptureFixture) -> None:
    engine = ScriptedEngine()

    def broken(outcome: object) -> None:
        raise RuntimeError("no")

    engine.submit(b"a")
    engine.proposer.submit(b"b", 1, 200.0, broken)
    engine.submit(b"c")
    engine.run_soon()
    engine.apply(0)
    assert (engine.answers[b"a"], engine.answers[b"c"]) == (["A"], ["C"])
    assert "RuntimeError" in caplog.text


def test_a_group_may_be_applied_within_the_hand_over() -> None:
    engine = ScriptedEngine()

    def apply_at_once(group: Group) -> bool:
        engine.proposer.on_group_applied(group.group_id, ["done"])
        return True

    engine.proposer._hand_over = apply_at_once
    engine.submit(b"a")
    engine.run_soon()
    assert engine.answers == {b"a": ["done"]}
    assert engine.proposer.groups_in_flight == 0


def test_stop_answers_all_commands_and_later_ones() -> None:
    engine = ScriptedEngine(ProposerLimits(groups_in_flight_max=1))
    engine.submit(b"a")
    engine.run_soon()
    engine.submit(b"b")
    engine.proposer.stop()
    engine.submit(b"c")
    engine.run_soon()
    stopped = [Unavailable(UnavailableCause.STOPPED)]
    assert engine.answers == {b"a": stopped, b"b": stopped, b"c": stopped}
    engine.apply(0)
    assert engine.answers[b"a"] == stopped
    assert engine.proposer.unanswered == 0


STEP = st.one_of(
    st.tuples(st.just("submit"), st.integers(0, 30)),
    st.tuples(st.just("apply"), st.integers(0, 50)),
    st.tuples(st.just("refuse"), st.integers(0, 50)),
    st.tuples(st.sampled_from(["leader", "none", "snapshot", "takes", "refuses"]), st.just(0)),
    st.tuples(st.just("wait"), st.sampled_from([1, 10, 50, 400])),
)


@given(st.lists(STEP, max_size=80))
def test_each_command_is_answered_exactly_once(steps: Sequence[tuple[str, int]]) -> None:
    engine = ScriptedEngine()
    actions: dict[str, Callable[[], None]] = {
        "leader": lambda: engine.proposer.on_leader_changed("b2"),
        "none": lambda: engine.proposer.on_leader_changed(None),
        "snapshot": engine.proposer.on_snapshot_installed,
        "takes": lambda: setattr(engine, "takes", True),
        "refuses": lambda: setattr(engine, "takes", False),
    }
    submitted = 0
    for what, number in steps:
        if what == "submit":
            try:
                engine.submit(b"%d" % submitted, cost=1 + number % 12, within=number / 10)
                submitted += 1
            except QueueFull:
                engine.answers.pop(b"%d" % submitted)
        elif what in {"apply", "refuse"} and number < len(engine.handed):
            if what == "apply":
                engine.apply(number)
            else:
                engine.proposer.on_group_refused(engine.handed[number][0])
        elif what == "wait":
            engine.after(number / 1000)
        elif what in actions:
            actions[what]()
    engine.after(10.0)
    engine.after(0.0)
    assert [len(answers) for answers in engine.answers.values()] == [1] * submitted
    assert (engine.proposer.unanswered, engine.proposer.groups_in_flight, engine.proposer._held_bytes) == (0, 0, 0)


def test_a_command_to_be_tried_again_goes_first_into_the_next_group() -> None:
    engine = ScriptedEngine()
    engine.submit(b"a", b"b", b"c")
    engine.run_soon()
    engine.submit(b"d")
    engine.proposer.on_group_applied(engine.handed[0][0], [LATE, "B", LATE])
    engine.run_soon()
    assert engine.contents()[1:] == [[b"a", b"c", b"d"]]
    engine.apply(1)
    assert engine.answers == {b"a": ["A"], b"b": ["B"], b"c": ["C"], b"d": ["D"]}
    assert engine.proposer.unanswered == 0


def test_a_command_is_tried_again_only_until_its_deadline() -> None:
    engine = ScriptedEngine()
    engine.submit(b"a", within=1.0)
    engine.submit(b"b", within=5.0)
    engine.run_soon()
    engine.after(2.0)
    engine.proposer.on_group_applied(engine.handed[0][0], [LATE, LATE])
    engine.run_soon()
    assert engine.contents()[-1] == [b"b"]
    engine.after(4.0)
    assert [engine.answers[b"a"], engine.answers[b"b"]] == [[Unavailable(UnavailableCause.DEADLINE)]] * 2
    for _ in range(SMALL.queue_commands_max):  # the queue is empty again
        engine.submit(b"c")


def test_a_group_costs_at_most_as_much_as_a_log_entry() -> None:
    assert ProposerLimits().group_cost_max <= RaftSettings().entry_cost_max
    engine = ScriptedEngine(ProposerLimits())
    engine.submit(b"a", b"b", cost=ResyncToken.COST)  # more than a group may cost: each goes alone
    engine.run_soon()
    assert engine.contents() == [[b"a"], [b"b"]]


def test_a_busy_node_collects_commands_until_enough_have_come_or_the_interval_is_over() -> None:
    engine = ScriptedEngine(ProposerLimits())
    engine.submit(*[b"crowd"] * 5)
    engine.run_soon()
    for number in range(12):  # two groups of five are in flight at once
        engine.submit(*[b"crowd"] * 5)
        engine.run_soon()
        engine.apply(number)
    engine.apply(12)
    for command in (b"a", b"b", b"c", b"d"):
        engine.submit(command)
        engine.run_soon()
    assert engine.contents()[13:] == [[b"a", b"b", b"c"]]
    engine.after(INTERVAL_S)
    assert engine.contents()[14:] == [[b"d"]]
