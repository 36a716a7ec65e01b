"""A recovery keeps the later revocations of the users that a program owns, whether it or an operator has made them."""

import json

import pytest
from msgspec import msgpack

from cluster.node.storage.replay import Until
from cluster.state.clients.commands import AddProgramClient
from cluster.state.core.records import Role
from cluster.state.invariants import find_violations
from cluster.state.owned.commands import AddOwnedApp, ConfirmOwnedApp, EraseOwnedUser
from cluster.state.sign_in.working_factors import has_enrolled
from cluster.state.site import revisions
from cluster.state.site.commands import ActivateSite
from cluster.state.site.records import FactsWithOwners, Program
from cluster.state.tokens.commands import DeleteToken, ReportLost, add_token_random_bytes
from cluster.state.tokens.records import DELETED_TOKENS, REVOKED_SECRETS, TOKENS, TokenType
from cluster.state.users.blocks import is_blocked
from cluster.state.users.commands import AddUser, BlockUser, DeleteUser, DisableUser
from cluster.state.users.records import DELETED_USERS, FORMER_USERS, USERS
from factors.otp import code_at
from tests.recovery.aging_site import DAY
from tests.recovery.revoking_site import OPERATOR, YEAR_S, RevokingSite
from tools.output import Output
from tools.restore import later_histories
from tools.restore.offsite_fetcher import RecoveryTarget
from tools.restore.preparation import Purpose, prepare
from tools.restore.request import RestoreRequest

KEEP = "--keep-revocations"
SHOP = "client/shop"
NAMES = ("Erased", "erased", "Again", "Deleted", "Disabled", "Blocked", "Lost", "Replaced")


def owned(name):
    return f"APP:shop:{name}"


class SiteWithShop(RevokingSite):
    def open_shop(self):
        file = f'[backups]\ndirectory = "{self.share}"\n[applications.shop]\nkind = "program"\nown_users = true\n'
        needs = {"roles": {}, "secrets": {}, "uses": {}, "application_keys": {}}
        parts = map(self.upload, (file.encode(), json.dumps(needs).encode()))
        facts = FactsWithOwners(programs={"shop": Program(password_checked=True)}, users_max={"shop": 100})
        self.commit(ActivateSite(revisions.head_of(self.state).revision, *parts), OPERATOR, msgpack.encode(facts))
        lifetime_ms = 1000 * YEAR_S
        self.commit(
            AddProgramClient("shop", (Role.PROGRAM,), bytes(32), lifetime_ms, self.now_ms + lifetime_ms, "shop")
        )
        self.apps = {name: self.sign_up(name) for name in NAMES}

    def sign_up(self, name):
        self.commit(AddUser(owned(name)), SHOP)
        app = AddOwnedApp(owned(name), TokenType.TOTP, pending=True)
        token_id = self.commit(app, SHOP, self.chance.randbytes(add_token_random_bytes(app.algorithm))).value
        otp = self.state.read(TOKENS, token_id.encode()).otp
        self.commit(ConfirmOwnedApp(token_id, code_at(otp, self.now_ms // 30_000)), SHOP)
        return token_id

    def revoke(self):
        self.commit(EraseOwnedUser(owned("Erased")), SHOP)
        self.commit(EraseOwnedUser(owned("Again")), SHOP)
        self.sign_up("Again")
        self.commit(DeleteToken(self.apps["Replaced"]), SHOP)
        self.commit(DeleteUser(owned("Deleted")))
        self.commit(DisableUser(owned("Disabled")))
        self.commit(BlockUser(owned("Blocked"), YEAR_S, "fraud"))
        self.commit(ReportLost(owned("Lost")))

    def list_admitted(self):
        """The users whose first app would sign them in."""
        keys = {name: owned(name).encode() for name in NAMES if self.state.read(TOKENS, self.apps[name].encode())}
        enabled = (name for name, key in keys.items() if self.state.read(USERS, key).enabled)
        return {name for name in enabled if not is_blocked(self.state, keys[name], self.now_ms)}

    def list_traces(self, name):
        key = owned(name).encode()
        return [*self.state.find(DELETED_USERS, key), *filter(None, [self.state.read(FORMER_USERS, key)])]


@pytest.fixture
def site(tmp_path, monkeypatch, capsys):
    site = SiteWithShop(tmp_path, monkeypatch, capsys)
    site.open_shop()
    site.mark()
    return site


@pytest.mark.parametrize("how", ["entries", "backup"])
def test_the_revocations_stay_and_an_erased_user_leaves_nothing(site, monkeypatch, how):
    site.revoke()
    assert site.list_admitted() == {"erased"}

    if how == "backup":
        monkeypatch.setattr(later_histories, "REPLAYED_ENTRIES_MAX", 0)
        site.work(20)
        site.wait(DAY)
        site.take_new_machine()
        site.restore(site.point_file, "--only-this-source", KEEP)
    else:
        kept = {(row["caller"], row["kind"], row["subject"]) for row in site.go_back(KEEP)["kept_revocations"]}
        assert {("shop", "user_forgotten", owned("Erased")), ("op", "user_deleted", owned("Deleted"))} <= kept

    assert site.list_admitted() == {"erased"}
    assert [bool(site.list_traces(name)) for name in ("Erased", "Again", "Deleted")] == [False, False, True]
    assert all(has_enrolled(site.state, owned(name).encode()) for name in ("Lost", "Replaced"))
    assert (site.state.count(DELETED_TOKENS), site.state.count(REVOKED_SECRETS)) == (0, 0)
    assert not list(find_violations(site.state))


@pytest.mark.parametrize(
    ("caller", "returning"),
    [
        ("shop", {"Erased", "Again"}),
        ("shop:token_deleted", {"Replaced"}),
        ("shop:all", {"Erased", "Again", "Replaced"}),
        ("op", {"Deleted", "Disabled", "Blocked"}),
        ("op:phone_lost", {"Lost"}),
        ("all", set(NAMES)),
    ],
)
def test_undoing_one_caller_keeps_the_revocations_of_the_other(site, caller, returning):
    site.revoke()

    site.go_back("--undo-revocations-by", caller)

    assert site.list_admitted() == {"erased", *returning}


@pytest.mark.parametrize(("caller", "has_traces"), [("shop", True), ("op", False)])
def test_a_user_whom_both_have_deleted_stays_out(site, caller, has_traces):
    site.commit(DeleteUser(owned("Deleted")))
    site.commit(EraseOwnedUser(owned("Deleted")), SHOP)

    site.go_back("--undo-revocations-by", caller)

    assert not site.has_user(owned("Deleted")), "revocations: the user is back"
    assert bool(site.list_traces("Deleted")) == has_traces, "revocations: the erasure is not the program's"


def test_after_a_break_in_each_name_space_has_its_own_limit(site):
    employees = [f"employee-{number}" for number in range(7)]
    for name in employees:
        site.commit(AddUser(name))
    site.mark()
    for name in employees:
        site.commit(DisableUser(name))
    for name in NAMES[:4]:
        site.commit(EraseOwnedUser(owned(name)), SHOP)
    site.work()
    request = RestoreRequest(site.share, site.kits[0][1], RecoveryTarget(Until(site.point)), is_after_break_in=True)

    choice = prepare(request, Purpose.RESTORE, Output(as_json=True), site.now_ms).choice

    restricted = {each.user for each in choice.kept}
    assert restricted == {*employees, *map(owned, NAMES[:4])}, "revocations: the limit is shared"
