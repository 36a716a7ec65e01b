"""What an exposed session and an unreviewed API key may do, and what the rise to command version 12 changes."""

import msgspec
import pytest

from cluster.node.consensus.versions import find_due_version_rise
from cluster.state.break_in import callers
from cluster.state.break_in.commands import ChangeBreakIn, Step
from cluster.state.core.context import Context
from cluster.state.core.records import Role
from cluster.state.core.results import Decision, Refused
from cluster.state.handlers import CURRENT
from cluster.state.members.commands import ReportMember
from cluster.state.members.key_rotation import list_members_behind, rotation
from cluster.state.sessions.commands import CloseSession, ShowLink
from cluster.state.staff.commands import OpenConsoleByCode
from cluster.state.users.commands import AddUser, BlockUser, DisableUser, EnableUser
from tests.state.api_keys import KEY, adding
from tests.support.state.accounts import CONSOLE, Accounts, person
from tests.support.state.site import NODE

STOPPING = {"DisableUser", "DisableToken", "BlockUser"}


def broken_into(version=12):
    site = Accounts(version, console_code_alone=1)
    site.ok(adding())
    site.user("olga", Role.OPERATOR)
    site.user("anna")
    site.ok(ChangeBreakIn(Step.RECORD))
    site.session = bytes.fromhex(site.ok(OpenConsoleByCode("olga", site.code("olga")), client=CONSOLE).value)
    return site


def allowed(site, client, is_offered, session=b""):
    """The names of the offered commands that pass the check."""
    context, names = Context(site.now_ms, None, "", client, "", b"", frozenset(), 12, session=session), set()
    for kind in (row.command for number, row in CURRENT.rows.items() if number and is_offered(row.command)):
        values = {each.name: "" for each in msgspec.structs.fields(kind) if each.required}
        command = kind(**values | ({"session": site.session} if "session" in kind.__struct_fields__ else {}))
        try:
            callers.check(site.state, site.state.begin_draft(), command, context)
        except Refused:
            continue
        names.add(kind.__name__)
    return names


def test_every_command_that_is_not_listed_is_refused():
    site = broken_into()
    for session in (b"", site.session, b"closed in the meantime"):
        assert allowed(site, "person/olga", lambda it: it.ACCESS.console, session) == {*STOPPING, "ReadGroups"}
    signing_in = {
        row.command.__name__ for row in CURRENT.rows.values() if Role.FRONTEND in row.roles and row.command.ACCESS.key
    }
    assert allowed(site, "key/script", lambda it: it.ACCESS.key) == STOPPING | signing_in
    assert allowed(site, "client/portal", lambda it: "session" in it.__struct_fields__) == {
        *("CountPassword", "CountAccountPassword", "ConfirmByPin", "MailConfirmation", "ConfirmByMail"),
        *("UseSession", "CloseSession", "ForgetOwnBrowser", "ReportSignIn"),
    }


@pytest.mark.parametrize(("client", "refusal"), [(KEY, "review_pending"), (person("olga"), "proof_exposed")])
def test_they_stop_users_but_let_nobody_back_in(client, refusal):
    site = broken_into()
    assert site.verify("anna", site.code("anna"), client=KEY).decision is Decision.ACCEPT
    commands = DisableUser("anna"), BlockUser("anna", 3600, "x"), EnableUser("anna"), BlockUser("anna", 60, "x")
    assert [site.run(each, client=client).field for each in commands] == ["", "", refusal, refusal]
    site.ok(CloseSession(site.session), client=CONSOLE)


def test_the_rise_replaces_the_data_keys_once_and_cleans_nothing():
    site = broken_into(11)
    site.ok(AddUser("new"), client=person("olga"))
    site.ok(ShowLink("new"))
    site.ok(ReportMember(15, "test"), client=NODE)
    before, rise = {*site.state.records()}, find_due_version_rise(site.state)
    for _ in range(2):
        site.ok(rise, client=NODE)
        assert (rotation(site.state).number, len(list_members_behind(site.state))) == (1, 1)
    changed = {table for table, _, _ in before ^ {*site.state.records()} if "request" not in table}
    assert changed == {"identity", "key_rotations", "settings"}
    assert site.run(AddUser("next"), client=person("olga")).field == "proof_exposed"
