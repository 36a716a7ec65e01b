"""Notifies users by SMS at their previous number when a directory changes it, because the new one may not be theirs."""

from msgspec.structs import replace

from cluster.state.challenges import challenge_ends, challenges
from cluster.state.challenges.commands import TellFormerPhone, TryPhone
from cluster.state.challenges.records import CHALLENGES
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import Code, Result
from cluster.state.core.store import Transaction
from cluster.state.users.records import NOBODY, USER_DETAILS, Method


@handles(TellFormerPhone)
def tell_former_phone(transaction: Transaction, command: TellFormerPhone, context: Context) -> Result:
    """Send an SMS to the number that is still in effect. Rate limits apply, and half the table is kept for sign-ins."""
    details = transaction.read(USER_DETAILS, command.user_id.encode()) or NOBODY
    former = next((phone for phone in details.phones_before if phone in details.phones_at(context.now_ms)), "")
    if not former or not challenge_ends.has_room(transaction, context, is_minor=True):
        return Result(Code.OK)
    begun = challenges.try_phone(transaction, TryPhone(former, Method.TEXT_MESSAGE, details.language), context)
    if key := TryPhone.ANSWER.value_of(begun):
        challenge = transaction.read(CHALLENGES, key)
        assert challenge is not None, "it has just begun"
        transaction.write(CHALLENGES, key, replace(challenge, answer=""))  # a text message without a code
    return begun
