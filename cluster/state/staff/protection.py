"""Only an operator's certificate changes another staff member's factors, email address or phones.

Otherwise a stolen console session, a helpdesk or a directory could take over a staff account for good. The protection
covers users with a role in the console, and users who have the name of an operator's certificate.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from cluster.state.core.commands import Command, Effect
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import serial_key
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Event, Refused
from cluster.state.core.store import Transaction
from cluster.state.staff.records import WAITING_CHANGES, WaitingChange
from cluster.state.tokens import restorable_tokens
from cluster.state.tokens.records import SERIAL_NUMBERS, TOKENS
from cluster.state.users import protected_users
from cluster.state.users.commands import PutUser
from cluster.state.users.fields import FIELDS
from cluster.state.users.protected_users import is_protected
from cluster.state.users.records import UserDetails

PROTECTED_FIELDS: Final = frozenset(name for name, field in FIELDS.items() if field.protected)


def check(reads: Reads, command: Command, context: Context) -> None:
    """Refuse a command about the factors of staff.

    PERMISSION_DENIED: `user_id` for a helpdesk, and `staff_member` for an operator in the console. A helpdesk's
    certificate also may not change the factors of the user who has the same name.
    """
    effect = command.effect
    is_of_factors = effect is Effect.FACTORS or (effect is Effect.DELETION and context.person is not None)
    overrules = effect is Effect.ENABLING
    if not (is_of_factors or (overrules and Role.CONNECTOR in context.roles)) or context.is_operator_certificate:
        return
    for user_id in list_affected_users(reads, command):
        if is_protected(reads, user_id) or protected_users.is_own_or_operator(reads, user_id, context.client):
            raise Refused(Code.PERMISSION_DENIED, "staff_member" if Role.OPERATOR in context.roles else "user_id")


def list_affected_users(reads: Reads, command: Command) -> Iterator[str]:
    """Yield the users that a command affects, including the owner of a present or deleted token that it names."""
    for field in ("user_id", "former_user_id"):
        if user_id := getattr(command, field, ""):
            yield user_id
    token_id = getattr(command, "token_id", "")
    if serial := getattr(command, "serial", ""):
        token_id = reads.read(SERIAL_NUMBERS, serial_key(serial)) or ""
    token = reads.read(TOKENS, token_id.encode()) if token_id else None
    if token_id and token is None and (kept := restorable_tokens.find(reads, token_id)):
        token = kept.token
    if token is not None and token.user_id:
        yield token.user_id


def select_permitted_values(
    transaction: Transaction, command: PutUser, values: Mapping[str, Any], before: UserDetails, context: Context
) -> tuple[dict[str, Any], tuple[Event, ...]]:
    """The values of a PutUser that take effect now, and an event if a directory's other values wait for approval.

    PERMISSION_DENIED: `staff_member`, the command comes from the console.
    """
    key = command.user_id.encode()
    changed = {name for name in PROTECTED_FIELDS & values.keys() if values[name] != getattr(before, name)}
    earlier = transaction.read(WAITING_CHANGES, key) or WaitingChange()
    is_trusted = context.is_operator_certificate and not command.lease
    held = changed if changed and not is_trusted and is_protected(transaction, command.user_id) else set()
    if held and not command.lease:
        raise Refused(Code.PERMISSION_DENIED, "staff_member")
    # A later value of a field replaces the pending one.
    texts = {name: text for name, text in earlier.values if name not in (values if command.lease else changed)}
    texts |= {name: text for name, text in command.values if name in held}
    events = put_waiting(
        transaction, command.user_id, WaitingChange(tuple(sorted(texts.items())), earlier.renamed), context
    )
    return {name: value for name, value in values.items() if name not in held}, events


def note_renamed(transaction: Transaction, former: str, user_id: str, context: Context) -> tuple[Event, ...]:
    """Stop accepting the directory's password of a staff member who was renamed, until an operator approves the name.

    The user keeps the role and the devices, but the new name may be that of another directory account.
    """
    if not (is_protected(transaction, user_id) or protected_users.is_own_or_operator(transaction, former, "")):
        return ()
    earlier = transaction.read(WAITING_CHANGES, user_id.encode()) or WaitingChange()
    return put_waiting(transaction, user_id, WaitingChange(earlier.values, renamed=True), context)


def put_waiting(transaction: Transaction, user_id: str, waiting: WaitingChange, context: Context) -> tuple[Event, ...]:
    """Store a pending change. There is an event only if it is new, because a directory repeats it with every run."""
    key = user_id.encode()
    if waiting == (transaction.read(WAITING_CHANGES, key) or WaitingChange()):
        return ()
    if waiting == WaitingChange():
        transaction.delete(WAITING_CHANGES, key)
        return ()
    transaction.write(WAITING_CHANGES, key, waiting)
    fields = (*(name for name, _ in waiting.values), *(("name",) if waiting.renamed else ()))
    return (context.change_event("change_waits", " ".join(fields), user_id),)
