"""Mutants for applications of the kind `program`."""

from cluster.services.challenges.challenges import ChallengesService
from cluster.services.sign_in import programs as requests
from cluster.services.sign_in.authentication import AuthenticationService
from cluster.state.apply import State
from cluster.state.challenges import challenges
from cluster.state.owned import accounts as owned_accounts
from cluster.state.owned import isolation
from cluster.state.rules import requirements
from cluster.state.sign_in import authentication
from cluster.state.site import programs
from tests.mutants.directory import _of
from watchword.results import WithoutTruthValue

OWN = "a program's credential decides its application"
NO_PASSWORD = "without a password, a program only checks codes"
ISOLATED = "an owner names only its own users, and no other sign-in names them"
_ISOLATION, _OWNER_ESCAPED = "owned/test_isolation.py::test_", "depends on others|has changed"
_TEST = "rules/test_programs.py::test_"
_RECORDED, _TRUSTED = "another application was recorded", "apply has trusted it"

# fmt: off
MUTANTS = (
    *_of(OWN, f"{_TEST}no_request_passes_a_deny_rule_or_the_permitted_groups",
         ("program-names-itself", requests.overwrite_claimed_application, "request.client.CopyFrom(confined)", "pass",
          "has escaped"),
         ("program-on-stream", AuthenticationService._begin_streamed_request,
          "overwrite_claimed_application(self._gateway.state, identity, request)", "pass",
          _RECORDED)),
    *_of(OWN, f"{_TEST}apply_does_not_rely_on_the_node_that_got_the_request",
         ("program-unconfined", State._run_handler, "if is_program", "if False", _TRUSTED),
         ("program-claims-password", programs.access_of, " and program.password_checked", "", _TRUSTED),
         ("program-rings-in-apply", challenges._begin_or_reject, "if lacks_password(context)", "if False", _TRUSTED)),
    *_of(OWN, f"{_TEST}after_a_password_rules_exempt_and_phones_ring",
         ("program-forwards", requirements.front_end_of, " or service == OWN_PROGRAMS", "", "has forwarded")),
    *_of(OWN, f"{_TEST}credentials_end_with_their_program",
         ("program-outlived", programs.store, "if not removed", "if True", "they have survived")),
    *_of(NO_PASSWORD, f"{_TEST}without_a_password_no_phone_rings_and_no_rule_exempts",
         ("program-lists-methods", ChallengesService.Begin, "if lacks_password", "if False", "depends on the user")),
    *_of(NO_PASSWORD, f"{_TEST}without_a_password_failures_count_apart",
         ("program-locks-everywhere", authentication._decide_and_record, " or lacks_password(context)", "",
          "a stranger can")),
    *_of(ISOLATED, f"{_ISOLATION}an_owners_answers_do_not_depend_on_anybody_else[0]",
         ("owner-unconfined", isolation.check, "_confine_owner(command, user_ids, context)", "pass", _OWNER_ESCAPED),
         ("owner-any-application", isolation._confine_owner, "application_of(user_id) != context.access.key",
          "not is_owned(user_id)", _OWNER_ESCAPED)),
    *_of(ISOLATED, f"{_ISOLATION}owned_users_change_no_answer_to_a_front_end_or_a_connector[0]",
         ("owned-by-connector", isolation._keep_others_out, " or context.roles.isdisjoint(STAFF_ROLES)", "",
          "depends on owned users")),
    *_of(ISOLATED, f"{_ISOLATION}apply_does_not_rely_on_the_names_that_a_node_proposes",
         ("owned-unguarded", isolation.check, "_keep_others_out(command, context)", "pass", "has reached"),
         ("owned-by-any-command", isolation._keep_others_out, "not command.ACCESS.owned or ", "", "has reached")),
    *_of("a stolen password alone adds no device", "owned/test_receipts.py::test_only_the_users_latest_receipt_works",
         ("receipt-unchecked", owned_accounts._check_receipt, "if not is_valid", "if False", "was taken"),
         ("receipt-lasts", owned_accounts._check_receipt, "receipt.at_ms + RECEIPT_MS", "2**62", "was taken")),
    *_of("a program can't take a rejection for an acceptance",
         "client/test_results.py::test_no_result_has_a_truth_value_even_if_warnings_are_ignored",
         ("program-tests-result", WithoutTruthValue.__bool__, "raise TruthWarning(", "return bool(", "DID NOT RAISE")),
)
# fmt: on
