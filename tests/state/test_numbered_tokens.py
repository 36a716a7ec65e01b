"""Tokens with serial numbers: kept without a user, given to somebody, and taken back."""

from typing import Any

import pytest

from cluster.state.apply import State
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.errors import DamagedState
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Reason, Result
from cluster.state.invariants import find_violations
from cluster.state.tokens.commands import AssignToken, DeleteToken, PutToken, UnassignToken
from cluster.state.tokens.reads import find_token, list_tokens, list_unassigned_tokens
from cluster.state.tokens.records import SERIAL_NUMBERS, TOKENS, TokenType
from cluster.state.users.commands import DeleteUser
from cluster.state.users.reads import get_user
from cluster.state.users.records import USERS
from tests.support.state.fixtures import CLUSTER_ID, OPERATOR, SECRET, Driver, hotp, new_state, reloaded, settings_with

HELPDESK = f"watchword://{CLUSTER_ID}/client/helena"
OTHER = b"abcdefghijklmnopqrst"


@pytest.fixture
def driver() -> Driver:
    roles = {OPERATOR: [Role.OPERATOR], HELPDESK: [Role.HELPDESK]}
    made = Driver(new_state(settings_with(tokens_per_user_max=2), roles | {FRONT: [Role.FRONTEND]}))
    for name in ("anna", "ben", "helena", "operator"):
        made.add_user(name)
    return made


FRONT = f"watchword://{CLUSTER_ID}/client/frontend"


def put(driver: Driver, serial: str = "", user: str = "", secret: bytes = SECRET, **more: Any) -> Result:
    driver.requests += 1
    command = PutToken(user, TokenType.HOTP, period_s=0, secret=secret, serial=serial, **more)
    result = driver.run(command, generated=driver.requests.to_bytes(10, "big"))
    assert list(find_violations(driver.state)) == []
    return result


def answer(result: Result) -> tuple[Code, str]:
    return result.code, result.field


def kinds(result: Result) -> list[str]:
    return [event.kind for event in result.events]


def owner(driver: Driver, serial: str) -> str | None:
    token = find_token(driver.state, serial)
    return None if token is None else token.user_id


def test_a_token_is_kept_given_used_and_taken_back(driver: Driver) -> None:
    assert kinds(put(driver, "A-1")) == ["token_added"]
    assert owner(driver, "a-1") == ""
    assert driver.verify("anna", hotp(0)).reason is Reason.NO_TOKEN
    assert kinds(driver.run(AssignToken("a-1", "anna"))) == ["token_assigned"]
    assert driver.verify("anna", hotp(3)).reason is Reason.ACCEPTED
    assert kinds(driver.run(UnassignToken("A-1"))) == ["token_unassigned"]
    assert driver.verify("anna", hotp(4)).reason is Reason.NO_TOKEN
    driver.run(AssignToken("A-1", "ben"))
    assert driver.verify("ben", hotp(3)).reason is Reason.REPLAYED, "used codes stay used, whoever has the token"
    assert driver.verify("ben", hotp(5)).reason is Reason.ACCEPTED
    again = reloaded(driver.state)
    assert list(again.records()) == list(driver.state.records())
    assert list(find_violations(again)) == []


def test_a_serial_number_belongs_to_one_token(driver: Driver) -> None:
    put(driver, "1", "anna")
    assert answer(put(driver, "1", "ben", OTHER)) == (Code.ALREADY_EXISTS, "serial")
    assert answer(put(driver, "1", "ben")) == (Code.FAILED_PRECONDITION, "token_assigned")
    assert answer(put(driver, "2", "anna")) == (Code.ALREADY_EXISTS, "secret")
    assert answer(driver.run(AssignToken("1", "ben"))) == (Code.FAILED_PRECONDITION, "token_assigned")
    assert answer(driver.run(AssignToken("2", "ben"))) == (Code.NOT_FOUND, "serial")
    assert answer(driver.run(AssignToken("1", "anna"))) == (Code.OK, "")
    assert driver.state.count(TOKENS) == driver.state.count(SERIAL_NUMBERS) == 1


def test_adding_a_token_again_adds_what_was_missing(driver: Driver) -> None:
    without_number = driver.add_hotp("anna")
    assert kinds(put(driver, "1", "anna")) == ["token_numbered"]
    assert put(driver, "1", "anna") == Result(Code.OK, value=without_number)
    assert put(driver, "1") == Result(Code.OK, value=without_number), "a list without users takes no token away"
    assert put(driver, "", "anna") == Result(Code.OK, value=without_number)
    put(driver, "2", secret=OTHER)
    assert kinds(put(driver, "2", "ben", OTHER)) == ["token_assigned"]
    assert (owner(driver, "1"), owner(driver, "2")) == ("anna", "ben")


@pytest.mark.parametrize("serial", ["", " ", "a b", "ä", "=1", "x" * 65])
def test_a_token_needs_a_user_or_a_proper_serial_number(driver: Driver, serial: str) -> None:
    assert answer(put(driver, serial)) == (Code.INVALID_ARGUMENT, "serial")


def test_a_user_cannot_be_given_too_many_tokens_or_one_twice(driver: Driver) -> None:
    driver.add_hotp("anna")
    put(driver, "1")
    assert answer(driver.run(AssignToken("1", "anna"))) == (Code.ALREADY_EXISTS, "secret")
    for number in (2, 3):
        put(driver, str(number), secret=OTHER + bytes([number]))
    assert answer(driver.run(AssignToken("2", "anna"))) == (Code.OK, "")
    assert answer(driver.run(AssignToken("3", "anna"))) == (Code.FAILED_PRECONDITION, "tokens_per_user")
    assert answer(driver.run(AssignToken("3", "nobody"))) == (Code.NOT_FOUND, "user_id")
    assert owner(driver, "3") == ""


def test_a_helpdesk_gives_tokens_to_others_but_not_to_itself_or_operators(driver: Driver) -> None:
    put(driver, "1")
    for user in ("helena", "operator"):
        refused = driver.run(AssignToken("1", user), client=HELPDESK)
        assert answer(refused) == (Code.PERMISSION_DENIED, "user_id")
    assert driver.run(AssignToken("1", "anna"), client=HELPDESK).code is Code.OK
    assert driver.run(UnassignToken("1"), client=HELPDESK).code is Code.OK
    assert driver.run(PutToken("", TokenType.TOTP, secret=OTHER, serial="2"), client=HELPDESK).code is (
        Code.PERMISSION_DENIED
    )


def test_a_deleted_users_numbered_token_stays_and_others_go(driver: Driver) -> None:
    put(driver, "1", "anna")
    driver.add_totp("anna", OTHER)
    driver.run(DeleteUser("anna"))
    assert owner(driver, "1") == ""
    assert driver.state.count(TOKENS) == 1
    assert list(find_violations(reloaded(driver.state))) == []


def test_a_deleted_token_frees_its_number(driver: Driver) -> None:
    token_id = put(driver, "1").token_id
    assert driver.run(DeleteToken(token_id)).code is Code.OK
    assert owner(driver, "1") is None
    assert kinds(put(driver, "1", secret=OTHER)) == ["token_added"]


def test_all_unassigned_tokens_are_listed_in_pages(driver: Driver) -> None:
    for number in range(7):
        put(driver, f"n{number}", "anna" if number == 3 else "", OTHER + bytes([number]))
    found: list[str] = []
    after: str | None = ""
    while after is not None:
        tokens, after = list_unassigned_tokens(driver.state, after, 2)
        found += [token.serial for token in tokens]
    assert found == ["n0", "n1", "n2", "n4", "n5", "n6"]


def test_whoever_had_a_token_is_known(driver: Driver) -> None:
    def had_token(user: str) -> bool:
        view = get_user(driver.state, user, driver.now_ms)
        assert view is not None
        return view.had_token

    pending = driver.add_hotp("anna", pending=True)
    assert not had_token("anna")
    driver.run(DeleteToken(pending))
    assert not had_token("anna")
    put(driver, "1", "anna", b"o" * 20)
    assert had_token("anna")
    driver.run(UnassignToken("1"))
    assert had_token("anna")


def test_nodes_of_the_first_release_write_the_same_records() -> None:
    """While the cluster's command version is 5, deleting a token leaves no field that they don't know."""
    driver = Driver(new_state(command_version=5))
    driver.add_user("anna")
    before = driver.state.read(USERS, b"anna")
    driver.run(DeleteToken(driver.add_hotp("anna")))
    assert driver.state.read(USERS, b"anna") == before


def test_a_number_without_its_token_is_damage(driver: Driver) -> None:
    token_id = put(driver, "1").token_id
    records = [each for each in driver.state.records() if each[1] != token_id.encode()]
    with pytest.raises(DamagedState, match="serial number"):
        State.load(driver.state.position, records)


def test_a_repeated_request_has_its_first_answer(driver: Driver) -> None:
    put(driver, "1")
    packed = pack(AssignToken("1", "anna"), request_id="r", client=OPERATOR)
    first, second = driver.raw(pack_group([packed, packed]))[0]
    assert (first.code, first.token_id) == (second.code, second.token_id)
    tokens = list_tokens(driver.state, "anna")
    assert tokens is not None
    assert [token.serial for token in tokens] == ["1"]
