"""The permitted groups of applications, which decide who may enter before any rule is looked at.

A change that adds a directory group waits until its members have been read, and the previous groups stay in effect
until then. A new application has no previous ones, so its groups apply at once. Nothing else changes them, least of
all a directory that can't be reached.
"""

from collections.abc import Collection, Iterable, Mapping
from functools import lru_cache
from typing import Final

from msgspec.structs import replace

from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Event
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.rules import bindings, known_groups
from cluster.state.rules.known_groups import Membership
from cluster.state.rules.records import NO_MEMBER, PORTAL, RULE_LISTS, WAITING, Exclusion
from cluster.state.site.programs import applications_by_service
from cluster.state.site.records import PERMISSIONS, Permission

_SHOWN_CHARACTERS_MAX: Final = 200  # of a list in an event


POSSIBLE_MEMBER: Final = replace(NO_MEMBER, note="membership unknown")
_decoded: Final = lru_cache(maxsize=4)(PERMISSIONS.decode)


def were_used(reads: Reads) -> bool:
    """Whether an application has, or once had, permitted groups."""
    return reads.read_packed(PERMISSIONS, SINGLE) is not None


def permissions_by_application(reads: Reads) -> Mapping[str, Permission]:
    packed = reads.read_packed(PERMISSIONS, SINGLE)
    return {} if packed is None else _decoded(packed)


def permission_of(reads: Reads, application: str) -> Permission:
    return permissions_by_application(reads).get(application) or Permission()


@lru_cache(maxsize=1_024)
def groups_in(texts: tuple[str, ...]) -> tuple[SourcedGroup, ...]:
    return tuple(map(SourcedGroup.parse, texts))


def groups_in_use(reads: Reads) -> Iterable[SourcedGroup]:
    """The groups that are in effect, and those that wait."""
    return (
        group for each in permissions_by_application(reads).values() for group in groups_in(each.active + each.written)
    )


def exclusion_of(reads: Reads, application: str, user_id: str, now_ms: int) -> Exclusion | None:
    """Why the user may not enter the application; None if the rules decide."""
    if not (groups := groups_in(permission_of(reads, application).active)):
        return None
    known = known_groups.current_view(reads, now_ms)
    account = known_groups.account_of(reads, user_id.encode())
    best = max(known.membership(each, account) for each in groups)
    return None if best is Membership.YES else POSSIBLE_MEMBER if best is Membership.POSSIBLY else NO_MEMBER


def awaited_groups(reads: Reads, permission: Permission, now_ms: int) -> list[SourcedGroup]:
    """The added groups that have not been read yet, or that are ambiguous."""
    known = known_groups.current_view(reads, now_ms)
    present = groups_in(permission.active)
    added = (each for each in groups_in(permission.written) if each not in present)
    return [each for each in added if known.is_awaited(each) or known.is_ambiguous(reads, each)]


def store(transaction: Transaction, written: Mapping[str, tuple[str, ...]], context: Context) -> list[Event]:
    """Store the permitted groups of a new site file. Call this after the file's applications have been stored."""
    before = permissions_by_application(transaction)
    waiting = transaction.read(RULE_LISTS, WAITING)
    with_rules = (waiting and waiting.together) or ()
    after = {}
    events = []
    for name in sorted({*before, *written}):
        old = before.get(name) or Permission()
        new = replace(old, written=written.get(name, ()))
        if not new.written and not is_of_site(transaction, name):
            continue
        is_new = not _has(context.applications, name)
        if is_new or not (name in with_rules or awaited_groups(transaction, new, context.now_ms)):
            new = Permission(new.written, new.written)
        if new.active != old.active:
            events.append(_event("permitted_groups_changed", name, old.active, new.active, context))
        elif new.written not in {old.written, new.active}:
            events.append(_event("permitted_groups_waiting", name, old.active, new.written, context))
        if new.written or new.active:
            after[name] = new
    if any(written.get(name, ()) != permission_of(transaction, name).written for name in {*before, *after}):
        bindings.note_change(transaction, context)
    if after != before:
        transaction.write(PERMISSIONS, SINGLE, after)  # it stays even if it is empty: see `were_used`
    return events


def is_of_site(reads: Reads, name: str) -> bool:
    return _has(applications_by_service(reads), name)


def _has(by_service: Mapping[str, Collection[str]], name: str) -> bool:
    return PORTAL in by_service if name == PORTAL else any(name in each for each in by_service.values())


def written_groups(reads: Reads) -> dict[str, tuple[str, ...]]:
    """The groups in the present site file."""
    return {name: each.written for name, each in permissions_by_application(reads).items()}


def follow_report(transaction: Transaction, context: Context) -> list[Event]:
    """Let the changes take effect whose groups have now been read."""
    return store(transaction, written_groups(transaction), context)


def _event(kind: str, application: str, old: tuple[str, ...], new: tuple[str, ...], context: Context) -> Event:
    lists = ("; ".join(each) or "*" for each in (old, new))
    shown = (each[:_SHOWN_CHARACTERS_MAX] + "…" * (len(each) > _SHOWN_CHARACTERS_MAX) for each in lists)
    return replace(context.change_event(kind, " -> ".join(shown)), application=application)
