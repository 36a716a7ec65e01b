"""Mutants for single sign-on and signing out."""

from cluster.services.browsers.browsers import BrowserCalls
from cluster.services.site import session_cookie
from cluster.state.browsers import callers, finishing, forgetting, web_sessions
from frontends.oidc.service import OidcPages
from frontends.oidc.sign_out import OidcSignOut
from frontends.sign_in import web_sessions as calls
from frontends.web import second_factor, single_sign_on
from frontends.web.sign_out import SignOutPages
from tests.mutants.directory import _of

OWN = "a session is a first factor of its own"
OUT = "a sign-out ends the session of the browser that asks"
_TEST, _FORM = "sign_in/test_single_sign_on.py::test_", "got in without a form"

# fmt: off
MUTANTS = (
    *_of(OWN, "state/test_intruder.py::test_an_intruder_gains_nothing_in_a_few_histories",
         ("sso-any-service", callers.session_right, "service in _PAGES and service in own", "True", "a session at"),
         ("sso-any-front-end", callers.session_right, "Role.SESSIONS in roles", "True", "a session at")),
    *_of(OWN, "rules/test_session_rights.py::test_a_factor_counts_only_for_its_client_and_application",
         ("sso-borrowed-factor", callers.is_own, "attempt.client == context.client_short", "True", "a borrowed factor"),
         ("sso-other-application", callers.counts_for_session, "not context.service_of(application)", "True",
          "without the right")),
    *_of(OWN, "rules/test_session_rights.py::test_a_service_has_sessions_only_at_its_own_applications_with_the_option",
         ("sso-without-option", BrowserCalls._may_have_sessions, "if not service:", "if True:", "without the right")),
    *_of(OWN, f"{_TEST}a_session_that_has_ended_admits_nobody_even_where_a_rule_exempts",
         ("sso-after-reset", calls.survives, " and account.password_ms <= session.password_ms", "", _FORM),
         ("sso-must-change", calls.survives, " and not account.must_change", "", _FORM),
         ("sso-after-revocation", forgetting.forget_all, "transaction.read_packed(WEB_SESSIONS, key) is not None",
          "False",
          _FORM)),
    *_of(OWN, f"{_TEST}a_session_waits_outside_the_logon_hours",
         ("sso-any-hour", calls.survives, " and not account.is_outside_hours", "", _FORM)),
    *_of(OWN, "sign_in/test_histories.py::test_a_random_history[new-1-80]",
         ("sso-history-revocation", forgetting.forget_all, "transaction.read_packed(WEB_SESSIONS, key) is not None",
          "False",
          _FORM),
         ("sso-history-expired-password", calls.survives, " and not account.must_change", "", _FORM)),
    *_of(OWN, "sign_in/test_histories.py::test_each_end_of_a_session[CODE]",
         ("sso-history-reset", calls.survives, " and account.password_ms <= session.password_ms", "", _FORM)),
    *_of(OWN, "rules/test_access_histories.py::test_a_session_follows_the_rules_and_ends_with_a_failover_or_a_deletion",
         ("sso-history-rule", web_sessions.methods_of, "not enforcement.refusal(rule, each.proof) and ", "", _FORM)),
    *_of(OWN, f"{_TEST}only_a_full_sign_in_at_such_an_application_opens_a_session",
         ("sso-by-fallback", web_sessions.open_session, " and command.method in METHODS", "", _FORM),
         ("sso-by-another-site", single_sign_on.prepare_session, '== "same-origin"', '!= ""', _FORM)),
    *_of(OWN, f"{_TEST}one_sign_in_opens_all_applications_that_have_the_option",
         ("sso-fresh-auth-time", OidcPages._code, "found.signed_in_s or earlier_s", "0", "it is not true"),
         ("sso-post-without-cookie", single_sign_on.start, '== "POST"', '== ""', "without a cookie")),
    *_of(OWN, f"{_TEST}an_application_can_demand_the_whole_sign_in_which_gets_a_new_secret",
         ("sso-any-age", single_sign_on.find, " + terms.max_age_s", " + 10**6", _FORM)),
    *_of(OWN, f"{_TEST}each_use_is_decided_by_the_applications_own_rules_groups_and_lifetime",
         ("sso-any-rule", web_sessions.methods_of, "not enforcement.refusal(rule, each.proof) and ", "", _FORM),
         ("sso-site-lifetime", finishing._session_of, " + command.lifetime_ms", " + 10**9", _FORM)),
    *_of(OWN, f"{_TEST}a_passkey_alone_counts_only_where_it_may_replace_the_password",
         ("sso-passkey-everywhere", web_sessions.is_first_factor, "if session.has_password", "if True", _FORM)),
    *_of(OWN, f"{_TEST}a_stricter_rule_asks_only_for_the_missing_factor_and_rings_after_a_click",
         ("sso-rings", second_factor.start, " and not step.question.has_session_first", "", "has rung the phone")),
    *_of(OWN, f"{_TEST}silent_uses_displace_nothing_and_are_recorded_once",
         ("sso-recorded-always", web_sessions.note_use, "return after != before", "return True", "recorded again"),
         ("sso-silent-displaces", finishing._record, "if not is_silent:", "if True:", "history has changed")),
    *_of(OUT, f"{_TEST}a_signed_hint_signs_out_only_the_browser_that_brings_it",
         ("sign-out-only-cookie", web_sessions.end_session, "forgetting.end_session(transaction,",
          'context.change_event("web_session_ended", "") or forgetting.end_session(transaction,', _FORM),
         ("sign-out-any-index", web_sessions.end_session, "if command.index is not None and", "if False and",
          "has not asked")),
    *_of(OUT, f"{_TEST}any_other_request_asks_first_and_returns_nowhere",
         ("sign-out-other-client", OidcSignOut._parse_request, ' or client_id not in {"", claims.get("aud")}', "",
          "has not asked")),
    *_of(OWN, "site/test_session_cookie.py::test_a_site_with_a_dmz_gets_no_single_sign_on",
         ("sso-in-dmz", session_cookie.check_machines, "_is_exposed(machine.services)", "False", "it was added")),
    *_of(OWN, f"{_TEST}a_hint_is_not_guessed",
         ("sso-guessed-hint", web_sessions._names, "{user_id.casefold(),", '{user_id.partition("@")[0],', _FORM)),
    *_of(OUT, f"{_TEST}a_frame_is_not_told_that_the_session_has_ended",
         ("sign-out-in-frame", SignOutPages.begin, '!= "document"', '== ""', "it was told so")),
)
# fmt: on
