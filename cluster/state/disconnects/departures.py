"""Disconnects users who leave an application's permitted groups, and holds that back if they are too many.

A change takes many commands, so a hold collects its users until their number is known. A directory's connector says
when that is. Any other change counts as complete after a short pause. A change that an operator has confirmed needs no
hold, and the console asks before each one that concerns several users.

The disconnects of many accounts that a directory has disabled in one run wait in the same holds.
"""

from collections.abc import Collection
from hashlib import blake2b
from itertools import islice
from typing import Final

from msgspec.structs import replace

from cluster.state.clients.records import check_lease
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.commands import Command
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Event, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.disconnects import queue, signed_in
from cluster.state.disconnects.commands import ApproveRevision, SettleDisconnects
from cluster.state.disconnects.records import (
    HOLDS,
    OF_SITE,
    RELEASED,
    SIGNED_IN,
    SWEEPS,
    DisconnectHold,
    Progress,
    SignedIn,
    hold_term,
    read_signed_in,
)
from cluster.state.rules import permitted
from cluster.state.rules.commands import PutMemberships
from cluster.state.rules.known_groups import ACCOUNT_TABLES
from cluster.state.rules.records import DIRECTORY_REPORTS
from cluster.state.settings.records import SETTINGS
from cluster.state.site.records import HEAD, PERMISSIONS, Head
from cluster.state.users.commands import PutReviewedUser, PutUser
from cluster.state.users.records import LOCAL_USERS, USERS

SWEPT_MAX: Final = 250  # users, by one command
PAUSE_MS: Final = 4_000
PERIOD_MS: Final = 10 * 60_000  # of the setting disconnects_max, so that a slow script is limited too
_WATCHED: Final = ACCOUNT_TABLES | {PERMISSIONS.name}
_WATCHED_EARLIER: Final = _WATCHED - {LOCAL_USERS.name}


def follow(before: Reads, transaction: Transaction, command: Command, context: Context) -> None:
    watched = _WATCHED if context.command_version >= features.UNDONE_DEPARTURES else _WATCHED_EARLIER
    if written := [place for place in transaction.writes if place[0] in watched]:
        is_limited = bool(_limit(transaction)) and context.person is None and not isinstance(command, PutReviewedUser)
        if any(table == PERMISSIONS.name for table, _ in written):
            _follow_permitted(before, transaction, context, is_limited=is_limited)
        users = sorted({key for table, key in written if table != PERMISSIONS.name})
        lease = _directory_of(transaction, command) or (OF_SITE if is_limited else "")
        _follow_memberships(transaction, users, lease, context)


def _limit(reads: Reads) -> int:
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    return settings.disconnects_max


def _disconnect(transaction: Transaction, key: bytes, one: SignedIn, context: Context) -> None:
    is_departure = context.command_version >= features.UNDONE_DEPARTURES and not _is_held_disabled(
        transaction, key, one, context
    )
    queue.put(transaction, key, read_signed_in(transaction, key), one, context, is_departure=is_departure)


def _is_held_disabled(reads: Reads, key: bytes, one: SignedIn, context: Context) -> bool:
    """Whether this disconnect of a disabled user is being held. A change of groups doesn't cancel it."""
    if one.progress is not Progress.HELD or context.command_version < features.HELD_DISABLING:
        return False
    user = reads.read(USERS, key)
    return user is not None and not user.enabled


def _is_out(reads: Reads, key: bytes, one: SignedIn, context: Context) -> bool:
    has_left = signed_in.has_left(reads, one.application, key, context.now_ms)
    return has_left or _is_held_disabled(reads, key, one, context)


def hold_disabled(transaction: Transaction, key: bytes, lease: str, context: Context) -> None:
    """Hold all disconnects of a user whom a directory has just disabled."""
    own = read_signed_in(transaction, key)
    transaction.write(SIGNED_IN, key, replace(own, revoked_ms=context.now_ms))
    holds: dict[str, str] = {}
    for sign_in in own.signed_in:
        if sign_in.progress is Progress.NONE:
            hold = holds.get(sign_in.application) or _open_hold(transaction, lease, sign_in.application, context)
            holds[sign_in.application] = hold
            signed_in.advance(transaction, key, sign_in, Progress.HELD, context, hold)


def end_holds_of_enabled(transaction: Transaction, key: bytes, context: Context) -> None:
    """Drop the held disconnects of a user who was enabled again, unless the user has left the permitted groups."""
    for sign_in in read_signed_in(transaction, key).signed_in:
        if sign_in.progress is Progress.HELD and not _is_out(transaction, key, sign_in, context):
            signed_in.advance(transaction, key, sign_in, Progress.NONE, context)


def _directory_of(reads: Reads, command: Command) -> str:
    """The lease of the directory whose synchronization this command belongs to, if any."""
    if isinstance(command, PutUser) and reads.read_packed(DIRECTORY_REPORTS, command.lease.encode()) is not None:
        return command.lease
    return command.lease if isinstance(command, PutMemberships) else ""


def _follow_memberships(transaction: Transaction, users: list[bytes], lease: str, context: Context) -> None:
    """`lease` is that of the hold, and empty if the change needs none."""
    for key in users:
        queue.cancel_departures(transaction, key, context)
    found = [
        (key, each, _is_out(transaction, key, each, context))
        for key in users
        for each in read_signed_in(transaction, key).signed_in
        if each.progress <= Progress.HELD
    ]
    holds: dict[str, str] = {}
    for key, sign_in, has_left in found:
        if not has_left and sign_in.progress is Progress.HELD:
            signed_in.advance(transaction, key, sign_in, Progress.NONE, context)
        elif has_left and sign_in.progress is Progress.NONE and not lease:
            _disconnect(transaction, key, sign_in, context)
        elif has_left and sign_in.progress is Progress.NONE:
            hold = holds.get(sign_in.application) or _open_hold(transaction, lease, sign_in.application, context)
            holds[sign_in.application] = hold
            signed_in.advance(transaction, key, sign_in, Progress.HELD, context, hold)


def _open_hold(transaction: Transaction, lease: str, application: str, context: Context) -> str:
    """Later users of a slow script join its waiting hold, so that one approval covers them all."""
    for hold, record in holds_of(transaction, lease):
        is_open = not record.is_waiting or (lease == OF_SITE and context.now_ms < record.changed_ms + PERIOD_MS)
        if record.application == application and is_open and not record.revision:
            if lease == OF_SITE:
                transaction.write(HOLDS, hold.encode(), replace(record, changed_ms=context.now_ms))
            return hold
    return _new_hold(transaction, lease, application, context)


def _new_hold(transaction: Transaction, lease: str, application: str, context: Context, revision: int = 0) -> str:
    hold = blake2b(f"{context.now_ms} {context.request_id} {application}".encode(), digest_size=6).hexdigest()
    changed_ms = context.now_ms if lease == OF_SITE else 0
    transaction.write(
        HOLDS, hold.encode(), DisconnectHold(lease, application, context.now_ms, False, revision, changed_ms)
    )
    return hold


def holds_of(reads: Reads, lease: str | None = None) -> list[tuple[str, DisconnectHold]]:
    found = ((key.decode(), reads.read(HOLDS, key)) for key in reads.keys(HOLDS))
    return [(hold, each) for hold, each in found if each is not None and lease in {None, each.lease}]


@handles(SettleDisconnects)
def settle_disconnects(transaction: Transaction, command: SettleDisconnects, context: Context) -> Result:
    """FAILED_PRECONDITION: `lease_lost`."""
    check_lease(transaction, command.lease, command.epoch, context)
    most = 0
    events = []
    for hold, record in holds_of(transaction, command.lease):
        count = transaction.count_before(SIGNED_IN, hold_term(hold))
        most = max(most, 0 if record.is_waiting else count)
        events += settle(transaction, hold, record, context, command.allowed)
    return Result(Code.OK, value=command.ANSWER.encode(most), events=tuple(events))


def complete_holds(reads: Reads, applications: Collection[str], now_ms: int) -> list[tuple[str, DisconnectHold]]:
    """The holds that no connector settles, and whose change is complete or was undone."""

    def is_complete(hold: str, each: DisconnectHold) -> bool:
        groups = permitted.permission_of(reads, each.application)
        if reads.read_packed(SWEEPS, each.application.encode()) is not None or (
            each.revision and groups.active != groups.written
        ):
            return False
        return not reads.has(SIGNED_IN, hold_term(hold)) if each.is_waiting else each.changed_ms + PAUSE_MS <= now_ms

    return [(hold, e) for hold, e in holds_of(reads, OF_SITE) if e.application in applications and is_complete(hold, e)]


def settle(
    transaction: Transaction, hold: str, record: DisconnectHold, context: Context, allowed: int | None = None
) -> list[Event]:
    """Release a hold, or make it wait. A connector's own limit, `allowed`, counts only while the cluster has none."""
    count = transaction.count_before(SIGNED_IN, hold_term(hold))
    key = record.application.encode()
    if count and record.is_waiting:
        return []
    since_ms, released = transaction.read(RELEASED, key) or (0, 0)
    if not since_ms <= context.now_ms < since_ms + PERIOD_MS:
        since_ms = context.now_ms
        released = 0
    if limit := _limit(transaction):
        allowed = limit - released
    if count and allowed is not None and count > allowed:
        transaction.write(HOLDS, hold.encode(), replace(record, is_waiting=True))
        return [replace(context.change_event("disconnects_waiting", f"{hold} {count}"), application=record.application)]
    if count and limit:
        transaction.write(RELEASED, key, (since_ms, released + count))
    _release(transaction, hold, record, context)
    return []


@handles(ApproveRevision)
def approve_revision(transaction: Transaction, command: ApproveRevision, context: Context) -> Result:
    """It also succeeds if nothing is held. The sweeps disconnect the users whose hold is gone."""
    found = [(hold, each) for hold, each in holds_of(transaction, OF_SITE) if 0 < each.revision == command.revision]
    for hold, record in found:
        transaction.delete(HOLDS, hold.encode())
        transaction.write(SWEEPS, record.application.encode(), b"")
    return context.change_result("connector_approved", OF_SITE) if found else Result(Code.OK)


def is_waiting(reads: Reads, hold: str) -> bool:
    return (found := reads.read(HOLDS, hold.encode())) is not None and found.is_waiting


def approve(transaction: Transaction, lease: str, hold: str, context: Context) -> bool:
    """Release a hold that waits. Returns whether there is one with this ID."""
    found = transaction.read(HOLDS, hold.encode())
    if found is None or not found.is_waiting or found.lease != lease:
        return False
    _release(transaction, hold, found, context)
    return True


def _release(transaction: Transaction, hold: str, record: DisconnectHold, context: Context) -> None:
    transaction.delete(HOLDS, hold.encode())
    if transaction.count_before(SIGNED_IN, hold_term(hold)) > SWEPT_MAX:
        transaction.write(SWEEPS, record.application.encode(), b"")
    else:
        _check(transaction, record.application, transaction.find_before(SIGNED_IN, hold_term(hold)), context)


def _follow_permitted(before: Reads, transaction: Transaction, context: Context, *, is_limited: bool) -> None:
    """A changed list may concern all users, which are too many for one command. So they are swept in steps."""
    earlier = {each.application: (hold, each) for hold, each in holds_of(transaction, OF_SITE) if each.revision}
    for application in sorted(
        {*permitted.permissions_by_application(before), *permitted.permissions_by_application(transaction)}
    ):
        old = permitted.permission_of(before, application)
        new = permitted.permission_of(transaction, application)
        if new.active != old.active:
            transaction.write(SWEEPS, application.encode(), b"")
        if new.written != old.written and application in earlier:
            hold, record = earlier[application]
            transaction.write(HOLDS, hold.encode(), replace(record, revision=0))
            if not transaction.count_before(SIGNED_IN, hold_term(hold)):
                transaction.delete(HOLDS, hold.encode())
        if new.written not in {old.written, ()} and is_limited:
            _new_hold(transaction, OF_SITE, application, context, (transaction.read(HEAD, SINGLE) or Head()).revision)
    for table in (SWEEPS, RELEASED):
        for key in transaction.keys(table):
            if not permitted.is_of_site(transaction, key.decode()):
                transaction.delete(table, key)
    for hold, record in holds_of(transaction):
        if not permitted.is_of_site(transaction, record.application):
            transaction.delete(HOLDS, hold.encode())


def sweep(transaction: Transaction, application: str, start: bytes, context: Context) -> None:
    keys = list(islice(transaction.keys_from(SIGNED_IN, start), SWEPT_MAX + 1))
    _check(transaction, application, keys[:SWEPT_MAX], context)
    if keys[SWEPT_MAX:]:
        transaction.write(SWEEPS, application.encode(), keys[-1])
    else:
        transaction.delete(SWEEPS, application.encode())


def _check(transaction: Transaction, application: str, users: list[bytes], context: Context) -> None:
    """Disconnect those of the users who have left, unless a hold keeps them. Those who are back are no longer held."""
    for key in users:
        queue.cancel_departures(transaction, key, context)
    found = [
        (key, each, _is_out(transaction, key, each, context))
        for key in users
        for each in read_signed_in(transaction, key).signed_in
        if each.application == application and each.progress <= Progress.HELD
    ]
    of_file = [
        hold for hold, each in holds_of(transaction, OF_SITE) if each.application == application and each.revision
    ]
    for key, sign_in, has_left in found:
        if has_left and of_file and sign_in.progress is Progress.NONE:
            signed_in.advance(transaction, key, sign_in, Progress.HELD, context, of_file[0])
        elif has_left and transaction.read_packed(HOLDS, sign_in.hold.encode()) is None:
            _disconnect(transaction, key, sign_in, context)
        elif not has_left and sign_in.progress is Progress.HELD:
            signed_in.advance(transaction, key, sign_in, Progress.NONE, context)
