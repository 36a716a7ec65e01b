"""The cluster follows the access rules wherever a sign-in is decided or a challenge begins."""

import pytest

from cluster.state.challenges.records import CHALLENGES
from cluster.state.sign_in.records import MAIN_FAILURES
from tests.support.rules.examples import BY_PHONE, WIKI, known, rule
from tests.support.rules.organization import DAY_MS, WRONG, Organization
from tests.support.services.site import reason
from watchword.access import AccessContext, Requirement
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import challenges_pb2 as challenges
from watchword.v1 import errands_pb2 as errands
from watchword.v1 import self_service_pb2 as self_service
from watchword.v1 import settings_pb2

SESSION = bytes(16)


async def test_a_denial_is_an_ordinary_rejection_that_counts_no_failure_and_uses_up_no_code(org: Organization) -> None:
    await org.add("anna", group="Sales")
    await org.add("ben", group="VPN; Sales")
    others = rule('applications = ["VPN"]', 'action = "deny"', name="Others")
    await org.apply(rule('groups = ["vpn"]') + others + known("wiki"))
    code = org.code("anna")
    denied = await org.frontend.verify("anna", code, application="Vpn")  # as a program of an earlier release asks
    assert denied == await org.frontend.verify("nobody", code, application="vpn")
    assert await org.verify("anna", "vpn", WRONG) == "RULE_DENIED"
    assert org.node.state.read_packed(MAIN_FAILURES, b"anna") is None
    event = org.node.recorded[-1]
    assert (event.kind, event.rule, event.revision) == ("verify", "Others", 1)
    assert await org.verify("anna", "wiki", code) == "ACCEPTED"
    assert await org.verify("ben", "vpn") == "ACCEPTED"
    async with org.frontend.stream() as stream:
        assert not (await stream.verify("anna", org.code("anna"), access=AccessContext("vpn"))).accepted


async def test_no_rule_makes_a_wrong_code_right(org: Organization) -> None:
    await org.add("anna")
    await org.apply(rule('action = "skip"', 'unenrolled = "allow"', 'remember = "7d"'))
    assert await org.verify("anna", "wiki", WRONG) == "WRONG"
    assert (await org.assess("anna", "wiki")).accepted


async def test_a_code_that_is_not_listed_is_refused_and_stays_valid(org: Organization) -> None:
    await org.add("anna")
    recovery_code = (await org.operator.issue_recovery_codes("anna"))[0]
    bypass = (await org.operator.issue_bypass("anna", "lost", seconds=3600, without_code=True)).passcode
    await org.apply(rule('applications = ["wiki"]', 'methods = ["text-message", "recovery-code"]') + known("vpn"))
    code = org.code("anna")
    assert [await org.verify("anna", "wiki", each) for each in (code, bypass)] == ["RULE_METHOD"] * 2
    assert not (await org.frontend.exempt("anna", bypass=True, access=WIKI)).accepted
    assert await org.verify("anna", "wiki", recovery_code) == "ACCEPTED"
    assert [await org.verify("anna", "vpn", each) for each in (code, bypass)] == ["ACCEPTED"] * 2


async def test_calls_and_texts_follow_the_rule_also_if_it_changes_while_the_phone_rings(org: Organization) -> None:
    leases = await org.open_phones()
    await org.add("anna", **BY_PHONE)
    await org.apply(rule('methods = ["text"]'))
    refused = await org.frontend.begin("anna", SESSION, method="PHONE_CALL", access=WIKI)
    assert (refused.decision, refused.advice, refused.others) == ("REJECT", "OTHER_METHOD", ("TEXT_MESSAGE",))
    texted = await org.frontend.begin("anna", SESSION, access=WIKI)
    assert (texted.method, texted.others) == ("TEXT_MESSAGE", ())
    code = org.node.state.read(CHALLENGES, bytes.fromhex(texted.challenge_id)).answer
    assert await org.verify("anna", "wiki", code) == "ACCEPTED"

    await org.apply("")
    ringing = await org.frontend.begin("anna", SESSION, access=WIKI)
    await org.apply(rule('applications = ["wiki"]', 'action = "deny"'))
    errand = errands.Errand(challenge_id=ringing.challenge_id, attempt=1)
    await org.role("caller").report(leases["voice"], errand, challenges.OUTCOME_PRESSED, digits=org.keys_for(errand))
    assert (await org.frontend.await_(ringing.challenge_id, timeout_s=0)).decision == "REJECT"
    assert (org.node.recorded[-1].reason.name, org.node.recorded[-1].rule) == ("RULE_DENIED", "One")
    assert (await org.frontend.begin("anna", b"1" * 16, access=WIKI)).decision == "REJECT"


async def test_the_portal_and_the_console_follow_only_rules_that_name_them(org: Organization) -> None:
    await org.add("anna")
    await org.add("new", token=False)
    await org.operator.set_user_role("anna", administration.ROLE_HELPDESK)
    portal, console = org.role("portal"), org.role("console")
    await org.apply(rule('action = "deny"'))
    assert (await portal.open_session("anna", passcode=org.code("anna"), application="wiki")).session
    assert (await console.sign_in_staff("anna", passcode=org.code("anna"))).session
    for name in ("portal", "console"):  # a front end can't escape by claiming these names
        assert await org.verify("anna", name) == "RULE_DENIED"
    await org.apply(rule('applications = ["portal", "console"]', 'action = "deny"'))
    assert not (await portal.open_session("anna", passcode=org.code("anna"), application="wiki")).session
    assert not (await console.sign_in_staff("anna", passcode=org.code("anna"), application="wiki")).session
    assert not await org.session_by_link("new")


async def test_the_portal_takes_only_the_users_own_address(org: Organization) -> None:
    await org.add("anna", **BY_PHONE)
    await org.open_phones()
    portal, own = org.role("portal"), 'applications = ["portal"]'
    await org.apply(rule(own, 'networks = ["10.0.0.0/8"]') + rule(own, 'action = "deny"', name="Two"))
    for user_address in ("", "10.0.0.7"):
        await org.add(new := f"new{user_address}", token=False)
        link = self_service.Link(secret=(await org.operator.show_link(new)).secret, browser=bytes(16))
        origin = {"address": "10.0.0.1", "access": AccessContext("portal", user_address) if user_address else None}
        results = (
            (await portal.open_session("anna", passcode=org.code("anna"), **origin)).session,
            (await portal.open_session(link=link, **origin)).session,
            (await portal.begin("anna", SESSION, method="TEXT_MESSAGE", shows_number=True, **origin)).is_open,
        )
        assert [*map(bool, results)] == [bool(user_address)] * 3


async def test_a_managed_service_names_only_its_own_applications(org: Organization) -> None:
    await org.add("anna")
    await org.add("new", token=False, mail="new@example.org")
    await org.manage(radius=["vpn"], oidc=["wiki"], entra=["microsoft"], plugins=["adfs"], portal=[])
    radius, web = await org.service("radius"), await org.service("entra", "oidc", "plugins")
    await org.apply(rule('users = ["Anna"]', 'action = "skip"') + rule('unenrolled = "enroll"', name="Two"))
    assert (await org.assess("anna", "vpn", client=radius)).accepted
    assert await reason(org.assess("anna", "wiki", client=radius)) == "NOT_THIS_APPLICATION"
    assert await reason(radius.verify("anna", org.code("anna"), application="wiki")) == "NOT_THIS_APPLICATION"
    assert not (await org.assess("anna", "microsoft", client=web)).accepted
    kinds = [(await org.assess("new", each, client=web)).kind for each in ("wiki", "microsoft", "adfs")]
    assert kinds == ["ENROLL", "ENROLL", "EMAIL_LINK"]
    for unmanaged in (org.frontend, org.role("everything")):  # the second is also a portal
        assert (await org.assess("new", "wiki", client=unmanaged)).kind == "EMAIL_LINK"
    assert (await org.operator.explain_rules("new", "other")).requirement.kind == challenges.REQUIREMENT_KIND_EMAIL_LINK


@pytest.mark.parametrize("exemption", ['action = "skip"', 'unenrolled = "allow"', 'unenrolled = "forward"'])
async def test_no_exemption_reaches_a_disabled_blocked_or_locked_user(org: Organization, exemption: str) -> None:
    for name in ("anna", "disabled", "blocked", "locked"):
        await org.add(name, token=name == "locked")
    await org.operator.disable_user("disabled")
    await org.operator.block_user("blocked", "fraud")
    await org.lock_out("locked")
    await org.apply(rule(exemption))
    assert (await org.assess("anna", "vpn", can_forward=True)).kind in {"ACCEPT", "FORWARD"}
    for name in ("disabled", "blocked"):
        assert (await org.assess(name, "vpn", can_forward=True)).kind == "SECOND_FACTOR"
    assert (await org.assess("nobody", "vpn", can_forward=True)).kind == "NO_FACTOR"
    locked = await org.assess("locked", "vpn", can_forward=True)
    assert (locked.kind, locked.locked_until_ms > org.node.now_ms) == ("LOCKED", True)


async def test_no_exemption_reaches_the_portal_or_the_console(org: Organization) -> None:
    await org.add("anna")
    await org.add("new", token=False)
    await org.apply(rule('applications = ["portal", "console"]', 'unenrolled = "allow"', 'remember = "7d"'))
    for own in ("portal", "console"):
        found = [(await org.operator.explain_rules(each, own)).requirement for each in ("anna", "new")]
        assert (found[0].remember_ms, found[1].kind) == (0, challenges.REQUIREMENT_KIND_NO_FACTOR)
    await org.apply(rule('applications = ["portal", "console"]', 'action = "skip"'))
    assert not (await org.role("portal").open_session("anna", passcode=WRONG)).session
    for own in ("portal", "console"):
        assert not (await org.assess("anna", own, client=org.role("everything"))).accepted


async def test_without_a_password_nothing_is_exempted_or_revealed(org: Organization) -> None:
    await org.add("anna")
    await org.add("new", token=False)
    await org.apply(rule('users = ["anna"]', 'action = "deny"') + rule('action = "skip"', name="Two"))
    for name in ("anna", "new", "nobody"):
        assert await org.assess(name, "wiki", password_checked=False) == Requirement()


async def test_a_user_who_has_had_a_factor_is_never_unenrolled_again(org: Organization) -> None:
    await org.add("anna", mail="anna@example.org")
    await org.add("änna", token=False)
    await org.apply(rule('unenrolled = "allow"'))
    assert not (await org.assess("änna", "vpn", other_names=["anna"])).accepted
    assert (await org.assess("änna", "vpn", other_names=["no\tuser", "x" * 300, *map(str, range(300))])).accepted
    await org.operator.delete_token((await org.operator.list_tokens("anna"))[0].token_id)
    assert (await org.assess("anna", "vpn")).kind == "NO_FACTOR"


async def test_staff_get_no_first_factor_by_a_password(org: Organization) -> None:
    await org.add("new", token=False, mail="new@example.org")
    assert (await org.assess("new", "wiki")).kind == "EMAIL_LINK"
    await org.operator.set_user_role("new", administration.ROLE_AUDITOR)
    assert (await org.assess("new", "wiki")).kind == "NO_FACTOR"


async def test_entra_is_remembered_only_by_a_rule_that_names_it(org: Organization) -> None:
    await org.add("anna")
    named = rule('applications = ["named"]', 'remember = "1d"')
    await org.apply(named + rule('remember = "7 days"', name="All") + known("other"))
    asked = (("named", True), ("other", True), ("other", False))
    found = [(await org.assess("anna", name, needs_factor=is_entra)).remember_ms for name, is_entra in asked]
    assert found == [DAY_MS, 0, 7 * DAY_MS]


async def test_an_unknown_address_matches_only_a_network_that_is_denied(org: Organization) -> None:
    await org.add("anna")
    office = 'networks = ["192.0.2.0/24", "2001:db8::/32"]'
    await org.apply(rule(office, 'action = "skip"'))
    for address in ("192.0.2.255", "::ffff:192.0.2.1", "2001:db8::1"):
        assert (await org.assess("anna", "wiki", address)).accepted
    for address in ("192.0.3.0", "", "unknown", "192.0.2.1:80", "0.0.0.0"):
        assert not (await org.assess("anna", "wiki", address)).accepted
    assert not (await org.frontend.assess("anna", access=WIKI, address="192.0.2.1")).accepted, "that may be a proxy's"
    await org.apply(rule(office, 'action = "deny"'))
    found = [await org.verify("anna", "wiki", address=each) for each in ("192.0.2.1", "", "unknown", "192.0.3.1")]
    assert found == ["RULE_DENIED"] * 3 + ["ACCEPTED"]


async def test_the_lenient_setting_of_earlier_logs_denies_an_unknown_address_too(org: Organization) -> None:
    with pytest.MonkeyPatch.context() as patch:  # the setting is retired, so no command can choose it
        patch.setattr("cluster.state.rules.enforcement.is_lenient", lambda _reads: True)
        await test_an_unknown_address_matches_only_a_network_that_is_denied(org)


async def test_a_rule_ends_after_its_day_by_the_time_of_the_log(org: Organization) -> None:
    await org.add("new", token=False)
    await org.apply(rule('unenrolled = "allow"', f"until = {org.date(30)}"))
    assert not (await org.operator.get_rules()).warnings
    end_ms = (org.node.now_ms // DAY_MS + 31) * DAY_MS
    org.node.now_ms = end_ms - 14 * DAY_MS
    assert [each.kind for each in (await org.operator.get_rules()).warnings] == ["ends_soon"]
    org.node.now_ms = end_ms - 1
    assert (await org.assess("new", "vpn")).accepted
    org.node.now_ms = end_ms
    assert (await org.assess("new", "vpn")).kind == "NO_FACTOR"


async def test_a_rule_that_only_reports_decides_nothing(org: Organization) -> None:
    await org.add("anna")
    trial = rule('action = "deny"', "report_only = true", name="Trial")
    await org.apply(trial + rule('methods = ["passkey"]', "report_only = true") + rule(name="Last"))
    assert await org.verify("anna", "vpn") == "ACCEPTED"
    assert [(each.kind, each.rule, each.subject) for each in org.node.recorded[-3:]] == [
        ("verify", "Last", ""),
        ("rule_reported", "Trial", "deny"),
        ("rule_reported", "One", "refuse-method"),
    ]


async def test_the_options_of_a_front_end_exempt_only_where_no_rule_matches(org: Organization) -> None:
    leases, place = await org.open_phones(), {"application": "vpn", "address": "192.0.2.7"}
    await org.add("anna", **BY_PHONE)
    exempting = org.role("everything")
    call = errands.Errand(challenge_id=(await org.frontend.begin("anna", SESSION, **place)).challenge_id, attempt=1)
    await org.role("caller").report(leases["voice"], call, challenges.OUTCOME_PRESSED, digits=org.keys_for(call))
    for application, is_exempt in (("wiki", True), ("vpn", False)):
        await org.apply(rule(f'applications = ["{application}"]') + known("vpn"))
        assert (await exempting.exempt("anna", network=True, **place)).accepted is is_exempt
        assert (await org.frontend.exempt("anna", remembered_s=600, **place)).accepted is is_exempt


async def test_a_rule_for_passkeys_accepts_none_that_weaker_proofs_have_added(org: Organization) -> None:
    await org.add("anna", token=False)
    await org.apply(rule('applications = ["wiki"]', 'methods = ["passkey"]') + known("other"))
    portal = org.role("portal")

    async def counts(browser: object) -> bool:
        return (await org.frontend.verify("anna", passkey=await org.signed(browser), access=WIKI)).accepted

    async def added_with(browser: object) -> tuple[object, str]:
        return await org.add_passkey((await portal.open_session(passkey=await org.signed(browser, "portal"))).session)

    by_link, _ = await org.add_passkey(await org.session_by_link("anna"))
    assert await counts(by_link)
    assert await counts((await added_with(by_link))[0])

    await org.add("anna")
    await org.operator.set_pin("anna", "739184")
    assert await org.verify("anna", "wiki") == "RULE_METHOD"
    phished = (await portal.open_session("anna", passcode=org.code("anna"))).session
    assert await portal.confirm_session(phished, pin="739184")
    weak, token_id = await org.add_passkey(phished)
    assert not await counts(weak)
    assert not await counts((await added_with(weak))[0])
    assert (await org.frontend.verify("anna", passkey=await org.signed(weak), application="other")).accepted
    assert token_id in (await org.operator.list_approvals("anna"))[0].token_ids
    await org.operator.approve_devices("anna", [token_id])
    assert await counts(weak)


async def test_the_console_replaces_rules_only_after_a_recent_passkey(org: Organization) -> None:
    await org.add("anna", token=False)
    browser, _ = await org.add_passkey(await org.session_by_link("anna"))
    await org.add("anna")
    await org.operator.set_user_role("anna", administration.ROLE_OPERATOR)
    await org.operator.set_settings(settings_pb2.Settings(console_code_alone=True))
    console = org.role("console")
    anna = console.with_session((await console.sign_in_staff("anna", passcode=org.code("anna"))).session)
    assert await reason(anna.replace_rules(rule().encode())) == "PASSKEY_NEEDED"
    anna = console.with_session((await console.sign_in_staff(passkey=await org.signed(browser, "console"))).session)
    assert (await anna.replace_rules(rule().encode())).revision == 1
    assert (await anna.explain_rules("anna", "wiki")).rule == "One"
    org.node.now_ms += 11 * 60_000
    assert await reason(anna.replace_rules(b"", 1)) == "PASSKEY_NEEDED"
    assert (await anna.get_rules()).by == "person/anna"
