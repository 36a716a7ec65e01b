"""A passkey's ID comes from its authenticator, so it may repeat the ID of a deleted one."""

import pytest

from cluster.state.app.commands import Activate, EnrollStoreApp, IssueActivation
from cluster.state.core.commands import VERSION
from cluster.state.core.results import Code
from cluster.state.invariants import find_violations
from cluster.state.members.commands import RaiseVersion, ReportMember
from cluster.state.tokens.commands import DeleteToken, EraseToken, RestoreToken
from cluster.state.tokens.records import TOKENS
from cluster.state.users.commands import BlockUser, DeleteUser, RestoreUser, UnblockUser
from cluster.state.users.records import RESTORABLE_TOKENS, USERS
from tests.state.grouped import NODE
from tests.support.state.accounts import DOMAIN, RELAY, Accounts
from tests.support.state.fixtures import reloaded

VERSION_WITH_STRAY_IDS = RestoreToken.SINCE


class Company(Accounts):
    """Anna has the passkey `token_id`."""

    def __init__(self, version=VERSION):
        super().__init__(version, deleted_users_days=30, keep_deleted_tokens=1, self_code_alone=1)
        self.user("anna")
        self.user("ben")
        self.annas_credential = self.credential()
        self.token_id = self.add_passkey(self.by_code("anna"), self.annas_credential).token_id

    def delete_passkey(self):
        self.ok(DeleteToken(self.token_id))
        return RestoreToken(self.token_id, self.state.position.stamp_ms, is_chosen_by_id=True)

    def repeat_id(self, user_id="ben"):
        return self.add_passkey(self.by_code(user_id), self.annas_credential + b" of another authenticator")

    def upgrade(self):
        self.ok(ReportMember(VERSION, "new"), client=NODE)
        self.ok(RaiseVersion(VERSION), client=NODE)

    def holders(self):
        """The users who list the passkey, each as often as they do."""
        users = ((key.decode(), self.state.read(USERS, key)) for key in self.state.keys(USERS))
        return [name for name, user in users for token_id in user.token_ids if token_id == self.token_id]

    def check_backup(self):
        assert list(find_violations(reloaded(self.state))) == []


@pytest.mark.parametrize("deleted", ["token", "user"])
def test_the_id_of_a_kept_passkey_is_not_registered_again(deleted):
    site = Company()
    site.ok(DeleteToken(site.token_id) if deleted == "token" else DeleteUser("anna"))
    assert site.repeat_id().code is Code.ALREADY_EXISTS, "a kept ID was given out again"
    as_app = site.run(Activate(site.activation("ben"), site.annas_credential, DOMAIN), client=RELAY)
    assert as_app.code is Code.ALREADY_EXISTS
    site.check_backup()


def test_a_repeated_activation_code_overwrites_no_device():
    site = Company()
    digest = site.draw(28)
    codes = []
    for user_id in ("anna", "ben"):
        site.ok(IssueActivation(user_id), generated=digest)
        codes.append(site.run(EnrollStoreApp(digest, user_id.encode()), client=RELAY, generated=b"key").code)
        site.ok(BlockUser(user_id, 60, "this ends the code"))
        site.ok(UnblockUser(user_id))
    assert codes == [Code.OK, Code.ALREADY_EXISTS], "a device was overwritten"


def test_a_state_with_both_records_opens_and_the_present_passkey_is_not_overwritten():
    site = Company(VERSION_WITH_STRAY_IDS)
    restore = site.delete_passkey()
    assert site.repeat_id().code is Code.OK
    site.check_backup()
    site.upgrade()
    site.check_backup()
    assert site.run(restore).field == "not_restorable", "a device was overwritten"

    site.ok(EraseToken(site.token_id))
    assert site.state.read(TOKENS, site.token_id.encode()) is None, "the present passkey has stayed"
    assert site.state.count(RESTORABLE_TOKENS) == 0


def test_a_restored_user_does_not_get_the_id_of_a_kept_passkey():
    site = Company(VERSION_WITH_STRAY_IDS)
    site.ok(DeleteUser("anna"))
    site.repeat_id()
    site.delete_passkey()
    site.upgrade()
    site.ok(RestoreUser("anna"))
    assert site.holders() == []


@pytest.mark.parametrize("repeater", ["anna", "ben"])
def test_an_overwritten_passkey_opens_and_is_repaired_alike_with_and_without_a_restart(repeater):
    repaired = []
    for restarts in (False, True):
        site = Company(VERSION_WITH_STRAY_IDS)
        restore = site.delete_passkey()
        site.repeat_id(repeater)
        site.ok(restore)
        site.check_backup()
        if restarts:
            site.state = reloaded(site.state)
        assert site.holders() == ["anna", repeater]
        site.upgrade()
        assert site.holders() == ["anna"]
        site.check_backup()
        repaired.append(list(site.state.records()))
    assert repaired[0] == repaired[1]


def test_a_user_who_was_deleted_with_a_stray_id_returns_without_it():
    site = Company(VERSION_WITH_STRAY_IDS)
    restore = site.delete_passkey()
    site.repeat_id()
    site.ok(restore)
    site.ok(DeleteUser("ben"))
    site.check_backup()
    site.upgrade()
    site.ok(RestoreUser("ben"))
    assert site.holders() == [], "another user's passkey was restored"
    site.check_backup()
