"""Whatever differs between a replaced cluster and its successor is listed, unless it is declared irrelevant."""

import pytest
from msgspec.structs import replace

from cluster.state.apply import State
from cluster.state.clients.commands import RevokeClient
from cluster.state.core.fates import Listed
from cluster.state.core.store import TABLES
from cluster.state.restored_state import Options
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in.commands import IssueBypass, IssueRecoveryCodes
from cluster.state.tokens.records import TOKENS
from cluster.state.users.commands import (
    AddUser,
    DeleteUser,
    DisableUser,
    ForgetUser,
    PutUser,
    SetGroupMethods,
    SetLocal,
)
from cluster.state.users.records import Method
from tests.support.state.accounts import Accounts
from tests.support.state.fixtures import FRONTEND
from tests.support.state.phones import PHONE
from tests.support.state.restored import restore
from tools.restore.differences import list_undone


class Sides:
    def __init__(self, *, failover):
        self.old = old = Accounts(deleted_users_days=30, keep_deleted_tokens=1)
        self.token_id = old.user("anna", mail="wrong@example.org", phone=PHONE, allowed="2")
        old.set_pin("anna")
        old.user("gone")
        for name in ("anna", "gone"):
            old.ok(IssueRecoveryCodes(name), generated=old.draw(176))
        old.ok(IssueBypass("anna", 600, "ticket"), generated=old.draw(32))
        for command in (
            SetLocal("anna", local=True),
            SetGroupMethods("sales", (Method.PHONE_CALL,)),
            DeleteUser("gone"),
        ):
            old.ok(command)
        self.parted_ms = old.state.position.stamp_ms
        old.pass_time(1)
        self.new = restore(old.state, old.now_ms, Options(failover=failover)).driver

    def listed(self):
        return [each.text for each in list_undone(self.old.state, self.new.state, None, self.parted_ms)]


@pytest.fixture(params=[True, False], ids=["failover", "restore"])
def sides(request):
    return Sides(failover=request.param)


def test_sign_ins_and_the_new_clusters_own_additions_are_not_listed(sides):
    old = sides.old
    assert old.by_code("anna", "192.0.2.1")
    old.begin("anna", FRONTEND)
    old.fail("anna", 6)
    sides.new.run(PutUser("newcomer", values=(("group", "sales"),)))
    sides.new.add_totp("anna")
    assert sides.listed() == []


@pytest.mark.parametrize(
    ("change", "text"),
    [
        (
            PutUser("anna", values=(("mail", "a@example.org"), ("group", "x"))),
            "details of anna: different on the old side (mail, group)",
        ),
        (SetSettings((("lockout_failures", 3),)), "setting lockout_failures: 3 on the old side, 5 now"),
        (SetLocal("anna", local=False), "local mark of anna: not on the old side"),
        (SetGroupMethods("sales", ()), "group methods sales: not on the old side"),
        (AddUser("ben"), "user ben: only on the old side"),
        (DisableUser("anna"), "user anna: different on the old side (enabled)"),
        (RevokeClient("frontend"), "certificate frontend: different on the old side (revoked_ms)"),
    ],
)
def test_each_change_is_listed_once(sides, change, text):
    sides.old.ok(change)
    assert sides.listed() == [text], "not listed"


def test_a_reset_pin_and_an_erased_user_are_listed(sides):
    sides.old.set_pin("anna")
    sides.old.ok(ForgetUser("gone"))
    assert {"PIN of anna", "restorable user gone"} <= {each.partition(":")[0] for each in sides.listed()}


def test_a_field_counts_without_being_named_and_its_value_is_not_shown(sides):
    state = sides.old.state
    changed = TOKENS.encode(replace(state.read(TOKENS, sides.token_id.encode()), secret=b"s" * 20, phishable=True))
    records = [(table, key, changed if table == TOKENS.name else packed) for table, key, packed in state.records()]
    sides.old.state = State.load(state.position, records)
    assert sides.listed() == [f"device {sides.token_id} of anna: different on the old side (secret, phishable)"]


def test_the_ignored_fields_exist():
    for name, table in TABLES.items():
        if isinstance(table.differences, Listed) and table.differences.ignored:
            assert set(table.differences.ignored) <= set(table.decode.__self__.type.__struct_fields__), name
