"""Names of deleted users: how long they are kept, and how one is erased earlier."""

import pytest

from cluster.state.core.results import Code
from cluster.state.core.store import TABLES
from cluster.state.settings.commands import SetSettings
from cluster.state.users.commands import AddUser, DeleteUser, ForgetUser, Presence
from cluster.state.users.former_users import DAY_MS, is_named
from cluster.state.users.records import FORMER_USERS, FormerUser
from tests.support.state.directory import Directory
from tests.support.state.fixtures import START_MS, Driver, new_state, reloaded, settings_with

BY_OPERATOR = FormerUser(START_MS, "client/operator")


@pytest.fixture
def driver() -> Driver:
    made = Driver(new_state(settings_with(deleted_users_days=0)))
    made.add_user("anna")
    made.add_totp("anna")
    made.run(DeleteUser("anna"))
    return made


def names(driver: Driver) -> list[bytes]:
    return list(driver.state.keys(FORMER_USERS))


def pass_days(driver: Driver, days: int) -> None:
    driver.now_ms += days * DAY_MS
    driver.entry()


def test_nothing_but_the_name_is_kept(driver: Driver) -> None:
    assert driver.state.read(FORMER_USERS, b"anna") == BY_OPERATOR
    assert is_named(driver.state, b"anna")
    others = [name for name, table in TABLES.items() if b"anna" in driver.state.keys(table)]
    assert others == [FORMER_USERS.name, "former_accounts"], "the second keeps only restrictions"
    assert names(Driver(reloaded(driver.state))) == [b"anna"]


def test_a_name_goes_after_the_time_that_the_setting_says(driver: Driver) -> None:
    pass_days(driver, 399)
    assert names(driver) == [b"anna"]
    pass_days(driver, 1)
    assert names(driver) == []


def test_a_shorter_time_counts_for_names_that_are_kept_already(driver: Driver) -> None:
    pass_days(driver, 31)
    driver.run(SetSettings((("former_names_days", 30),)))
    pass_days(driver, 1)
    assert names(driver) == []


def test_an_operator_erases_a_name_once(driver: Driver) -> None:
    done = driver.run(ForgetUser("anna"))
    assert [(event.kind, event.user_id) for event in done.events] == [("user_forgotten", "anna")]
    assert not is_named(driver.state, b"anna")
    assert driver.run(ForgetUser("anna")).code is Code.NOT_FOUND


def test_a_present_user_is_not_forgotten(driver: Driver) -> None:
    driver.run(AddUser("ben"))
    assert driver.run(ForgetUser("ben")).code is Code.NOT_FOUND


def test_no_name_is_kept_if_nobody_wants_it_or_some_nodes_are_older() -> None:
    for driver in (Driver(), Driver(new_state(command_version=5))):
        if driver.state.identity.command_version > 5:
            driver.run(SetSettings((("former_names_days", 0),)))
        driver.add_user("anna")
        driver.run(DeleteUser("anna"))
        assert names(driver) == []


def test_who_left_the_directory_is_named_after_the_removal() -> None:
    directory = Directory()
    directory.put(Presence.LEFT)
    directory.put(Presence.REMOVED)
    former = directory.state.read(FORMER_USERS, b"anna")
    assert former is not None
    assert former.by == "client/connector"
