"""Records that a backup folder shows another incarnation of this cluster in use: it has signed in or changed users.

If its first use lies in a pause of a majority of the members, the site went on there, and the nodes hold sign-ins.
Otherwise it is a second copy. Only the first report counts, because a copy that stays in use would sooner or later meet
a restart of the live site. A restore or a failover empties the table, and so ends the hold. So do
lifted fences.
"""

import re
from typing import Final

from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.fates import Fate, Restore, Unlisted
from cluster.state.core.records import Record
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import Table, Transaction
from cluster.state.members.commands import ConfirmPause, RecordOtherUse, WithdrawPause
from cluster.state.members.membership import is_majority, members_of, own_member

KEPT: Final = 64
_NAME: Final = re.compile(r"[1-9][0-9]{0,9}-[0-9a-f]{8}")


class OtherUse(Record, frozen=True):
    """The first use of another incarnation that this one lacks. The table's key is that incarnation's name."""

    found_ms: int
    node: str  # the name of the node whose folder has it
    began_ms: int  # when that incarnation began; 0 if it is not known
    used_ms: int
    paused_members: tuple[str, ...] = ()  # the IDs of those that were not serving then
    late_members: tuple[str, ...] = ()  # those among them that had been serving again for long when it was found
    was_paused: bool = False  # the paused members are a majority
    holds: bool = False  # they are even without the late ones


OTHER_USES: Final = Table(
    "other_uses", OtherUse, restore=Restore.EMPTIED, break_in=Fate.ENDED, differences=Unlisted.OF_NODES
)


def other_uses(reads: Reads) -> dict[str, OtherUse]:
    """By the name of the incarnation."""
    return {key.decode(): each for key in reads.keys(OTHER_USES) if (each := reads.read(OTHER_USES, key))}


def find_successor(reads: Reads) -> tuple[str, OtherUse] | None:
    """The incarnation in which the site went on without these nodes; of several, the one that came into use last."""
    holding = (each for each in other_uses(reads).items() if each[1].holds)
    return max(holding, key=lambda each: (each[1].used_ms, each[0]), default=None)


@handles(RecordOtherUse)
def record_other_use(transaction: Transaction, command: RecordOtherUse, context: Context) -> Result:
    node = members_of(transaction)[own_member(transaction, context)].name
    if not _NAME.fullmatch(command.incarnation) or not 0 <= command.began_ms <= command.used_ms < 2**45:
        raise Refused(Code.INVALID_ARGUMENT, "incarnation")
    known = other_uses(transaction)
    if command.incarnation in known:
        return RESULT_OK
    if len(known) >= KEPT:
        least_important = min(known, key=lambda name: (known[name].holds, known[name].found_ms, name))
        transaction.delete(OTHER_USES, least_important.encode())
    found = OtherUse(context.now_ms, node, command.began_ms, command.used_ms)
    transaction.write(OTHER_USES, command.incarnation.encode(), found)
    return RESULT_OK


@handles(ConfirmPause)
def confirm_pause(transaction: Transaction, command: ConfirmPause, context: Context) -> Result:
    member_id = own_member(transaction, context)
    key = command.incarnation.encode()
    found = _read_recorded(transaction, key)
    paused = members_of(transaction).keys() & {*found.paused_members, member_id}
    late = paused & {*found.late_members, *([member_id] if command.is_late else [])}
    confirmed = replace(
        found,
        paused_members=tuple(sorted(paused)),
        late_members=tuple(sorted(late)),
        was_paused=found.was_paused or is_majority(transaction, paused),
        holds=found.holds or is_majority(transaction, paused - late),
    )
    transaction.write(OTHER_USES, key, confirmed)
    return RESULT_OK


@handles(WithdrawPause)
def withdraw_pause(transaction: Transaction, command: WithdrawPause, context: Context) -> Result:
    member_id = own_member(transaction, context)
    key = command.incarnation.encode()
    found = _read_recorded(transaction, key)
    paused = tuple(each for each in found.paused_members if each != member_id)
    holds = found.holds and is_majority(transaction, {*paused} - {*found.late_members})
    transaction.write(OTHER_USES, key, replace(found, paused_members=paused, holds=holds))
    return RESULT_OK


def _read_recorded(reads: Reads, key: bytes) -> OtherUse:
    if (found := reads.read(OTHER_USES, key)) is None:
        raise Refused(Code.INVALID_ARGUMENT, "incarnation")
    return found
