"""Replaces the keys of a running cluster after a stolen disk, so that no old reader sees a new secret.

1. The key-encryption key is replaced, since the old one would reveal the new issuing key in the archive.
2. The nodes retire the old root CA. Until then, the thief is an operator.
3. Each node stops sealing files for recipients, and reports that.
4. One entry brings the new issuing key, and removes what the thief may have planted.
"""

from typing import Final

from msgspec.structs import replace

from cluster.state.app.records import ACTIVATIONS
from cluster.state.break_in import cleaning, reviews, site_secrets
from cluster.state.break_in.commands import FinishNewKeys, ReportNoRecipients
from cluster.state.break_in.records import BREAK_IN, BreakIn, open_break_in, tables_of
from cluster.state.challenges.records import USER_CHALLENGES
from cluster.state.clients import authority
from cluster.state.clients.records import HOLDERS, ISSUING_KEY, Step
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.commands import Command
from cluster.state.core.context import Context, Reads, command_version_of
from cluster.state.core.fates import Fate
from cluster.state.core.parts import content_of
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.members import key_rotation
from cluster.state.members.commands import FinishKeyExchange, Join
from cluster.state.members.membership import own_member
from cluster.state.sign_in.records import BYPASSES
from cluster.state.site import revisions
from cluster.state.site.records import KIT, REVISIONS
from cluster.state.users.own_access import access_of, write_access

_JOINING: Final = frozenset({"join_code_redeemed", "member_added"})  # a node that joins gets the key-encryption key


def are_due(reads: Reads) -> bool:
    """Whether a break-in is open whose intruder still has the keys."""
    break_in = open_break_in(reads)
    return break_in is not None and not break_in.keys_ms


def forbids_recipients(reads: Reads) -> bool:
    """Whether the nodes must seal for no recipient, because the new issuing key is about to enter the log."""
    is_next = are_due(reads) and authority.replacement(reads).step is Step.RETIRE
    return is_next and command_version_of(reads) >= ReportNoRecipients.SINCE


@handles(ReportNoRecipients)
def report_no_recipients(transaction: Transaction, command: ReportNoRecipients, context: Context) -> Result:
    """FAILED_PRECONDITION: `authority_changed`."""
    path = authority.NODE + own_member(transaction, context)
    if not forbids_recipients(transaction) or authority.replacement(transaction).root != command.root:
        raise Refused(Code.FAILED_PRECONDITION, "authority_changed")
    transaction.write(HOLDERS, path.encode(), replace(authority.holder_of(transaction, path), has_no_recipients=True))
    return RESULT_OK


@handles(FinishNewKeys)
def finish_new_keys(transaction: Transaction, command: FinishNewKeys, context: Context) -> Result:
    """FAILED_PRECONDITION: as for StepAuthority, and `no_break_in`, `kek_exposed`, `site_changed`, `part_missing`."""
    if command.step is not Step.DONE:
        raise Refused(Code.INVALID_ARGUMENT, "step")
    result = authority.step_authority(transaction, command, context)
    if not transaction.writes:
        return result  # a repeat must not end the sessions that were opened since
    break_in = reviews.require_break_in(transaction)
    if not break_in.has_new_kek or key_rotation.rotation(transaction).previous_kek_id:
        raise Refused(Code.FAILED_PRECONDITION, "kek_exposed")
    if key_rotation.list_members_behind(transaction) or not all(
        each.has_no_recipients for each in authority.nodes(transaction)
    ):
        raise Refused(Code.FAILED_PRECONDITION, "authority_pending")
    if [number for number, _ in command.files] != [*map(int.from_bytes, transaction.keys(REVISIONS))]:
        raise Refused(Code.FAILED_PRECONDITION, "site_changed")
    for _, parts in command.files:
        content_of(transaction, parts)
    needs_kit = break_in.needs_kit or transaction.read_packed(KIT, SINGLE) is not None
    cleaning.clean_site(transaction, {revisions.key_of(number): parts for number, parts in command.files})
    revisions.note_change(transaction, context)
    cleaning.empty_tables(transaction, *tables_of(Fate.SIGNED_OUT))
    for key in transaction.keys(USER_CHALLENGES):
        if (own := transaction.read(USER_CHALLENGES, key)) and own.accepted_ms:  # it may exempt the next sign-in
            transaction.write(USER_CHALLENGES, key, replace(own, accepted_ms=0, accepted_at=b""))
    _note_new_keys(transaction, replace(break_in, limits_recipients=True, needs_kit=needs_kit), context)
    return result


def note_known_kek(transaction: Transaction, command: Command, result: Result, context: Context) -> None:
    """Note a key-encryption key that was retired or handed out, so that it never counts as new.

    This doesn't depend on the record of a break-in, which the thief can end and begin again.
    """
    if isinstance(command, (Join, FinishKeyExchange)) and context.command_version >= features.HANDED_OUT_KEYS:
        rotation = key_rotation.rotation(transaction)
        if result.events and (known := rotation.kek_id if isinstance(command, Join) else rotation.retired_kek_id):
            site_secrets.note_value(transaction, known.encode())


def may_hand_out_kek(reads: Reads) -> bool:
    """Whether a node that has joined may get the key. Repeating an earlier join must not yield one that is new."""
    break_in = reads.read(BREAK_IN, SINGLE)
    kek_id = key_rotation.rotation(reads).kek_id
    return break_in is None or break_in.keys_ms > 0 or not kek_id or site_secrets.is_noted(reads, kek_id.encode())


def follow(transaction: Transaction, break_in: BreakIn, result: Result, context: Context) -> None:
    """Note what a command has done to the stolen keys. FAILED_PRECONDITION: `kek_exposed`, `break_in_open`."""
    kinds = {each.kind for each in result.events}
    rotation = key_rotation.rotation(transaction)
    has_new_authority = (ISSUING_KEY.name, SINGLE) in transaction.writes
    if "kek_exchanged" in kinds and rotation.asked_ms >= break_in.recorded_ms:
        transaction.write(BREAK_IN, SINGLE, replace(break_in, has_new_kek=True))
    if context.command_version < features.CLEAN_RECOVERY:
        if break_in.has_new_kek and has_new_authority:
            _note_new_keys(transaction, break_in, context)
    elif "kek_exchanged" in kinds or kinds & _JOINING:
        # The thief can switch back to the stolen key while the nodes hold it, or get the new one by joining.
        site_secrets.note_value(
            transaction, (rotation.kek_id if kinds & _JOINING else rotation.retired_kek_id).encode()
        )
        if site_secrets.is_noted(transaction, rotation.kek_id.encode()):
            transaction.write(BREAK_IN, SINGLE, replace(break_in, has_new_kek=False))
    elif "authority_changed" in kinds and not break_in.has_new_kek and _is_first_step(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "kek_exposed")
    elif has_new_authority and are_due(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "break_in_open")


def _is_first_step(reads: Reads) -> bool:
    """Whether the replacement has just begun. Later steps must work even if a thief undoes the key rotation."""
    return authority.replacement(reads).step is Step.TRUST


def _note_new_keys(transaction: Transaction, break_in: BreakIn, context: Context) -> None:
    transaction.write(BREAK_IN, SINGLE, replace(break_in, keys_ms=reviews.next_stamp(transaction, context.now_ms)))
    site_secrets.note_exposed(transaction, transaction)
    cleaning.empty_tables(transaction, BYPASSES)
    for key in transaction.keys(ACTIVATIONS):
        if activation := transaction.read(ACTIVATIONS, key):
            own = access_of(transaction, activation.user_id)
            write_access(transaction, activation.user_id, replace(own, activations=()))
            transaction.delete(ACTIVATIONS, key)
