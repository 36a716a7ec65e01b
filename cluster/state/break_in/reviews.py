"""Records a break-in, and the operator's reviews of what the intruder may have changed."""

from hashlib import sha256
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.state.break_in import cleaning, exposure
from cluster.state.break_in.commands import ChangeBreakIn, Step
from cluster.state.break_in.records import (
    BREAK_IN,
    REVIEWED_AS_A_WHOLE,
    REVIEWED_BY_USER,
    BreakIn,
    open_break_in,
    tables_of,
)
from cluster.state.clients.records import ask_for_run
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.fates import Kind
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.rules.records import DIRECTORY_REPORTS
from cluster.state.sessions import sessions
from cluster.state.sessions.records import LINKS, SESSIONS
from cluster.state.users.own_access import end_link
from cluster.state.users.records import RESTORABLE_TOKENS

ENTRIES_MAX: Final = 100  # in one command


@handles(ChangeBreakIn)
def change_break_in(transaction: Transaction, command: ChangeBreakIn, context: Context) -> Result:
    """FAILED_PRECONDITION: `no_break_in`, `keys_exposed`, `list_changed`."""
    if not 0 <= command.began_ms <= context.now_ms:
        raise Refused(Code.INVALID_ARGUMENT, "began_ms")
    if command.step is Step.RECORD:
        earlier = open_break_in(transaction)  # its passkeys may still await their review
        began_ms = min(command.began_ms, earlier.began_ms) if earlier else command.began_ms
        record = BreakIn(next_stamp(transaction, context.now_ms), began_ms)
        if last := transaction.read(BREAK_IN, SINGLE):
            record = replace(record, limits_recipients=last.limits_recipients, needs_kit=last.needs_kit)
        transaction.write(BREAK_IN, SINGLE, record)
        cleaning.empty_tables(transaction, RESTORABLE_TOKENS)  # no further one is kept before the keys are new
        return context.change_result("break_in_changed", f"record {began_ms}")
    if command.step is Step.CONFIRM:
        return _confirm(transaction, command, context)
    break_in = require_break_in(transaction)
    if command.step is Step.ACCEPT:
        if context.command_version >= features.CLEAN_RECOVERY:
            _end_exposed_access(transaction)
        transaction.write(BREAK_IN, SINGLE, replace(break_in, is_accepted=True))
        return context.change_result("break_in_changed", "accept")
    if command.began_ms > break_in.recorded_ms:
        raise Refused(Code.INVALID_ARGUMENT, "began_ms")
    transaction.write(BREAK_IN, SINGLE, replace(break_in, began_ms=command.began_ms))
    return context.change_result("break_in_changed", f"began {command.began_ms}")


def _end_exposed_access(transaction: Transaction) -> None:
    """End the exposed links and sessions, which would regain their full rights once the break-in is closed."""
    for key in transaction.keys(LINKS):
        if (link := transaction.read(LINKS, key)) and exposure.is_exposed(transaction, link):
            end_link(transaction, link.user_id)
    for key in transaction.keys(SESSIONS):
        if session := transaction.read(SESSIONS, key):
            sessions.end_those(transaction, session.user_id, lambda _, each: exposure.is_exposed(transaction, each))


def next_stamp(reads: Reads, now_ms: int) -> int:
    """Return a stamp that is later than the previous one. It is normally the current time."""
    return max(now_ms, exposure.stamp_of(reads) + 1)


def require_break_in(reads: Reads) -> BreakIn:
    if (found := open_break_in(reads)) is None:
        raise Refused(Code.FAILED_PRECONDITION, "no_break_in")
    return found


def with_new_keys(reads: Reads) -> BreakIn:
    """The open break-in. Before the keys are new, the intruder could undo any review, and read any new secret."""
    if not (found := require_break_in(reads)).keys_ms:
        raise Refused(Code.FAILED_PRECONDITION, "keys_exposed")
    return found


def version_of(reads: Reads, kind: Kind) -> str:
    """A digest of a list that is reviewed as a whole."""
    records = [[(key, reads.read_packed(table, key)) for key in reads.keys(table)] for table in tables_of(kind)]
    return sha256(msgspec.msgpack.encode(records)).hexdigest()


def _confirm(transaction: Transaction, command: ChangeBreakIn, context: Context) -> Result:
    break_in = with_new_keys(transaction)
    kind = command.kind
    if kind is None or kind not in (*REVIEWED_AS_A_WHOLE, *REVIEWED_BY_USER):
        raise Refused(Code.INVALID_ARGUMENT, "kind")
    if len(command.entries) > ENTRIES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "entries")
    if kind in REVIEWED_BY_USER:
        events = []
        for user_id, name in command.entries:
            if (kind, name) in exposure.list_user_items(transaction, user_id.encode(), context.now_ms):
                exposure.trust(transaction, user_id.encode(), [name], context.now_ms)
                events.append(context.change_event("break_in_reviewed", kind.value, user_id))
        return Result(Code.OK, events=tuple(events))
    if command.version != version_of(transaction, kind):
        raise Refused(Code.FAILED_PRECONDITION, "list_changed")
    transaction.write(BREAK_IN, SINGLE, replace(break_in, confirmed=tuple(sorted({*break_in.confirmed, kind}))))
    if kind is Kind.SITE:  # the directories are now known to be the organization's own, so their addresses count
        for lease in transaction.keys(DIRECTORY_REPORTS):
            ask_for_run(transaction, lease.decode(), context)
    return context.change_result("break_in_reviewed", kind.value)
