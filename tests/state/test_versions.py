"""Members report what they can apply, and the cluster's command version rises only when all members can follow."""

import pytest

from cluster.state.apply import State
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.commands import VERSION, Command
from cluster.state.core.errors import NewerCommand
from cluster.state.core.results import Code, Result
from cluster.state.members import reads as member_reads
from cluster.state.members.commands import AddMember, RaiseVersion, RemoveMember, ReportMember
from cluster.state.members.records import MemberReport
from cluster.state.settings.commands import SetSettings
from tests.state.node_names import FIRST, SECOND, node
from tests.support.state.fixtures import OPERATOR, Driver, new_state, reloaded

NEXT = VERSION + 1


def report(driver: Driver, member_id: str, version: int = VERSION, release: str = "1.0") -> Result:
    return driver.run(ReportMember(version, release), client=node(member_id))


def raise_to(driver: Driver, version: int) -> Result:
    """In an envelope of the present version, so that this program takes it."""
    return driver.run(RaiseVersion(version), client=node(FIRST))


@pytest.fixture
def driver() -> Driver:
    return Driver(new_state())


@pytest.fixture
def pair() -> Driver:
    driver = Driver(new_state())
    driver.run(AddMember(SECOND, "node-2", "127.0.0.2:7001", "127.0.0.2:7000"))
    driver.state.configure(driver.state.position.index + 1, 1, driver.now_ms, [FIRST], [SECOND])
    return driver


def test_a_report_is_kept_and_tells_when(driver: Driver) -> None:
    command = ReportMember(VERSION, "1.2.3", ("k1", "k2"), 7)
    assert driver.run(command, client=node(FIRST)).code is Code.OK
    assert member_reads.member_reports(driver.state) == {
        FIRST: MemberReport(VERSION, "1.2.3", ("k1", "k2"), 7, driver.now_ms)
    }
    assert member_reads.member_reports(reloaded(driver.state)) == member_reads.member_reports(driver.state)


@pytest.mark.parametrize(
    ("command", "field"),
    [
        (ReportMember(0, "1"), "command_version"),
        (ReportMember(128, "1"), "command_version"),
        (ReportMember(VERSION, ""), "release"),
        (ReportMember(VERSION, "r" * 65), "release"),
        (ReportMember(VERSION, "1", ("",)), "kek_ids"),
        (ReportMember(VERSION, "1", ("k",) * 9), "kek_ids"),
        (ReportMember(VERSION, "1", ("k" * 65,)), "kek_ids"),
        (ReportMember(VERSION, "1", (), -1), "data_key_number"),
    ],
)
def test_an_invalid_report_changes_nothing(driver: Driver, command: Command, field: str) -> None:
    refused = driver.run(command, client=node(FIRST))
    assert (refused.code, refused.field) == (Code.INVALID_ARGUMENT, field)
    assert member_reads.member_reports(driver.state) == {}


@pytest.mark.parametrize("client", [OPERATOR, node(SECOND), node("ff" * 16), f"watchword://{'d' * 32}/node/{FIRST}"])
def test_only_a_member_reports_and_raises(driver: Driver, client: str) -> None:
    for command in (ReportMember(VERSION, "1"), RaiseVersion(NEXT)):
        assert driver.run(command, client=client).code is Code.PERMISSION_DENIED
    assert member_reads.member_reports(driver.state) == {}


def test_the_version_rises_when_all_members_can_learners_too(pair: Driver) -> None:
    report(pair, FIRST, NEXT)
    assert raise_to(pair, NEXT).field == "command_version", "one has not said"
    report(pair, SECOND, VERSION)
    assert raise_to(pair, NEXT).field == "command_version", "one can't"
    assert pair.state.identity.command_version == VERSION
    report(pair, SECOND, NEXT)
    raised = raise_to(pair, NEXT)
    assert [(event.kind, getattr(event, "subject", "")) for event in raised.events] == [
        ("cluster_version_raised", str(NEXT))
    ]
    assert pair.state.identity.command_version == NEXT


def test_a_member_that_is_removed_does_not_count(pair: Driver) -> None:
    report(pair, FIRST, NEXT)
    report(pair, SECOND, VERSION)
    pair.run(RemoveMember(SECOND))
    assert raise_to(pair, NEXT).code is Code.OK
    pair.state.configure(pair.state.position.index + 1, 1, pair.now_ms, [FIRST], [])
    assert set(member_reads.member_reports(pair.state)) == {FIRST}


def test_the_version_never_falls(driver: Driver) -> None:
    report(driver, FIRST, VERSION - 1)
    assert raise_to(driver, VERSION - 1).code is Code.OK
    assert driver.state.identity.command_version == VERSION


def test_a_rise_beyond_this_program_is_a_newer_command(driver: Driver) -> None:
    before: State = driver.state
    packed = pack(RaiseVersion(NEXT), request_id="r", client=node(FIRST), version=NEXT)
    with pytest.raises(NewerCommand, match="upgrade this node"):
        before.apply(before.position.index + 1, 1, driver.now_ms, [pack_group([packed])])


def test_operators_can_hold_the_rise(driver: Driver) -> None:
    report(driver, FIRST, NEXT)
    driver.run(SetSettings((("version_rise_held", 1),)))
    assert raise_to(driver, NEXT).field == "version_rise_held"
    assert driver.state.identity.command_version == VERSION
    driver.run(SetSettings((("version_rise_held", 0),)))
    assert raise_to(driver, NEXT).code is Code.OK
