"""A cluster's state with a directory's connector: what it and an operator say of one person."""

import msgspec

from cluster.state.clients.commands import AcquireLease
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Result
from cluster.state.settings.records import Settings
from cluster.state.sign_in.records import PinHash
from cluster.state.users import reads as user_reads
from cluster.state.users.commands import InitialPin, Presence, PutUser
from cluster.state.users.reads import UserView, get_user
from cluster.state.users.records import UserDetails
from tests.support.state.fixtures import CLUSTER_ID, FRONTEND, OPERATOR, Driver, new_state

DIRECTORY = f"watchword://{CLUSTER_ID}/client/directory"
PHONE, OTHER_PHONE = "+493012345678", "+493087654321x12"
PIN = InitialPin("274915", PinHash(b"salt of 16 bytes", bytes(32), 8, 1, 1))


def driver_of(settings: Settings | None = None) -> Driver:
    return Driver(
        new_state(settings, {OPERATOR: [Role.OPERATOR], DIRECTORY: [Role.CONNECTOR], FRONTEND: [Role.FRONTEND]})
    )


def directory_driver() -> Driver:
    """The directory's connector holds epoch 1 of two leases."""
    driver = driver_of()
    for name in ("directory", "mail"):
        assert driver.run(AcquireLease(name, 3_600_000), client=DIRECTORY).code is Code.OK
    return driver


def put(
    driver: Driver, user: str = "anna", presence: Presence = Presence.ANY, *, welcome: bool = False, **values: str
) -> Result:
    """As an operator."""
    generated = msgspec.msgpack.encode(PIN)
    return driver.run(PutUser(user, presence, tuple(sorted(values.items())), welcome=welcome), generated=generated)


def sync(driver: Driver, user: str = "anna", presence: Presence = Presence.ANY, **values: str) -> Result:
    """As the directory's connector."""
    command = PutUser(user, presence, tuple(sorted(values.items())), "directory", 1, f"id-{user}")
    return driver.run(command, client=DIRECTORY)


def person(driver: Driver, user: str = "anna") -> UserDetails:
    return user_reads.get_details(driver.state, user)


def user(driver: Driver, name: str = "anna") -> UserView:
    found = get_user(driver.state, name, driver.now_ms)
    assert found is not None
    return found
