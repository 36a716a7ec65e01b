"""Permanent IDs and bound accounts: neither passes to another user with the name."""

import pytest

from cluster.state.clients.commands import AcquireLease
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Reason
from cluster.state.invariants import find_violations
from cluster.state.users.commands import BindAccount, DeleteUser, Presence, PutUser, ReleaseAccount
from cluster.state.users.identities import SIGNED_IN_WITHIN_MS, permanent_id, user_of
from cluster.state.users.records import PERMANENT_IDS
from tests.support.state.fixtures import CLUSTER_ID, FRONTEND, OPERATOR, Driver, hotp, new_state, reloaded

RADIUS = f"watchword://{CLUSTER_ID}/client/radius"
DIRECTORY = f"watchword://{CLUSTER_ID}/client/directory"
ROLES = {OPERATOR: [Role.OPERATOR], FRONTEND: [Role.FRONTEND], RADIUS: [Role.FRONTEND], DIRECTORY: [Role.CONNECTOR]}
FIRST, SECOND = "entra:tenant/first", "entra:tenant/second"


class Site(Driver):
    """anna and ben, whom a directory has added in the same millisecond."""

    def __init__(self, command_version: int = 7) -> None:
        super().__init__(new_state(roles=ROLES, command_version=command_version))
        assert self.run(AcquireLease("directory", 3_600_000), client=DIRECTORY).code is Code.OK
        for name in ("anna", "ben"):
            self.put(name, source_id=name)

    def put(self, name: str, source_id: str, former: str = "") -> None:
        command = PutUser(name, Presence.ANY, (), "directory", 1, source_id, former_user_id=former)
        assert self.run(command, client=DIRECTORY).code is Code.OK

    def sign_in(self, name: str, client: str = FRONTEND) -> None:
        self.add_hotp(name)
        assert self.verify(name, hotp(0), client=client).reason is Reason.ACCEPTED

    def bind(self, name: str, account: str, client: str = FRONTEND) -> bool:
        result = self.run(BindAccount(name, account), client=client)
        assert list(find_violations(self.state)) == []
        return result.code is Code.OK

    def user_of(self, account: str, named: str) -> str:
        assert list(find_violations(self.state)) == []
        return user_of(reloaded(self.state), account, named, "client/frontend")


@pytest.fixture
def site() -> Site:
    return Site()


def test_a_permanent_id_follows_the_user_and_not_the_name(site: Site) -> None:
    anna, ben = (permanent_id(site.state, name) for name in ("anna", "ben"))
    assert anna != ben
    site.put("anna.b", "anna", former="anna")
    site.put("anna", "ben", former="ben")
    assert permanent_id(site.state, "anna.b") == anna, "a rename changed the ID"
    assert permanent_id(reloaded(site.state), "anna") == ben
    site.pass_time(1)
    site.run(DeleteUser("anna"))
    assert permanent_id(site.state, "anna") not in {anna, ben}
    site.add_user("anna")
    assert permanent_id(site.state, "anna") not in {anna, ben}


def test_a_rename_stores_nothing_new_while_older_nodes_apply_the_log() -> None:
    site = Site(command_version=6)
    site.put("anna.b", "anna", former="anna")
    assert site.state.count(PERMANENT_IDS) == 0


def test_an_account_and_a_user_are_bound_to_each_other_only(site: Site) -> None:
    site.sign_in("anna")
    site.sign_in("ben")
    assert site.user_of(FIRST, "anna") == site.user_of(SECOND, "anna") == "anna"
    assert [event.kind for event in site.run(BindAccount("anna", FIRST), client=FRONTEND).events] == ["account_bound"]
    assert site.bind("anna", FIRST)
    assert not site.bind("anna", SECOND), "a user got a second account"
    assert not site.bind("ben", FIRST)
    assert [site.user_of(SECOND, "anna"), site.user_of(FIRST, "ben"), site.user_of(FIRST, "")] == ["", "anna", "anna"]


def test_only_the_client_that_has_just_seen_the_user_binds(site: Site) -> None:
    site.sign_in("anna")
    site.fail("ben", 1)
    assert not site.bind("ben", FIRST), "bound without a sign-in"
    assert not site.bind("nobody", FIRST)
    assert not site.bind("anna", FIRST, client=RADIUS)
    site.now_ms += SIGNED_IN_WITHIN_MS + 1
    assert not site.bind("anna", FIRST)


def test_another_clients_binding_never_replaces_the_user(site: Site) -> None:
    site.sign_in("ben", client=RADIUS)
    assert site.bind("ben", FIRST, client=RADIUS)
    assert site.user_of(FIRST, "anna") == "", "ben's factor counts for anna's account"
    assert site.user_of(FIRST, "ben") == "ben"


def test_a_binding_follows_a_rename_and_ends_with_the_user_or_a_release(site: Site) -> None:
    for name, account in (("anna", FIRST), ("ben", SECOND)):
        site.sign_in(name)
        assert site.bind(name, account)
    site.put("anna.b", "anna", former="anna")
    assert site.user_of(FIRST, "anna") == "anna.b"
    assert site.run(ReleaseAccount("anna.b"), client=FRONTEND).code is Code.PERMISSION_DENIED
    assert [event.kind for event in site.run(ReleaseAccount("anna.b")).events] == ["account_released"]
    assert site.run(ReleaseAccount("anna")).code is Code.NOT_FOUND
    site.run(DeleteUser("ben"))
    assert [site.user_of(FIRST, "carl"), site.user_of(SECOND, "anna.b")] == ["carl", "anna.b"]
