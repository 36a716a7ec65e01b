"""Limits whom a helpdesk may change: no member of `protected_groups`, and with a scope only members of its groups.

An unknown membership is the worst case for the helpdesk: it protects the user, and it is outside every scope. Settings
and scopes are empty before command version 8, so earlier logs keep their results.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from cluster.state.api_keys.records import API_KEYS
from cluster.state.clients.records import ROLES
from cluster.state.core.commands import NOT_ADMINISTRATIVE, Command
from cluster.state.core.context import Context, Reads, command_version_of
from cluster.state.core.names import SOURCED_GROUPS_BYTES_MAX
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Refused
from cluster.state.core.sourced_groups import BARE, LOCAL, SourcedGroup, groups_in, is_spelling
from cluster.state.core.store import SINGLE
from cluster.state.rules.known_groups import Membership, Purpose, account_of, membership
from cluster.state.settings.records import SETTINGS
from cluster.state.staff import protection
from cluster.state.staff.records import SCOPE_GROUPS_MAX, STAFF
from cluster.state.users import resolver
from cluster.state.users.commands import PutUser

REFUSALS: Final = frozenset({"protected_user", "protection_pending", "outside_scope"})


def check(reads: Reads, command: Command, context: Context) -> None:
    """Refuse the administration of a user who is off limits to the caller. PERMISSION_DENIED: one of REFUSALS."""
    if command.effect in NOT_ADMINISTRATIVE or Role.OPERATOR in context.roles:
        return
    if isinstance(command, PutUser) and command.lease:
        return  # a synchronization must disable an administrator who has left, and it decides the memberships anyway
    users = list(protection.list_affected_users(reads, command))
    for user_id in users:
        _check_unprotected(reads, user_id, context.now_ms)
    scope = [SourcedGroup.parse(each) for each in _scope_of(reads, context)]
    # An unassigned token belongs to no scope.
    if scope and not (users and all(_is_within(reads, scope, user_id, context.now_ms) for user_id in users)):
        raise Refused(Code.PERMISSION_DENIED, "outside_scope")


def manages(reads: Reads, scope: Sequence[str], user_id: str, now_ms: int) -> bool:
    """Whether groups let a helpdesk with this scope change the user."""
    if not _is_within(reads, [SourcedGroup.parse(each) for each in scope], user_id, now_ms):
        return False
    try:
        _check_unprotected(reads, user_id, now_ms)
    except Refused:
        return False
    return True


def _check_unprotected(reads: Reads, user_id: str, now_ms: int) -> None:
    names = (user_id, *resolver.namesakes(reads, user_id))
    found = {
        membership(reads, group, name, now_ms, Purpose.HELPDESK) for group in protected_groups(reads) for name in names
    }
    # No synchronization ends the possible membership in a local group, so that is nothing to wait for.
    if Membership.YES in found or (Membership.POSSIBLY in found and _was_protected(reads, names)):
        raise Refused(Code.PERMISSION_DENIED, "protected_user")
    if Membership.POSSIBLY in found:
        raise Refused(Code.PERMISSION_DENIED, "protection_pending")


def _was_protected(reads: Reads, names: Sequence[str]) -> bool:
    former = {each for name in names for each in account_of(reads, name.encode()).former_groups}
    return any(each.name in former and each.source in (BARE, LOCAL) for each in protected_groups(reads))


def _is_within(reads: Reads, scope: Sequence[SourcedGroup], user_id: str, now_ms: int) -> bool:
    return any(membership(reads, group, user_id, now_ms, Purpose.HELPDESK) is Membership.YES for group in scope)


def _scope_of(reads: Reads, context: Context) -> tuple[str, ...]:
    """The groups to which the caller is limited. Services have no record, and no scope."""
    holder = (
        reads.read(STAFF, context.person.encode())
        if context.person is not None
        else reads.read(API_KEYS, context.client_short.split("/")[1].encode())
        if context.is_api_key
        else reads.read(ROLES, context.client.encode())
    )
    return holder.scope if holder else ()


def protected_groups(reads: Reads) -> list[SourcedGroup]:
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    return groups_in(settings.protected_groups)


def scope_groups(reads: Reads, now_ms: int) -> set[SourcedGroup]:
    """The groups in the scopes of all users, and of the certificates and API keys that are still valid."""

    def texts() -> Iterator[str]:
        for key in reads.keys(STAFF):
            if staff := reads.read(STAFF, key):
                yield from staff.scope
        for key in reads.keys(ROLES):
            if (client := reads.read(ROLES, key)) and client.scope and client.is_current(now_ms):
                yield from client.scope
        for key in reads.keys(API_KEYS):
            if (api_key := reads.read(API_KEYS, key)) and api_key.is_valid(now_ms):
                yield from api_key.scope

    return set(map(SourcedGroup.parse, set(texts())))


def problem_of(scope: Sequence[str], roles: Collection[Role | None], command_version: int) -> str:
    """Why these roles can't have this scope, or an empty string."""
    if Role.HELPDESK not in roles or Role.OPERATOR in roles or Role.CONNECTOR in roles:
        return "needs the role helpdesk, and can't be combined with operator or connector"
    if len(";".join(scope).encode()) > SOURCED_GROUPS_BYTES_MAX:
        return f"must be at most {SOURCED_GROUPS_BYTES_MAX:,} bytes"
    if not scope or not all(is_spelling(each, command_version) for each in scope):
        return "must name groups, such as directory:Berlin or local:Contractors"
    return ""


def check_new_scope(
    reads: Reads, scope: tuple[str, ...], roles: Collection[Role | None], now_ms: int
) -> tuple[str, ...]:
    """Return a new scope if it is valid. FAILED_PRECONDITION: `scope_groups_max`."""
    if problem_of(scope, roles, command_version_of(reads)):
        raise Refused(Code.INVALID_ARGUMENT, "scope")
    if len(scope_groups(reads, now_ms).union(map(SourcedGroup.parse, scope))) > SCOPE_GROUPS_MAX:
        raise Refused(Code.FAILED_PRECONDITION, "scope_groups_max")
    return scope


def with_scope(subject: str, scope: Sequence[str]) -> str:
    """The subject of the event that grants a role."""
    return f"{subject} scope={';'.join(scope)}" if scope else subject
