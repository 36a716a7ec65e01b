"""Decides who is disconnected. Apply calls `follow` after every command, so no handler can forget it.

A lockout, a report of fraud, a changed password or PIN and an unknown membership disconnect nobody.
"""

from hashlib import blake2b
from itertools import islice
from typing import Final

from msgspec.structs import replace

from cluster.state.clients.leases import check_lease
from cluster.state.core.commands import Command
from cluster.state.core.context import Context, Reads
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Event, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.core.vocabulary import handles
from cluster.state.disconnects import queue, signed_in
from cluster.state.disconnects.commands import SettleDisconnects, TakeDisconnects
from cluster.state.disconnects.records import (
    ANSWERS,
    DONE,
    FINISHED_MAX,
    HOLDS,
    SIGNED_IN,
    SWEEPS,
    DisconnectHold,
    Progress,
    SignedIn,
    hold_term,
)
from cluster.state.rules import permitted
from cluster.state.rules.commands import PutMemberships
from cluster.state.rules.records import DIRECTORY_REPORTS, MEMBERSHIPS
from cluster.state.site.records import APPLICATIONS_MAX, PERMISSIONS
from cluster.state.users.commands import BlockUser, PutUser
from cluster.state.users.records import FORMER_TIES, USER_DETAILS, USERS

SWEPT_MAX: Final = 250  # users, by one command
ALL_TAKEN_MAX: Final = FINISHED_MAX - queue.TAKEN_MAX
_KINDS: Final = frozenset({"user_disabled", "user_left", "user_deleted", "user_blocked", "phone_lost"})
_WATCHED: Final = frozenset({MEMBERSHIPS.name, USER_DETAILS.name, FORMER_TIES.name, PERMISSIONS.name})


def follow(before: Reads, transaction: Transaction, command: Command, result: Result, context: Context) -> None:
    """Queue the disconnects that a command causes. `before` is the state before it."""
    if written := [place for place in transaction.writes if place[0] in _WATCHED]:
        if any(table == PERMISSIONS.name for table, _ in written):
            _follow_permitted(before, transaction)
        users = sorted({key for table, key in written if table != PERMISSIONS.name})
        _follow_memberships(transaction, users, _directory_of(transaction, command), context)
    for event in result.events:
        if event.kind in _KINDS and _is_out(transaction, command, event):
            _disconnect_everywhere(before, transaction, event.user_id, context)


def _is_out(reads: Reads, command: Command, event: Event) -> bool:
    if event.kind == "user_left":  # an operator may have kept the user enabled
        user = reads.read(USERS, event.user_id.encode())
        return user is None or not user.enabled
    return event.kind != "user_blocked" or isinstance(command, BlockUser)


def _disconnect_everywhere(before: Reads, transaction: Transaction, user_id: str, context: Context) -> None:
    """Staff can repeat a disconnect. A connector doesn't, since a name may have a new owner when it removes a user."""
    key = user_id.encode()
    exists = transaction.packed(USERS, key) is not None
    own = signed_in.of(transaction if exists else before, key)
    due = [each for each in own.signed_in if each.progress not in DONE or Role.CONNECTOR not in context.roles]
    if exists:
        transaction.write(SIGNED_IN, key, replace(own, revoked_ms=context.now_ms))
    for each in due:
        queue.put(transaction, user_id, each, context)
        if exists:
            signed_in.advance(transaction, key, each, Progress.QUEUED, context)


def _disconnect(transaction: Transaction, key: bytes, one: SignedIn, context: Context) -> None:
    queue.put(transaction, key.decode(), one, context)
    signed_in.advance(transaction, key, one, Progress.QUEUED, context)


# Leaving a permitted group


def _directory_of(reads: Reads, command: Command) -> str:
    """The lease of the directory whose synchronization this command belongs to, if any."""
    if isinstance(command, PutUser) and reads.packed(DIRECTORY_REPORTS, command.lease.encode()) is not None:
        return command.lease
    return command.lease if isinstance(command, PutMemberships) else ""


def _follow_memberships(transaction: Transaction, users: list[bytes], lease: str, context: Context) -> None:
    """A synchronization takes many commands. So its disconnects are held until their number is known."""
    found = [
        (key, each, signed_in.has_left(transaction, each.application, key, context.now_ms))
        for key in users
        for each in signed_in.of(transaction, key).signed_in
        if each.progress <= Progress.HELD
    ]
    holds: dict[str, str] = {}
    for key, each, has_left in found:
        if not has_left and each.progress is Progress.HELD:
            signed_in.advance(transaction, key, each, Progress.NONE, context)
        elif has_left and each.progress is Progress.NONE and not lease:
            _disconnect(transaction, key, each, context)
        elif has_left and each.progress is Progress.NONE:
            hold = holds.get(each.application) or _open_hold(transaction, lease, each.application, context)
            holds[each.application] = hold
            signed_in.advance(transaction, key, each, Progress.HELD, context, hold)


def _open_hold(transaction: Transaction, lease: str, application: str, context: Context) -> str:
    for hold, each in holds_of(transaction, lease):
        if each.application == application and not each.is_waiting:
            return hold
    hold = blake2b(f"{context.now_ms} {context.request_id} {application}".encode(), digest_size=6).hexdigest()
    transaction.write(HOLDS, hold.encode(), DisconnectHold(lease, application, context.now_ms))
    return hold


def holds_of(reads: Reads, lease: str | None = None) -> list[tuple[str, DisconnectHold]]:
    found = ((key.decode(), reads.read(HOLDS, key)) for key in reads.keys(HOLDS))
    return [(hold, each) for hold, each in found if each is not None and lease in {None, each.lease}]


@handles(SettleDisconnects)
def settle_disconnects(transaction: Transaction, command: SettleDisconnects, context: Context) -> Result:
    """FAILED_PRECONDITION: `lease_lost`."""
    check_lease(transaction, command.lease, command.epoch, context)
    most, events = 0, []
    for hold, each in holds_of(transaction, command.lease):
        count = transaction.count_before(SIGNED_IN, hold_term(hold))
        most = max(most, 0 if each.is_waiting else count)
        if not count or not (each.is_waiting or count > command.allowed):
            _release(transaction, hold, each, context)
        elif not each.is_waiting:
            transaction.write(HOLDS, hold.encode(), replace(each, is_waiting=True))
            event = context.change("disconnects_waiting", f"{hold} {count}")
            events.append(replace(event, application=each.application))
    return Result(Code.OK, value=command.ANSWER.encode(most), events=tuple(events))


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


def _follow_permitted(before: Reads, transaction: Transaction) -> None:
    """A changed list may concern all users, which are too many for one command. So they are swept in steps."""
    for application in sorted({*permitted.by_application(before), *permitted.by_application(transaction)}):
        if permitted.of(transaction, application).active != permitted.of(before, application).active:
            transaction.write(SWEEPS, application.encode(), b"")
    for key in transaction.keys(SWEEPS):
        if not permitted.is_of_site(transaction, key.decode()):
            transaction.delete(SWEEPS, key)
    for hold, each in holds_of(transaction):
        if not permitted.is_of_site(transaction, each.application):
            transaction.delete(HOLDS, hold.encode())


def _sweep(transaction: Transaction, application: str, start: bytes, context: Context) -> None:
    keys = list(islice(transaction.keys_from(SIGNED_IN, start), SWEPT_MAX + 1))
    _check(transaction, application, keys[:SWEPT_MAX], context)
    if keys[SWEPT_MAX:]:
        transaction.write(SWEEPS, application.encode(), keys[-1])
    else:
        transaction.delete(SWEEPS, application.encode())


def _check(transaction: Transaction, application: str, users: list[bytes], context: Context) -> None:
    """Disconnect those of the users who have left, unless a hold keeps them. Those who are back are no longer held."""
    found = [
        (key, each, signed_in.has_left(transaction, application, key, context.now_ms))
        for key in users
        for each in signed_in.of(transaction, key).signed_in
        if each.application == application and each.progress <= Progress.HELD
    ]
    for key, each, has_left in found:
        if has_left and transaction.packed(HOLDS, each.hold.encode()) is None:
            _disconnect(transaction, key, each, context)
        elif not has_left and each.progress is Progress.HELD:
            signed_in.advance(transaction, key, each, Progress.NONE, context)


@handles(TakeDisconnects)
def take_disconnects(transaction: Transaction, command: TakeDisconnects, context: Context) -> Result:
    """A server may still have an application that the site no longer has. That one is passed over."""
    if len(command.applications) > APPLICATIONS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "applications")
    if len(command.finished) > FINISHED_MAX or not ANSWERS.issuperset(answer for _, answer in command.finished):
        raise Refused(Code.INVALID_ARGUMENT, "finished")
    for each in command.applications:
        signed_in.check_application(each)
    own = [each for each in dict.fromkeys(command.applications) if signed_in.is_callers(each, context)]
    swept = next((each for each in own if transaction.packed(SWEEPS, each.encode()) is not None), None)
    if swept is not None:
        _sweep(transaction, swept, transaction.read(SWEEPS, swept.encode()) or b"", context)
    events = [event for key, answer in command.finished for event in queue.finish(transaction, key, answer, context)]
    taken = 0
    for each in own:
        taken += queue.take(transaction, each, context) if taken <= ALL_TAKEN_MAX else 0
    return Result(Code.OK, value=command.ANSWER.encode(int(bool(swept or taken))), events=tuple(events))
