"""Lets an operator's certificate approve devices, and a directory's changes to a staff account.

Both commands name what the operator was shown, so that nothing is approved that appeared afterward.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from cluster.state.app.records import APP_DEVICES
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import PHONE_CALL, RECOVERY_CODE, TEXT_MESSAGE, Code, Reason, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.rules import devices
from cluster.state.rules.records import Rule
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.staff.commands import ApproveDevices, DecideChange
from cluster.state.staff.records import STAFF, WAITING_CHANGES, WaitingChange
from cluster.state.tokens import device_trust, provenance
from cluster.state.tokens.records import TOKENS, TokenStatus
from cluster.state.users import details as user_details
from cluster.state.users.records import USERS


def list_unapproved(reads: Reads, key: bytes, rules: Sequence[Rule] = ()) -> list[str]:
    """The ids of a user's devices that need approval: for the console, which the app never opens, or for a rule.

    The id of a phone is its number. Recovery codes are not approved, but replaced.
    """
    staff = reads.read(STAFF, key)
    user = reads.read(USERS, key)
    if user is None:
        return []
    was_refused = any(each.reason == Reason.RULE_METHOD for each in reads.read(ATTEMPTS, key) or ())
    token_ids = [
        token_id
        for token_id in user.token_ids
        if (token := reads.read(TOKENS, token_id.encode())) is not None
        and token.status is not TokenStatus.PENDING
        and not token.approved
        and (
            token.unvouched
            or (token.phishable and was_refused)  # the state doesn't know the applications' methods
            or devices.needs_approval(reads, rules, key, token_id)
            or (
                staff is not None
                and reads.read_packed(APP_DEVICES, token_id.encode()) is None
                and not device_trust.opens_console(token, staff)
            )
        )
    ]
    has_phones = any(devices.needs_approval(reads, rules, key, each) for each in (PHONE_CALL, TEXT_MESSAGE))
    return token_ids + (_own_numbers(reads, key) if has_phones else [])


def _own_numbers(reads: Reads, key: bytes) -> list[str]:
    return sorted(provenance.read_proofs(reads, key).keys() - {RECOVERY_CODE})


@handles(ApproveDevices)
def approve_devices(transaction: Transaction, command: ApproveDevices, context: Context) -> Result:
    events = []
    for token_id in command.token_ids:
        if token_id in _own_numbers(transaction, command.user_id.encode()):
            provenance.record_proofs(transaction, command.user_id.encode(), token_id, ())
            events.append(context.event("token_approved", command.user_id, PHONE_CALL))
            continue
        token = transaction.read(TOKENS, token_id.encode())
        if token is None or not token.user_id or token.user_id != command.user_id:
            raise Refused(Code.NOT_FOUND, "token_id")
        if not token.approved:
            transaction.write(TOKENS, token_id.encode(), replace(token, approved=True))
            events.append(context.event("token_approved", command.user_id, token_id))
    return Result(Code.OK, events=tuple(events))


@handles(DecideChange)
def decide_change(transaction: Transaction, command: DecideChange, context: Context) -> Result:
    """Apply or discard a pending change. FAILED_PRECONDITION: `other_change`, if a different change is now pending.

    A new name cannot be discarded, because it has already taken effect. It stays pending until it is approved.
    """
    key = command.user_id.encode()
    if transaction.read(WAITING_CHANGES, key) != command.change:
        raise Refused(Code.FAILED_PRECONDITION, "other_change")
    transaction.delete(WAITING_CHANGES, key)
    if command.approve:
        return user_details.change_approved(transaction, command.user_id, command.change.values, context)
    if command.change.renamed:
        transaction.write(WAITING_CHANGES, key, WaitingChange(renamed=True))
    return context.user_result("change_rejected", command.user_id)
