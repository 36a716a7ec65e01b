"""Records that a backup folder holds another history of this incarnation, as after a revert of all nodes.

The record is never removed, because the evidence fades: the log passes the foreign entries, and is compacted. It counts
only for its own incarnation, so a restore or a failover ends the problem.
"""

from typing import Final

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.digest import DIGEST_BYTES
from cluster.state.core.records import Record
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import IDENTITY, SINGLE, Table, Transaction
from cluster.state.members.commands import RecordForeignEntry
from cluster.state.members.membership import members_of, own_member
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


FOREIGN_ENTRIES: Final = Table("foreign_entries", ForeignEntry)


def foreign_entry(reads: Reads) -> ForeignEntry | None:
    """What was found in this incarnation."""
    return reads.read(FOREIGN_ENTRIES, _own_key(reads))


def _own_key(reads: Reads) -> bytes:
    identity = reads.read(IDENTITY, SINGLE)
    assert identity is not None, "every state has an identity"
    return key_of(identity.incarnation_counter)


@handles(RecordForeignEntry)
def record_foreign_entry(transaction: Transaction, command: RecordForeignEntry, context: Context) -> Result:
    node = members_of(transaction)[own_member(transaction, context)].name
    numbers = (command.index, command.term, command.stamp_ms)
    if len(command.digest) != DIGEST_BYTES or min(*numbers, command.parted_ms) < 0:
        raise Refused(Code.INVALID_ARGUMENT, "entry")
    if foreign_entry(transaction) is None:
        found = ForeignEntry(context.now_ms, node, *numbers, command.digest, command.parted_ms)
        transaction.write(FOREIGN_ENTRIES, _own_key(transaction), found)
    return RESULT_OK
