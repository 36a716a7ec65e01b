"""Delays a directory's change of a user's phone numbers, and lets an operator confirm it.

Some directories let users change their own number. So the former numbers stay in effect for a day
(`UserDetails.phones_at`), unless an operator has seen the new ones and confirmed them, or has entered others.

A number that is removed without a replacement is out of effect at once, since it may be that of a lost phone. If it
returns within the day, the removal was a mistake, and it needs no delay.
"""

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.users.commands import ConfirmPhones
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS, UserDetails, existing_user


def with_delay(before: UserDetails, after: UserDetails, context: Context, *, by_connector: bool) -> UserDetails:
    """Delay numbers that a connector changes. An operator's or the user's own take effect immediately."""
    if (after.phone, after.backup_phone) == (before.phone, before.backup_phone):
        return after
    if by_connector and context.command_version >= features.REMOVED_PHONES:
        return _after_directory_change(before, after, context.now_ms)
    if by_connector:
        in_effect = before.phones_at(context.now_ms)
        if after.phones != in_effect:
            return replace(after, phones_before=in_effect, phones_changed_ms=context.now_ms)
    elif context.command_version >= features.DELAY_PER_NUMBER and before.delayed_until_ms(context.now_ms):
        in_effect = _with_entered_numbers(before, after)
        if after.phones != in_effect:
            return replace(after, phones_before=in_effect)
    return without_delay(after)


def _after_directory_change(before: UserDetails, after: UserDetails, now_ms: int) -> UserDetails:
    """Delay the new numbers, keep those in effect that they replace, and drop the others."""
    in_effect = before.phones_at(now_ms)
    returnable = before.removed_phones_at(now_ms)
    returned = [phone for phone in after.phones if phone in returnable]
    new = [phone for phone in after.phones if phone not in (*in_effect, *returned) and not after.is_barred(phone)]
    dropped = [phone for phone in in_effect if phone not in after.phones]
    replaced = _select_replaced(dropped, len(new), before)

    removed = [phone for phone in dropped if phone not in replaced]
    still_removed = [phone for phone in returnable if phone not in returned]
    if removed:  # earlier ones are forgotten, so that no number can return for longer than a day
        after = replace(after, phones_removed=tuple(removed), phones_removed_ms=now_ms)
    else:
        removed_ms = before.phones_removed_ms if still_removed else 0
        after = replace(after, phones_removed=tuple(still_removed), phones_removed_ms=removed_ms)

    staying = (*(phone for phone in in_effect if phone not in removed), *returned)
    usable = tuple(phone for phone in after.phones if not after.is_barred(phone))
    if usable == staying or (returned and not new):
        return without_delay(after)
    return replace(after, phones_before=staying, phones_changed_ms=now_ms)


def _select_replaced(dropped: list[str], new_count: int, before: UserDetails) -> list[str]:
    """The dropped numbers that have a replacement.

    If one new number follows two, it replaces the one that an earlier change has dropped. If both went at once, it is
    unknown which was removed, and neither stays.
    """
    if len(dropped) <= new_count:
        return dropped
    earlier = [phone for phone in dropped if phone not in before.phones]
    return earlier if len(earlier) <= new_count else []


def end_delayed_removals(transaction: Transaction, now_ms: int) -> None:
    """Take the numbers out of effect whose removal a release before 0.11.0 is still delaying."""
    for key in transaction.keys_before(USERS):
        details = transaction.read(USER_DETAILS, key)
        if details is not None and details.delayed_until_ms(now_ms):
            former = (*details.phones_before, "", "")
            before = without_delay(replace(details, phone=former[0], backup_phone=former[1]))
            transaction.write(USER_DETAILS, key, _after_directory_change(before, details, details.phones_changed_ms))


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
