"""Owned users are users like any other for staff, and stay out of what concerns employees."""

import json
from itertools import product
from types import SimpleNamespace

import pytest

from cluster.node.events.lines import WITHHELD, lines_of, timestamp
from cluster.services.audit.event_source import EventRecord
from cluster.services.owned.listing import without_owners_changes
from cluster.services.problems import owners as problems
from cluster.state import invariants
from cluster.state.core.commands import VERSION
from cluster.state.core.context import Context
from cluster.state.core.event_kinds import causes_alert
from cluster.state.sign_in import spraying
from cluster.state.tokens.records import DELETED_TOKENS, REVOKED_SECRETS, USED_CODES
from cluster.state.users.owned_users import count_site_users
from cluster.state.users.records import DELETED_USERS, DELETIONS, FORMER_USERS, RESTORABLE_TOKENS
from tests.support.owned import ADD_OWNER, owned_records, restore, shop_of, table_of
from tests.support.rules.organization import organization
from tests.support.services.direct_node import CLIENT_ROLES
from tests.support.services.site import CSR, RecordingNode, leaf_of, reason
from tests.support.state.fixtures import reloaded
from watchword import TOKEN_TYPE_HOTP, TOKEN_TYPE_TOTP, AccessContext, errors
from watchword.v1 import console_pb2 as console
from watchword.v1.administration_pb2 import ROLE_OWNER, ROLE_PROGRAM, AddTokenRequest
from watchword.v1.people_pb2 import PersonChange
from watchword.v1.settings_pb2 import OATH_PIN_REQUIRED, Settings

ALICE = "APP:shop:Alice"


async def test_a_code_works_once_also_on_a_stream_and_where_pins_are_required(org, shop):
    await org.add("alice", group="Staff")
    await org.operator.set_settings(Settings(oath_pin=OATH_PIN_REQUIRED))
    alice = await shop.sign_up("alice")
    async with shop.client.stream() as stream:
        for verify in (shop.client.verify, stream.verify):
            code = shop.code(alice)
            assert not (await verify("Alice", code)).accepted, "names are case-sensitive"
            accepted = await verify("alice", code, request_id=code)
            assert (accepted.accepted, accepted.receipt, accepted.group) == (True, code, "")
            assert not (await verify("alice", code)).accepted
            assert await reason(verify("alice", code, without_password=True)) == "INVALID_FIELD"
    assert [*invariants.find_violations(reloaded(org.node.state))] == []


async def test_the_app_shows_the_application_and_the_label(shop):
    await shop.client.add_user("1001")
    added = await shop.client.add_token("1001", TOKEN_TYPE_TOTP, pending=True, label="ann@example.org")
    assert added.uri.startswith("otpauth://totp/shop:ann%40example.org?")
    assert (await shop.begin_app("1001")).app.name == "1001"


@pytest.mark.parametrize(
    "options",
    [{"pending": False}, {"secret": bytes(20)}, {"serial": "1"}, {"type": TOKEN_TYPE_HOTP}, {"revive": True}],
    ids=str,
)
async def test_an_owner_adds_only_pending_apps(shop, options):
    await shop.client.add_user("1001")
    adding = shop.client.add_token("1001", **{"type": TOKEN_TYPE_TOTP, "pending": True} | options)
    assert await reason(adding) == "INVALID_FIELD"


async def test_staff_find_and_unlock_a_user_whose_lockout_alerts_nobody(org, shop, capsys):
    alice = await shop.sign_up("Alice")
    for number in range(org.node.state.settings.lockout_failures):
        await shop.client.verify("Alice", f"{number:08}")
    assert not await shop.sign_in(alice)
    assert (await shop.client.get_user("Alice")).user.lockout.locked
    assert [each.kind for each in org.node.recorded if each.user_id and causes_alert(each.kind, "")] == []
    locked = await org.operator.find_people(console.FindPeopleRequest(states=[console.PERSON_STATE_LOCKED]))
    assert locked.total == 0

    (found,) = (await org.operator.find_people(console.FindPeopleRequest(text="APP:shop:A"))).people
    assert (found.user_id, list(found.states)) == (
        ALICE,
        [console.PERSON_STATE_LOCKED, console.PERSON_STATE_NEVER_SIGNED_IN],
    )
    assert await org.command("user", "list", "--application", "shop", "--locked") == 0
    assert ALICE in capsys.readouterr().out
    assert await org.command("user", "show", ALICE) == 0
    assert f"watchword user unlock {ALICE}" in capsys.readouterr().out
    await org.role("helpdesk").unlock_user(ALICE)
    assert await shop.sign_in(alice)
    assert await org.command("user", "disable", ALICE) == 0
    assert not await shop.sign_in(alice)


async def test_the_program_learns_nothing_about_staff(org, shop):
    await shop.sign_up("Alice")
    await org.operator.block_user(ALICE, reason="reported by the boss")
    await org.operator.issue_bypass(ALICE, "asked the boss")
    await shop.client.verify("Alice", "1")
    answer = str(await shop.client.get_user("Alice"))
    assert [word for word in ("boss", "operator", "APP:", "bypass", "attempts") if word in answer] == []


async def test_lists_reports_and_limits_count_only_employees(org, shop):
    for name in ("1st", "zoe"):
        await org.add(name, token=False)
    for number in range(30):
        await shop.client.add_user(str(number))
    employees = ["1st", "zoe"]
    assert [user.user_id for user in (await org.operator.list_users()).users] == employees
    for request in ({}, {"states": [console.PERSON_STATE_NO_FACTOR]}):
        found = await org.operator.find_people(console.FindPeopleRequest(**request))
        assert ([person.user_id for person in found.people], found.total) == (employees, 2)
    for kind in (console.REPORT_KIND_FACTORS, console.REPORT_KIND_WITHOUT_FACTOR):
        report = await org.operator.get_report(console.GetReportRequest(kind=kind))
        assert [row.cells[0] for row in report.rows] == employees
    assert (await org.operator.get_overview()).people == count_site_users(org.node.state) == 2


async def test_the_dashboard_counts_a_programs_sign_ins_only_if_it_is_asked_for_them(org, shop):
    assert await shop.sign_in(await shop.sign_up("alice"))
    await shop.client.verify("nobody", "000000")
    await org.add("anna")
    assert await org.verify("anna", "vpn") == "ACCEPTED"
    for applications, expected in (([], (1, 0)), (["shop"], (1, 1))):
        period = (await org.operator.get_overview(since_ms=1, applications=applications)).period
        assert (period.accepted, period.rejected) == expected


async def test_the_reports_of_events_have_only_employees(org, shop):
    await shop.sign_up("Alice")
    await org.add("anna")
    pseudonym_of = org.node.state.pseudonyms.pseudonym_of
    org.node.events = [
        EventRecord(index, timestamp(org.node.now_ms), kind=kind, pseudonym=pseudonym_of(user))
        for index, (kind, user) in enumerate(
            product(("bypass_issued", "user_blocked", "user_disabled"), (ALICE, "anna"))
        )
    ]
    for kind in (console.REPORT_KIND_BYPASSES, console.REPORT_KIND_BLOCKS, console.REPORT_KIND_LEAVERS):
        report = await org.operator.get_report(console.GetReportRequest(kind=kind))
        assert [row.cells[1] for row in report.rows] == ["anna"]


async def test_the_audit_trail_withholds_a_reason_that_names_the_user(org, shop):
    await shop.sign_up("Alice")
    subjects = []
    for text in (f"{ALICE} called", "alice called", "lost phone"):
        await org.operator.issue_bypass(ALICE, text)
        events = [each for each in org.node.recorded if each.kind == "bypass_issued"][-1:]
        (line,) = lines_of(1, org.node.now_ms, events, org.node.state.pseudonyms.pseudonym_of, "")
        subjects.append(line.subject)
    assert subjects == [WITHHELD, WITHHELD, "lost phone"]


@pytest.mark.parametrize("event", ["lost", "deleted"])
async def test_an_old_export_does_not_bring_back_a_lost_phone(org, shop, event):
    alice = await shop.sign_up("Alice")
    secret = alice.app.byte_secret()
    exported = AddTokenRequest(user_id=ALICE, type=TOKEN_TYPE_TOTP, secret=secret)
    (unchanged,) = await org.operator.put_tokens([exported])
    assert unchanged.token_id == alice.token_id
    await (shop.client.report_lost("Alice") if event == "lost" else shop.client.delete_token(alice.token_id))
    (refusal,) = await org.operator.put_tokens([exported])
    assert getattr(refusal, "reason", "accepted") == "SECRET_REVOKED"
    assert await reason(org.operator.add_token(ALICE, TOKEN_TYPE_TOTP, secret=secret)) == "SECRET_REVOKED"
    assert not await shop.sign_in(alice)
    await org.operator.add_token(ALICE, TOKEN_TYPE_TOTP)
    await org.operator.add_token(ALICE, TOKEN_TYPE_TOTP, secret=secret, revive=True)
    assert await shop.sign_in(alice)


async def test_the_list_of_changes_omits_what_a_program_does_to_its_users(org, shop):
    by_program = SimpleNamespace(client="client/shop", pseudonym="a")
    others = [
        SimpleNamespace(client="client/operator", pseudonym="a"),
        SimpleNamespace(client="client/shop", pseudonym=""),
    ]
    assert without_owners_changes(org.node.state, [by_program, *others]) == others


async def test_customers_hide_no_password_spraying(org, shop):
    for number in range(100 * spraying.USERS_MIN // spraying.PERCENT_MIN):
        await shop.client.add_user(str(number))
    await org.add("anna")
    draft = org.node.state.begin_draft()
    context = Context(org.node.now_ms, None, "", "", "", b"", frozenset(), VERSION)
    events = [spraying.count_wrong_password(draft, bytes([number]), context) for number in range(spraying.USERS_MIN)]
    assert [event.kind for event in events[-1]] == ["password_spraying"]


async def test_an_owners_deletions_are_final_and_leave_nothing(org, shop):
    await shop.sign_up("0")
    await org.operator.delete_user("APP:shop:0")
    before = [org.node.state.read_packed(DELETIONS, key) for key in (b"", b"tokens")]
    for name in map(str, range(12)):
        user = await shop.sign_up(name)
        for steps in (1, 2):  # the app's clock runs ahead
            assert (await shop.client.verify(name, user.app.at(org.node.now_ms // 1000 + 30 * steps))).accepted
        await (shop.client.delete_token(user.token_id) if int(name) % 2 else shop.client.report_lost(name))
        await shop.client.delete_user(name)
    state = org.node.state
    assert owned_records(org) == []
    tables = (DELETED_USERS, FORMER_USERS, RESTORABLE_TOKENS, DELETED_TOKENS, REVOKED_SECRETS, USED_CODES)
    assert [table.name for table in tables if state.count(table)] == []
    assert [state.read_packed(DELETIONS, key) for key in (b"", b"tokens")] == before
    assert await reason(shop.client.delete_user("0")) == "NO_SUCH_USER"


async def test_staff_can_undo_their_own_deletions(org, shop):
    alice = await shop.sign_up("Alice")
    used = shop.code(alice)
    assert (await shop.client.verify("Alice", used)).accepted
    assert await org.command("user", "delete", ALICE, "--yes") == 0
    assert await reason(shop.client.get_user("Alice")) == "NO_SUCH_USER"
    await org.operator.restore_user(ALICE)
    await org.operator.delete_token(alice.token_id)
    await org.operator.restore_token(*await org.operator.list_deleted_tokens())
    assert not (await shop.client.verify("Alice", used)).accepted
    assert await shop.sign_in(alice)


async def test_an_operator_brings_a_secret_which_stays_revoked(org, shop):
    assert await reason(org.operator.add_user("APP:nobody:1")) == "NO_OWNER"
    assert await org.command("user", "add", ALICE) == 0
    assert await reason(org.operator.add_token(ALICE, TOKEN_TYPE_TOTP, serial="1")) == "INVALID_FIELD"
    await org.operator.add_token(ALICE, TOKEN_TYPE_HOTP, secret=b"12345678901234567890")
    assert (await shop.client.verify("Alice", "755224")).accepted
    await shop.client.report_lost("Alice")
    again = org.operator.add_token(ALICE, TOKEN_TYPE_HOTP, secret=b"12345678901234567890")
    assert await reason(again) == "SECRET_REVOKED"
    (refusal,) = await org.operator.put_people([PersonChange(user_id=ALICE)])
    assert "program's own user" in str(refusal)


async def test_a_rule_denies_owned_users_too(org, shop):
    alice = await shop.sign_up("alice")
    await org.apply('[[rules]]\nname = "Abroad"\nnetworks = ["198.51.100.0/24"]\naction = "deny"\n')
    for address, is_accepted in (("198.51.100.7", False), ("192.0.2.7", True)):
        verified = await shop.client.verify("alice", shop.code(alice), access=AccessContext(user_address=address))
        assert verified.accepted is is_accepted


async def test_a_program_learns_that_a_restore_has_refused_a_code(org):
    programs = '[applications.a]\nkind = "program"\npassword_checked = true\n[applications.b]\nkind = "program"\n'
    await org.manage(table_of("shop") + programs)
    shop = await shop_of(org)
    alice = await shop.sign_up("alice")
    await org.add("anna")
    codes = shop.code(alice), org.code("anna")
    restore(org)
    assert (await (await shop_of(org, "a")).client.verify("anna", codes[1])).reason == "RESTORED"
    for others in (org.frontend, (await shop_of(org, "b")).client):
        refused = await others.verify("anna", codes[1], application="a")
        assert (refused.accepted, refused.reason, refused.retry_after_s) == (False, "", 0)
    wrong = await shop.client.verify("alice", "00000000")
    closed = await shop.client.verify("alice", alice.recovery_codes[0])
    assert [(each.reason, each.retry_after_s) for each in (wrong, closed)] == [("", 0), ("RESTORED", 0)]

    refused = await shop.client.verify("alice", codes[0])
    assert (refused.accepted, refused.reason, refused.advice) == (False, "RESTORED", "TRY_AGAIN")
    org.node.now_ms += round(refused.retry_after_s * 1000) - 1
    assert (await shop.client.verify("alice", alice.app.at(org.node.now_ms // 1000))).reason == "RESTORED"
    org.node.now_ms += 1
    assert (await shop.client.verify("alice", alice.app.at(org.node.now_ms // 1000))).accepted


async def test_the_limit_of_users_is_announced(org):
    await org.manage(table_of("shop", "users_max = 10"))
    shop = await shop_of(org)
    for number in range(10):
        assert len([*problems.find_problems(org.node.state)]) == (number >= 9)
        await shop.client.add_user(str(number))
    assert await reason(shop.client.add_user("10")) == "LIMIT_REACHED"
    assert "users_max_near" in [each.name for each in await org.operator.list_problems()]


async def test_no_later_application_inherits_users_or_credentials(org, shop):
    ordinary = '[applications.shop]\nkind = "program"\npassword_checked = true\n'
    await shop.sign_up("Alice")
    for file in ("", ordinary, table_of("store")):
        assert await reason(org.manage(file)) == "APPLICATION_HAS_USERS"
    await org.operator.delete_user(ALICE)
    await org.manage(ordinary)
    assert await reason(shop.client.verify("anna", "1")) == "CERTIFICATE_REVOKED"
    program = org.client(leaf_of(await org.operator.add_client("second", [ROLE_PROGRAM], CSR, application="shop")))
    await org.manage(table_of("shop"))
    assert await reason(program.verify("anna", "1")) == "CERTIFICATE_REVOKED"
    assert await reason(org.operator.restore_user(ALICE)) == "NO_DELETED_USER"


async def test_an_owner_has_a_checked_password_and_neither_groups_nor_keys(org):
    unchecked = table_of("shop").replace("password_checked = true", "")
    for file in (unchecked, table_of("shop", 'permitted_groups = ["local:Staff"]'), table_of("shop", "users_max = 0")):
        with pytest.raises(errors.InvalidArgument):
            await org.manage(file)
    key = org.operator.add_api_key("shop", [ROLE_PROGRAM], lifetime_ms=3_600_000, application="shop")
    assert await reason(key) == "OWNER_NEEDS_CERTIFICATE"
    assert await reason(org.operator.add_client("any", [ROLE_OWNER], CSR)) == "INVALID_FIELD"


async def test_the_commands_add_and_remove_an_owner(tmp_path, capsys):
    async with organization(tmp_path, RecordingNode(roles=CLIENT_ROLES)) as org:
        assert await org.command("application", "add", "shop", "--program", "--own-users") != 0
        assert "--password-checked" in capsys.readouterr().err
        assert await org.command(*ADD_OWNER, "--out", str(tmp_path / "shop")) == 0
        for number in range(120):
            await org.operator.add_user(f"APP:shop:{number}")
        await org.add("anna")
        assert await org.command("application", "remove", "shop") != 0
        assert "--delete-users" in capsys.readouterr().err
        assert await org.command("application", "remove", "shop", "--delete-users") != 0, "it must ask first"
        assert await org.command("application", "remove", "shop", "--delete-users", "--yes") == 0
        assert owned_records(org) == []
        capsys.readouterr()
        assert await org.command("user", "list", "--json") == 0
        assert [user["user_id"] for user in json.loads(capsys.readouterr().out)["users"]] == ["anna"]
