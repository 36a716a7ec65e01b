"""Tells which users are staff or operators, whose factors only an operator's certificate may change.

A directory's change of their email address, phones or name waits for an approval.
"""

from collections.abc import Mapping
from typing import Any, Final

from cluster.state.clients.records import ROLES
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import client_name
from cluster.state.core.owned_names import is_owned
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Event, Refused
from cluster.state.core.store import Transaction
from cluster.state.staff.records import STAFF, WAITING_CHANGES, WaitingChange
from cluster.state.users import resolver
from cluster.state.users.commands import PutUser
from cluster.state.users.fields import FIELDS
from cluster.state.users.records import UserDetails

PROTECTED_FIELDS: Final = frozenset(name for name, field in FIELDS.items() if field.protected)


def is_staff(reads: Reads, user_id: str) -> bool:
    """Whether the user has a role in the console, or may be another spelling of a user who has one."""
    return any(
        reads.read_packed(STAFF, each.encode()) is not None for each in (user_id, *resolver.namesakes(reads, user_id))
    )


def is_protected(reads: Reads, user_id: str) -> bool:
    return is_staff(reads, user_id) or is_own_or_operator(reads, user_id, "")


def is_own_or_operator(transaction: Reads, user_id: str, client: str) -> bool:
    """Whether the user is the client itself, or an operator, by the names of the certificates."""
    user_name = comparable_name(user_id)
    operators = []
    for key in transaction.keys(ROLES):
        record = transaction.read(ROLES, key)
        if record is not None and Role.OPERATOR in record.roles and not record.revoked_ms:
            operators.append(key.decode())
    # A client that was revoked and added again has a number after its name: client/vpn/2.
    names = filter(None, map(client_name, (client, *operators)))
    return any(comparable_name(name) == user_name for name in names)


def comparable_name(name: str) -> str:
    """Reduce the name of a user or a certificate to a comparable form: without a domain, and in lowercase.

    Two users whose names differ only by the domain count as one. An operator must then do what the helpdesk may not.
    """
    if is_owned(name):
        return name
    bare_name = name.rpartition("\\")[2].partition("@")[0]
    # Names of certificates are ASCII, and names of users are case-folded.
    return "".join(chr(ord(letter) | 0x20) if "A" <= letter <= "Z" else letter for letter in bare_name)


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
    if not (is_protected(transaction, user_id) or is_own_or_operator(transaction, former, "")):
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
