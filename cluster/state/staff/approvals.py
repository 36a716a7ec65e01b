"""Lets an operator's certificate approve a staff member's devices, and a directory's changes to a staff account.

Both commands name what the operator was shown, so that nothing is approved that appeared afterward.
"""

from msgspec.structs import replace

from cluster.state.app.records import APP_DEVICES
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.core.vocabulary import handles
from cluster.state.staff.commands import ApproveDevices, DecideChange
from cluster.state.staff.records import STAFF, WAITING_CHANGES, WaitingChange
from cluster.state.tokens import device_trust
from cluster.state.tokens.records import TOKENS, TokenStatus
from cluster.state.users import details as user_details
from cluster.state.users.records import USERS


def unapproved(reads: Reads, key: bytes) -> list[str]:
    """The ids of a user's devices that need approval: for the console, which the app never opens, or for a rule."""
    staff, user = reads.read(STAFF, key), reads.read(USERS, key)
    if user is None:
        return []
    return [
        token_id
        for token_id in user.token_ids
        if (token := reads.read(TOKENS, token_id.encode())) is not None
        and token.status is not TokenStatus.PENDING
        and reads.packed(APP_DEVICES, token_id.encode()) is None
        and not token.approved
        and (token.unvouched or (staff is not None and not device_trust.opens_console(token, staff)))
    ]


@handles(ApproveDevices)
def approve_devices(transaction: Transaction, command: ApproveDevices, context: Context) -> Result:
    events = []
    for token_id in command.token_ids:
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
    return context.done("change_rejected", command.user_id)
