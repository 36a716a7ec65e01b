"""Mutants for what a directory hides, and for the commands that set up and check its connection."""

from cluster.state.disconnects import departures
from cluster.state.rules import known_groups
from cluster.state.sign_in import attempts
from cluster.state.site import directories
from cluster.state.users import delayed_phones
from connectors.directory import (
    active_directory,
    cluster,
    comparing,
    domain_groups,
    groups,
    hidden_members,
    plan,
    reading,
    rule_groups,
    run,
    run_state,
)
from connectors.mail import configuration
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.install import ask_mail
from tools.site import local

UNKNOWN = "what a directory hides enables no user, empties no group, and is reported"
HIDDEN = "connectors/directory/test_hidden.py::test_"
ENTRIES = "connectors/directory/test_group_entries.py::test_"
CHANGES = "connectors/directory/test_changes.py::test_"
NESTING = "connectors/directory/test_nesting.py::test_"
MEMBERSHIPS, MISSED = "a run of changes finds changed memberships, and reads only those", "membership was missed"
AT_ONCE = "what a directory takes away ends at once, and only mass losses wait"
LIMITS = "connectors/directory/test_limits.py::test_"
FROM_SITE = "site/test_commands_from_site.py::test_"


def _of(guards, test, *rows):
    caught_by = Test(f"tests/{test}")
    return [Mutant(name, guards, editing(*edit), caught_by, complaint) for name, *edit, complaint in rows]


# fmt: off
MUTANTS = (
    *_of(AT_ONCE, f"{LIMITS}disabled_accounts_take_effect_while_the_run_waits",
         ("disabled-waits", run.Run._disable_accounts, "in compared.disabled_accounts", "in ()", "still signs in")),
    *_of(AT_ONCE, f"{LIMITS}many_disabled_accounts_are_refused_at_once_and_their_disconnects_wait",
         ("disabled-disconnects", run.Run._disable_accounts, "holds_disconnects=are_many", "holds_disconnects=False",
          "disconnected without an approval"),
         ("disabled-stays", departures._is_out, " or _is_held_disabled(reads, key, one, context)", "",
          "disconnects_wait|stays connected")),
    *_of(AT_ONCE, f"{LIMITS}many_removed_numbers_wait_for_an_approval",
         ("numbers-unlimited", plan._count_removed_phones, "before - after", "0", "removed without an approval")),
    *_of(AT_ONCE,
         "state/test_delayed_phones.py::test_a_removed_number_gets_no_code_and_its_user_still_counts_as_enrolled",
         ("removed-number-stays", delayed_phones._select_replaced, "len(dropped) <= new_count", "True", "gets codes")),
    *_of("a stranger at the portal can't lock the console",
         "state/test_long_locks.py::test_guesses_at_the_portal_do_not_lock_staff_out_of_the_console",
         ("console-shares-lockout", attempts.choose_lockout_without_password, "if is_staff and", "if False and",
          "has locked the console")),
    *_of(UNKNOWN, f"{HIDDEN}a_hardened_domain_enables_no_user_and_empties_no_group",
         ("hidden-state", active_directory._is_enabled, "return None", "return True", "hidden state was enabled"),
         ("hidden-returns", plan.plan, "user.active is None", "False", "with a hidden state was"),
         ("hidden-member-of", domain_groups.read_nesting, "tuple(readable)", "()", "lost its members"),
         ("hidden-unreported", run_state.Memory.with_problems, "tuple(troubles)", "()", "right is not named")),
    *_of(UNKNOWN, f"{HIDDEN}hidden_and_foreign_members_are_reported",
         ("hidden-foreign", domain_groups._not_counted, "in others:", "in ():", "were not reported"),
         ("hidden-nested", domain_groups.read_nesting, "sorted(hidden)", "()", "exactly the disabled"),
         ("hidden-keeps-disabled", hidden_members.possible_ids, "is not False", "or True", "exactly the disabled")),
    *_of("pages change no result", f"{CHANGES}the_pages_do_not_change_the_result",
         ("pages-shared-name", comparing._holders, "!= entry.id:", "is None:", "the result differs"),
         ("pages-freed-name", comparing.Comparing.finish, "name not in taken", "True", "the result differs")),
    *_of("many departures wait", f"{CHANGES}one_change_lists_no_other_users_and_many_departures_still_wait",
         ("changes-list-all", run.compare, "or not memory.known", "or True", "other users were listed"),
         ("changes-other-limit", run.compare, "else memory.known", "else 50", "limit is another one")),
    *_of("nested groups count", f"{NESTING}the_members_are_those_that_the_controller_finds_itself",
         ("nested-one-level", domain_groups.read_nesting, "if _WITH_MEMBERS & _classes(each)", "if False", "differs")),
    *_of(MEMBERSHIPS, f"{NESTING}a_run_of_changes_reads_other_members_only_if_a_membership_has_changed",
         ("members-all-read", domain_groups.read_nesting, "if newer and not", "if False and not", "members were read"),
         ("members-lists", domain_groups.read_nesting, "lists_digest + groups_digest", "groups_digest", MISSED),
         ("members-stored", rule_groups._mark_of, "*groups, stored)", "*groups)", MISSED)),
    *_of(MEMBERSHIPS, f"{CHANGES}a_changed_account_is_the_only_member_that_is_read_unless_its_groups_change",
         ("members-no-mark", run.Run.run, "else memory.groups_mark", 'else ""', "members were read"),
         ("members-by-name", cluster.memberships_among, ", user_ids=own", "", "other accounts were listed"),
         ("members-left", rule_groups._are_stored, "read.changed.union(present)", "set(present)", MISSED)),
    *_of("one group's failure costs no other", f"{NESTING}a_group_that_times_out_keeps_its_members_and_others_change",
         ("one-group-fails-all", rule_groups._read, "if not stopped or", "if True or", "was not updated")),
    *_of(UNKNOWN, f"{HIDDEN}an_ldap_group_with_hidden_members_is_not_empty",
         ("hidden-ldap", groups._is_empty, "not absent", "True", "lost its members"),
         ("hidden-leaves", comparing.Comparing._compare, "each.id not in undecided", "True", "member has left"),
         ("hidden-known", rule_groups._report, "last.known and not is_new", "True", "unread group is known")),
    *_of(UNKNOWN, f"{ENTRIES}a_deleted_group_that_selects_users_is_gone_and_they_stay",
         ("missing-selects-all", reading._Items._certain, "if rest.groups", "if True", "it was a guess"),
         ("missing-all-gone", run.Run.run, "if compared.people", "if True", "it was a guess")),
    *_of(MEMBERSHIPS, "connectors/directory/test_directories.py::test_only_changes_are_read_from_ldap_unless_an_items"
         "_group_changed", ("mark-without-lists", reading.Ldap.mark, "if item.groups", "if False", "group was missed")),
    *_of(UNKNOWN, f"{HIDDEN}rules_find_the_members_of_a_dynamic_group_that_lists_none",
         ("dynamic-members", groups._run_dynamic_search, "for each in found", "for each in ()", "member was missed")),
    *_of(UNKNOWN, f"{HIDDEN}hidden_members_do_not_get_the_values_of_the_next_item",
         ("hidden-next-item", hidden_members.certain_users, "possible.items()", "()", "next item decided"),
         ("hidden-arrives", hidden_members._common, "else None", "else True", "next item decided")),
    *_of("a new user has groups at once", f"{HIDDEN}the_next_holder_of_a_name_has_groups_after_one_run",
         ("next-holder-groups", run.Run._apply, "if added or", "if", "has no groups")),
    *_of(UNKNOWN, f"{HIDDEN}a_user_who_arrives_while_a_group_is_unreadable_may_be_a_member",
         ("possibly-new", rule_groups.follow_groups, "if unread else", "if False else", "unknown was allowed"),
         ("possibly-kept", rule_groups.memberships_of, '("", POSSIBLY)', '("",)', "unknown was allowed"),
         ("possibly-denied", known_groups._names_of, "each.removeprefix(POSSIBLY)", "each", "unknown was allowed"),
         ("possibly-protected", known_groups._stored_membership, "POSSIBLY + group.name", "None",
          "unknown was allowed")),
    *_of(UNKNOWN, "rules/test_unknown_facts.py::test_a_group_stays_unknown_however_long_the_sites_directory_is_silent",
         ("silent", known_groups.current_view, "_is_of_site(reads, key)", "False", "unknown was allowed")),
    *_of(UNKNOWN, "rules/test_groups.py::test_a_member_whose_entry_has_a_new_id_may_still_be_one",
         ("possibly-moved", rule_groups.memberships_of, "stored.get(name, ())", "()", "unknown was allowed")),
    *_of("rules wait for every directory in use", f"{FROM_SITE}new_rules_do_not_wait_for_a_removed_directory",
         ("retire-by-hand", directories.retire_others, "lease.holder.startswith(SERVICE)", "True", "wrong director")),
    *_of("a command works on the profile's cluster", f"{FROM_SITE}mail_and_entra_commands_need_no_file",
         ("foreign-agent", local._agent_directory, "roots is None", "True", "agent of another cluster")),
    *_of("email without TLS needs consent, and has no login",
         "setup/test_mistakes.py::test_a_relay_without_tls_needs_consent_and_gets_no_password",
         ("relay-consent", ask_mail._ask_server, 'not dialog.flag("mail.allow_plain")', "False", "without consent"),
         ("relay-login", configuration.server_of, "is_exposed and options.user", "False", "sent without TLS")),
)
# fmt: on
