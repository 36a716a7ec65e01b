"""Disables an unmatched user while the directory account with that name is disabled or has expired.

A name is no proof of identity, so a report grants nothing: it only ever enables a user whom the same account has
disabled. An account that disappears keeps its last word if that was "disabled", because leavers are often deleted
later. Their names may then pass to new accounts, so from the moment of disabling, accounts count only by their IDs.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from cluster.state.clients.records import check_lease
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads, command_version_of
from cluster.state.core.results import Code, Event, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.rules.records import DIRECTORY_REPORTS
from cluster.state.settings.records import SETTINGS
from cluster.state.users import resolver
from cluster.state.users.commands import AccountState, FoundAccount, ReportAccountIds, ReportAccounts
from cluster.state.users.records import (
    ACCOUNTS_OF_NAME_MAX,
    ACCOUNTS_REPORTED_MAX,
    NOBODY,
    SOURCE_ID_CHARACTERS_MAX,
    USER_DETAILS,
    USERS,
    WATCHED_ACCOUNTS,
    Hold,
    WatchedAccounts,
    existing_user,
)


def read_record(reads: Reads, key: bytes) -> WatchedAccounts:
    return reads.read(WATCHED_ACCOUNTS, key) or WatchedAccounts()


def is_disabled(reads: Reads, watched: WatchedAccounts) -> bool:
    """Whether every account with the name is disabled. An enabled one in a directory that was removed doesn't count."""
    reports = (reads.read(DIRECTORY_REPORTS, lease.encode()) for lease in watched.enabled_in)
    return bool(watched.disabled_in) and all(each is not None and not each.at_ms for each in reports)


def bars(reads: Reads, watched: WatchedAccounts) -> bool:
    """Whether the account is disabled, and the cluster's setting lets that disable the user."""
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    return bool(settings.follow_disabled_accounts) and is_disabled(reads, watched)


def is_held(reads: Reads, key: bytes) -> bool:
    """Whether the user is disabled only because the account is."""
    return read_record(reads, key).hold is Hold.DISABLED


def is_ignored(reads: Reads, key: bytes) -> bool:
    """Whether a user is enabled although the account is disabled."""
    user = reads.read(USERS, key)
    return user is not None and user.enabled and is_disabled(reads, read_record(reads, key))


def is_leaver(reads: Reads, key: bytes) -> bool:
    """Whether the user and the account are both disabled, so that no other account with the name counts."""
    user = reads.read(USERS, key)
    watched = read_record(reads, key)
    if watched.hold is Hold.DISABLED:  # a namesake in a directory that was removed and has returned changes nothing
        watched = replace(watched, enabled_in=())
    is_out = user is not None and not user.enabled and bars(reads, watched)
    return is_out and command_version_of(reads) >= features.LEAVERS_BY_ID


def disabling_ids(reads: Reads, key: bytes) -> list[str]:
    """The accounts that may enable or adopt a leaver. Release 0.6.0 has recorded none."""
    return [account for _, account in read_record(reads, key).disabled_ids]


def record_after_report(
    reads: Reads, user_id: str, found: AccountState, report: ReportAccounts, now_ms: int
) -> WatchedAccounts | None:
    """The user's record after a report. None if the report changes nothing, as for all users who are not unmatched."""
    key = user_id.encode()
    lease = report.lease
    user = reads.read(USERS, key)
    if user is None or resolver.bound_account(reads, user_id) or resolver.is_local(reads, key):
        return None
    before = read_record(reads, key)
    accounts = []
    same_people = False
    if isinstance(report, ReportAccountIds):
        accounts = [each for name, each in report.found if name == user_id][:ACCOUNTS_OF_NAME_MAX]
        same_people = report.same_people and found is AccountState.DISABLED
    is_back = any(each.state is AccountState.ENABLED and each.id in disabling_ids(reads, key) for each in accounts)
    if is_back or same_people or not is_leaver(reads, key):
        after = _with_finding(before, lease, found, now_ms)
        if found in {AccountState.ENABLED, AccountState.DISABLED}:
            after = _with_ids(after, lease, accounts)
    elif lease in dict(before.disabled_ids):
        after = replace(before, enabled_in=())
    else:  # the ID was not recorded, and an account that is newer than the disabling can't have caused it
        older = [each for each in accounts if 0 < each.created_ms < before.since_ms]
        after = _with_ids(replace(before, enabled_in=()), lease, older)
    if not bars(reads, after):
        after = replace(after, hold=Hold.NONE)
    elif user.enabled and after.hold is not Hold.OVERRIDDEN:
        return replace(after, hold=Hold.DISABLED)
    return None if after == before else after


def _with_finding(watched: WatchedAccounts, lease: str, found: AccountState, now_ms: int) -> WatchedAccounts:
    enabled_in = {*watched.enabled_in} - {lease}
    disabled_in = {*watched.disabled_in}
    if found is AccountState.UNKNOWN:
        return watched
    if found is AccountState.ENABLED:
        enabled_in.add(lease)
        disabled_in.discard(lease)
    elif found is AccountState.DISABLED:
        disabled_in.add(lease)
    since_ms = (watched.since_ms or now_ms) if disabled_in else 0
    return replace(
        watched, enabled_in=tuple(sorted(enabled_in)), disabled_in=tuple(sorted(disabled_in)), since_ms=since_ms
    )


def _with_ids(watched: WatchedAccounts, lease: str, accounts: Sequence[FoundAccount]) -> WatchedAccounts:
    own = {
        (lease, each.id) for each in accounts if each.state is AccountState.DISABLED and lease in watched.disabled_in
    }
    others = {each for each in watched.disabled_ids if each[0] != lease}
    return replace(watched, disabled_ids=tuple(sorted(own | others)))


@handles(ReportAccounts, ReportAccountIds)
def report_accounts(transaction: Transaction, command: ReportAccounts, context: Context) -> Result:
    """FAILED_PRECONDITION: `lease_lost`."""
    check_lease(transaction, command.lease, command.epoch, context)
    if len(command.accounts) > ACCOUNTS_REPORTED_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "accounts")
    ids = [each.id for _, each in command.found] if isinstance(command, ReportAccountIds) else []
    if len(ids) > ACCOUNTS_REPORTED_MAX * ACCOUNTS_OF_NAME_MAX or not all(
        0 < len(e) <= SOURCE_ID_CHARACTERS_MAX for e in ids
    ):
        raise Refused(Code.INVALID_ARGUMENT, "found")
    events: list[Event] = []
    for user_id, found in command.accounts:
        if (after := record_after_report(transaction, user_id, found, command, context.now_ms)) is not None:
            events += _store(transaction, user_id, after, context)
    return Result(Code.OK, events=tuple(events))


def end(transaction: Transaction, user_id: str, context: Context) -> list[Event]:
    """Stop watching for a user who becomes synchronized or local."""
    is_watched = transaction.read_packed(WATCHED_ACCOUNTS, user_id.encode()) is not None
    return _store(transaction, user_id, WatchedAccounts(), context) if is_watched else []


def _store(transaction: Transaction, user_id: str, after: WatchedAccounts, context: Context) -> list[Event]:
    """Write the record, and disable or enable the user if its hold begins or ends."""
    key = user_id.encode()
    user = existing_user(transaction, user_id)
    has_left = (transaction.read(USER_DETAILS, key) or NOBODY).left_ms  # an import no longer lists the user
    is_released = is_held(transaction, key) and not has_left
    enabled = after.hold is not Hold.DISABLED and (user.enabled or is_released)
    if after == WatchedAccounts():
        transaction.delete(WATCHED_ACCOUNTS, key)
    else:
        transaction.write(WATCHED_ACCOUNTS, key, after)
    if enabled == user.enabled:
        return []
    transaction.write(USERS, key, replace(user, enabled=enabled, disabled_by_import=False))
    return [context.event("user_enabled" if enabled else "user_disabled", user_id)]


def follow_decision(transaction: Transaction, key: bytes, *, enabled: bool, overrides: bool = False) -> bool:
    """Record that staff or an import enable a disabled user, or disable any. Returns whether the user is then enabled.

    Only a decision that `overrides` enables a user against the account. Any other takes effect when that is enabled.
    """
    watched = read_record(transaction, key)
    hold = Hold.NONE
    if enabled and bars(transaction, watched):
        hold = Hold.OVERRIDDEN if overrides else Hold.DISABLED
    if hold is not watched.hold:
        transaction.write(WATCHED_ACCOUNTS, key, replace(watched, hold=hold))
    return enabled and hold is not Hold.DISABLED
