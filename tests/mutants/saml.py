"""Mutants of the SAML identity provider, its keys, and what the console may write for it."""

from cluster.state.site import applications
from cluster.state.site.applications import change_detailed_application as change
from cluster.state.site.revisions import set_secret
from cluster.state.site.saml_keys import change_saml_key
from frontends.saml import contexts, reading, writing
from frontends.saml.service import SamlPages, SamlRequest
from frontends.web import claims
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

_RAISES, _SENT, _UNTRUE = "DID NOT RAISE", "a response was sent", "it claims too much"
_BEGIN, _FINISH, _ACCEPT = SamlPages._begin, SamlPages._finish, SamlPages._accept

# By the test's file, name and complaint: the mutants' names, and the functions with the text to replace.
_ROWS = {
    ("reading", "entities_are_refused_in_any_encoding", _RAISES): [
        ("expand_entities", reading._parse_xml, "= _refuse_doctype", "= None"),
    ],
    ("reading", "a_compression_bomb_is_not_inflated", "it was inflated"): [
        ("inflate_all", reading._inflate, "data, REQUEST_BYTES_MAX + 1", "data"),
    ],
    ("reading", "malformed_and_oversized_requests_are_refused", _RAISES): [
        ("parse_any_size", reading._parse_xml, "len(data) > bytes_max", "False"),
        ("take_any_namespace", reading._parse_xml, "= _check_namespace", "= None"),
    ],
    ("responses", "the_present_key_signs_the_response_and_the_assertion", "Expected to find XML element"): [
        ("unsigned_assertion", writing.success, "_sign_element(signer, assertion)", "assertion"),
        ("unsigned_response", writing.success, "_sign_element(signer, response)", "response"),
    ],
    ("responses", "responses_go_only_to_registered_urls", _SENT): [
        ("any_url", SamlRequest.is_registered, "self.acs_url in options.acs_urls", "True"),
        ("any_audience", SamlRequest.is_registered, "self.audience in options.entity_ids", "True"),
        ("removed_url", _FINISH, "not asked.is_registered(provider.options)", "False"),
    ],
    ("responses", "a_refusal_has_neither_assertion_nor_signature", _SENT): [
        ("assert_after_cancel", _FINISH, "if not answered.accepted:", "if False:"),
        ("another_subject", _ACCEPT, "asked.subject.lower()", '""'),
    ],
    ("responses", "the_name_id_and_the_attributes_are_as_configured", _SENT): [
        ("empty_name_id", _ACCEPT, "claims.lacks_email", "False"),
    ],
    ("responses", "only_a_passkey_is_reported_as_phishing_resistant", _UNTRUE): [
        ("any_class", contexts.find_satisfied_context_class, "CLASSES[each] in {NOTHING, *proofs}", "True"),
        ("cookie_as_passkey", claims.amr_of, "answered.remembered_s", "False"),
    ],
    ("responses", "force_authn_ignores_a_remembered_browser", "a cookie would do"): [
        ("ignore_force_authn", _BEGIN, "wanted.force_authn", "False"),
    ],
    ("keys", "a_key_changes_only_in_two_steps", f"{_RAISES}|the key has changed"): [
        ("rotate_at_once", set_secret, "command.name.startswith(SAML_KEY)", "False"),
        ("replace_the_prepared_key", change_saml_key, "prepared and not command.activate", "False"),
    ],
    ("keys", "each_application_has_a_key_that_only_the_saml_service_gets", "the key has changed"): [
        ("console_replaces_key", change, "command.new_secret", "False"),
    ],
    ("keys", "an_older_console_cannot_drop_the_first_factor", "no longer checked"): [
        ("drop_first_factor", applications._needs_details, "command.name in index.extended.details", "None"),
    ],
    ("keys", "the_console_writes_nothing_that_an_agent_would_refuse", "agents would refuse"): [
        ("ignore_old_machines", change, "upgrades.takes_options_of_0_4(transaction)", "True"),
        ("any_entity_id", change, "wrong_details(wanted.kind, details)", "()"),
    ],
}

SAML = tuple(
    Mutant(
        f"saml_{name}",
        "SAML can be trusted",
        editing(*edit),
        Test(f"tests/saml/test_{file}.py::test_{test}"),
        complaint,
    )
    for (file, test, complaint), rows in _ROWS.items()
    for name, *edit in rows
)
