"""Decides how many password tries an account has: by its domain's lockout policy, or else by the settings."""

from typing import Final, NamedTuple

from cluster.state.clients.records import check_lease
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.expiring import MINUTE_MS
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.first_factor.commands import ReportLockoutPolicy
from cluster.state.first_factor.records import EXCEPTIONS_MAX, LOCKOUT_POLICIES, WINDOW_MS_MAX, LockoutPolicy
from cluster.state.settings.records import SETTINGS
from cluster.state.users.records import NOBODY, SOURCE_ID_CHARACTERS_MAX, USER_DETAILS, USERS

TRIES_MAX: Final = 99


class Limit(NamedTuple):
    """The number of tries, and the time after the latest one at which they are restored."""

    tries: int
    pause_ms: int


WITHOUT_LOCKOUT: Final = Limit(10, 15 * MINUTE_MS)


@handles(ReportLockoutPolicy)
def report_lockout_policy(transaction: Transaction, command: ReportLockoutPolicy, context: Context) -> Result:
    check_lease(transaction, command.lease, command.epoch, context)
    if command.threshold is None:
        transaction.delete(LOCKOUT_POLICIES, command.lease.encode())
        return RESULT_OK
    if (
        command.threshold < 0
        or not 0 <= command.window_ms <= WINDOW_MS_MAX
        or len(command.exceptions) > EXCEPTIONS_MAX
        or any(len(each) > SOURCE_ID_CHARACTERS_MAX for each in command.exceptions)
    ):
        raise Refused(Code.INVALID_ARGUMENT, "policy")
    policy = LockoutPolicy(context.now_ms, command.threshold, command.window_ms, command.exceptions)
    transaction.write(LOCKOUT_POLICIES, command.lease.encode(), policy)
    return RESULT_OK


def limit_of(reads: Reads, key: bytes) -> Limit:
    """Return the account's limit of password tries. The pause has an extra minute, to allow for slow binds."""
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    policy = _policy_of(reads, key) if settings.follow_directory_lockout else None
    if policy is None:
        return Limit(settings.directory_lockout_threshold - 1, settings.self_password_pause_ms)
    if not policy.threshold:
        return WITHOUT_LOCKOUT
    return Limit(min(max(1, policy.threshold - 1), TRIES_MAX), policy.window_ms + MINUTE_MS)


def has_lockout(reads: Reads, key: bytes) -> bool:
    """Whether the directory is known to lock the account after wrong passwords."""
    policy = _policy_of(reads, key)
    return policy is not None and policy.threshold > 0


def _policy_of(reads: Reads, key: bytes) -> LockoutPolicy | None:
    """A user who was added after the report may have a fine-grained policy that it doesn't list."""
    user = reads.read(USERS, key)
    details = reads.read(USER_DETAILS, key) or NOBODY
    policy = reads.read(LOCKOUT_POLICIES, details.source.encode())
    if policy is None or user is None or user.created_ms > policy.at_ms or details.source_id in policy.exceptions:
        return None
    return policy
