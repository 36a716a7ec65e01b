"""Adds, enables, disables, unlocks, renames and deletes users, for operators, the helpdesk and connectors.

A change that is already in effect succeeds. A handler that refuses a command raises Refused, and changes nothing.
"""

from msgspec.structs import replace

from cluster.state.challenges.records import drop_challenge, end_pause
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.names import is_user_id
from cluster.state.core.records import Role
from cluster.state.core.results import RESULT_OK, Code, Event, Refused, Result
from cluster.state.core.store import USER_TABLES, Transaction
from cluster.state.disconnects.records import mark_renamed
from cluster.state.first_factor import allowance
from cluster.state.mail import outbox
from cluster.state.rules.records import FORWARDED, MEMBERSHIPS
from cluster.state.sign_in.records import LOCKOUTS, STREAKS
from cluster.state.tokens import deleted_tokens, restorable_tokens
from cluster.state.tokens.lifecycle import existing_token, forget_token, put_into_stock
from cluster.state.tokens.records import TOKENS
from cluster.state.users import (
    deleted_users,
    directory_memberships,
    former_users,
    identities,
    named_users,
    owned_users,
    protected_users,
    resolver,
    watched_accounts,
)
from cluster.state.users.commands import AddUser, DeleteUser, DisableUser, EnableUser, UnlockUser
from cluster.state.users.fields import ENABLED
from cluster.state.users.own_access import drop_sessions
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS, User, UserDetails, existing_user


@handles(AddUser)
def add_user(transaction: Transaction, command: AddUser, context: Context) -> Result:
    key = command.user_id.encode()
    if not is_user_id(key):
        raise Refused(Code.INVALID_ARGUMENT, "user_id")
    if transaction.read_packed(USERS, key) is not None:
        raise Refused(Code.ALREADY_EXISTS, "user_id")
    resolver.check_new_name(transaction, command.user_id, context)
    owned_users.check_new_user(transaction, command.user_id)
    transaction.write(USERS, key, User(enabled=True, created_ms=context.now_ms))
    former_users.follow_new_user(transaction, key)
    return context.user_result("user_added", command.user_id)


@handles(EnableUser)
def enable_user(transaction: Transaction, command: EnableUser, context: Context) -> Result:
    user = existing_user(transaction, command.user_id)
    details = transaction.read(USER_DETAILS, command.user_id.encode()) or NOBODY
    if not user.enabled and is_disabled_here(details) and Role.CONNECTOR not in context.roles:
        left = tuple(name for name in details.overrides if name != ENABLED)
        transaction.write(USER_DETAILS, command.user_id.encode(), replace(details, overrides=left))
    elif not user.enabled:
        override(transaction, command.user_id, ENABLED, context)
    key = command.user_id.encode()
    is_staff = Role.CONNECTOR not in context.roles
    if not user.enabled and not watched_accounts.follow_decision(transaction, key, enabled=True, overrides=is_staff):
        return RESULT_OK
    transaction.write(USERS, key, replace(user, enabled=True, disabled_by_import=False))
    return context.user_result("user_enabled", command.user_id)


def is_disabled_here(details: UserDetails) -> bool:
    """Whether an operator has disabled the user, who is still in the source.

    Enabling the user ends this override: then the source decides again.
    """
    return ENABLED in details.overrides and not details.left_ms


@handles(DisableUser)
def disable_user(transaction: Transaction, command: DisableUser, context: Context) -> Result:
    user = existing_user(transaction, command.user_id)
    override(transaction, command.user_id, ENABLED, context)
    watched_accounts.follow_decision(transaction, command.user_id.encode(), enabled=False)
    details = transaction.read(USER_DETAILS, command.user_id.encode())
    if details is not None and is_enabled_after_leaving(user, details):
        transaction.write(USER_DETAILS, command.user_id.encode(), replace(details, left_ms=context.now_ms))
    transaction.write(USERS, command.user_id.encode(), replace(user, enabled=False, disabled_by_import=False))
    return context.user_result("user_disabled", command.user_id)


def is_enabled_after_leaving(user: User, details: UserDetails) -> bool:
    """Whether the user is no longer in the source, but is still enabled here."""
    return bool(details.left_ms) and user.enabled


@handles(DeleteUser)
def delete_user(transaction: Transaction, command: DeleteUser, context: Context) -> Result:
    withheld = remove_user(transaction, command.user_id, existing_user(transaction, command.user_id), context)
    done = context.user_result("user_deleted", command.user_id)
    return replace(done, events=(*done.events, *withheld, *deleted_users.count(transaction, context)))


def remove_user(
    transaction: Transaction, user_id: str, user: User, context: Context, *, by_synchronization: bool = False
) -> tuple[Event, ...]:
    """Delete the user and all records that belong only to the user. Returns events for emails that will not be sent.

    Tokens with a serial number become unassigned, so that they can be given to another user.
    """
    deleted_users.keep(transaction, user_id, user, context, by_synchronization=by_synchronization)
    former_users.keep(transaction, user_id, context)
    if context.command_version >= features.NAME_RESOLUTION:
        named_users.follow_deletion(transaction, user_id)
        # Memberships belong to the directory account. If that is gone too, they must not pass to the name's next user.
        details = transaction.read(USER_DETAILS, user_id.encode()) or NOBODY
        if Role.CONNECTOR in context.roles or details.left_ms:
            transaction.delete(MEMBERSHIPS, user_id.encode())
        elif context.command_version >= features.ORPHANED_MEMBERSHIPS:
            directory_memberships.follow_deletion(transaction, user_id.encode(), details.source)
    return erase_records(transaction, user_id, user, context)


def erase_records(transaction: Transaction, user_id: str, user: User, context: Context) -> tuple[Event, ...]:
    """The part of `remove_user` that keeps nothing, and leaves rules and directory groups alone."""
    withheld = outbox.withhold(transaction, user_id, context)
    identities.release(transaction, user_id)
    drop_challenge(transaction, user_id.encode())
    drop_sessions(transaction, user_id)
    for token_id in user.token_ids:
        token = existing_token(transaction, token_id)
        if token.serial:
            put_into_stock(transaction, token_id, token, context)
        else:
            deleted_tokens.remember(transaction, token, context)
            forget_token(transaction, token_id)
    for table in (*USER_TABLES, FORWARDED):
        transaction.delete(table, user_id.encode())
    return withheld


def rename_user(transaction: Transaction, former: str, user_id: str, user: User) -> None:
    """Rename the user to an unused id. All of the user's records move to that id."""
    outbox.rename(transaction, former, user_id)
    mark_renamed(transaction, former.encode())
    drop_challenge(transaction, former.encode())
    drop_sessions(transaction, former)
    for token_id in user.token_ids:
        token = existing_token(transaction, token_id)
        transaction.write(TOKENS, token_id.encode(), replace(token, user_id=user_id))
    for table in USER_TABLES:
        if (record := transaction.read(table, former.encode())) is not None:
            transaction.write(table, user_id.encode(), record)
            transaction.delete(table, former.encode())
    restorable_tokens.follow_rename(transaction, former, user_id)


def override(transaction: Transaction, user_id: str, field: str, context: Context) -> None:
    """Record that an operator has overridden a field of a managed user. Its connector then leaves the field alone."""
    details = transaction.read(USER_DETAILS, user_id.encode())
    if (
        details is not None
        and details.source
        and field not in details.overrides
        and Role.CONNECTOR not in context.roles
    ):
        kept = replace(details, overrides=tuple(sorted((*details.overrides, field))))
        transaction.write(USER_DETAILS, user_id.encode(), kept)


@handles(UnlockUser)
def unlock_user(transaction: Transaction, command: UnlockUser, context: Context) -> Result:
    """Remove a lock and the failures that count, and let the user be called again.

    A helpdesk may not unlock itself or an operator: otherwise it could try the operator's codes without limit.
    """
    if Role.OPERATOR not in context.roles and protected_users.is_own_or_operator(
        transaction, command.user_id, context.client
    ):
        raise Refused(Code.PERMISSION_DENIED, "user_id")
    existing_user(transaction, command.user_id)
    for table in (*LOCKOUTS, STREAKS):
        transaction.delete(table, command.user_id.encode())
    end_pause(transaction, command.user_id.encode())
    allowance.forgive(transaction, command.user_id, context)
    return context.user_result("user_unlocked", command.user_id)
