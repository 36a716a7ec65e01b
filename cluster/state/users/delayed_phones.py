"""Delays a directory's change of a user's phone numbers, and lets an operator confirm it.

Some directories let users change their own number. So the former numbers stay in effect for a day
(`UserDetails.phones_at`), unless an operator has seen the new ones and confirmed them, or has entered others.
"""

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.users.commands import ConfirmPhones
from cluster.state.users.records import NOBODY, USER_DETAILS, UserDetails, existing_user


def with_delay(before: UserDetails, after: UserDetails, context: Context, *, by_connector: bool) -> UserDetails:
    """Delay numbers that a connector changes. An operator's or the user's own take effect immediately."""
    if (after.phone, after.backup_phone) == (before.phone, before.backup_phone):
        return after
    if by_connector:
        in_effect = before.phones_at(context.now_ms)
        if after.phones != in_effect:
            return replace(after, phones_before=in_effect, phones_changed_ms=context.now_ms)
    elif context.command_version >= features.DELAY_PER_NUMBER and before.delayed_until_ms(context.now_ms):
        in_effect = _with_entered_numbers(before, after)
        if after.phones != in_effect:
            return replace(after, phones_before=in_effect)
    return without_delay(after)


def without_delay(details: UserDetails) -> UserDetails:
    return replace(details, phones_before=(), phones_changed_ms=0)


def _with_entered_numbers(before: UserDetails, after: UserDetails) -> tuple[str, ...]:
    """The numbers in effect after a change during a delay. A field that was only repeated goes on waiting.

    For example, the directory has replaced the phone A with B, and an operator adds the backup phone C. Then A and C
    are in effect.
    """
    fields = ((before.phone, after.phone), (before.backup_phone, after.backup_phone))
    replaced = {stored for stored, entered in fields if entered != stored}
    numbers: list[str] = []
    for place, (stored, entered) in enumerate(fields):
        if entered != stored or stored in before.phones_before:
            numbers.append(entered)
        elif place < len(before.phones_before) and before.phones_before[place] not in replaced:
            numbers.append(before.phones_before[place])
    return tuple(number for number in dict.fromkeys(numbers) if number)


@handles(ConfirmPhones)
def confirm_phones(transaction: Transaction, command: ConfirmPhones, context: Context) -> Result:
    """End the delay. Its event revokes what a former number has obtained: see `sessions.revocation`.

    NOT_FOUND: `user_id`. FAILED_PRECONDITION: `other_phones`, if the user's numbers are not those of the command.
    """
    existing_user(transaction, command.user_id)
    key = command.user_id.encode()
    details = transaction.read(USER_DETAILS, key) or NOBODY
    if command.phones != details.phones:
        raise Refused(Code.FAILED_PRECONDITION, "other_phones")
    if not details.delayed_until_ms(context.now_ms):
        return RESULT_OK
    transaction.write(USER_DETAILS, key, without_delay(details))
    return context.user_result("phones_confirmed", command.user_id)
