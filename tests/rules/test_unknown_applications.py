"""Once an application is restricted, a front end can't avoid that by naming no application, or an unknown one."""

import asyncio

import pytest

from cluster.state.invariants import find_violations
from cluster.state.sign_in.records import MAIN_FAILURES
from tests.support.rules.examples import BY_PHONE, rule
from tests.support.rules.organization import DAY_MS, WRONG
from tests.support.rules.permitting import permit
from tools.main import run
from watchword.access import AccessContext

UNKNOWN = "UNKNOWN_APPLICATION"
ESCAPED = "a front end has escaped the restriction"
NAMED = rule('applications = ["payroll"]', 'methods = ["passkey"]')
VPN = """[applications.vpn]
kind = "radius"
password = "passcode"
addresses = ["192.0.2.1"]
secret = "secret:vpn"
permitted_groups = ["local:Staff"]
"""


async def restrict(org, how):
    if how == "groups":
        await permit(org, {"payroll": ["Staff"]}, radius=["payroll", "wiki"])
    else:
        await org.manage(radius=["wiki"])
        await org.apply(NAMED)


async def problem_of(org):
    texts = [each.text for each in await org.operator.list_problems() if each.name == "unknown_application"]
    return "".join(texts)


@pytest.mark.parametrize("application", ["", "pay-roll", "portal"])
@pytest.mark.parametrize("how", ["groups", "rule"])
async def test_nothing_is_accepted_without_a_known_application(org, how, application):
    await org.open_phones()
    await org.add("anna", token=False)
    browser, _ = await org.add_passkey(await org.session_by_link("anna"))
    await org.add("anna", **BY_PHONE)
    await org.operator.issue_bypass("anna", "lost", seconds=3600, without_code=True)
    await restrict(org, how)
    code = org.code("anna")
    front_end = org.role("everything")
    access = AccessContext(application, password_checked=True)

    assert await org.verify("anna", application, code) == UNKNOWN, ESCAPED
    assert not (await front_end.verify("anna", code, application=application)).accepted, ESCAPED
    assert not (await front_end.verify("anna", passkey=await org.signed(browser), access=access)).accepted, ESCAPED
    assert not (await org.frontend.begin("anna", bytes(16), access=access)).is_open, ESCAPED
    assert not (await front_end.exempt("anna", bypass=True, network=True, access=access)).accepted, ESCAPED
    required = await org.assess("anna", application, can_forward=True)
    assert required.kind == "DENY", ESCAPED
    assert required.rule, "a RADIUS server applies its own exceptions where no rule is named"

    assert await org.verify("anna", application, WRONG) == UNKNOWN
    assert org.node.state.read_packed(MAIN_FAILURES, b"anna") is None
    assert await org.verify("anna", "wiki", code) == "ACCEPTED"


async def test_every_client_gets_the_reason_and_it_says_nothing_about_the_user(org):
    await org.open_phones()
    await org.add("anna", **BY_PHONE)
    await org.add("disabled")
    await org.operator.disable_user("disabled")
    await restrict(org, "groups")
    users = ("anna", "disabled", "nobody")
    verified = [await org.frontend.verify(user, org.code(user)) for user in users]
    begun = [await org.frontend.begin(user, bytes(16), method="PHONE_CALL") for user in users]
    for answers in (verified, begun):
        assert answers[0].reason == UNKNOWN
        assert answers == [answers[0]] * 3, "the answer depends on the user"
    assert not [*find_violations(org.node.state)]


@pytest.mark.parametrize(
    "rules",
    [
        rule('methods = ["code"]'),
        rule('applications = ["portal", "console"]', 'methods = ["passkey"]'),
        NAMED + "report_only = true\n",
        NAMED + "until = 2020-01-01\n",
    ],
    ids=["for all applications", "own pages", "report only", "ended"],
)
async def test_a_site_without_a_restricted_application_needs_no_name(org, rules):
    await org.add("anna")
    await permit(org, {"portal": ["Staff"]}, radius=["vpn"], portal=[])
    await org.apply(rules)
    assert await org.verify("anna", "") == "ACCEPTED"


async def test_operators_see_the_name_and_a_rule_that_only_reports_makes_it_known(org):
    await org.add("anna")
    await restrict(org, "groups")
    assert not await problem_of(org)
    await org.frontend.verify("anna", org.code("anna"), application="The Shop", access=AccessContext("Shop"))
    assert org.node.recorded[-1].application == "shop"
    assert '"shop"' in await problem_of(org)
    (hindrance,) = (await org.operator.explain_person("anna")).hindrances
    assert UNKNOWN in str(hindrance)
    assert (await org.operator.explain_rules("anna", "shop")).unknown_application

    await org.apply(rule('applications = ["shop"]', "report_only = true"))
    assert await org.verify("anna", "shop") == "ACCEPTED"
    assert not await problem_of(org)

    await org.verify("anna", "")
    assert "(no name)" in await problem_of(org)
    org.node.now_ms += DAY_MS
    assert not await problem_of(org)


async def test_the_change_that_first_rejects_a_front_end_names_it(org):
    await org.add("anna")
    await org.manage(radius=["wiki"])
    assert not await org.warnings(NAMED, "front_ends_rejected")
    for application in ("Shop", "wiki", "payroll", ""):
        await org.frontend.verify("anna", org.code("anna"), application=application)
    await org.frontend.verify("anna", WRONG, application="never worked")
    org.node.now_ms += 20 * DAY_MS
    unnamed, named = await org.warnings(NAMED, "front_ends_rejected")
    assert (unnamed.variant, named.detail) == ("unnamed", '"shop"'), "the front ends were not named"

    listed = rule('applications = ["shop"]', "report_only = true", name="By hand")
    await org.apply(NAMED + listed)
    assert not await org.warnings(NAMED + listed + "# unchanged\n", "front_ends_rejected")
    assert [each.detail for each in await org.warnings(NAMED, "front_ends_rejected")] == ['"shop"']


async def test_a_script_must_confirm_that_front_ends_are_rejected(org, tmp_path, capsys):
    await org.add("anna", group="Staff")

    async def verify(*options):
        words = ["verify", "anna", org.code("anna"), "--profile", str(org.profile("frontend")), *options]
        return await asyncio.to_thread(run, words)

    assert await verify() == 0
    site = tmp_path / "site.toml"
    await org.operator.set_secret("vpn", b"s" * 32, 0)
    site.write_text(VPN)
    add = ("application", "add", "payroll", "--radius", "192.0.2.2", "--permitted-group", "local:Staff")
    for words in (("site", "apply", str(site)), add):
        assert await org.command(*words) == 1, "nobody was asked"
        assert '"watchword verify" will be rejected' in " ".join(capsys.readouterr().err.split())
    assert await org.verify("anna", "") == "ACCEPTED"

    assert await org.command(*add, "--yes") == 0
    capsys.readouterr()
    assert await verify() == 1
    printed = capsys.readouterr()
    assert "unknown application" in printed.out
    assert "--application" in printed.err
    assert await verify("--application", "payroll") == 0
