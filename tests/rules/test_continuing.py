"""A rule with `continue = true` adds to the later ones."""

import json

import pytest
from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.rules import revisions
from cluster.state.rules.records import Action, Rule, Unenrolled
from cluster.state.sign_in.records import ATTEMPTS
from tests.support.rules.examples import BY_PHONE, WIKI, rule
from tests.support.rules.organization import DAY_MS, Organization
from watchword.browser_calls import SignInDescription
from watchword.errors import InvalidArgument

OFFICE, HOME = "192.0.2.7", "198.51.100.7"
IN_OFFICE = 'networks = ["192.0.2.0/24"]'
SKIP = rule('action = "skip"', name="Skip")


def adding(*lines: str, name: str = "Adds") -> str:
    return rule(*lines, "continue = true", name=name)


NO_TEXTS = adding('methods = ["passkey", "code", "call"]', name="No texts")


@pytest.fixture(autouse=True)
async def users(org: Organization) -> None:
    await org.open_phones()
    await org.add("anna", **BY_PHONE)
    await org.add("new", token=False, mail="new@example.org")


async def test_a_method_must_satisfy_every_contributing_rule(org: Organization) -> None:
    await org.apply(NO_TEXTS + rule('methods = ["call", "text"]', name="Phones") + rule('action = "deny"', name="No"))
    assert (await org.assess("anna", "vpn")).methods == {"PHONE_CALL"}
    assert await org.verify("anna", "vpn") == "RULE_METHOD"
    assert org.node.recorded[-1].rule == "Phones"
    assert not (await org.frontend.begin("anna", bytes(16), method="TEXT_MESSAGE", access=WIKI)).is_open
    assert org.node.recorded[-1].rule == "No texts", "the event names the rule that refuses the method"
    assert (await org.frontend.begin("anna", bytes(16), method="PHONE_CALL", access=WIKI)).is_open


async def test_without_a_common_method_the_sign_in_is_refused(org: Organization) -> None:
    await org.apply(NO_TEXTS + rule('methods = ["text"]', 'unenrolled = "allow"'))
    assert [(await org.assess(each, "vpn")).kind for each in ("anna", "new")] == ["DENY", "DENY"]
    assert await org.verify("anna", "vpn") == "RULE_DENIED"


async def test_a_match_overrides_a_later_skip_but_no_denial(org: Organization) -> None:
    await org.apply(adding('users = ["anna"]') + SKIP + rule('action = "deny"'))
    assert [(await org.assess(each, "vpn")).kind for each in ("anna", "new")] == ["SECOND_FACTOR", "ACCEPT"]
    await org.apply(SKIP + NO_TEXTS)
    assert (await org.assess("anna", "vpn")).kind == "ACCEPT", "an earlier rule has ended the evaluation"
    await org.apply(adding('unenrolled = "allow"') + rule('action = "deny"', name="No"))
    assert {((found := await org.assess(e, "vpn")).kind, found.rule) for e in ("anna", "new")} == {("DENY", "No")}


@pytest.mark.parametrize(
    ("first", "outcome", "days"),
    [
        ((), "ACCEPT", 7),
        (('unenrolled = "email-link"',), "EMAIL_LINK", 7),
        (('remember = "never"',), "ACCEPT", 0),
        (('remember = "30d"', 'unenrolled = "deny"'), "NO_FACTOR", 30),
    ],
)
async def test_a_result_comes_from_the_first_rule_that_states_it(
    org: Organization, first: tuple[str, ...], outcome: str, days: int
) -> None:
    await org.apply(adding(*first) + adding('unenrolled = "allow"', name="Rollout") + rule('remember = "7d"'))
    assert (await org.assess("anna", "wiki")).remember_ms == days * DAY_MS
    assert (await org.assess("new", "wiki")).kind == outcome
    assert outcome != "ACCEPT" or org.node.recorded[-1].rule == "Rollout"


async def test_a_rule_that_only_may_match_restricts_but_grants_nothing(org: Organization) -> None:
    await org.apply(adding(IN_OFFICE, 'methods = ["code"]', 'unenrolled = "allow"', 'remember = "7d"'))
    assert (await org.assess("new", "wiki", OFFICE)).kind == "ACCEPT"
    assert (await org.assess("new", "wiki")).kind == "EMAIL_LINK"
    assert ((found := await org.assess("anna", "wiki")).methods, found.remember_ms) == ({"CODE"}, 0)
    await org.apply(adding(IN_OFFICE, 'remember = "never"') + rule('remember = "7d"'))
    assert [(await org.assess("anna", "wiki", at)).remember_ms for at in (OFFICE, "", HOME)] == [0, 0, 7 * DAY_MS]
    await org.apply(rule(IN_OFFICE, 'action = "skip"') + adding('unenrolled = "allow"'))
    assert (await org.assess("new", "wiki")).kind == "ACCEPT", "that holds in the office and elsewhere"


async def test_an_overridden_skip_that_only_may_match_still_restricts(org: Organization) -> None:
    await org.apply(NO_TEXTS + rule(IN_OFFICE, 'action = "skip"', name="Office") + rule('remember = "7d"'))
    assert [(await org.assess("anna", "wiki", at)).remember_ms for at in (OFFICE, "", HOME)] == [0, 0, 7 * DAY_MS]


async def test_each_rule_keeps_its_limits_on_what_users_have_added(org: Organization) -> None:
    session = await org.session_by_code("anna")
    code, *_ = await org.role("portal").issue_own_recovery_codes(session)
    with_codes = adding('methods = ["code", "recovery-code"]')
    await org.apply(with_codes + rule('methods = ["passkey", "recovery-code"]'))
    assert await org.verify("anna", "wiki", code) == "RULE_METHOD"
    await org.apply(with_codes)
    assert await org.verify("anna", "wiki", code) == "ACCEPTED"


async def test_a_report_only_rule_contributes_nothing_and_reports_the_combination(org: Organization) -> None:
    await org.apply(adding('methods = ["passkey"]', 'unenrolled = "deny"', "report_only = true") + SKIP)
    assert (await org.assess("anna", "vpn")).kind == "ACCEPT"
    await org.apply(adding('methods = ["code"]', "report_only = true") + rule('unenrolled = "allow"'))
    assert (await org.assess("new", "vpn")).kind == "ACCEPT"
    assert ((last := org.node.recorded[-1]).kind, last.rule, last.subject) == ("rule_reported", "Adds", "allow")


async def test_only_the_rule_that_remembers_can_extend_that_to_entra_id(org: Organization) -> None:
    named, week = 'applications = ["entra"]', 'remember = "7d"'
    for text, days in (
        (adding(named) + rule(week), 0),
        (adding(week) + rule(named), 0),
        (NO_TEXTS + rule(named, week), 7),
    ):
        await org.apply(text)
        assert (await org.assess("anna", "entra", needs_factor=True)).remember_ms == days * DAY_MS, text


async def test_a_rule_for_passkeys_still_offers_no_setup_link(org: Organization) -> None:
    await org.apply(adding('methods = ["code", "bypass"]') + rule('methods = ["passkey", "bypass"]'))
    assert (await org.assess("new", "wiki")).kind == "NO_FACTOR"
    assert not (await org.frontend.request_setup_link(SignInDescription("new", WIKI, "Wiki"), by_email=True)).granted


async def test_explain_shows_all_contributing_rules(org: Organization, capsys: pytest.CaptureFixture[str]) -> None:
    async def explained(user: str, *options: str) -> str:
        assert await org.command("rules", "explain", user, "--application", "wiki", *options) == 0
        return capsys.readouterr().out

    rollout = adding('unenrolled = "allow"', 'remember = "7d"', name="Rollout")
    await org.apply(NO_TEXTS + rule("report_only = true", name="Tried") + rollout + SKIP + rule('action = "deny"'))
    assert (await explained("anna")).splitlines()[1:-1] == [
        "hit   No texts (must be satisfied, and continues)",
        "hit   Tried (report only)",
        "hit   Rollout (must be satisfied, and continues)",
        "hit   Skip (an earlier rule overrides its skip)",
        "hit   One (not reached)",
        "3 rules decide together (revision 1): require.",
        '`remember` comes from the rule "Rollout".',
    ]
    assert '`unenrolled` comes from the rule "Rollout".' in await explained("new")
    assert json.loads(await explained("anna", "--json"))["contributing"] == ["No texts", "Rollout", "Skip"]
    await org.apply(NO_TEXTS + rule('methods = ["text"]'))
    assert "No method satisfies all 2 rules that apply (revision 2): deny." in await explained("anna")
    await org.apply(NO_TEXTS + rule('action = "deny"'))
    assert 'The rule "One" decides (revision 3): deny.' in await explained("anna")


async def test_the_history_names_all_rules_of_a_refusal(org: Organization) -> None:
    await org.apply(NO_TEXTS + rule('methods = ["call"]', name="Calls"))
    await org.verify("anna", "vpn")
    assert org.node.state.read(ATTEMPTS, b"anna")[-1].note == "No texts + Calls (revision 1)"


@pytest.mark.parametrize(
    ("text", "error"),
    [
        (adding('action = "skip"'), 'continue: a rule with action = "skip" ends the evaluation'),
        (adding('action = "deny"'), 'continue: a rule with action = "deny" ends the evaluation'),
        (rule('continue = "yes"'), "continue: this is neither true nor false"),
    ],
)
async def test_only_a_rule_that_requires_a_second_factor_can_continue(org: Organization, text: str, error: str) -> None:
    with pytest.raises(InvalidArgument, match=error):
        await org.apply(text)


def test_the_state_checks_a_continuing_rule_too() -> None:
    good, version = Rule("Adds", continues=True), features.CONTINUING_RULES
    assert revisions.are_valid([good], version)
    assert not revisions.are_valid([good], version - 1)
    for fields in (
        {"action": Action.SKIP},
        {"remember_ms": 1},
        {"unenrolled": Unenrolled.ALLOW},
        {"stated": ("methods",)},
        {"continues": False, "stated": ("remember",)},
    ):
        assert not revisions.are_valid([replace(good, **fields)], version), fields


async def test_the_audit_trail_notices_a_result_that_becomes_stated(org: Organization) -> None:
    subjects = []
    for text in (rule(name="Adds"), adding(), adding('remember = "never"')):
        await org.apply(text)
        subjects.append(getattr(org.node.recorded[-1], "subject", ""))
    assert subjects[1:] == ["remember, unenrolled, continue", "remember"]
