"""Mutants for causes that must not be reported as something else, and for the way back to a mobile app."""

from cluster.services.sign_in.restored_codes import explain_refused_resync
from cluster.state.sign_in import problems
from frontends.password import refusals
from frontends.password.directory import Directory
from frontends.sign_in import tries
from frontends.web import returning
from tests.mutants.directory import _of

KNOWN = "a known cause is reported as that cause"
_TEST = "console/test_known_causes.py::test_"
_LOST = "cause is lost"

# fmt: off
MUTANTS = (
    *_of(KNOWN, f"{_TEST}a_name_of_two_accounts_is_called_ambiguous",
         ("ambiguous-not-found", Directory._find, "if has_matches:", "if False:", _LOST)),
    *_of(KNOWN, f"{_TEST}a_clock_that_was_ahead_is_named_with_the_time_at_which_codes_work_again",
         ("ahead-other-device", problems._find_recent_problems, " and not is_explained", "", _LOST),
         ("ahead-not-consecutive", explain_refused_resync, "if until_ms := used", "if False and used", _LOST)),
    *_of("only a password that the directory has counted uses a try",
         "first_factor/test_flow.py::test_a_password_that_no_domain_controller_has_checked_uses_no_try",
         ("unchecked-is-wrong", refusals.refusal_of, " or is_unchecked(message)", "", "has used a try"),
         ("unchecked-keeps-try", tries.try_password, "isinstance(error, BindNotChecked)", "False", "has used a try")),
    *_of("a mobile app can be opened after any method",
         "oidc/test_return_urls.py::test_an_apps_own_scheme_needs_pkce_even_with_a_secret",
         ("app-without-link", returning.back_to, "if has_link else", "if False else", "may ignore a redirect")),
)
# fmt: on
