"""Key rotation by the log: one at a time, and only to keys that every node has."""

import pytest

from cluster.state.core.commands import VERSION
from cluster.state.core.results import ChangeEvent, Code, Result
from cluster.state.members import reads as member_reads
from cluster.state.members.commands import AddMember, FinishKeyExchange, RemoveMember, ReportMember, RotateKeys
from cluster.state.members.key_rotation import list_members_behind, rotation, without_kek
from cluster.state.members.reads import key_status
from tests.state.node_names import FIRST, SECOND, node
from tests.support.state.fixtures import FRONTEND, OPERATOR, Driver, new_state, reloaded

OLD, NEW, OTHER = "a0" * 8, "b1" * 8, "c2" * 8


@pytest.fixture
def pair() -> Driver:
    driver = Driver(new_state())
    driver.run(AddMember(SECOND, "node-2", "127.0.0.2:7001", "127.0.0.2:7000"))
    driver.state.configure(driver.state.position.index + 1, 1, driver.now_ms, [FIRST, SECOND], [])
    tell(driver, FIRST, 0, OLD)
    tell(driver, SECOND, 0, OLD)
    return driver


def tell(driver: Driver, member_id: str, number: int, *keks: str) -> None:
    assert driver.run(ReportMember(VERSION, "1", keks, number), client=node(member_id)).code is Code.OK


def rotate(driver: Driver, kek_id: str = "", *, in_force: str = OLD, client: str = OPERATOR) -> Result:
    return driver.run(RotateKeys(kek_id), generated=in_force.encode(), client=client)


def finish(driver: Driver, number: int, member_id: str = FIRST) -> Result:
    return driver.run(FinishKeyExchange(number), client=node(member_id))


def said(result: Result) -> tuple[Code, str]:
    return result.code, result.field


def subjects(result: Result) -> list[tuple[str, str]]:
    return [(event.kind, event.subject) for event in result.events if isinstance(event, ChangeEvent)]


def test_a_new_data_key_is_a_number_that_every_member_follows(pair: Driver) -> None:
    assert rotation(pair.state).number == 0
    result = rotate(pair)
    assert result.code is Code.OK
    assert subjects(result) == [("keys_rotated", "data-key 1")]
    latest = rotation(pair.state)
    assert (latest.number, latest.kek_id, latest.previous_kek_id) == (1, OLD, "")
    assert (latest.asked_by, latest.asked_ms) == ("client/operator", pair.now_ms)
    assert set(list_members_behind(pair.state)) == {FIRST, SECOND}
    tell(pair, FIRST, 1, OLD)
    assert list_members_behind(pair.state) == (SECOND,)
    tell(pair, SECOND, 1, OLD)
    assert list_members_behind(pair.state) == ()
    assert rotation(reloaded(pair.state)) == latest


def test_a_second_rotation_is_refused_until_the_first_is_done(pair: Driver) -> None:
    rotate(pair)
    before = pair.state.position.index
    for kek_id in ("", NEW):
        assert said(rotate(pair, kek_id)) == (Code.FAILED_PRECONDITION, "rotation_pending")
    tell(pair, FIRST, 1, OLD)
    assert said(rotate(pair)) == (Code.FAILED_PRECONDITION, "rotation_pending")
    tell(pair, SECOND, 1, OLD)
    assert rotate(pair).code is Code.OK
    assert rotation(pair.state).number == 2
    assert pair.state.position.index > before


def test_a_node_that_is_gone_for_good_is_waited_for_until_it_is_removed(pair: Driver) -> None:
    rotate(pair)
    tell(pair, FIRST, 1, OLD)
    assert said(rotate(pair)) == (Code.FAILED_PRECONDITION, "rotation_pending")
    assert pair.run(RemoveMember(SECOND)).code is Code.OK
    assert list_members_behind(pair.state) == ()
    assert rotate(pair).code is Code.OK


def test_a_kek_that_a_member_has_not_reported_is_refused(pair: Driver) -> None:
    assert said(rotate(pair, NEW)) == (Code.FAILED_PRECONDITION, "kek_not_held")
    tell(pair, FIRST, 0, OLD, NEW)
    assert said(rotate(pair, NEW)) == (Code.FAILED_PRECONDITION, "kek_not_held")
    assert without_kek(pair.state, NEW) == (SECOND,)
    assert rotation(pair.state).number == 0
    tell(pair, SECOND, 0, OLD, NEW)
    assert rotate(pair, NEW).code is Code.OK


def test_a_kek_is_exchanged_in_two_steps(pair: Driver) -> None:
    for member_id in (FIRST, SECOND):
        tell(pair, member_id, 0, OLD, NEW)
    result = rotate(pair, NEW)
    assert subjects(result) == [("keys_rotated", f"kek {NEW}")]
    latest = rotation(pair.state)
    assert (latest.number, latest.kek_id, latest.previous_kek_id, latest.retired_kek_id) == (1, NEW, OLD, "")

    tell(pair, FIRST, 1, OLD, NEW)
    assert said(finish(pair, 1)) == (Code.FAILED_PRECONDITION, "rotation_pending")
    tell(pair, SECOND, 1, OLD, NEW)
    assert said(rotate(pair)) == (Code.FAILED_PRECONDITION, "rotation_pending"), "not between the steps either"
    assert subjects(finish(pair, 1)) == [("kek_exchanged", NEW)]
    latest = rotation(pair.state)
    assert (latest.number, latest.kek_id, latest.previous_kek_id, latest.retired_kek_id) == (2, NEW, "", OLD)
    assert set(list_members_behind(pair.state)) == {FIRST, SECOND}, (
        "nothing is over before files are sealed under the new one alone"
    )
    assert not key_status(pair.state, OLD).done
    for member_id in (FIRST, SECOND):
        tell(pair, member_id, 2, NEW)
    status = key_status(pair.state, OLD)
    assert (status.done, status.kek_id, status.rotation.retired_kek_id) == (True, NEW, OLD)
    assert rotate(pair, in_force=OLD).code is Code.OK, "the state knows better what is in force"
    assert rotation(pair.state).kek_id == NEW


def test_finishing_twice_or_late_changes_nothing(pair: Driver) -> None:
    for member_id in (FIRST, SECOND):
        tell(pair, member_id, 1, OLD, NEW)
    assert finish(pair, 0).code is Code.OK
    assert rotation(pair.state).number == 0
    rotate(pair, NEW)
    finish(pair, 1)
    latest = rotation(pair.state)
    for number in (0, 1, 2, 9):
        assert finish(pair, number, SECOND) == Result(Code.OK)
    assert rotation(pair.state) == latest


@pytest.mark.parametrize("kek_id", ["x", NEW.upper(), NEW + "0", "é" * 16, "0" * 1_000])
def test_a_malformed_key_id_is_refused(pair: Driver, kek_id: str) -> None:
    assert said(rotate(pair, kek_id)) == (Code.INVALID_ARGUMENT, "kek_id")
    assert said(rotate(pair, in_force=kek_id)) == (Code.INVALID_ARGUMENT, "generated")
    assert rotation(pair.state).number == 0


def test_the_key_in_force_is_refused(pair: Driver) -> None:
    assert said(rotate(pair, OLD)) == (Code.FAILED_PRECONDITION, "kek_in_force")


@pytest.mark.parametrize("client", [FRONTEND, node(FIRST)])
def test_only_an_operator_rotates(pair: Driver, client: str) -> None:
    assert rotate(pair, client=client).code is Code.PERMISSION_DENIED


@pytest.mark.parametrize("client", [OPERATOR, node(OTHER * 2)])
def test_only_a_member_finishes(pair: Driver, client: str) -> None:
    assert pair.run(FinishKeyExchange(1), client=client).code is Code.PERMISSION_DENIED


def test_a_rotation_also_waits_for_a_node_that_joins_meanwhile() -> None:
    driver = Driver(new_state())
    tell(driver, FIRST, 0, OLD, NEW)
    rotate(driver, NEW)
    driver.run(AddMember(SECOND, "node-2", "127.0.0.2:7001", "127.0.0.2:7000"))
    tell(driver, FIRST, 1, OLD, NEW)
    assert list_members_behind(driver.state) == (SECOND,)
    assert [node.name for node in key_status(driver.state, OLD).nodes if not node.done] == ["node-2"]
    assert said(finish(driver, 1)) == (Code.FAILED_PRECONDITION, "rotation_pending")
    assert SECOND in member_reads.members(driver.state)
