"""Decides who is disconnected. Apply calls `follow` after every command, so no handler can forget it.

A lockout, a report of fraud, a changed password or PIN and an unknown membership disconnect nobody.
"""

from typing import Final

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.commands import Command
from cluster.state.core.context import Context, Reads
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Event, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.disconnects import departures, queue, signed_in
from cluster.state.disconnects.commands import TakeDisconnects
from cluster.state.disconnects.records import ANSWERS, DONE, FINISHED_MAX, SIGNED_IN, SWEEPS, read_signed_in
from cluster.state.site.records import APPLICATIONS_MAX
from cluster.state.users.commands import BlockUser, PutUserOfMany
from cluster.state.users.records import USERS

ALL_TAKEN_MAX: Final = FINISHED_MAX - queue.TAKEN_MAX
_KINDS: Final = frozenset({"user_disabled", "user_left", "user_deleted", "user_blocked", "phone_lost"})


def follow(before: Reads, transaction: Transaction, command: Command, result: Result, context: Context) -> None:
    """Queue the disconnects that a command causes. `before` is the state before it."""
    departures.follow(before, transaction, command, context)
    for event in result.events:
        if event.kind == "user_disabled" and isinstance(command, PutUserOfMany):
            departures.hold_disabled(transaction, event.user_id.encode(), command.lease, context)
        elif event.kind == "user_enabled" and context.command_version >= features.HELD_DISABLING:
            departures.end_holds_of_enabled(transaction, event.user_id.encode(), context)
        elif event.kind in _KINDS and _is_out(transaction, command, event):
            _disconnect_everywhere(before, transaction, event.user_id, context)


def _is_out(reads: Reads, command: Command, event: Event) -> bool:
    if event.kind == "user_left":  # an operator may have kept the user enabled
        user = reads.read(USERS, event.user_id.encode())
        return user is None or not user.enabled
    return event.kind != "user_blocked" or isinstance(command, BlockUser)


def _disconnect_everywhere(before: Reads, transaction: Transaction, user_id: str, context: Context) -> None:
    """Staff can repeat a disconnect. A connector doesn't, since a name may have a new owner when it removes a user."""
    key = user_id.encode()
    exists = transaction.read_packed(USERS, key) is not None
    own = read_signed_in(transaction if exists else before, key)
    due = [each for each in own.signed_in if each.progress not in DONE or Role.CONNECTOR not in context.roles]
    if exists:
        transaction.write(SIGNED_IN, key, replace(own, revoked_ms=context.now_ms))
    for sign_in in due:
        queue.put(transaction, key, own, sign_in, context)


@handles(TakeDisconnects)
def take_disconnects(transaction: Transaction, command: TakeDisconnects, context: Context) -> Result:
    """A server may still have an application that the site no longer has. That one is passed over."""
    if len(command.applications) > APPLICATIONS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "applications")
    if len(command.finished) > FINISHED_MAX or not ANSWERS.issuperset(answer for _, answer in command.finished):
        raise Refused(Code.INVALID_ARGUMENT, "finished")
    for application in command.applications:
        signed_in.check_application(application)
    own = [each for each in dict.fromkeys(command.applications) if signed_in.is_callers(each, context)]
    complete = departures.complete_holds(transaction, own, context.now_ms)[:1]
    events = [event for each in complete for event in departures.settle(transaction, *each, context)]
    swept = next((each for each in own if transaction.read_packed(SWEEPS, each.encode()) is not None), None)
    if swept is not None:
        departures.sweep(transaction, swept, transaction.read(SWEEPS, swept.encode()) or b"", context)
    events += [event for key, answer in command.finished for event in queue.finish(transaction, key, answer, context)]
    taken = 0
    for application in own:
        if taken <= ALL_TAKEN_MAX:
            count, withheld = queue.take(transaction, application, context)
            taken = taken + count
            events = events + withheld
    return Result(Code.OK, value=command.ANSWER.encode(int(bool(complete or swept or taken))), events=tuple(events))
