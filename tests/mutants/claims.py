"""Mutants for what applications are told about users, optional PKCE, and the exits of the prompt."""

from cluster.services.rules import assessing
from cluster.state.rules import known_groups
from cluster.state.users import claims as stored
from frontends import web_applications
from frontends.oidc import asked
from frontends.oidc.acr import methods_by_acr
from frontends.oidc.codes import Codes
from frontends.oidc.service import OidcPages
from frontends.web import around_factor, claims, second_factor
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

GUARDS = "applications and users are told only what is known, and what they may know"
_FILE, _TOLD, _LET_IN = "tests/oidc/test_ordinary_applications.py::test_", "the application was told", "it was let in"

# Each is a test, and its complaint.
_ASKED = "an_application_gets_what_it_asks_for_and_its_own_groups", _TOLD
_EMAIL = "an_email_address_that_another_user_has_is_withheld", _TOLD
_UNREAD = "an_unread_group_ends_the_sign_in_and_is_reported", _LET_IN
_READ = "claims_are_read_only_after_a_sign_in_and_not_by_a_namesake", _TOLD
_NAMES = "each_group_needs_its_own_name", "DID NOT RAISE"
_PKCE = "pkce_is_optional_only_with_a_secret_and_cannot_be_removed", _LET_IN
_IN_A_ROW = "any_number_of_sign_ins_in_a_row_works", "a code was displaced"
_ACR = "only_a_passkey_is_phishing_resistant", _TOLD
_AMR = "amr_claims_only_what_happened", _TOLD
_BARRED = "blocked_and_disabled_users_are_told_only_after_their_password", _TOLD
_FRAUD = "fraud_is_reported_only_after_a_password_and_cancel_reports_nothing", "a report was offered"

MUTANTS = tuple(
    Mutant(f"claims-{name}", GUARDS, editing(function, old, new), Test(_FILE + test), complaint)
    for name, function, old, new, (test, complaint) in (
        ("earlier-application", asked._wanted_claims, "client.options.first_factor", "True", _ASKED),
        ("shared-email", stored.email_of, "== 1", ">= 1", _EMAIL),
        ("unread-group", claims.outcome_of, "if finished.accepted", "if True", _UNREAD),
        ("without-sign-in", stored.may_be_read, "len(recent) == ATTEMPTS_KEPT", "True", _READ),
        ("disabled-user", stored.is_active, " and user.enabled", "", _READ),
        ("namesake", known_groups._may_have, "purpose is not Purpose.CLAIM", "True", _READ),
        ("posing-group", web_applications.check_groups, "seen.add(name)", "pass", _NAMES),
        ("public-without-pkce", asked.check, " or client.needs_pkce(redirect_uri)", "", _PKCE),
        ("removed-challenge", Codes.exchange, "else not verifier", "else True", _PKCE),
        ("displaced-code", second_factor._keep_outcome, "_owner_of(kept_id)", "'alice'", _IN_A_ROW),
        ("lenient-acr", methods_by_acr, "if not strict:", "if True:", _ACR),
        ("cookie-as-passkey", OidcPages._finish, "question.first and answered.remembered_s", "False", _ACR),
        ("app-as-pop", claims.amr_of, "method == APP", "False", _AMR),
        ("barred-without-password", assessing.assess_sign_in, "access.password and (user", "(user", _BARRED),
        ("stranger-reports", around_factor.disown, "if question.without_password", "if False", _FRAUD),
    )
)
