"""Mutants for the declarations of commands, protected groups, helpdesk scopes, and the limits of agents."""

from cluster.node.restore.revocations import of_credentials
from cluster.services.problems import calls, listing
from cluster.services.site import agents
from cluster.state.clients import leases
from cluster.state.core import command_registry
from cluster.state.rules import known_groups
from cluster.state.rules.known_groups import KnownGroups
from cluster.state.site import machines
from cluster.state.staff import scopes
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

GUARDS = "each command is limited in who may use it against whom"
_STATE, _CALLS = "tests/state/test_access.py::test_", "tests/rules/test_helpdesk_scopes.py::test_"

# Each is a test, and its complaint.
_EVERY = f"{_STATE}every_command_as_each_role_against_staff_protected_users_and_users_outside_the_scope", "off limits"
_DECLARED = f"{_STATE}a_command_without_a_declaration_cannot_be_registered", "DID NOT RAISE"
_UNREAD = f"{_STATE}a_group_that_was_not_read_protects_everyone_and_grants_nothing", "unknown was allowed"
_SOURCE = f"{_STATE}a_group_counts_only_from_its_own_source", "another source counted"
_SPELLING = f"{_STATE}protection_follows_other_spellings_and_renames", "was not protected"
_STOCK = f"{_STATE}a_helpdesk_with_a_scope_deletes_no_token_from_the_stock", "the stock was changed"
_LEASE = f"{_STATE}only_a_machine_that_orders_certificates_holds_their_lease", "another machine held the lease"
_OLD_NODE = f"{_CALLS}no_scope_is_sent_to_a_cluster_that_would_ignore_it", "the scope was sent"
_FAILOVER = f"{_CALLS}a_rejoin_offers_a_limited_scope_and_only_lists_what_may_stop_a_service", "not listed"
_REPORT = f"{_CALLS}an_agent_reports_no_program_of_another_service", "another service was reported"
_AGENT = "tests/site/test_agent_reports.py::test_"
_OTHERS = f"{_AGENT}an_agent_reports_nothing_about_other_services", "another service was reported"
_HIDES = f"{_AGENT}an_agent_hides_no_problem", "a problem was hidden"
_HOLDS = f"{_AGENT}a_failure_holds_back_only_machines_that_share_a_service", "another service was held back"
_TURN = f"{_AGENT}a_machine_without_services_delays_no_restart", "DID NOT RAISE"

MUTANTS = tuple(
    Mutant(f"access-{name}", GUARDS, editing(function, old, new), Test(test), complaint)
    for name, function, old, new, (test, complaint) in (
        ("undeclared", command_registry.check_declaration, "if names_users or", "if", _DECLARED),
        ("unprotected", scopes._check_unprotected, "Membership.YES in found", "False", _EVERY),
        ("unscoped", scopes.check, "if scope and", "if False and", _EVERY),
        ("unread-protection", scopes._check_unprotected, "Membership.POSSIBLY in found", "False", _UNREAD),
        ("unread-scope", scopes._is_within, "is Membership.YES", "is not Membership.NO", _UNREAD),
        ("missing-group", KnownGroups.is_read, " and self.reports[group].exists", "", _UNREAD),
        ("unknown-source", KnownGroups._membership_in, "if must_exist else", "if False else", _UNREAD),
        ("other-directory", known_groups.account_of, "details.source if", "'' if", _SOURCE),
        ("namesakes", scopes._check_unprotected, "*resolver.namesakes(reads, user_id)", "", _SPELLING),
        ("stock", scopes.check, "(users and all", "(all", _STOCK),
        ("renewal", leases._check_machine, "name == RENEWAL", "False", _LEASE),
        ("report", agents._limit_to_own_services, "allowed >= set(each.services)", "True", _REPORT),
        ("program-name", agents._limit_to_own_services, "each.name not in others", "True", _OTHERS),
        ("connection", agents._limit_to_own_services, "each.program not in others", "True", _OTHERS),
        ("certificate", agents._limit_to_own_services, "if has_pages and", "if", _OTHERS),
        ("console-host", agents._limit_to_own_services, "each.host != other_host", "True", _OTHERS),
        ("replaced-problem", listing.all_problems, "found += completed", "found[:0] = completed", _HIDES),
        ("unknown-problems", calls.SiteWithProblems.ReportProblems, "each.name != UNKNOWN", "True", _HIDES),
        ("held", machines.find_holding_machine, ".intersection(", ".union(", _HOLDS),
        ("turn", leases._check_machine, "name == TURN", "False", _TURN),
        ("withdrawn", of_credentials.compare_machine, "if other is not None and", "if False and", _FAILOVER),
    )
)
