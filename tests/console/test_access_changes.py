"""What a console session may change without a passkey, and whose sign-ins a helpdesk with a scope sees."""

from collections.abc import Awaitable
from typing import Any

import pytest

from cluster.node.events.trail import Trail
from cluster.services import roles
from cluster.state.core.commands import Passkey
from cluster.state.core.records import Role
from cluster.state.handlers import CURRENT
from cluster.state.settings.declarations import DECLARATIONS, NEEDING, Group, Needs
from cluster.state.staff.records import PROOF_MS
from tests.console.trail import rows_of, sheet_of, trail
from tests.support.console.desk import Desk, desk, text_of
from tests.support.portal.visitor import title
from tests.support.rules.directory import Connector
from tests.support.rules.organization import WRONG
from watchword import errors
from watchword.internal_client import InternalClient
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import console_pb2 as console
from watchword.v1 import people_pb2 as people
from watchword.v1.first_factor_pb2 import RefusedSignIn
from watchword.v1.settings_pb2 import Settings

__all__ = ["desk", "trail"]

RULES = """[[rules]]
name = "Kiosks"
groups = ["kiosks"]
action = "skip"

[[rules]]
name = "Displays"
users = ["display"]
action = "skip"
"""


async def by_code(desk: Desk, name: str, role: Any = administration.ROLE_OPERATOR, *scope: str) -> InternalClient:
    """A session that a code has opened. The desk's browser gets another one."""
    await desk.operator.set_settings(Settings(console_code_alone=True))
    await desk.operator.set_user_role(name, role, scope=scope)
    await desk.post("/sign-out")
    assert title(await desk.post("/sign-in", user=name, code=desk.cluster.code(name))) == "Dashboard"
    client = desk.cluster.role("console")
    return client.with_session((await client.sign_in_staff(name, passcode=desk.cluster.code(name))).session)


@pytest.fixture
async def phished(desk: Desk) -> InternalClient:
    """Olga's session without a passkey."""
    await desk.operator.add_token("olga", administration.TOKEN_TYPE_TOTP, secret=desk.cluster._secret("olga"))
    return await by_code(desk, "olga")


async def with_passkey(desk: Desk) -> InternalClient:
    client = desk.cluster.role("console")
    opened = await client.sign_in_staff(passkey=await desk.cluster.signed(desk.passkey, "console"))
    return client.with_session(opened.session)


async def reason_of(call: Awaitable[Any]) -> str:
    try:
        answer = await call
    except errors.WatchwordError as error:
        return error.reason
    return answer[0].reason if isinstance(answer, list) and answer[0] else "ok"


def put(client: InternalClient, name: str, **person: Any) -> Awaitable[Any]:
    return client.put_people([people.PersonChange(user_id=name, person=people.Person(**person))])


async def test_a_code_changes_nothing_that_grants_access(desk: Desk, phished: InternalClient) -> None:
    await desk.cluster.apply(RULES)
    await (await Connector.of(desk.cluster)).store_groups({"lobby": ["kiosks"]}, ["kiosks"])
    await desk.cluster.apply_unchecked(
        RULES + '[[rules]]\nname = "Later"\nusers = ["later"]\n[[rules]]\nname = "New"\ngroups = ["x"]\n'
    )
    await desk.cluster.add("bert", group="contractors")
    changes = {
        "join": lambda client: client.set_membership("anna", "Kiosks", member=True),
        "join a group that no rule names": lambda client: client.set_membership("anna", "gateway", member=True),
        "leave": lambda client: client.set_membership("anna", "vpn", member=False),
        "set the field": lambda client: put(client, "anna", further_groups="Admins"),
        "import a member": lambda client: put(client, "new", group="kiosks"),
        "add a rule's user": lambda client: client.add_user("display"),
        "add a waiting rule's user": lambda client: put(client, "later"),
        "add a directory's member": lambda client: put(client, "lobby"),
        "delete a member": lambda client: client.delete_user("bert"),
        "allow calls": lambda client: client.set_group_methods("vpn", ["PHONE_CALL"]),
        "weaken the lockout": lambda client: client.set_settings(Settings(lockout_failures=100, issuer="Us")),
    }
    confirmed = await with_passkey(desk)  # the same operator's other session must not help
    for name, change in changes.items():
        assert await reason_of(change(phished)) == "PASSKEY_NEEDED", f"a code was enough to {name}"
        assert await reason_of(change(confirmed)) == "ok", name
    desk.cluster.node.now_ms += PROOF_MS + 1
    assert await reason_of(put(confirmed, "anna", group="x")) == "PASSKEY_NEEDED", "an old passkey was enough"


async def test_everyday_work_needs_no_passkey(desk: Desk, phished: InternalClient) -> None:
    await desk.cluster.apply(RULES)
    failures = (await phished.get_settings()).lockout_failures
    for call in (
        put(phished, "anna", display_name="Anna Berg", group="vpn"),
        put(phished, "new", mail="new@example.org"),
        phished.delete_user("new"),
        phished.disable_user("anna"),
        phished.set_settings(Settings(issuer="Us", lockout_failures=failures)),
    ):
        assert await reason_of(call) == "ok"


@pytest.mark.usefixtures("phished")
async def test_pages_say_beforehand_what_needs_a_passkey_and_lead_there_and_back(desk: Desk) -> None:
    paths = (
        "/people",
        "/person/change?user=anna",
        "/person/delete?user=anna",
        "/people/import",
        "/group/add",
        "/settings",
    )
    for path in paths:
        assert "you need a passkey" in text_of(page := await desk.get(path)), path
    assert 'name="lockout_failures"' not in page.text
    assert "/person/delete?" in (await desk.get("/person?user=anna")).text
    preview = text_of(await desk.upload(b"user,group\nbert,kiosks\ncarl,\n"))
    assert "Rows with errors: 1" in preview
    assert "changes a user’s groups or rules, which needs a passkey" in preview
    asked = await desk.post("/people/several", do="join", target="Sales", users="anna")
    assert title(await desk.send(asked, "/people/done")) == "Confirm your identity"
    assert title(await desk.send(await desk.get("/settings?group=lockout"), "/confirm")) == "Confirm your identity"
    page = await desk.post("/passkey", passkey=await desk.cluster.signed(desk.passkey, "console"))
    assert 'name="lockout_failures"' in page.text
    for path in paths:
        assert "you need a passkey" not in text_of(await desk.get(path)), path


def test_the_declarations_leave_no_gap() -> None:
    free = NEEDING[Needs.SESSION]
    assert not [name for name in free if DECLARATIONS[name].risk or DECLARATIONS[name].group is Group.LOCKOUT]
    # Commands that could change these fields, or the settings, must have their effect compared.
    for row in CURRENT.rows.values():
        if row.command.ACCESS.console and {"values", "group", "groups"} & set(row.command.__struct_fields__):
            assert row.command.ACCESS.passkey is not Passkey.NEVER, row.command.__name__


def test_every_query_of_a_helpdesk_was_examined_for_sign_ins() -> None:
    """If a new one returns anything about sign-ins, add it to `helpdesk_scope.limit`, and to the next test."""
    of_commands = {id(row.command.ACCESS) for row in CURRENT.rows.values()}
    queries = {
        method.rpartition("/")[2]
        for method, access in roles._METHODS.items()
        if access.console and Role.HELPDESK in access.roles and id(access) not in of_commands
    }
    limited = {"ListSignIns", "GetOverview", "ExplainPerson", "FindPeople", "GetUser", "ListTokens", "ListForwarded"}
    assert queries - limited == {
        *("SelectUsers", "ListUsers", "ListGroups", "GetSettings", "GetStatus", "ListMail", "GetConnector", "Await"),
        *("GetPhones", "GetRules", "ExplainRules", "ListApplications", "ListMachines", "CheckGroups"),
        "ListProblems",  # as GetOverview has them
    }


async def test_a_limited_helpdesk_sees_only_its_own_users_sign_ins(desk: Desk, trail: Trail) -> None:
    cluster, others = desk.cluster, ("bert", "boss", "gone", "nobody")
    for name, group in (("hans", ""), ("bert", "sales"), ("boss", "vpn; board"), ("gone", "vpn")):
        await cluster.add(name, group=group)
    await desk.operator.set_settings(Settings(protected_groups="local:board"))
    for name in ("anna", *others):
        origin = {"application": "wiki", "address": "192.0.2.7" if name == "anna" else "198.51.100.9"}
        await cluster.frontend.verify(name, cluster.code(name), **origin)
        await cluster.frontend.record_refusals([RefusedSignIn(cause="wrong_password", user_id=name, **origin)])
        for number in range(6 if name == "bert" else 1):
            await cluster.frontend.verify(name, WRONG[:-1] + str(number), **origin)
        if name in ("anna", "bert"):
            await cluster.frontend.report_fraud(name, **origin)
    await desk.operator.delete_user("gone")
    hans = await by_code(desk, "hans", administration.ROLE_HELPDESK, "local:vpn")

    for path in ("", "/sign-ins", "/sign-ins?address=198.51.0.0/16", "/people", *(f"/person?user={e}" for e in others)):
        assert "198.51.100.9" not in (await desk.get(path)).text, f"another user's sign-in is shown at {path}"
    rows = sheet_of(await desk.get("/sign-ins/table"))
    assert [row[1] for row in rows] == ["anna"] * 3, "another user's sign-in is shown in the export"
    assert len(rows_of(await desk.get("/sign-ins?user=anna@example.org"))) == 3
    assert "isn’t in a group that you manage" in text_of(await desk.get("/sign-ins?user=bert")), "it was not refused"
    assert "192.0.2.7" in (await desk.get("/person?user=anna")).text
    page = text_of(await desk.get("/person?user=bert"))
    assert ("Locked until" in page, "You see only the sign-ins" in page) == (True, True)
    assert "No sign-in problems" not in text_of(await desk.get("/person?user=boss"))

    overview, found = await hans.get_overview(since_ms=1), await hans.find_people(console.FindPeopleRequest())
    bert, explained = await hans.get_user("bert"), await hans.explain_person("bert")
    tokens = (*bert.tokens, *explained.tokens, *await hans.list_tokens("bert"))
    shown = "another user's sign-in is shown"
    assert not any((overview.hours, overview.HasField("period"))), shown
    assert ([each.user_id for each in overview.fraud_reports], overview.fraud_report_count) == (["anna"], 1), shown
    assert [each.user_id for each in found.people if each.signed_in_ms] == ["anna"], shown
    assert not any((bert.attempts, explained.attempts, *(each.last_used_ms for each in tokens))), shown
    assert "198.51.100.9" not in str(explained.SerializeToString()), shown
    first = await hans.list_sign_ins(console.ListSignInsRequest(page_size=2))
    rest = await hans.list_sign_ins(console.ListSignInsRequest(page_token=first.next_page_token))
    assert (len(first.sign_ins), len(rest.sign_ins)) == (2, 1)

    await by_code(desk, "hans", administration.ROLE_HELPDESK)
    assert "198.51.100.9" in (await desk.get("/sign-ins")).text, "a helpdesk without a scope sees all"
