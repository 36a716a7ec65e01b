"""Lists all that names groups, and binds each bare name to the only group that has it.

A row in USES is enough for a group to be followed by its directory's connector, bound, and reported in `status`.
A name has one meaning in all uses, and keeps it while any of them has the name.
"""

from collections.abc import Callable, Iterable, Mapping
from enum import Enum, auto
from itertools import chain
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from cluster.state.api_keys.records import API_KEYS
from cluster.state.clients.records import ROLES
from cluster.state.core import features
from cluster.state.core.context import Context, Reads, command_version_of
from cluster.state.core.names import fold_name
from cluster.state.core.sourced_groups import BARE, LOCAL, SourcedGroup
from cluster.state.core.store import IDENTITY, SINGLE, Table, Transaction
from cluster.state.rules import bindings, directory_groups, known_groups, permitted, reviewed_groups, revisions
from cluster.state.rules.known_groups import KnownGroups
from cluster.state.rules.records import (
    ACTIVE,
    BOUND_GROUPS,
    BOUND_NAMES,
    DIRECTORY_REPORTS,
    GROUP_LISTS,
    RULE_LISTS,
    WAITING,
    BoundName,
)
from cluster.state.settings.records import SETTINGS
from cluster.state.site import kept
from cluster.state.site.records import APPLICATION_GROUPS, NEEDS, PERMISSIONS, REVISIONS
from cluster.state.staff import scopes
from cluster.state.staff.records import STAFF
from cluster.state.users import claims
from cluster.state.users.records import USER_DETAILS, group_term


class Use(Enum):
    RULES = auto()
    PROTECTION = auto()
    SCOPES = auto()
    CLAIMS = auto()
    PERMITTED = auto()


class Declaration(NamedTuple):
    """`tables` are those that `groups` reads. `place` completes "the group X in …"."""

    tables: tuple[Table[Any], ...]
    groups: Callable[[Reads, int], Iterable[SourcedGroup]]  # from the state and the time
    place: str


def _groups_of_rules(reads: Reads, now_ms: int, lists: Iterable[bytes] = (ACTIVE, WAITING)) -> Iterable[SourcedGroup]:
    return map(known_groups.current_view(reads, now_ms).parse_rule_group, revisions.stored_groups(reads, lists))


USES: Final[Mapping[Use, Declaration]] = {
    Use.RULES: Declaration((RULE_LISTS,), _groups_of_rules, "the access rules"),
    Use.PROTECTION: Declaration((SETTINGS,), lambda reads, _: scopes.protected_groups(reads), "protected_groups"),
    Use.SCOPES: Declaration((STAFF, ROLES, API_KEYS), scopes.scope_groups, "a helpdesk's scope"),
    Use.CLAIMS: Declaration(
        (APPLICATION_GROUPS,), lambda reads, _: claims.application_groups(reads), "an application's `groups`"
    ),
    Use.PERMITTED: Declaration((PERMISSIONS,), lambda reads, _: permitted.groups_in_use(reads), "permitted_groups"),
}
_WATCHED: Final = frozenset(
    {IDENTITY.name, DIRECTORY_REPORTS.name, NEEDS.name} | {table.name for use in USES.values() for table in use.tables}
)
_REMEMBERED: Final = frozenset({IDENTITY.name, REVISIONS.name, BOUND_NAMES.name, BOUND_GROUPS.name})
_WATCHED_OR_USERS: Final = _WATCHED | {USER_DETAILS.name}


def groups_in_use(reads: Reads, now_ms: int) -> dict[SourcedGroup, list[Use]]:
    """Each group that is named somewhere, as it is written there, with its uses."""
    found: dict[SourcedGroup, list[Use]] = {}
    for use, declaration in USES.items():
        for group in sorted(set(declaration.groups(reads, now_ms))):
            found.setdefault(group, []).append(use)
    return found


def names_wanted_from(known: KnownGroups, groups: Iterable[SourcedGroup], lease: str) -> set[str]:
    """The names that a directory's connector must follow. It may not have reported yet."""
    return {
        group.name
        for group in groups
        if lease in {each.source for each in known.groups_meant_by(group)}
        or (not group.source and (not known.groups_meant_by(group) or known.names[group].is_inherited))
    }


def follow(transaction: Transaction, context: Context) -> None:
    """Keep the bindings, and the present revision's record of them, up to date with what a command has changed."""
    _follow_uses(transaction, context)
    if any(table in _REMEMBERED for table, _ in transaction.writes) and (
        command_version_of(transaction) >= features.RETURNING_BINDINGS
    ):
        lists = permitted.written_groups(transaction).values()
        groups = chain(claims.application_groups(transaction), *map(permitted.groups_in, lists))
        bindings.remember(
            transaction, bindings.bindings_of(known_groups.current_view(transaction, context.now_ms), groups)
        )


def _follow_uses(transaction: Transaction, context: Context) -> None:
    """Bind group names again if the command has changed a reference to a group, or the set of existing groups."""
    written = [place for place in transaction.writes if place[0] in _WATCHED_OR_USERS]
    if not written or (version := command_version_of(transaction)) < features.GROUP_IDENTITIES:
        return
    if features.GROUP_IDENTITIES in range(context.command_version + 1, version + 1):  # this command is the upgrade
        _write_names(transaction, inherited_names(transaction, context.now_ms))
    if any(table in _WATCHED or _is_in_unbound_local_group(transaction, key, context.now_ms) for table, key in written):
        _bind(transaction, context.now_ms)


def inherited_names(reads: Reads, now_ms: int) -> list[BoundName]:
    """Bind the names in the rules of an earlier release to the groups that they match at an upgrade or a restore."""
    known = known_groups.current_view(reads, now_ms)
    texts = revisions.stored_groups(reads, reads.keys(RULE_LISTS))
    return [_bind_name(reads, known, SourcedGroup(BARE, each), is_inherited=True) for each in sorted(texts)]


def _is_in_unbound_local_group(reads: Reads, key: bytes, now_ms: int) -> bool:
    """Whether the user is in a local group whose name is in use, but is not bound to any group yet."""
    if (details := reads.read(USER_DETAILS, key)) is None or not details.groups:
        return False
    known = known_groups.current_view(reads, now_ms)
    named = (SourcedGroup(source, fold_name(name)) for name in details.groups for source in (BARE, LOCAL))
    return any((bound := known.names.get(each)) and not bound.sources and not known.is_unread(each) for each in named)


def _bind(transaction: Transaction, now_ms: int) -> None:
    """The rules that `site revert` would restore keep their bindings too."""
    known = known_groups.current_view(transaction, now_ms)
    groups = sorted({*groups_in_use(transaction, now_ms), *_groups_of_rules(transaction, now_ms, [kept.RULES])})
    _write_names(transaction, [_bind_name(transaction, known, each) for each in groups if each.source in (BARE, LOCAL)])
    for lease, directory in known.directories.items():
        if not directory.counts_for_own and transaction.read_packed(GROUP_LISTS, lease.encode()) is not None:
            directory_groups.drop_names(transaction, lease)  # it was removed
        if before := transaction.read(BOUND_GROUPS, lease.encode()):
            # Until the connector has dropped a group's members, its binding says what they are worth.
            wanted = names_wanted_from(known, [*groups, *reviewed_groups.current(transaction, now_ms)], lease)
            after = tuple(e for e in before if e.name in wanted or SourcedGroup(lease, e.name) in known.reports)
            if after != before:
                transaction.write(BOUND_GROUPS, lease.encode(), after)


def _bind_name(reads: Reads, known: KnownGroups, group: SourcedGroup, *, is_inherited: bool = False) -> BoundName:
    bound = known.names.get(group) or BoundName(group.source, group.name, is_inherited=is_inherited)
    if bound.sources or known.is_unread(group):
        return bound
    if group.source == LOCAL:
        return replace(bound, sources=(LOCAL,) * reads.has(USER_DETAILS, group_term(group.name)))
    sources = known.candidates(reads, group.name, is_inherited=bound.is_inherited)
    return replace(bound, sources=sources, is_ambiguous=known.is_ambiguous(reads, group))


def _write_names(transaction: Transaction, names: list[BoundName]) -> None:
    if tuple(names) == (transaction.read(BOUND_NAMES, SINGLE) or ()):
        return
    if names:
        transaction.write(BOUND_NAMES, SINGLE, tuple(names))
    else:
        transaction.delete(BOUND_NAMES, SINGLE)
