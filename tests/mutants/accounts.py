"""Mutants for disabled accounts, returning users, Watchword's own account and the tries of Windows logon."""

from cluster.state.core.store import KEPT
from cluster.state.first_factor import policies
from cluster.state.rules.known_groups import KnownGroups
from cluster.state.sign_in.records import RECENT_ADDRESSES
from cluster.state.users import former_ties, named_users, watched_accounts
from connectors.directory import run, unmatched
from frontends.password.directory import Directory
from frontends.radius.forwarding import Forwarding
from frontends.radius.sign_in import AccessRequests
from frontends.sign_in.accounts import AccountNames
from frontends.sign_in.binds import Binds
from frontends.sign_in.logons import Logons
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tests.raft.remedies import replacing


def _of(promise, file, *rows):
    return [
        Mutant(name, promise, patch, Test(f"{file}::test_{test}"), complaint) for name, patch, test, complaint in rows
    ]


DISABLED, LEAVER = "a disabled account ends access, also for an unmatched user", "a leaver is enabled"
RETURNING, LIFTED = "a returning user keeps every restriction, and gains nothing", "has lifted a restriction"
_RULES = "rules_still_restrict_a_returning_user_and_grant_nothing"

OWN, _SENT = "strangers can't lock Watchword's own account", "password has reached"
_FRONT_ENDS = "no_front_end_sends_a_password_for_the_own_account"

MUTANTS = (
    *_of(
        OWN,
        "tests/sign_in/test_own_account.py",
        (
            "own_account_at_radius",
            editing(Directory._find_and_bind, "account.is_own and", "False and"),
            _FRONT_ENDS,
            _SENT,
        ),
        ("own_account_at_the_proxy", editing(Binds.sign_in, "account.is_own and", "False and"), _FRONT_ENDS, _SENT),
    ),
    *_of(
        OWN,
        "tests/radius/test_own_account.py",
        *(
            (name, editing(function, old, new), "no_other_radius_server_gets_a_password_for_the_own_account", _SENT)
            for name, function, old, new in (
                ("own_account_upstream", AccessRequests._check, "if why := ", "if why := False and "),
                ("own_account_forwarded", Forwarding._relay, "if why := ", "if why := False and "),
                ("own_account_under_another_name", AccountNames.is_only_own, "if self._lookup:", "if False:"),
            )
        ),
    ),
    *_of(
        "no page can use up the tries of Windows logon",
        "tests/sign_in/test_plugins.py",
        (
            "logon_shares_the_allowance",
            editing(Logons.check, "logon=True", "logon=False"),
            "wrong_passwords_at_a_page_and_a_typo_do_not_keep_a_user_from_the_pc",
            "has used up the tries",
        ),
    ),
    *_of(
        "passwords can't be guessed without limit at Windows logon",
        "tests/first_factor/test_allowance.py",
        (
            "logon_without_limit",
            editing(policies.has_lockout, "policy.threshold > 0", "True"),
            "windows_logon_has_its_own_count_and_a_limit_only_without_a_known_lockout",
            "wrong number of tries",
        ),
    ),
    *_of(
        RETURNING,
        "tests/rules/test_returning_users.py",
        (
            "former_groups_forgotten",
            editing(former_ties.ties_at_deletion, "list_local_groups(details, earlier)", "earlier.groups"),
            _RULES,
            LIFTED,
        ),
        ("former_rules_forgotten", editing(named_users.with_groups, "users | possible", "users"), _RULES, LIFTED),
        (
            "former_groups_grant",
            editing(KnownGroups._membership_in, "Membership.POSSIBLY if is_former", "Membership.YES if is_former"),
            _RULES,
            "has gained something",
        ),
        (
            "former_overrides_forgotten",
            replacing(former_ties, "_is_restriction", lambda *_: False),
            "overrides_a_lockout_and_a_delayed_phone_outlast_a_deletion",
            LIFTED,
        ),
        (
            "familiar_after_a_loss",
            lambda patch: patch.setattr(RECENT_ADDRESSES, "revoked", KEPT),
            "a_lost_phone_makes_no_address_familiar_any_longer",
            "still familiar",
        ),
    ),
    *_of(
        DISABLED,
        "tests/state/test_watched_accounts.py",
        (
            "deleted_account_enables_leaver",
            editing(watched_accounts._with_finding, "{*watched.disabled_in}", "{*watched.disabled_in} - {lease}"),
            "without_the_setting_the_account_is_only_recorded",
            LEAVER,
        ),
        (
            "namesake_enables_leaver",
            editing(watched_accounts.is_leaver, "return is_out and", "return False and"),
            "a_namesake_neither_enables_nor_adopts_a_leaver",
            LEAVER,
        ),
        (
            "import_enables_leaver",
            editing(watched_accounts.follow_decision, "if overrides else", "if True else"),
            "only_an_operator_overrides_the_account_and_only_until_it_is_enabled",
            LEAVER,
        ),
        (
            "account_overrules_operator",
            editing(watched_accounts._store, "is_held(transaction, key) and ", ""),
            "an_enabled_account_does_not_enable_a_user_whom_staff_have_disabled",
            "overruled an operator",
        ),
    ),
    *_of(
        DISABLED,
        "tests/connectors/directory/test_unmatched.py",
        (
            "leavers_sought_only_below_base",
            editing(unmatched._read, "await reader.top()", ""),
            "leavers_neither_need_an_approval_nor_wait_for_one",
            LEAVER,
        ),
        (
            "leavers_wait_for_approval",
            editing(
                run.Run.run,
                "unread = await watch_accounts(self._client, self._configuration, self._lease)",
                "unread = ()",
            ),
            "leavers_neither_need_an_approval_nor_wait_for_one",
            LEAVER,
        ),
    ),
)
