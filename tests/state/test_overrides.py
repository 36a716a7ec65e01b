"""Changes of a managed user by an operator, and how long they last."""

import pytest

from cluster.state.users.commands import AddUser, DisableUser, EnableUser, Presence, PutUser
from tests.state.synchronised import OTHER_PHONE, PHONE, directory_driver, person, put, sync, user
from tests.support.state.fixtures import Driver


@pytest.fixture
def driver() -> Driver:
    return directory_driver()


def test_an_override_stays_until_it_is_given_back(driver: Driver) -> None:
    sync(driver, phone=PHONE, group="staff")
    put(driver, phone=OTHER_PHONE)
    driver.run(DisableUser("anna"))
    assert person(driver).overrides == ("enabled", "phone")
    sync(driver, phone=PHONE, group="sales", enabled="1")
    assert (person(driver).phone, person(driver).group, user(driver).enabled) == (OTHER_PHONE, "sales", False)
    driver.run(PutUser("anna", follow_source=True))
    sync(driver, phone=PHONE, enabled="1")
    assert (person(driver).phone, user(driver).enabled) == (PHONE, True)


def test_repeating_the_directorys_value_is_no_override(driver: Driver) -> None:
    """So people can be exported and imported again, and are still disabled when they leave the directory."""
    sync(driver, phone=PHONE)
    assert not put(driver, phone=PHONE, enabled="1").events
    assert person(driver).overrides == ()
    sync(driver, presence=Presence.LEFT)
    assert not user(driver).enabled


@pytest.mark.parametrize("by", ["command", "person"])
def test_enabling_a_user_again_ends_the_override(driver: Driver, by: str) -> None:
    """Otherwise a person who was disabled here once would stay enabled after leaving the directory."""

    def enable() -> None:
        if by == "command":
            driver.run(EnableUser("anna"))
        else:
            put(driver, enabled="1")

    sync(driver, phone=PHONE, enabled="1")
    driver.run(DisableUser("anna"))
    sync(driver, enabled="1")
    assert not user(driver).enabled, "an operator said so"
    enable()
    assert (user(driver).enabled, person(driver).overrides) == (True, ())
    enable()
    assert person(driver).overrides == (), "it is so already"
    sync(driver, presence=Presence.LEFT)
    assert not user(driver).enabled
    enable()
    assert (user(driver).enabled, person(driver).overrides) == (True, ("enabled",)), "against the directory's word"
    enable()
    sync(driver, presence=Presence.LEFT)
    assert user(driver).enabled


def test_a_disabled_user_stays_disabled_when_a_directory_finds_the_name(driver: Driver) -> None:
    """Otherwise a person who can add directory entries could enable a user here, with the user's tokens."""
    driver.run(AddUser("anna"))
    driver.run(DisableUser("anna"))
    for _ in range(2):
        sync(driver, phone=PHONE, enabled="1")
        assert (user(driver).enabled, person(driver).source) == (False, "directory")
    driver.run(EnableUser("anna"))
    assert (user(driver).enabled, person(driver).overrides) == (True, ())


@pytest.mark.parametrize("departure", [{"presence": Presence.LEFT}, {"enabled": "0"}])
def test_a_user_who_was_enabled_ahead_of_the_directory_can_leave_again(driver: Driver, departure: dict) -> None:
    sync(driver, enabled="1")
    put(driver, phone=OTHER_PHONE)
    sync(driver, **departure)
    driver.run(EnableUser("anna"))
    sync(driver, **departure)
    assert user(driver).enabled, "the directory still disagrees"
    sync(driver, enabled="1")
    sync(driver, **departure)
    assert (user(driver).enabled, person(driver).overrides) == (False, ("phone",))
