"""Mutants for disabled accounts, returning users, Watchword's own account and the tries of Windows logon."""

from cluster.state.users import watched_accounts
from connectors.directory import run, unmatched
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test


def _of(promise, file, *rows):
    return [
        Mutant(name, promise, patch, Test(f"{file}::test_{test}"), complaint) for name, patch, test, complaint in rows
    ]


DISABLED, LEAVER = "a disabled account ends access, also for an unmatched user", "a leaver is enabled"

MUTANTS = (
    *_of(
        DISABLED,
        "tests/state/test_watched_accounts.py",
        (
            "deleted_account_enables_leaver",
            editing(watched_accounts._with_finding, "{*watched.disabled_in}", "{*watched.disabled_in} - {lease}"),
            "a_disabled_account_disables_the_user_until_it_is_enabled",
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
