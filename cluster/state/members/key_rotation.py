"""Rotates the keys with which nodes encrypt their files, while the cluster runs.

The log holds numbers and ids of keys, never the keys. Rotations are numbered consecutively. Every node creates a new
data key for a rotation, and reports the number once its files are encrypted with that key.

A key-encryption key (KEK) is replaced in two steps. First, the data keys are wrapped under both KEKs. Once all members
have reported that, they are wrapped under the new one alone. A rotation can start when all members have completed the
previous one.
"""

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import KEK_ID
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.members.commands import FinishKeyExchange, RotateKeys
from cluster.state.members.membership import own_member
from cluster.state.members.records import KEY_ROTATIONS, MEMBER_REPORTS, MEMBERS, KeyRotation, MemberReport

BEFORE_THE_FIRST: Final = KeyRotation(0)
_NO_REPORT: Final = MemberReport(0, "")


@handles(RotateKeys)
def rotate_keys(transaction: Transaction, command: RotateKeys, context: Context) -> Result:
    """Start a rotation. FAILED_PRECONDITION: `rotation_pending`; `kek_in_force`; `kek_not_held`, by some member."""
    in_force = context.generated.decode("ascii", "replace")
    if KEK_ID.fullmatch(in_force) is None:
        raise Refused(Code.INVALID_ARGUMENT, "generated")
    before = rotation(transaction)
    if before.previous_kek_id or list_members_behind(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "rotation_pending")
    in_force = before.kek_id or in_force
    number = before.number + 1
    after = KeyRotation(number, in_force, asked_by=context.client_short, asked_ms=context.now_ms)
    subject = f"data-key {number}"
    if command.kek_id:
        if KEK_ID.fullmatch(command.kek_id) is None:
            raise Refused(Code.INVALID_ARGUMENT, "kek_id")
        if command.kek_id == in_force:
            raise Refused(Code.FAILED_PRECONDITION, "kek_in_force")
        if without_kek(transaction, command.kek_id):
            raise Refused(Code.FAILED_PRECONDITION, "kek_not_held")
        after = replace(after, kek_id=command.kek_id, previous_kek_id=in_force)
        subject = f"kek {command.kek_id}"
    transaction.write(KEY_ROTATIONS, SINGLE, after)
    return context.change_result("keys_rotated", subject)


@handles(FinishKeyExchange)
def finish_key_exchange(transaction: Transaction, command: FinishKeyExchange, context: Context) -> Result:
    """Start the second step. The leader's node proposes this. FAILED_PRECONDITION: `rotation_pending`."""
    own_member(transaction, context)
    before = rotation(transaction)
    if not before.previous_kek_id or command.number != before.number:
        return Result(Code.OK)  # the second step has started already
    if list_members_behind(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "rotation_pending")
    after = replace(before, number=before.number + 1, previous_kek_id="", retired_kek_id=before.previous_kek_id)
    transaction.write(KEY_ROTATIONS, SINGLE, after)
    return context.change_result("kek_exchanged", after.kek_id)


def replace_data_keys(transaction: Transaction, context: Context) -> None:
    """Have every node draw a new data key. The second step of an unfinished exchange does that anyway."""
    if not (before := rotation(transaction)).previous_kek_id:
        after = replace(before, number=before.number + 1, asked_by=context.client_short, asked_ms=context.now_ms)
        transaction.write(KEY_ROTATIONS, SINGLE, after)


def rotation(reads: Reads) -> KeyRotation:
    """The latest rotation; number 0 if there was none."""
    return reads.read(KEY_ROTATIONS, SINGLE) or BEFORE_THE_FIRST


def list_members_behind(reads: Reads) -> tuple[str, ...]:
    """The ids of members that have not completed the latest rotation. Members that are being removed do not count."""
    number = rotation(reads).number
    return tuple(member_id for member_id, report in _reports(reads) if report.data_key_number < number)


def without_kek(reads: Reads, kek_id: str) -> tuple[str, ...]:
    """The ids of members that have not reported that they have this key-encryption key."""
    return tuple(member_id for member_id, report in _reports(reads) if kek_id not in report.kek_ids)


def _reports(reads: Reads) -> Iterable[tuple[str, MemberReport]]:
    """The report of each member that is not being removed; an empty one if it has not reported yet."""
    for key in reads.keys(MEMBERS):
        member = reads.read(MEMBERS, key)
        if member is not None and not member.leaving:
            yield key.decode(), reads.read(MEMBER_REPORTS, key) or _NO_REPORT
