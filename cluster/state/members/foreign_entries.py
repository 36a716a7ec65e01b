"""Records that a backup folder holds another history of this incarnation, as after a revert of all nodes.

The record is never removed, because the evidence fades: the log passes the foreign entries, and is compacted. It counts
only for its own incarnation, so a restore or a failover ends the problem.

The cluster was reverted if that history ends while a majority of the members were not serving. Otherwise a clone has
written it. Only the first report says when it ends, because a clone that keeps writing would sooner or later reach a
restart of the live site.
"""

from typing import Final

from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.digest import DIGEST_BYTES
from cluster.state.core.fates import Fate, Restore, Unlisted
from cluster.state.core.records import Record
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import IDENTITY, SINGLE, Table, Transaction
from cluster.state.members.commands import ConfirmRevert, RecordForeignEntry, RecordForeignHistory
from cluster.state.members.membership import is_majority, members_of, own_member
from cluster.state.members.origins import key_of


class ForeignEntry(Record, frozen=True):
    """The first foreign entry that was reported. The table's key is the incarnation's counter, as for `Origin`."""

    found_ms: int
    node: str  # the name of the node whose folder has it
    index: int
    term: int
    stamp_ms: int  # 0 if it is not known
    digest: bytes  # the running digest after it
    parted_ms: int  # the stamp of the last entry that both histories have
    ended_ms: int = 0  # the stamp of the other history's last entry; 0 if it is not known
    paused_members: tuple[str, ...] = ()  # the IDs of those that were not serving then
    is_revert: bool = False  # they are a majority


FOREIGN_ENTRIES: Final = Table(
    "foreign_entries",
    ForeignEntry,
    later_fields=3,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.OF_NODES,
)


def foreign_entry(reads: Reads) -> ForeignEntry | None:
    """What was found in this incarnation."""
    return reads.read(FOREIGN_ENTRIES, _own_key(reads))


def _own_key(reads: Reads) -> bytes:
    identity = reads.read(IDENTITY, SINGLE)
    assert identity is not None, "every state has an identity"
    return key_of(identity.incarnation_counter)


@handles(RecordForeignEntry)
def record_foreign_entry(transaction: Transaction, command: RecordForeignEntry, context: Context) -> Result:
    return _record(transaction, command, 0, context)


@handles(RecordForeignHistory)
def record_foreign_history(transaction: Transaction, command: RecordForeignHistory, context: Context) -> Result:
    return _record(transaction, command, command.ended_ms, context)


def _record(transaction: Transaction, command: RecordForeignEntry, ended_ms: int, context: Context) -> Result:
    node = members_of(transaction)[own_member(transaction, context)].name
    numbers = (command.index, command.term, command.stamp_ms)
    if len(command.digest) != DIGEST_BYTES or min(*numbers, command.parted_ms, ended_ms) < 0:
        raise Refused(Code.INVALID_ARGUMENT, "entry")
    if foreign_entry(transaction) is None:
        found = ForeignEntry(context.now_ms, node, *numbers, command.digest, command.parted_ms, ended_ms)
        transaction.write(FOREIGN_ENTRIES, _own_key(transaction), found)
    return RESULT_OK


@handles(ConfirmRevert)
def confirm_revert(transaction: Transaction, _command: ConfirmRevert, context: Context) -> Result:
    member_id = own_member(transaction, context)
    found = foreign_entry(transaction)
    if found is None or not found.ended_ms:
        raise Refused(Code.INVALID_ARGUMENT, "entry")
    paused = members_of(transaction).keys() & {*found.paused_members, member_id}
    is_revert = found.is_revert or is_majority(transaction, paused)
    confirmed = replace(found, paused_members=tuple(sorted(paused)), is_revert=is_revert)
    transaction.write(FOREIGN_ENTRIES, _own_key(transaction), confirmed)
    return RESULT_OK
