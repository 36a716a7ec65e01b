"""Remembers which groups the names in each revision of the site file stood for, and brings these meanings back.

A name loses its binding when nothing uses it any longer. Without this record, `site revert` would look it up again, and
could find a namesake. `rejoin` brings the bindings of the old side in the same way.
"""

from collections.abc import Iterable

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Event
from cluster.state.core.sourced_groups import BARE, SourcedGroup
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.rules.known_groups import KnownGroups
from cluster.state.rules.records import (
    ACCESS_CHANGED,
    BOUND_GROUPS,
    BOUND_NAMES,
    DIRECTORY_REPORTS,
    MISSES_UNTIL_GONE,
    REVISION_BINDINGS,
    Bindings,
    BoundEntry,
    BoundGroup,
    BoundName,
)
from cluster.state.site.records import REVISIONS


def bindings_of(known: KnownGroups, groups: Iterable[SourcedGroup]) -> Bindings:
    """What these names stand for. Those that are not bound yet are left out."""
    named = sorted(set(groups))
    names = (known.names[each] for each in named if each.source == BARE and known.groups_meant_by(each))
    meant = sorted({each for group in named for each in known.groups_meant_by(group)})
    entries = (BoundEntry(*each, bound.id) for each in meant if (bound := known.bound.get(each)) and bound.id)
    return Bindings(tuple(names), tuple(entries))


def list_contradicted(known: KnownGroups, bindings: Bindings) -> list[SourcedGroup]:
    """The names that stand for other groups now."""
    names = ((SourcedGroup(BARE, each.name), each) for each in bindings.names)
    entries = ((SourcedGroup(each.lease, each.name), each.id) for each in bindings.entries)
    return [
        *(group for group, each in names if known.groups_meant_by(group) and known.names[group] != each),
        *(group for group, own in entries if group in known.bound and known.bound[group].id not in ("", own)),
    ]


def remember(transaction: Transaction, present: Bindings) -> None:
    """Keep the record of the present revision up to date. Those of earlier revisions stay as they were last."""
    revisions = transaction.keys(REVISIONS)
    for key in set(transaction.keys(REVISION_BINDINGS)) - set(revisions):
        transaction.delete(REVISION_BINDINGS, key)
    if revisions and transaction.read(REVISION_BINDINGS, revisions[-1]) != present:
        transaction.write(REVISION_BINDINGS, revisions[-1], present)


def follow_rebinding(transaction: Transaction, groups: Iterable[SourcedGroup], context: Context) -> None:
    """An operator has given these names to other entries, and no revert takes that back."""
    if not (rebound := set(groups)):
        return
    note_change(transaction, context)
    for key in transaction.keys(REVISION_BINDINGS):
        if stored := transaction.read(REVISION_BINDINGS, key):
            others = tuple(each for each in stored.entries if (each.lease, each.name) not in rebound)
            transaction.write(REVISION_BINDINGS, key, replace(stored, entries=others))


def note_change(transaction: Transaction, context: Context) -> None:
    """Record that a binding or a list of permitted groups has changed, so that no `rejoin` overwrites it."""
    if context.command_version >= features.RETURNING_BINDINGS:
        transaction.write(ACCESS_CHANGED, SINGLE, context.now_ms)


def restore(transaction: Transaction, known: KnownGroups, bindings: Bindings, context: Context) -> list[Event]:
    """Bind the names as they were, in all their uses. The same command must use them, or they are dropped again."""
    if changed := list_contradicted(known, bindings):
        note_change(transaction, context)
    if bindings.names:
        returning = {SourcedGroup(BARE, each.name): each for each in bindings.names}
        names: dict[SourcedGroup, BoundName] = {**known.names, **returning}
        transaction.write(BOUND_NAMES, SINGLE, tuple(names[each] for each in sorted(names)))
    for lease in known.directories:
        present = {group.name: each.id for group, each in known.bound.items() if group.source == lease}
        if ids := {e.name: e.id for e in bindings.entries if e.lease == lease and present.get(e.name) != e.id}:
            _bind_unread(transaction, lease.encode(), ids)
    return [context.change_event("group_rebound", str(each)) for each in changed]


def _bind_unread(transaction: Transaction, lease: bytes, ids: dict[str, str]) -> None:
    """Stored members may be a namesake's. So each group counts as gone, until the connector has found and read it."""
    bound = {each.name: each for each in transaction.read(BOUND_GROUPS, lease) or ()}
    bound |= {name: BoundGroup(name, each, misses=MISSES_UNTIL_GONE) for name, each in ids.items()}
    transaction.write(BOUND_GROUPS, lease, tuple(bound[name] for name in sorted(bound)))
    if report := transaction.read(DIRECTORY_REPORTS, lease):
        others = tuple(each for each in report.groups if each.name not in ids)
        transaction.write(DIRECTORY_REPORTS, lease, replace(report, groups=others))


def not_read_yet(reads: Reads, lease: bytes) -> dict[str, str]:
    """The IDs that `restore` has bound, by name. A connector that began its run earlier must not replace them."""
    report = reads.read(DIRECTORY_REPORTS, lease)
    reported = {each.name for each in report.groups} if report else set()
    gone = (each for each in reads.read(BOUND_GROUPS, lease) or () if each.misses == MISSES_UNTIL_GONE)
    return {each.name: each.id for each in gone if each.id and each.name not in reported and not each.is_released}
