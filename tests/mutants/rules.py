"""Mutants for the guards of access rules."""

import asyncio
import inspect
import tempfile
from importlib import import_module
from pathlib import Path

from cluster.services.rules import assessing
from cluster.state.challenges import challenges
from cluster.state.core.rule_index import RuleIndex
from cluster.state.rules import deciding, enforcement, known_groups, requirements, revisions, worst_case
from cluster.state.sessions import portal_sign_ins
from cluster.state.sign_in import authentication, exemptions
from cluster.state.tokens import device_trust, passkeys
from cluster.state.users import accounts, details, named_users, protected_users, resolver
from connectors.directory import rule_groups
from frontends.plugins.service import Calls
from frontends.radius.attempt import RadiusAttempt
from frontends.radius.forwarding import Forwarding
from frontends.sign_in.gateways import GatewayDialog
from tests.mutants.credentials import both, editing
from tests.mutants.mutant import Mutant, Scenario, Simulation, Test

BINDS = "deny and methods bind every front end"
EXEMPTS = "an exemption reaches only those whom the rule means"
CLAIMS = "a client names only its own applications"
PASSKEYS = "a rule for passkeys accepts none that weaker proofs have added"
LIST = "a change of the rules is neither lost nor harmful"
IDENTITY = "rules and exemptions apply to the user, whatever the name"
UNKNOWN = "an unknown fact is the worst case"
SILENT = "before a first factor, nothing tells who exists"


def _row(name, guards, patch, test, *arguments):
    """`test` is a module of tests/rules and the beginning of a test's name. It runs in this process."""
    module, _, start = test.partition(":")

    async def in_organization(folder):
        from tests.support.rules.organization import organization

        found = vars(import_module(f"tests.rules.test_{module}"))
        (function,) = (each for key, each in found.items() if key.startswith(f"test_{start}"))
        async with organization(folder) as org:
            await function(org, *[folder] * ("tmp_path" in inspect.signature(function).parameters), *arguments)

    def run():
        with tempfile.TemporaryDirectory() as folder:
            try:
                asyncio.run(in_organization(Path(folder)))
            except AssertionError as error:
                raise AssertionError(f"an assertion of test_{start} fails") from error

    run.__name__, run.__module__ = f"test_{start}", f"rules/test_{module}"
    return Mutant(f"rules_{name}", guards, patch, Scenario(run), f"an assertion of test_{start} fails")


def _process(name, guards, patch, test):
    """For a test that needs a FreeRADIUS."""
    return Mutant(
        f"rules_{name}",
        guards,
        patch,
        Test(f"tests/rules/test_front_ends.py::test_{test}"),
        r"assert .*(code|Access|\[|\()",
    )


def _never(function, condition):
    return editing(function, condition, "False")


def _always(function, condition):
    return editing(function, condition, "True")


_codes_ignore_rules = _always(authentication._decide_by_rule, "rule is None")
_DENIAL = "enforcement:a_denial"
_CALLS = "enforcement:calls_and_texts"
_LISTED = "enforcement:a_code_that_is_not_listed"
_OWN = "enforcement:the_portal_and_the_console"
_MANAGED = "enforcement:a_managed_service"
_BARRED = "enforcement:no_exemption_reaches_a"
_OPTIONS = "enforcement:the_options_of_a_front_end"
_PASSKEYS = "enforcement:a_rule_for_passkeys"
_ADDRESS = "enforcement:an_unknown_address"
_TRUST = "front_ends:an_address_counts"
_RENAMED, _DELETED, _GROUPS = "identity:a_rule_follows", "identity:a_deleted", "identity:groups_follow"
_BY_ID, _SIMILAR, _GATEWAYS = "identity:the_directory_id", "identity:a_name_that_may", "identity:gateways"
_HIDDEN = ("properties:what_passes", 30)
_SKIP, _FORWARD = 'action = "skip"', 'unenrolled = "forward"'
_admitted, _required = requirements._requirement_of_admitted_user, requirements.requirement_of

RULES = (
    _row("codes_ignore_them", BINDS, _codes_ignore_rules, _DENIAL),
    Mutant("rules_simulated_ignored", BINDS, _codes_ignore_rules, Simulation(site=True), "against the rules"),
    _row("any_code", BINDS, _never(authentication._decide_by_rule, "finding.reason is Reason.ACCEPTED"), _LISTED),
    _row(
        "any_open_bypass",
        BINDS,
        _always(exemptions._find_exemption, "not enforcement.refusal(rule, Proof.BYPASS)"),
        _LISTED,
    ),
    _row("any_challenge", BINDS, _never(challenges._begin_or_reject, "method in LEASE_OF"), _CALLS),
    _row(
        "old_verdict_on_phone",
        BINDS,
        editing(challenges.objection, "verdict_of(reads, challenge, context).rule", "None"),
        _CALLS,
    ),
    _row("any_link", BINDS, editing(portal_sign_ins.open_by_link, "refusal(verdict.rule)", "refusal(None)"), _OWN),
    _row("any_passkey", BINDS, editing(passkeys.verify_passkey, "context, refused)", "context)"), _PASSKEYS),
    _row(
        "report_only_decides",
        BINDS,
        editing(deciding.decide, "matching & ~index.reporting", "matching"),
        "enforcement:a_rule_that_only",
    ),
    _row("never_end", BINDS, editing(deciding.decide, " & holds[4]", ""), "enforcement:a_rule_ends"),
    _row(
        "cover_the_portal",
        BINDS,
        _never(RuleIndex.rules_for_application, "application in OWN_APPLICATIONS"),
        _OWN,
    ),
    _row("anyone_is_the_portal", CLAIMS, _never(enforcement.place_of, "application in OWN_APPLICATIONS"), _OWN),
    _row(
        "any_application", CLAIMS, _never(enforcement.verdict_for, "context.client_short.startswith(SERVICE)"), _MANAGED
    ),
    _row("anyone_enrolls", CLAIMS, _always(requirements._offer, "asks.can_enroll"), _MANAGED),
    _row(
        "unmanaged_enrolls", CLAIMS, editing(requirements.front_end_of, "is_managed and service", "service"), _MANAGED
    ),
    _row("skip_at_entra", EXEMPTS, _never(requirements.front_end_of, 'service == "entra"'), _MANAGED),
    _row("exempt_the_disabled", EXEMPTS, _never(_required, "_is_barred(reads, key, now_ms)"), _BARRED, _SKIP),
    _row(
        "exempt_the_locked",
        EXEMPTS,
        _never(_required, "attempts.has_ordinary_lock(reads, key, now_ms, after_password=True)"),
        _BARRED,
        _SKIP,
    ),
    _row(
        "forward_the_disabled",
        EXEMPTS,
        _never(requirements._are_unenrolled, "_is_barred(reads, key, now_ms)"),
        _BARRED,
        _FORWARD,
    ),
    _row(
        "exempt_at_the_portal",
        EXEMPTS,
        _never(_admitted, "asks.application in OWN_APPLICATIONS"),
        "enforcement:no_exemption_reaches_the_portal",
    ),
    _row("exempt_without_password", EXEMPTS, _never(_required, "not asks.password"), "enforcement:without_a_password"),
    _row(
        "name_without_password",
        SILENT,
        editing(assessing.assess_sign_in, "if access.password else", "if True else"),
        "enforcement:without_a_password",
    ),
    _row(
        "allow_another_spelling",
        EXEMPTS,
        editing(requirements._has_never_enrolled, "*asks.other_names", ""),
        "enforcement:a_user_who_has_had",
    ),
    _row(
        "allow_after_a_token",
        EXEMPTS,
        _never(requirements.is_unenrolled, "working_factors.has_enrolled(reads, key)"),
        "enforcement:a_user_who_has_had",
    ),
    _row(
        "staff_enroll",
        EXEMPTS,
        _never(requirements._offer, "protected_users.is_protected(reads, user_id)"),
        "enforcement:staff_get",
    ),
    _row("remember_at_entra", EXEMPTS, _always(_admitted, "bool(rule.applications)"), "enforcement:entra_is"),
    _row(
        "unknown_address_escapes",
        EXEMPTS,
        editing(deciding.decide, "0 if address else index.with_networks", "0"),
        _ADDRESS,
    ),
    _row(
        "unknown_address_escapes_in_old_logs",
        EXEMPTS,
        editing(deciding.decide, "unknown_networks & index.denying", "0"),
        "enforcement:the_lenient_setting",
    ),
    _row(
        "address_of_a_proxy",
        EXEMPTS,
        editing(
            enforcement.place_of,
            "address = access.user_address",
            "address = access.user_address or command.address",
        ),
        _ADDRESS,
    ),
    _row(
        "address_of_the_portals_proxy",
        EXEMPTS,
        editing(enforcement.place_of, "own, access.user_address", "own, access.user_address or command.address"),
        "enforcement:the_portal_takes",
    ),
    _row(
        "network_option_wins",
        EXEMPTS,
        editing(exemptions._find_exemption, "command.network and rule is None", "command.network"),
        _OPTIONS,
    ),
    _row(
        "remembered_call_wins", EXEMPTS, editing(exemptions._find_exemption, "rule is None and _has", "_has"), _OPTIONS
    ),
    _row(
        "another_spelling_at_a_plugin",
        EXEMPTS,
        both(
            editing(Calls._check, "spellings(user, self._domains.table)", "()"),
            editing(resolver.namesakes, "spelled_like(reads, name)", "()"),
        ),
        "front_ends:another_spelling",
    ),
    _row("any_calling_station", EXEMPTS, _always(RadiusAttempt.sign_in, "options.trust_address"), _TRUST),
    _row("any_plugin_address", EXEMPTS, _always(Calls._answer, "client.options.trust_address"), _TRUST),
    _row("phished_passkey", PASSKEYS, _always(enforcement.counts_for, "token.approved"), _PASSKEYS),
    _row(
        "passkey_by_a_phished_one",
        PASSKEYS,
        _always(device_trust.vouches_for_passkeys, "not session.by_unvouched_passkey"),
        "devices:a_password_alone",
    ),
    _row(
        "replace_any_revision",
        LIST,
        _never(revisions.replace_rules, "command.replaces != latest(transaction).revision"),
        "rule_list:a_refused_file",
    ),
    _row(
        "shut_out_operators",
        LIST,
        _never(revisions.replace_rules, "shuts_out_operators(transaction, index, context.now_ms)"),
        "rule_list:a_list_must_leave",
    ),
    _row(
        "do_not_wait_for_groups",
        LIST,
        _never(revisions.replace_rules, "not command.at_once"),
        "rule_list:new_rules_wait",
    ),
    _row(
        "groups_of_any_directory",
        LIST,
        editing(known_groups.account_of, "details.source if", "'' if"),
        "groups:the_groups_of_another",
    ),
    _row(
        "unreadable_group_empties",
        LIST,
        editing(rule_groups.memberships_of, "own & unread", "()"),
        "groups:groups_are_followed",
    ),
    _row(
        "follow_the_name",
        IDENTITY,
        _never(
            named_users.follow_rename,
            "(moved := _entries_in_revision(transaction, revision, packed, former)) != Entries()",
        ),
        _RENAMED,
    ),
    _row("inherit_a_grant", IDENTITY, editing(named_users.rules_for, " & index.denying", ""), _DELETED),
    _row("delete_a_denial", IDENTITY, editing(named_users.rules_for, "index.denying", "0"), _DELETED),
    _row("claim_a_deleted_entry", IDENTITY, _never(named_users._as_written, "name.startswith(DELETED)"), _DELETED),
    _row(
        "groups_stay_behind",
        IDENTITY,
        editing(details._rename_user, "directory_memberships.follow_rename", ""),
        _GROUPS,
    ),
    _row("inherit_groups", IDENTITY, _never(accounts.remove_user, "Role.CONNECTOR in context.roles"), _GROUPS),
    _row("id_of_any_domain", IDENTITY, _always(resolver.resolve, "_domain(owners[0]) == _domain(name)"), _BY_ID),
    _row("skip_for_a_newcomer", IDENTITY, _never(_admitted, "who.is_disputed"), _BY_ID),
    _row("ambiguous_is_nobody", IDENTITY, editing(resolver.resolve, "Match.AMBIGUOUS", "Match.NOBODY"), _SIMILAR),
    _row(
        "forward_a_former_name", IDENTITY, editing(resolver.resolve, "find_renamed_users(reads, name)", "()"), _SIMILAR
    ),
    _row("forward_a_deleted_spelling", IDENTITY, _never(resolver.was_deleted, "may_be_same(each, key)"), _SIMILAR),
    _row(
        "enroll_a_namesake",
        IDENTITY,
        editing(requirements.is_in_doubt, "resolver.namesakes(reads, who.user_id)", "()"),
        "identity:another_spelling",
    ),
    _row(
        "forward_without_the_id",
        IDENTITY,
        editing(GatewayDialog.find_forwarded_user, "found.directory_id", '""'),
        _GATEWAYS,
    ),
    _row("admit_the_ambiguous", IDENTITY, _never(GatewayDialog.after_password, "required.ambiguous"), _GATEWAYS),
    Mutant(
        "rules_add_any_spelling",
        IDENTITY,
        _always(resolver.check_new_name, "context.is_operator_certificate"),
        Test("tests/state/test_spellings.py::test_a_key_adds_no_other_spelling_of_a_user"),
        "a key added another spelling",
    ),
    Mutant(
        "rules_staff_by_one_spelling",
        IDENTITY,
        editing(protected_users.is_staff, "resolver.namesakes(reads, user_id)", "()"),
        Test("tests/state/test_spellings.py::test_an_existing_spelling_of_a_staff_member_is_protected"),
        "a key changed another spelling",
    ),
    _row("hidden_address", UNKNOWN, _always(enforcement.verdict_at, "is_lenient(reads)"), *_HIDDEN),
    _row("hidden_group", UNKNOWN, editing(enforcement.facts_of, "possible if", "0 if"), *_HIDDEN),
    _row("hidden_longest_remember", UNKNOWN, editing(worst_case.remembering_of, "min(", "max("), *_HIDDEN),
    _row("hidden_first_unenrolled", UNKNOWN, _always(worst_case._common_unenrolled, "len(choices) == 1"), *_HIDDEN),
    _row("at_any_hour", BINDS, editing(deciding.decide, " & holds[5]", ""), "schedules:a_rule_applies_only"),
    _process(
        "token_option_wins",
        EXEMPTS,
        _always(GatewayDialog.after_password, "not required.rule"),
        "the_options_of_a_radius_client_exempt_only_where_no_rule_matches",
    ),
    _process(
        "forward_to_the_end",
        EXEMPTS,
        both(
            editing(Forwarding.answer, '"forward")', '"forward") or (progress and ForwardedUser("", None))'),
            editing(Forwarding._relay, "groups_of(checked.result)", '""'),
        ),
        "a_user_signs_in_at_the_previous_server_until_enrolled",
    ),
    _process(
        "forward_deleted_users",
        EXEMPTS,
        editing(requirements._is_forwarded, "if is_deleted or", "if"),
        "unknown_names_are_forwarded_by_an_option_but_not_deleted_users_or_during_an_outage",
    ),
)
