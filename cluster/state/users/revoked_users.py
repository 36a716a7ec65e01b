"""Decides whether an import may enable a user. Only an operator who asks to *revive* users can override that.

The rule: an import undoes only what an import has done. So it enables a user only if an import was the last to disable
the user. No import deletes users, so it adds a deleted user as disabled, for as long as the name is kept. The same
goes for the former name of a renamed user.

The import folder manages its users under a lease, like a directory. There, the override of `enabled` does the same.
"""

from typing import Any

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.context import Reads, command_version_of
from cluster.state.core.store import Transaction
from cluster.state.users import ended_values, former_users, resolver, watched_accounts
from cluster.state.users.commands import ImportUser, PutReviewedUser, PutUser, ReviveReviewedUser, ReviveUser
from cluster.state.users.fields import ENABLED
from cluster.state.users.records import DELETED_USERS, FORMER_USERS, USERS, User, UserDetails


def is_import(reads: Reads, command: PutUser) -> bool:
    """Whether the command is a row of an import to which this rule applies."""
    return isinstance(command, ImportUser | PutReviewedUser) and command_version_of(reads) >= features.REVOKED_USERS


def is_reviving(command: PutUser) -> bool:
    return isinstance(command, ReviveUser | ReviveReviewedUser)


def _is_limited(reads: Reads, command: PutUser) -> bool:
    return is_import(reads, command) and not is_reviving(command)


def select_values(reads: Reads, command: PutUser, values: dict[str, Any]) -> ended_values.Selection:
    """Which of its values a command may write."""
    if not _is_limited(reads, command) or command_version_of(reads) < features.ENDED_BY_STAFF:
        return ended_values.Selection(values)
    return ended_values.select_values(reads, command.user_id, values)


def must_add_disabled(reads: Reads, command: PutUser) -> bool:
    """Whether the command would add a deleted user again, and may not enable that user."""
    if not _is_limited(reads, command):
        return False
    key = command.user_id.encode()
    if command_version_of(reads) >= features.ENDED_BY_STAFF and resolver.find_renamed_users(reads, command.user_id):
        return True
    is_named = reads.read_packed(FORMER_USERS, key) is not None
    is_out = any(former.was_disabled or not former.was_rolled_back for former in former_users.list_accounts(reads, key))
    return is_named or is_out or reads.has(DELETED_USERS, key)


def must_stay_disabled(reads: Reads, command: PutUser, user: User, details: UserDetails) -> bool:
    """Whether the user is disabled, and the command may not change that."""
    if user.enabled or command.lease or not _is_limited(reads, command):
        return False
    return not user.disabled_by_import or bool(details.left_ms)


def is_left_disabled(before: Reads, after: Reads, command: PutUser) -> bool:
    """Whether an import has asked for an enabled user in vain. Its plan names such rows."""
    key = command.user_id.encode()
    user = after.read(USERS, key)
    if user is None or user.enabled or not _is_limited(before, command) or watched_accounts.is_held(after, key):
        return False
    is_new = before.read_packed(USERS, key) is None
    return dict(command.values).get(ENABLED, "1" if is_new else "0") == "1"


def note_disabling(transaction: Transaction, command: PutUser, before: User) -> None:
    """Record who has disabled a user. An import that only repeats the decision of staff doesn't take it over."""
    key = command.user_id.encode()
    if is_import(transaction, command):
        was_held = watched_accounts.is_held(transaction.without_changes(), key)
        by_import = before.enabled or before.disabled_by_import or was_held
    else:
        by_import = False
    if by_import != before.disabled_by_import:
        transaction.write(USERS, key, replace(before, enabled=False, disabled_by_import=by_import))
