"""Notes the progress that ordinary commands make after a break-in.

Apply calls `follow` after every command, so no handler can forget it.
"""

from typing import Any

from msgspec.structs import replace

from cluster.state.break_in import callers, exposure, new_keys, replacing
from cluster.state.break_in.records import ADDRESSES, BREAK_IN, RECOVERIES
from cluster.state.core import expiring
from cluster.state.core.commands import Command
from cluster.state.core.context import Context, Reads
from cluster.state.core.fates import Kind
from cluster.state.core.results import Event, Result
from cluster.state.core.store import SINGLE, Table, Transaction
from cluster.state.mail.commands import FinishMail, Outcome
from cluster.state.mail.records import MAILS
from cluster.state.rules.records import DIRECTORY_REPORTS
from cluster.state.sessions.commands import ConfirmOwnPhone
from cluster.state.sessions.records import LINKS
from cluster.state.sign_in.commands import ChangePin
from cluster.state.sign_in.records import PINS
from cluster.state.tokens.records import TOKENS, TokenStatus
from cluster.state.users.commands import PutUser, RestoreUser
from cluster.state.users.records import NOBODY, USER_DETAILS


def follow(before: Reads, transaction: Transaction, command: Command, result: Result, context: Context) -> Result:
    """`before` is the state before the command. It has the refusals of `callers.check` and `new_keys.follow`."""
    new_keys.note_known_kek(transaction, command, result, context)
    if (break_in := before.read(BREAK_IN, SINGLE)) is None:
        return result
    is_trusted = callers.check(before, transaction, command, context)
    if isinstance(command, RestoreUser):
        return result
    if new_keys.are_due(before):
        new_keys.follow(transaction, break_in, result, context)
    elif is_trusted and (not isinstance(command, PutUser) or not command.lease or Kind.SITE in break_in.confirmed):
        _trust_addresses(before, transaction, command, context)
        _trust_pins(before, transaction, command, result, context)
    events = [
        *_follow_mail(before, transaction, command, context),
        *_follow_methods(before, transaction, command, context),
    ]
    return replace(result, events=(*result.events, *events)) if events else result


def _written_keys(transaction: Transaction, table: Table[Any]) -> list[bytes]:
    return sorted(key for (name, key), packed in transaction.writes.items() if name == table.name and packed)


def _earlier_keys(command: Command, key: bytes) -> tuple[bytes, ...]:
    """The keys under which a user may have been stored before the command. A rename makes nothing new."""
    return (key, command.former_user_id.encode()) if isinstance(command, PutUser) else (key,)


def _trust_addresses(before: Reads, transaction: Transaction, command: Command, context: Context) -> None:
    """An address needs no review if it is new, or if a directory has supplied it again."""
    for key in _written_keys(transaction, USER_DETAILS):
        earlier = [before.read(USER_DETAILS, each) or NOBODY for each in _earlier_keys(command, key)]
        old = {address for each in earlier for address in (each.mail, *each.phones, *each.phones_before)}
        details = transaction.read(USER_DETAILS, key) or NOBODY
        exposure.trust(transaction, key, {details.mail, *details.phones} - old, context.now_ms)
    if isinstance(command, PutUser) and transaction.read_packed(DIRECTORY_REPORTS, command.lease.encode()) is not None:
        key = command.user_id.encode()
        details = transaction.read(USER_DETAILS, key) or NOBODY
        supplied = [text for name, text in command.values if name in ADDRESSES and text == getattr(details, name)]
        exposure.trust(transaction, key, supplied, context.now_ms)


def _trust_pins(before: Reads, transaction: Transaction, command: Command, result: Result, context: Context) -> None:
    """A PIN is not new if it was imported, or if the intruder could have chosen it with an exposed code."""
    for key in _written_keys(transaction, PINS):
        pin = transaction.read(PINS, key)
        earlier = (before.read(PINS, each) for each in _earlier_keys(command, key))
        if pin is None or pin.imported or any(each and each.version == pin.version for each in earlier):
            continue
        if not (
            isinstance(command, ChangePin) and exposure.is_exposed_proof(before, key, result.value, context.now_ms)
        ):
            exposure.trust(transaction, key, [exposure.pin_name(pin)], context.now_ms)


def _follow_mail(before: Reads, transaction: Transaction, command: Command, context: Context) -> list[Event]:
    """Retire what a user has kept until now, if a mail server has accepted a link that still works."""
    if not isinstance(command, FinishMail) or command.outcome is not Outcome.SENT:
        return []
    mail = before.read(MAILS, command.mail_id)
    if mail is None or not mail.link or before.read_packed(LINKS, expiring.key_of(mail.link)) is None:
        return []
    return _finish(transaction, mail.user_id, context, needs_link=True)


def _follow_methods(before: Reads, transaction: Transaction, command: Command, context: Context) -> list[Event]:
    """A user who has got a new method needs no link anymore, and no exposed device."""
    users = []
    stamp = exposure.stamp_of(before)
    for key in _written_keys(transaction, TOKENS):
        old = before.read(TOKENS, key)
        new = transaction.read(TOKENS, key)
        was_unusable = old is None or old.status is TokenStatus.PENDING or not old.user_id
        if was_unusable and new and new.status is TokenStatus.ACTIVE and new.created_ms > stamp:
            users.append(new.user_id)
    if isinstance(command, ConfirmOwnPhone):
        users += map(bytes.decode, _written_keys(transaction, USER_DETAILS))
    return [event for each in users for event in _finish(transaction, each, context, needs_link=False)]


def _finish(transaction: Transaction, user_id: str, context: Context, *, needs_link: bool) -> list[Event]:
    own = exposure.recovery_of(transaction, user_id.encode())
    if not own.needs_link:
        return []
    transaction.write(RECOVERIES, user_id.encode(), replace(own, needs_link=needs_link, retiring=()))
    return replacing.retire(transaction, user_id, own.retiring, context)
