"""Plans the changes that give the cluster the same users as the directory. Pure.

Users who have left the directory are disabled immediately, and removed later. `approval` limits their number. It
doesn't limit accounts that the directory itself marks as disabled or expired, since that is no accident of a search.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field, replace
from enum import StrEnum

from connectors.directory.users import NOTHING, DirectoryUser, Problem, Trouble, UserDetails


@dataclass(frozen=True, slots=True)
class KnownUser:
    """A user in the cluster that this connector manages. `id` identifies the entry in the directory."""

    id: str
    user_id: str
    person: UserDetails
    overrides: frozenset[str] = frozenset()
    left_ms: int = 0


class Action(StrEnum):
    """The kinds of changes, in the order in which they are applied, so that a name is free before it is reused."""

    REMOVE = "remove"
    DISABLE = "disable"  # the user has left the directory
    CHANGE = "change"
    ADD = "add"


@dataclass(frozen=True, slots=True)
class Change:
    """A change of one user. `person` has only the values that change."""

    action: Action
    id: str
    user_id: str = field(repr=False)
    person: UserDetails = NOTHING
    welcome: bool = False
    former_user_id: str = field(default="", repr=False)  # set if the name changes
    departs: bool = False  # the user loses the ability to sign in, or loses the tokens
    late: bool = False  # the user left long ago and can't sign in, so the removal can wait for an approval
    former_id: str = ""  # set if the entry's id changes
    is_account_disabled: bool = False  # the user is disabled because the account is, which needs no approval
    phones_removed: int = 0  # how many numbers an enabled user loses without a replacement


def plan(
    wanted: Mapping[str, DirectoryUser],
    known: Iterable[KnownUser],
    *,
    now_ms: int,
    remove_after_ms: int,
    examined: AbstractSet[str] | None = None,
    by_names: bool = False,
) -> tuple[Change, ...]:
    """Compute the changes, in the order in which they must be applied.

    `wanted` has the users in the directory, keyed by their entries' ids. Two can have the same name if one of them
    could not be renamed; the cluster then refuses the second. If only some entries were read, `examined` has their ids,
    and other users are left unchanged. With `by_names`, a new entry with the name of a deleted one is the same user.
    The cluster is told when the directory agrees with an operator who has enabled a user.
    """
    before = {each.id: each for each in known}
    by_name = {each.user_id: each for each in before.values()}

    def has_left(there: KnownUser) -> bool:
        return there.id not in wanted and (bool(there.left_ms) or examined is None or there.id in examined)

    # A new entry inherits a departed user's tokens only if an operator has enabled that user.
    moved = {
        each.id: there
        for each in (wanted.values() if by_names else ())
        if each.id not in before and (there := by_name.get(each.user_id)) and has_left(there)
        if not there.left_ms or there.person.enabled
    }
    for key, there in moved.items():
        before[key] = by_name[there.user_id] = replace(before.pop(there.id), id=key)

    def departures() -> Iterator[Change]:
        replaced = {by_name[each.user_id].id for each in wanted.values() if each.user_id in by_name}
        for there in filter(has_left, before.values()):
            if there.left_ms and there.person.enabled:
                continue  # an operator has enabled the user again
            # If another entry takes the name, the user is removed immediately, so that it doesn't inherit the tokens.
            if there.id in replaced or (there.left_ms and now_ms - there.left_ms >= remove_after_ms):
                late = there.id not in replaced
                yield Change(Action.REMOVE, there.id, there.user_id, departs=True, late=late)
            elif not there.left_ms:
                yield Change(Action.DISABLE, there.id, there.user_id, departs=there.person.enabled is True)

    def arrivals_and_updates() -> Iterator[Change]:
        for user in wanted.values():
            there = before.get(user.id)
            if there is not None and there.left_ms and user.active is None:
                continue  # only an account whose state is known can return
            if there is not None:
                former = there.user_id if there.user_id != user.user_id else ""
                difference = user.person.find_differences(there.person, there.overrides)
                former_id = moved[user.id].id if user.id in moved else ""
                welcome = user.welcome and becomes_reachable(there.person, difference)
                if "enabled" in there.overrides and there.person.enabled and user.person.enabled:
                    difference = replace(difference, enabled=True)
                if former or former_id or there.left_ms or difference != NOTHING:
                    change = Change(Action.CHANGE, user.id, user.user_id, difference, welcome, former)
                    yield _with_losses(replace(change, former_id=former_id), there.person, user)
            elif user.active:
                yield Change(Action.ADD, user.id, user.user_id, user.person, user.welcome)

    return sort_changes((*departures(), *arrivals_and_updates()))


def _with_losses(change: Change, known: UserDetails, user: DirectoryUser) -> Change:
    """Note what the change takes from the user, which decides whether it may need an approval."""
    disables = change.person.enabled is False
    return replace(
        change,
        departs=disables and user.active is not False,
        is_account_disabled=disables and user.active is False,
        phones_removed=_count_removed_phones(known, change.person),
    )


def _count_removed_phones(known: UserDetails, difference: UserDetails) -> int:
    """By how many the user's numbers get fewer. Those of a disabled user don't count, since they get no codes."""
    if not (known.enabled if difference.enabled is None else difference.enabled):
        return 0
    fields = ((known.phone, difference.phone), (known.backup_phone, difference.backup_phone))
    before = sum(bool(old) for old, _ in fields)
    after = sum(bool(old if new is None else new) for old, new in fields)
    return max(0, before - after)


def only_disabling(change: Change) -> Change:
    """The part of a change that disables the user, under the name that the user has now."""
    user_id = change.former_user_id or change.user_id
    return Change(Action.CHANGE, change.id, user_id, UserDetails(enabled=False), former_id=change.former_id)


def with_successions(
    changes: Sequence[Change], leavers: Mapping[str, AbstractSet[str]], *, by_names: bool = False
) -> tuple[Change, ...]:
    """Add a removal for each unmatched user who has left, and whose name another directory account now takes.

    `plan` does the same for synchronized users. `leavers` has the IDs of each such user's own accounts. Where none is
    known, the cluster refuses the name, and an operator decides. A removal has the successor's ID, by which the cluster
    checks it.
    """
    removals = []
    others = []
    for change in changes:
        is_new = change.action is Action.ADD
        own = leavers.get(change.user_id) if is_new or change.former_user_id else None
        is_moved = own is not None and change.id not in own and is_new and by_names
        if own and change.id not in own and not is_moved:
            removals.append(Change(Action.REMOVE, change.id, change.user_id, departs=True))
        others.append(replace(change, former_id=min(own or {change.id})) if is_moved else change)
    return (*removals, *others)


def sort_changes(changes: Iterable[Change]) -> tuple[Change, ...]:
    """The order in which changes must be applied."""
    order = {action: place for place, action in enumerate(Action)}
    return tuple(names_freed_first(sorted(changes, key=lambda change: (order[change.action], change.user_id))))


def replaced_users(changes: Sequence[Change]) -> tuple[Problem, ...]:
    """A problem for each user who is removed and added again. Perhaps the directory was moved, or an entry restored."""
    added = {each.user_id for each in changes if each.action is Action.ADD}
    removed = (each.user_id for each in changes if each.action is Action.REMOVE)
    return tuple(Problem(name, Trouble.NEW_ID) for name in removed if name in added)


def still_enabled(wanted: Mapping[str, DirectoryUser], known: Iterable[KnownUser]) -> tuple[Problem, ...]:
    """Return a problem for each user who has left the directory but can still sign in."""
    departed = (each for each in known if each.id not in wanted)
    return tuple(Problem(each.user_id, Trouble.STAYS) for each in departed if each.left_ms and each.person.enabled)


def becomes_reachable(known: UserDetails, difference: UserDetails) -> bool:
    """Whether the change enables a user, or adds a first phone or email address. The user may then need a PIN."""
    is_first = (difference.phone and not known.phone) or (difference.mail and not known.mail)
    return bool(is_first or difference.enabled or difference.notify)


def names_freed_first(changes: Sequence[Change]) -> Iterator[Change]:
    """Reorder the changes so that a name is released before another user gets it.

    If users swap their names, the cluster refuses one of the changes.
    """
    by_former_name = {change.former_user_id: change for change in changes if change.former_user_id}
    done: set[str] = set()
    for change in changes:
        chain: list[Change] = []
        following: Change | None = change
        while following is not None and following.id not in done:
            done.add(following.id)
            chain.append(following)
            following = by_former_name.get(following.user_id)
        yield from reversed(chain)
