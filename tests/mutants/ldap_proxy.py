"""Mutants for the LDAP proxy."""

from cluster.state.sign_in import bound_codes
from frontends.ldap_proxy import connection, frames, password_changes, requests, responses, running
from frontends.ldap_proxy.configuration import Application, Configuration
from frontends.ldap_proxy.connection import Connection
from frontends.ldap_proxy.streams import ApplicationStream
from frontends.password.directory import Directory
from frontends.sign_in.binds import BindDirectory, Binds
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

GUARDS = "no LDAP bind succeeds without the user's password and second factor, and the proxy has limits"
HABITS, BOUND_CODES = "ldap_proxy/test_habits", "state/test_bound_codes"


def _of(test, *rows, file="ldap_proxy/test_proxy"):
    caught_by = Test(f"tests/{file}.py::test_{test}")
    return [Mutant(f"ldap-{name}", GUARDS, editing(*edit), caught_by, complaint) for name, *edit, complaint in rows]


_bind_user, _check, _find = Connection._bind_user, Binds._check, Directory.find_account

# fmt: off
LDAP_PROXY = (
    *_of("ldapsearch_needs_the_password_and_a_new_code",
         ("no-factor", _bind_user, "steps.Accept", "object", "the password alone was accepted"),
         ("any-code", _check, 'because="code"', "step=steps.Accept(required)", "a used code was accepted"),
         ("factor-first", _bind_user, "return result.why", "return ''", "a wrong password used up the code")),
    *_of("a_refused_bind_leaves_the_connection_anonymous",
         ("stays-bound", Connection._handle, "request.tag == Operation.BIND", "False", "left the connection bound"),
         ("used-early", _bind_user, "return result.why", "self._use(upstream); return result.why",
          "left the connection bound")),
    *_of("only_listed_service_accounts_need_no_factor",
         ("any-service", Application.service_account, "_comparable(each) == _comparable(name)", "True",
          "became the service account")),
    *_of("only_simple_binds_with_name_password_and_tls_are_taken",
         ("sasl", requests._bind, "method != frames.SIMPLE", "False", "SASL or NTLM was taken"),
         ("empty-field", requests._bind, "bool(name) != bool(password)", "False", "an empty field was passed on"),
         ("only-code", _bind_user, "if not fields.password", "if False", "an empty password was passed on"),
         ("plain", requests._bind, "password and not is_private", "False", "without TLS was taken")),
    *_of("nothing_sent_before_start_tls_counts_as_encrypted",
         ("injected", ApplicationStream.start_tls, "encrypted._below = self",
          "encrypted._below, encrypted._buffer = self, self._buffer", "from before TLS")),
    *_of("no_other_request_checks_a_password_or_writes",
         ("anonymous-change", requests._password_change, "if is_bound", "if True", "an anonymous change"),
         ("compare", requests.decide, "_COMPARED.fullmatch(attribute)", "True", "a password was compared"),
         ("extended", requests._decide_extended_request, "name in HARMLESS", "True", "an unknown operation"),
         ("write", requests._is_of_passwords, "attributes <= PASS", "attributes & PASS", "a write was passed on")),
    *_of("a_name_must_lead_to_exactly_one_user_of_this_directory",
         ("namesake", _find, "len(namesakes) > 1", "False", "a namesake"),
         ("by-email", BindDirectory.all_of.__func__, "login_attributes=BIND_ATTRIBUTES", "", "an email address"),
         ("outside-base", _find, "if namesakes == [entry.name]", "if True", "outside of base"),
         ("other-domain", BindDirectory.account_of, "not self.owns(found[1].name)", "False", "another domain")),
    *_of("bad_frames_and_other_addresses_end_only_their_connection",
         ("frame-size", frames.frame_end, "end - at > bytes_max", "False", "beyond its limit"),
         ("any-address", Configuration.application_at, "if host in net", "", "an unknown address"),
         ("connections", running._Server._is_full, ">= options.connections_max", "< 0", "no limit on connections")),
    *_of("an_idle_connection_is_closed",
         ("idle", connection.serve, "timeout(context.idle_s)", "timeout(None)", "stayed open")),
    *_of("access_rules_apply_by_the_applications_name",
         ("denied", _check, "else decided", "else StepOutcome(steps.Accept(required))", "a denied user")),
    *_of("a_bind_is_remembered_briefly_for_its_application_and_password_field",
         ("remember-field", Binds._memory_id, " + attempt.typed", "", "another password field"),
         ("remember-application", Binds._memory_id, "{attempt.application.key}", "", "another application"),
         ("remember-refused", _check, "steps.Accept):", "object):", "a refused bind was remembered"),
         ("remember-long", Binds._is_remembered, "at and abs", "at or at and abs", "for too long"),
         ("share-long", Binds._sign_in_of, "abs(now_s - began_s) < seconds", "True", "for too long")),
    *_of("a_call_follows_the_right_password_and_ends_with_its_bind",
         ("call-goes-on", Binds._wait, "attempt.is_waiting()", "True", "outlasted its bind")),
    *_of("simultaneous_binds_share_a_call_only_within_remember_s",
         ("share-one-period", Binds._sign_in_of, "(-1, 0, 1)", "(0,)", "did not share"), file=HABITS),
    *_of("a_password_change_accepts_the_text_of_the_bind",
         ("any-old-password", password_changes._replace_typed_password, "compare_digest(value, bound.typed)", "True",
          "any old password"), file=HABITS),
    *_of("a_critical_control_and_a_malformed_request_get_the_responses_of_the_standard",
         ("critical", requests._decide_extended_request, "each.is_critical", "False", "was ignored"), file=HABITS),
    *_of("unknown_and_known_users_are_refused_alike",
         ("known-name", responses.bind_result, 'why == "wrong_password"', "False", "told apart"), file=HABITS),
    *_of("referrals_are_left_out_unless_they_are_turned_on[unset]",
         ("any-referral", responses.filter_frames, "if referrals and ", "if ", "wrong referrals"), file=HABITS),
    *_of("the_port_selects_the_application",
         ("any-port", Configuration.application_at, "each.options.port in ports", "True", "another port"), file=HABITS),
    *_of("other_repetitions_count",
         ("repeat-in-version-7", bound_codes.note_code, "< features.BOUND_CODES", "< 0", "not counted"),
         ("repeat-elsewhere", bound_codes.note_code, "(application, code)", "code", "not counted"), file=BOUND_CODES),
    *_of("a_repeated_code_stays_refused_when_it_becomes_valid_again",
         ("free-guess", bound_codes.note_code, "return digest", "return not accepted and digest", "a free guess"),
         file=BOUND_CODES),
)
# fmt: on
