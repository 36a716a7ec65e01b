"""Leaves unchanged whatever depends on a group whose members the directory hides. Pure.

`possible` has the entries that each item may select through such a group.
"""

from collections.abc import Mapping, Sequence
from dataclasses import fields, replace

from connectors.directory.options import AttributeOptions, ItemOptions
from connectors.directory.plan import KnownUser
from connectors.directory.users import (
    GROUP_SEPARATOR,
    DesiredUsers,
    DirectoryUser,
    Entry,
    UserDetails,
    desired_users,
    with_further_groups,
)

Possible = Mapping[ItemOptions, Sequence[Entry]]


def possible_ids(possible: Possible) -> set[str]:
    """The entries whose users stay, even if no item is known to select them."""
    return {each.id for entries in possible.values() for each in entries if each.enabled is not False}


def certain_users(
    found: Sequence[tuple[ItemOptions, Sequence[Entry]]],
    possible: Possible,
    attributes: AttributeOptions,
    known: Sequence[KnownUser],
) -> DesiredUsers:
    """The users with all their groups, without the other values that would differ for a member of a hidden group.

    The `group` of an item with hidden members stays with the users who have it.
    """
    names = {each.id: each.user_id for each in known}
    stored = {each.id: each.person for each in known}
    desired = desired_users(found, attributes, names)
    selected = dict(found)
    users = dict(desired.people)
    last_members = []
    for hidden, candidates in possible.items():
        others = desired_users((selected | {hidden: candidates}).items(), attributes, names).people
        for key in ({each.id for each in candidates} - {each.id for each in selected[hidden]}) & users.keys():
            users[key] = _common(users[key], others.get(key, users[key]), hidden)
        last_members.append((hidden, [each for each in candidates if _is_in(stored.get(each.id), hidden.group)]))
    return with_further_groups(replace(desired, people=users), [*found, *last_members])


def _is_in(user: UserDetails | None, group: str) -> bool:
    return user is not None and group in (user.group, *(user.further_groups or "").split(GROUP_SEPARATOR))


def _common(user: DirectoryUser, as_member: DirectoryUser, hidden: ItemOptions) -> DirectoryUser:
    """Keep the values on which both agree. A user whose access is undecided is neither added nor enabled again."""
    names = (each.name for each in fields(user.person) if each.name != "group")
    unknown = {name: None for name in names if getattr(user.person, name) != getattr(as_member.person, name)}
    is_decided = not hidden.group and {"enabled", "pin_mode"}.isdisjoint(unknown)
    return replace(user, person=replace(user.person, **unknown), active=user.active if is_decided else None)
