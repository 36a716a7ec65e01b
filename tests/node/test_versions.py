"""A node reports what it can apply, and the leader's node raises the cluster's command version."""

from collections.abc import Callable

import pytest
import structlog

from cluster.node.consensus.node_commands import NodeCommands
from cluster.node.consensus.proposer import Unavailable, UnavailableCause
from cluster.node.consensus.versions import INTERVAL_S, RETRY_S, VersionReporter, find_due_report, find_due_version_rise
from cluster.raft.status import EngineStatus
from cluster.state.apply import State
from cluster.state.core.commands import VERSION
from cluster.state.core.results import Result
from cluster.state.members.commands import AddMember, ReportMember
from cluster.state.members.records import MemberReport
from cluster.state.settings.commands import SetSettings
from tests.support.state.fixtures import CLUSTER_ID, Driver, new_state
from tests.support.versions import NEXT

OWN, OTHER = "0a" * 16, "0b" * 16
REPORT = MemberReport(NEXT.version, "1.0", ("k",))


def on_next_release(state: State) -> State:
    """The same state on a node of the next release."""
    return State.load(state.position, state.records(), NEXT)


def test_a_node_reports_what_differs_from_its_last_report() -> None:
    driver = Driver(new_state())
    due = find_due_report(driver.state, OWN, REPORT)
    assert due == ReportMember(NEXT.version, "1.0", ("k",))
    driver.run(due, client=f"watchword://{CLUSTER_ID}/node/{OWN}")
    assert find_due_report(driver.state, OWN, REPORT) is None
    assert find_due_report(driver.state, OWN, MemberReport(NEXT.version, "1.0", ("k", "new"))) is not None
    assert find_due_report(driver.state, OTHER, REPORT) is None, "it is not a member"


@pytest.mark.parametrize(
    ("reports", "expected"),
    [
        ({OWN: VERSION + 1, OTHER: VERSION + 1}, VERSION + 1),
        ({OWN: VERSION + 1, OTHER: VERSION}, None),
        ({OWN: VERSION + 1}, None),  # the other member has not reported
        ({OWN: VERSION + 3, OTHER: VERSION + 2}, VERSION + 1),  # this node knows no higher version
    ],
)
def test_the_version_rises_to_the_lowest_of_all_members(reports: dict[str, int], expected: int | None) -> None:
    driver = Driver(on_next_release(new_state()))
    driver.run(AddMember(OTHER, "node-2", "127.0.0.2:7001", "127.0.0.2:7000"))
    for member_id, version in reports.items():
        driver.run(ReportMember(version, "1.0"), client=f"watchword://{CLUSTER_ID}/node/{member_id}")
    rise = find_due_version_rise(driver.state)
    assert (rise.command_version if rise else None) == expected
    driver.run(SetSettings((("version_rise_held", 1),)))
    assert find_due_version_rise(driver.state) is None


class Queue:
    """Stands in for the proposer. `answer` applies the submitted commands, or lets them time out."""

    def __init__(self, driver: Driver) -> None:
        self.driver = driver
        self.waiting: list[tuple[bytes, Callable[[Result | Unavailable], None]]] = []
        self.submitted: list[bytes] = []
        self.times_out = False

    def submit(
        self, command: bytes, _cost: int, _deadline: float, resolve: Callable[[Result | Unavailable], None]
    ) -> None:
        self.submitted.append(command)
        self.waiting.append((command, resolve))

    def answer(self) -> None:
        waiting, self.waiting = self.waiting, []
        for command, resolve in waiting:
            resolve(Unavailable(UnavailableCause.DEADLINE) if self.times_out else self.driver.entry([command])[0][0])


class Node:
    """One node with a clock that the test moves."""

    def __init__(self, state: State, role: str = "leader") -> None:
        self.driver, self.now = Driver(state), 0.0
        self.queue = Queue(self.driver)
        self.quorum = True
        self.role = role
        node_commands = NodeCommands(OWN, self.queue, lambda: self.driver.state, lambda: self.now)  # type: ignore[arg-type]
        self.versions = VersionReporter(
            OWN,
            node_commands,
            state=lambda: self.driver.state,
            status=self.status,
            own=lambda: REPORT,
            monotonic=lambda: self.now,
            log=structlog.get_logger(),
        )

    def status(self) -> EngineStatus:
        return EngineStatus(
            OWN,
            self.role,
            1,
            OWN,
            1,
            1,
            1,
            1,
            self.quorum,
            True,
            bytes(32),
            1,
            None,
            0,
            (),  # type: ignore[arg-type]
        )

    def pass_time(self, seconds: float) -> None:
        self.now += seconds
        self.versions.tick()
        self.queue.answer()


def test_a_single_node_reports_and_raises_the_version_once() -> None:
    node = Node(on_next_release(new_state()))
    for _ in range(10):
        node.pass_time(INTERVAL_S)
    assert node.driver.state.identity.command_version == NEXT.version
    _report, rise = node.queue.submitted
    assert rise[1] == NEXT.version, "a node that does not know this version stops at the envelope"


def test_a_follower_raises_nothing_and_a_leader_repeats_what_timed_out() -> None:
    node = Node(on_next_release(new_state()), "follower")
    node.pass_time(INTERVAL_S)
    node.pass_time(INTERVAL_S)
    assert len(node.queue.submitted) == 1, "its report"
    node.role, node.queue.times_out = "leader", True
    node.pass_time(INTERVAL_S)
    node.pass_time(RETRY_S / 2)
    assert len(node.queue.submitted) == 2
    node.pass_time(RETRY_S)
    assert len(node.queue.submitted) == 3


def test_without_a_quorum_nothing_is_proposed() -> None:
    node = Node(new_state())
    node.quorum = False
    node.pass_time(INTERVAL_S)
    assert node.queue.submitted == []
