"""Mutants for the guards of remembered browsers, of setup links that users ask for, and of the sign-in page."""

from cluster.services.browsers.browsers import BrowserCalls
from cluster.state import restored_state
from cluster.state.browsers import forgetting, remembering
from cluster.state.sessions import own_details, revocation, self_enrollment
from cluster.state.sign_in import proofs
from cluster.state.staff import console
from cluster.state.tokens import device_trust
from frontends.entra.service import EntraPages
from frontends.oidc import asked
from frontends.oidc.tokens import Tokens
from frontends.sign_in.browser import BrowserSignIn, WebSignIns
from frontends.web import site
from tests.mutants.credentials import both, editing
from tests.mutants.mutant import Mutant, Test

ACCEPTED, REMEMBERED, GRANTED = "the browser was accepted", "the browser was remembered", "a link was granted"
CLAIMS = "claims more than happened"
FILES = {
    "a remembered browser counts only where and while it may": "tests/rules/test_browsers.py",
    "a password alone gets only the link that a rule offers": "tests/rules/test_setup_links.py",
    "the sign-in page tells and claims no more than it may": "tests/web/test_sign_in_page.py",
}
BROWSERS, LINKS, PAGE = FILES
ELSEWHERE = "a_cookie_is_worth_nothing_elsewhere"
LIMITS = "the_application_limits_the_method_and_the_age"
PRESENT = "the_present_rules_decide_each_use"
RECENT = "only_a_recent_second_factor_at_this_client_is_remembered_and_only_once"
REVOKED = "revocation_ends_browsers_and_sign_ins_that_could_still_add_one"
ORIGINAL = "a_remembered_browser_reports_the_original_sign_in"
FORGET = "forgetting.forget_all("
NOTHING = "(lambda *_: None)("


def _row(name, guards, function, old, new, test, complaint):
    patch = editing(function, old, new) if old else function
    return Mutant(f"browser_{name}", guards, patch, Test(f"{FILES[guards]}::test_{test}"), complaint)


def _browser(name, function, old, new, test, complaint=ACCEPTED):
    return _row(name, BROWSERS, function, old, new, test, complaint)


MUTANTS = (
    _browser("any_secret", remembering._find, "compare_digest(each.digest, digest)", "True", ELSEWHERE),
    _browser(
        "decided_by_one_node",
        BrowserCalls.UseBrowser,
        "await self._gateway.propose_or_raise(\n        command, request.request_id, context, ",
        "self._gateway.dry_run(command, ",
        "a_node_that_is_cut_off_accepts_no_browser",
    ),
    _browser("any_application", remembering._find, "each.key == application", "True", ELSEWHERE),
    _browser(
        "never_expires",
        forgetting.list_remembered,
        "now_ms < each.until_ms",
        "True",
        "a_browser_reports_the_original_sign_in_until_its_fixed_expiry",
    ),
    _browser("any_age", remembering.use_browser, "if is_too_old or", "if", LIMITS),
    _browser("any_method", remembering.use_browser, "browser.proof not in command.methods", "False", LIMITS),
    _browser("outlasts_its_rule", remembering._is_allowed, "+ required.remember_ms", "* 2", PRESENT),
    _browser(
        "ignores_the_rules_methods", remembering._is_allowed, "browser.proof in required.methods", "True", PRESENT
    ),
    _browser(
        "with_an_unvouched_passkey",
        remembering._is_allowed,
        "enforcement.counts_for(verdict.rule, token)",
        "True",
        "a_passkey_that_a_rule_refuses_is_not_remembered_for_it",
    ),
    _browser("after_a_rejection", proofs.method_used, "attempt.reason in ACCEPTANCES", "True", RECENT, REMEMBERED),
    _browser("after_an_exemption", proofs.method_used, "if is_known and", "if", RECENT, REMEMBERED),
    _browser("after_an_old_sign_in", remembering._sign_in, "- REMEMBER_WITHIN_MS", "* 0", RECENT, REMEMBERED),
    _browser("for_another_client", remembering._sign_in, "(each.client,", "(context.client_short,", RECENT, REMEMBERED),
    _browser("twice", remembering.remember_browser, ":], signed_in.at_ms)", ":], 0)", RECENT, REMEMBERED),
    _browser("without_a_limit", remembering.remember_browser, "[-BROWSERS_MAX:]", "", "a_user_has_at_most_ten"),
    _browser("outlasts_revocation", revocation.follow, FORGET, NOTHING, REVOKED),
    _browser("outlasts_a_fraud_report", own_details.report_sign_in, FORGET, NOTHING, REVOKED),
    _browser("outlasts_a_new_role", console.set_user_role, FORGET, NOTHING, REVOKED),
    _browser("after_revocation", forgetting.forget_all, "spent_ms=context.now_ms", "", REVOKED, REMEMBERED),
    _browser(
        "outlasts_a_restore",
        restored_state._StateConverter._choose_conversions,
        "_list_tables(Restore.EMPTIED),",
        "{*_list_tables(Restore.EMPTIED)} - {'browsers'},",
        "a_restore_ends_browsers",
        "it was restored",
    ),
    _row(
        "link_for_anyone",
        LINKS,
        self_enrollment.request_setup_link,
        "if required.outcome is not",
        "if False and required.outcome is not",
        "no_link_without_a_password_or_for_staff_or_after_a_factor",
        GRANTED,
    ),
    _row(
        "links_without_a_limit",
        LINKS,
        self_enrollment.request_setup_link,
        "context, most)",
        "context, 99)",
        "a_link_is_emailed_by_default_and_not_too_often",
        GRANTED,
    ),
    _row(
        "self_enrolled_devices_are_trusted",
        LINKS,
        device_trust.origin_of_device,
        "session.confirmed or session.proof",
        "session.proof",
        "all_devices_that_rest_on_a_password_need_approval_for_the_console",
        "a device opens the console",
    ),
    _row(
        "link_outlasts_the_mark",
        LINKS,
        self_enrollment.start_afresh,
        "end_link(transaction, user_id)",
        "pass",
        "a_link_from_staff_ends_what_the_password_began",
        "the earlier link works",
    ),
    _row(
        "page_tells_without_a_password",
        PAGE,
        both(
            editing(BrowserSignIn.assess_requirement, "if self.proved is Proved.PASSWORD", "if True"),
            editing(WebSignIns.make_sign_in, "question.without_password", "False"),
        ),
        "",
        "",
        "without_a_password_every_name_gets_the_same_page",
        "the page tells",
    ),
    _row(
        "trusts_a_proxy",
        PAGE,
        site.trusted_address_of,
        "request.scope.get(IS_OWN_ADDRESS)",
        "True",
        "rules_never_get_the_address_of_a_proxy",
        "a proxy's",
    ),
    _row(
        "exemption_claims_a_code",
        PAGE,
        Tokens._id_token,
        "else []",
        'else ["otp"]',
        "a_token_after_an_exemption_claims_no_factor",
        CLAIMS,
    ),
    _row("claims_a_fresh_sign_in", PAGE, Tokens._id_token, "answered.remembered_s or ", "", ORIGINAL, CLAIMS),
    _row("ignores_prompt_login", PAGE, asked._max_age, '"login" in', '"never" in', ORIGINAL, ACCEPTED),
    _row(
        "binds_an_account",
        PAGE,
        EntraPages._question,
        "None if is_bound else 0",
        "None",
        "microsofts_post_comes_back_with_the_cookie",
        "an account is bound without a second factor",
    ),
)
