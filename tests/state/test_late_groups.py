"""A group that comes too late changes nothing, since the first answers to its requests may be forgotten."""

import pytest
from msgspec.msgpack import encode

from cluster.state.core.codec import GROUP_MS_MAX, Newer, pack, pack_group, split_head, unpack, unpack_group
from cluster.state.core.commands import Barrier
from cluster.state.core.records import COMMAND_VERSION_FIRST
from cluster.state.core.results import RESULT_CORRUPT, RESULT_LATE, RESULT_OK, Code
from cluster.state.users.commands import AddUser, DeleteUser
from tests.support.state.fixtures import Driver


@pytest.fixture
def driver() -> Driver:
    return Driver()


def test_a_group_that_comes_in_time_is_applied(driver: Driver) -> None:
    issued_ms = driver.now_ms
    driver.now_ms += GROUP_MS_MAX
    assert driver.raw(pack_group([driver.packed(AddUser("anna"))], issued_ms))[0][0].code is Code.OK


def test_a_late_group_changes_nothing_and_is_not_remembered(driver: Driver) -> None:
    command = driver.packed(AddUser("anna"))
    issued_ms = driver.now_ms
    driver.now_ms += GROUP_MS_MAX + 1
    before = [record for record in driver.state.records() if not record[0].startswith("request")]
    assert driver.raw(pack_group([command, pack(Barrier())], issued_ms)) == [[RESULT_LATE, RESULT_OK]]
    assert [record for record in driver.state.records() if not record[0].startswith("request")] == before
    assert driver.raw(pack_group([command], driver.state.position.stamp_ms))[0][0].code is Code.OK


def test_a_request_is_not_done_again_when_its_answer_is_forgotten(driver: Driver) -> None:
    """A request is applied from another node's group, undone, and forgotten. Then the first node's group arrives."""
    command = driver.packed(AddUser("anna"))
    stalled = pack_group([command], driver.now_ms)
    assert driver.raw(pack_group([command], driver.now_ms))[0][0].code is Code.OK
    driver.run(DeleteUser("anna"))
    driver.pass_time(120)
    assert driver.raw(stalled) == [[RESULT_LATE]]
    assert driver.run(DeleteUser("anna")).code is Code.NOT_FOUND


def test_a_group_says_when_it_was_made(driver: Driver) -> None:
    packed = unpack_group(driver.state.pack_group([pack(Barrier())]))
    assert split_head(packed) == (driver.state.position.stamp_ms, [pack(Barrier())])


def test_a_newer_head_is_refused() -> None:
    packed = unpack_group(pack_group([], 1))
    assert packed is not None
    older = COMMAND_VERSION_FIRST - 1
    for stop in (lambda: unpack(packed[0], older), lambda: split_head(packed, older)):
        with pytest.raises(Newer):
            stop()


def test_a_group_without_a_whole_head_is_corrupt(driver: Driver) -> None:
    command = driver.packed(AddUser("anna"))
    head = unpack_group(pack_group([], 1))
    assert head is not None
    for damaged in ([], [head[0][:-1]], [head[0] + b"x"], [head[0].replace(b"\x01", b"\xc0")]):
        assert driver.raw(encode([*damaged, command])) == [[RESULT_CORRUPT]]
    twice = driver.raw(pack_group([*head, command]))[0]
    assert [result.code for result in twice] == [Code.CORRUPT, Code.OK]
