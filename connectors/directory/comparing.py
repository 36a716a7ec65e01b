"""Compares the directory's entries with the cluster's users, one page of users at a time. Pure.

Most users have an entry with their ID and their name, which no other entry has. Nobody else affects such a user, so
the page is compared and forgotten. The others wait until the end: those who may have left, were renamed, or compete for
a name. So the result is the same for any size of pages.

A departure needs a user whom the cluster has returned, and a complete answer of the directory that lacks that user's
entry. A user whom the cluster has not returned never departs.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Final

from connectors.directory.hidden_members import Possible, certain_users, possible_ids
from connectors.directory.options import AttributeOptions, ItemOptions
from connectors.directory.plan import Change, KnownUser, sort_changes, still_enabled
from connectors.directory.users import DirectoryUser, Entry, Problem
from connectors.ldap_entries import canonical_name
from watchword.names import normalised_name

NEW_AT_ONCE: Final = 250

Found = Sequence[tuple[ItemOptions, Sequence[Entry]]]
Planner = Callable[[Mapping[str, DirectoryUser], Iterable[KnownUser]], Iterable[Change]]


class Comparing:
    """Call `add` for each page, and then `finish`. `examined` is as in `plan`, and `bind_name` as in the options.

    The counts are of the users that the directory selects (`people`), of the cluster's users that were compared
    (`known`), of those among them who have not left before (`present`), and of the entries that stay `undecided`.
    `texts_elsewhere` counts the enabled users who have a mobile number, and whose text messages go to another one.
    """

    def __init__(
        self,
        found: Found,
        possible: Possible,
        attributes: AttributeOptions,
        examined: AbstractSet[str] | None,
        planner: Planner,
        bind_name: str = "",
    ) -> None:
        self._found = found
        self._possible = possible
        self._attributes = attributes
        self._examined = examined
        self._planner = planner
        self._own = canonical_name(bind_name) if "=" in bind_name else ""
        self._lists = [*(entries for _, entries in found), *possible.values()]
        self._by_id = [{each.id: each for each in reversed(entries)} for entries in self._lists]
        self._holders = _holders((each for entries in self._lists for each in entries), attributes.user_name)
        self._done: set[str] = set()
        self._waiting: dict[str, KnownUser] = {}
        self._changes: list[Change] = []
        self.problems: list[Problem] = []
        self.people = self.known = self.present = self.undecided = 0
        self.texts_elsewhere = 0
        self.own_user = ""  # the user whose entry is `bind_name`; nodes recognize a logon name there themselves

    @property
    def ids(self) -> set[str]:
        """The IDs to look up in the cluster, together with `names`, if only some entries were examined."""
        return set(self._examined or ()).union(*self._by_id)

    @property
    def names(self) -> Collection[str]:
        return self._holders.keys()

    def add(self, page: Iterable[KnownUser]) -> None:
        """A user may come more than once."""
        alone = {}
        for known_user in page:
            if known_user.id in self._done:
                continue
            if known_user.id and self._holders.get(known_user.user_id) == known_user.id:
                alone[known_user.id] = known_user
            elif self._is_concerned(known_user):
                self._waiting[known_user.id] = known_user
            else:
                self._done.add(known_user.id)
                self.known += 1
        self._compare_alone(alone, [*alone.values()])

    def _is_concerned(self, user: KnownUser) -> bool:
        if self._examined is None or user.left_ms or user.id in self._examined or user.user_id in self._holders:
            return True
        return any(user.id in each for each in self._by_id)

    def finish(self) -> tuple[Change, ...]:
        """The changes, in the order in which they must be applied."""
        known = [each for each in self._waiting.values() if each.id not in self._done]
        taken = {each.user_id for each in known}
        new = [key for name, key in self._holders.items() if key and name not in taken and key not in self._waiting]
        new = [key for key in new if key not in self._done]
        for start in range(0, len(new), NEW_AT_ONCE):
            self._compare_alone(new[start : start + NEW_AT_ONCE], [])
        self._done.discard("")
        self._compare([[each for each in entries if each.id not in self._done] for entries in self._lists], known)
        return sort_changes(self._changes)

    def _compare_alone(self, ids: Collection[str], known: list[KnownUser]) -> None:
        self._done.update(ids)
        self._compare([[each[key] for key in ids if key in each] for each in self._by_id], known)

    def _compare(self, lists: Sequence[Sequence[Entry]], known: list[KnownUser]) -> None:
        found = [(item, entries) for (item, _), entries in zip(self._found, lists, strict=False)]
        possible = dict(zip(self._possible, lists[len(found) :], strict=True))
        desired = certain_users(found, possible, self._attributes, known)
        undecided = possible_ids(possible) - desired.people.keys()  # these users stay as they are
        known = [each for each in known if each.user_id not in desired.unidentified and each.id not in undecided]
        self._changes += self._planner(desired.people, known)
        self.problems += (*desired.problems, *(still_enabled(desired.people, known) if self._examined is None else ()))
        self.people += len(desired.people)
        self.known += len(known)
        self.present += sum(not each.left_ms for each in known)
        self.undecided += len(undecided)
        known_by_id = {user.id: user for user in known}
        for user in desired.people.values():
            self.texts_elsewhere += _is_texted_elsewhere(user, known_by_id.get(user.id))
        for entry in (each for _, entries in found for each in entries if self._own and not self.own_user):
            if entry.id in desired.people and canonical_name(entry.name) == self._own:
                self.own_user = desired.people[entry.id].user_id


def _is_texted_elsewhere(user: DirectoryUser, known: KnownUser | None) -> bool:
    """Text messages go to the first number without an extension. The cluster keeps overridden and unreadable ones."""
    if not user.later_mobiles or not user.person.enabled:
        return False
    for name in ("phone", "backup_phone"):
        number = getattr(user.person, name)
        if known is not None and (number is None or name in known.overrides):
            number = getattr(known.person, name)
        if number and "x" not in number:
            return number not in user.later_mobiles
    return True


def _holders(entries: Iterable[Entry], attribute: Sequence[str]) -> dict[str, str]:
    """Map each name to its entry's ID, or to an empty string if several entries share the name or the ID."""

    def name_of(entry: Entry) -> str:
        return normalised_name(entry.first(attribute).strip())

    holders: dict[str, str] = {}
    by_id: dict[str, Entry] = {}
    for entry in entries:
        if holders.setdefault(name := name_of(entry), entry.id) != entry.id:
            holders[name] = ""
        if (other := by_id.setdefault(entry.id, entry)) is not entry:
            holders[name] = holders[name_of(other)] = ""
    return holders
