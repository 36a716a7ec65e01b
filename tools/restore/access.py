"""Compares who may enter on both sides of a failover: the rules, the permitted groups and the bindings of names.

Each of the three may rely on the others to keep somebody out, so they are repeated together or not at all. It is pure.
"""

from itertools import chain
from typing import NamedTuple

from msgspec.structs import asdict

from cluster.services.errors import CallError
from cluster.services.rules.current_file import with_names
from cluster.services.site import permitted_groups
from cluster.services.site.stored_file import site_file
from cluster.state.apply import State
from cluster.state.core.parts import content_of
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.core.store import SINGLE
from cluster.state.rules import bindings, known_groups, permitted, revisions
from cluster.state.rules.records import ACCESS_CHANGED, ACTIVE, RULE_LISTS, WAITING, Bindings
from cluster.state.site import writing
from cluster.state.site.permitted_option import Groups
from cluster.state.site.revisions import head_of
from cluster.state.users.named_users import current_names
from watchword.v1.groups_pb2 import GroupBindings


class OldAccess(NamedTuple):
    """What the old side has instead. `rules` is None if they are the same, and `permitted` has those that differ."""

    rules: bytes | None
    permitted: Groups
    rebound: list[SourcedGroup]
    bindings: Bindings  # those that the new side lacks or contradicts

    @property
    def text(self) -> str:
        parts = [] if self.rules is None else ["the rules"]
        parts += [
            f"the permitted groups of {name} (to {'; '.join(groups) or 'everyone'})"
            for name, groups in self.permitted.items()
        ]
        parts += [f'the group that "{group}" stands for' for group in self.rebound]
        is_one_group = len(parts) == len(self.rebound) == 1
        return f"{' and '.join(parts)} {'was' if is_one_group else 'were'} changed"


class AccessRepetition(NamedTuple):
    """The changes that give the new side the old side's access. A file is None if it stays as it is."""

    rules: bytes | None
    rules_replaces: int
    site: bytes | None
    site_replaces: int
    bindings: GroupBindings


def last_access_change_ms(state: State) -> int:
    """Return when the rules, the permitted groups or their bindings were last changed."""
    return max(revisions.latest(state).at_ms, state.read(ACCESS_CHANGED, SINGLE) or 0)


def find_old_access(old: State, new: State, now_ms: int) -> OldAccess | None:
    """Return how the old side's access differs, or None. Applications that only one side has are left out."""
    old_groups = permitted.written_groups(old)
    new_groups = permitted.written_groups(new)
    shared = [
        name
        for name in sorted({*old_groups, *new_groups})
        if permitted.is_of_site(old, name) and permitted.is_of_site(new, name)
    ]
    groups = {name: old_groups.get(name, ()) for name in shared if old_groups.get(name, ()) != new_groups.get(name, ())}
    rules = _rules_of(old) if revisions.latest(old).revision else _rules_of(new)
    old_known = known_groups.current_view(old, now_ms)
    new_known = known_groups.current_view(new, now_ms)
    list_key = WAITING if old.read_packed(RULE_LISTS, WAITING) else ACTIVE
    named = [
        *map(old_known.parse_rule_group, revisions.stored_groups(old, [list_key])),
        *chain.from_iterable(permitted.groups_in(old_groups.get(name, ())) for name in shared),
    ]
    old_bindings = bindings.bindings_of(old_known, named)
    new_bindings = bindings.bindings_of(new_known, named)
    other_bindings = Bindings(
        tuple(each for each in old_bindings.names if each not in new_bindings.names),
        tuple(each for each in old_bindings.entries if each not in new_bindings.entries),
    )
    other_rules = None if rules == _rules_of(new) else rules
    rebound = bindings.list_contradicted(new_known, other_bindings)
    if other_rules is None and not groups and not rebound:
        return None
    return OldAccess(other_rules, groups, rebound, other_bindings)


def plan_repetition(access: OldAccess, new: State) -> AccessRepetition | None:
    """Return the changes to make, or None if the new side's site file can't take the permitted groups."""
    site = site_file(new)
    try:
        for name, groups in access.permitted.items():
            start, end = permitted_groups.place_in(site, name, groups)
            site = site[:start] + writing.permitted_line(site[:start], groups) + site[end:]
    except CallError:
        return None
    bound = GroupBindings(
        names=(
            GroupBindings.Name(
                name=name.name, sources=name.sources, is_inherited=name.is_inherited, is_ambiguous=name.is_ambiguous
            )
            for name in access.bindings.names
        ),
        entries=(GroupBindings.Entry(**asdict(each)) for each in access.bindings.entries),
    )
    replaces = revisions.latest(new).revision
    return AccessRepetition(access.rules, replaces, site if access.permitted else None, head_of(new).revision, bound)


def _rules_of(state: State) -> bytes:
    latest = revisions.latest(state)
    return with_names(content_of(state, latest.file), current_names(state, latest.revision))
