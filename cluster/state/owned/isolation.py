"""Keeps a program's own users apart from all others. Apply calls `check` before every handler.

The invariant: an owner can name only its own users, and no other sign-in can name them. The services already put each
name into its caller's name space. These two guards don't rely on that, and also cover token IDs. A refusal is the
answer for a user or a token that doesn't exist, so it reveals nothing.
"""

from cluster.state.core.commands import Command, Effect
from cluster.state.core.context import Context, Reads
from cluster.state.core.owned_names import application_of, is_owned
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Refused
from cluster.state.staff.protection import list_affected_users
from cluster.state.staff.records import STAFF_ROLES
from cluster.state.tokens.commands import AddToken
from cluster.state.users.commands import AddUser


def check(reads: Reads, command: Command, context: Context) -> None:
    """NOT_FOUND: `user_id`, `token_id`. PERMISSION_DENIED: `certificate_needed`. INVALID_ARGUMENT: `serial`."""
    if command.effect is Effect.OWN_USE:  # its token ID only chooses among the tokens of the user who signs in
        user_ids = [getattr(command, "user_id", "")]
    else:
        user_ids = list(list_affected_users(reads, command))
    if Role.OWNER in context.roles:
        _confine_owner(command, user_ids, context)
    elif any(map(is_owned, user_ids)):
        _keep_others_out(command, context)


def _confine_owner(command: Command, user_ids: list[str], context: Context) -> None:
    if command.effect is Effect.NONE:  # it renews its certificate
        return
    if not user_ids or any(application_of(user_id) != context.access.key for user_id in user_ids):
        raise _not_found(command)


def _keep_others_out(command: Command, context: Context) -> None:
    if not command.ACCESS.owned or context.roles.isdisjoint(STAFF_ROLES):
        raise _not_found(command)
    if isinstance(command, AddUser | AddToken) and not context.is_operator_certificate:
        raise Refused(Code.PERMISSION_DENIED, "certificate_needed")
    if getattr(command, "serial", ""):  # such a token would pass through the site's stock
        raise Refused(Code.INVALID_ARGUMENT, "serial")


def _not_found(command: Command) -> Refused:
    return Refused(Code.NOT_FOUND, "user_id" if getattr(command, "user_id", "") else "token_id")
