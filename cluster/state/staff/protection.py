"""Only an operator's certificate changes another staff member's factors, email address or phones.

Otherwise a stolen console session, a helpdesk or a directory could take over a staff account for good. The protection
covers users with a role in the console, and users who have the name of an operator's certificate.
"""

from collections.abc import Iterator

from cluster.state.core.commands import Command, Effect
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import serial_key
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Refused
from cluster.state.tokens import restorable_tokens
from cluster.state.tokens.records import SERIAL_NUMBERS, TOKENS
from cluster.state.users import protected_users
from cluster.state.users.protected_users import is_protected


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
