"""Mutants for the guards between a site file and the programs that an agent runs."""

import re

from jinja2 import Environment

from agent import plans
from connectors.mail import templates
from connectors.sms import smpp_session
from frontends.radius import dictionary_lines
from frontends.site import folders, reading, schema, services
from frontends.web_server.guard import Guard
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tests.raft.remedies import nothing, replacing
from watchword import stored_texts, toml_files

FILES = "a site file names no local file"
SECRETS = "a site file gives away no secret"
TEXTS = "a text in a site file stays a text"
LIMITS = "limits of a site file"
REMOVALS = "removals are never rolled back"
ACCEPTED = "the site file was accepted"
NOT_RAISED = "DID NOT RAISE"
ELSEWHERE = "the password goes elsewhere"


def _row(name, guards, patch, test, complaint, file="guards"):
    return Mutant(f"site_{name}", guards, patch, Test(f"tests/site/test_{file}.py::test_{test}"), complaint)


def _constant(module, name, value):
    return lambda patch: patch.setattr(module, name, value)


_any_value = editing(
    reading._reference,
    "name = value.removeprefix(PREFIX)",
    "name = value.removeprefix(PREFIX)\n    if name == value: return value",
)
_MOVED = "a_stored_password_cannot_be_sent_elsewhere"

SITE_FILE = (
    _row(
        "take_any_path",
        FILES,
        _any_value,
        "any_mutation_is_refused_or_names_only_the_programs_own_files",
        "leaves its folder",
    ),
    _row(
        "take_any_secret_name",
        FILES,
        editing(reading._reference, "not SECRET_NAME.fullmatch(name)", "False"),
        "no_option_names_a_file_of_the_machine",
        f"may name a file|{ACCEPTED}",
    ),
    _row(
        "forget_a_file_option",
        FILES,
        _constant(schema, "FILES", schema.FILES - {"people_file"}),
        "every_text_option_is_classified",
        "unclassified options",
        "schema",
    ),
    _row(
        "take_any_table_name",
        FILES,
        editing(reading._check_named_tables, "not SECRET_NAME.fullmatch(key)", "False"),
        "a_name_cannot_be_a_path",
        ACCEPTED,
    ),
    _row(
        "unpack_any_path",
        FILES,
        _constant(folders, "_PATH", re.compile(".*")),
        "a_folder_secret_cannot_write_outside_its_folder",
        NOT_RAISED,
    ),
    _row(
        "mix_files_and_folders",
        FILES,
        replacing(reading, "_check_folders", nothing),
        "a_secret_cannot_be_both_a_file_and_a_folder",
        ACCEPTED,
    ),
    _row(
        "follow_includes",
        FILES,
        _constant(dictionary_lines, "MANAGED", ".other"),
        "a_dictionary_cannot_include_a_file",
        NOT_RAISED,
    ),
    _row(
        "render_without_a_sandbox",
        FILES,
        _constant(templates, "ImmutableSandboxedEnvironment", Environment),
        "a_mail_template_cannot_leave_the_sandbox",
        NOT_RAISED,
    ),
    _row(
        "repair_the_agents_files",
        TEXTS,
        editing(
            toml_files.options_in,
            "json.loads(data)",
            "json.loads(__import__('watchword').stored_texts.as_typed(data.decode()))",
        ),
        "a_text_reaches_its_program_as_a_text",
        "JSONDecodeError",
    ),
    _row(
        "write_without_escapes",
        TEXTS,
        _constant(stored_texts, "_REPAIRED", re.compile("(?!)")),
        "rewriting_a_site_file_turns_no_text_into_an_option",
        "changed its meaning",
    ),
    _row(
        "accept_a_final_line_break",
        TEXTS,
        editing(reading._resolve_references, "if choice.pattern and", "if False and"),
        "no_value_adds_to_the_sip_configuration",
        ACCEPTED,
    ),
    _row(
        "share_secrets_with_applications",
        SECRETS,
        replacing(reading, "_check_owners", nothing),
        "an_application_cannot_name_another_secret",
        ACCEPTED,
    ),
    _row(
        "name_generated_keys",
        SECRETS,
        editing(reading._reference, "name.startswith(GENERATED)", "False"),
        "no_option_names_a_generated_key",
        ACCEPTED,
    ),
    _row("bind_to_no_server", SECRETS, _constant(schema, "DESTINATIONS", ()), _MOVED, ELSEWHERE),
    _row("bind_only_to_servers", SECRETS, _constant(schema, "ROUTES", ()), _MOVED, ELSEWHERE),
    _row(
        "bind_to_the_start_of_a_url",
        SECRETS,
        replacing(reading, "_short", lambda value: str(value)[:120]),
        _MOVED,
        ELSEWHERE,
    ),
    _row(
        "give_the_portal_the_signing_state",
        SECRETS,
        _constant(services, "WEB_STATE", services.SIGNING_STATE),
        "each_service_gets_only_its_own_secrets",
        "asks for other secrets",
        "schema",
    ),
    _row(
        "always_allow_exemptions",
        SECRETS,
        replacing(services, "_exempts", lambda _: True),
        "each_service_gets_only_its_own_roles",
        "without need",
        "schema",
    ),
    _row(
        "parse_long_keys",
        LIMITS,
        _constant(toml_files, "_LONG_KEY", re.compile("(?!)")),
        "a_long_key_is_refused_before_it_is_parsed",
        "the slow parser",
    ),
    _row(
        "nest_without_a_limit",
        LIMITS,
        editing(toml_files.check_bounds, "if isinstance(value, dict | list):", "return\n    if False:"),
        "input_beyond_the_limits_is_refused",
        ACCEPTED,
    ),
    _row(
        "bring_back_applications",
        REMOVALS,
        editing(plans.fallback, 'if kinds.get(name) == each["kind"]', ""),
        "a_failed_change_brings_back_no_removed_application",
        "application is back",
    ),
    _row(
        "bring_back_secrets",
        REMOVALS,
        editing(plans.fallback, "*good.secrets, *failed.secrets", "*failed.secrets, *good.secrets"),
        "a_failed_change_brings_back_no_replaced_secret",
        "old secret is back",
    ),
    _row(
        "bring_back_names_of_secrets",
        REMOVALS,
        replacing(plans, "_with_new_access", lambda _, same, __: same),
        "a_failed_change_brings_back_no_replaced_secret",
        "old secret is back",
    ),
    _row(
        "bring_back_addresses",
        REMOVALS,
        replacing(plans, "ACCESS", ()),
        "a_failed_change_brings_back_no_removed_address",
        "removed address is back",
    ),
    _row(
        "send_a_new_password_to_the_former_server",
        SECRETS,
        replacing(plans, "_moved_passwords", lambda *_: set()),
        "after_a_failed_change_a_new_password_goes_only_to_its_own_server",
        "wrong server gets the password",
    ),
    _row(
        "share_a_state_key",
        SECRETS,
        replacing(services, "state_of", lambda _: services.WEB_STATE),
        "behind_haproxy_each_service_has_its_own_process_and_keys",
        "share a state key",
        file="browsers",
    ),
    Mutant(
        "site_console_believes_an_unlisted_proxy",
        "the console answers only listed networks",
        editing(Guard._check_network, "if is_proxy or ", "if "),
        Test("tests/web/test_guard.py::test_a_service_with_networks_answers_only_users_there"),
        "the networks decide wrongly",
    ),
    Mutant(
        "site_serves_plain_http",
        "secrets are encrypted unless the file says otherwise",
        editing(Guard._check_encryption, "_is_marked_as_plain(headers)", "False"),
        Test("tests/web/test_guard.py::test_what_a_listed_proxy_marks_as_plain_http_reaches_no_page"),
        "the protocol decides wrongly",
    ),
    Mutant(
        "site_smpp_without_tls",
        "secrets are encrypted unless the file says otherwise",
        editing(smpp_session._connect, "if tls is None", "if True"),
        Test("tests/connectors/sms/test_smpp.py::test_a_center_without_tls_gets_no_password_by_default"),
        "sent in plain text",
    ),
    Mutant(
        "site_turns_tls_off_for_a_stored_password",
        "secrets are encrypted unless the file says otherwise",
        editing(reading._resolve_references, "turned_on | ", ""),
        Test("tests/site/test_guards.py::test_a_stored_password_cannot_be_sent_elsewhere"),
        "without being entered again",
    ),
)
