"""Converts a directory's entries to the users that the cluster should have. Pure.

If several items of the configuration select an entry, the first item determines the user's values.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, fields, replace
from enum import StrEnum
from functools import lru_cache

import msgspec

from cluster.state.users.fields import (
    FURTHER_GROUPS_BYTES_MAX,
    LANGUAGE_CHARACTERS_MAX,
    LANGUAGE_TAG,
    NAME_PART_BYTES_MAX,
)
from connectors.directory.options import MOBILE, AttributeOptions, ItemOptions
from connectors.display_names import display_name
from connectors.language_names import tag_of
from connectors.mail_addresses import mail_address
from connectors.phones import e164
from watchword.methods import API_VALUES, BY_SPELLING
from watchword.names import normalised_name

NAME_BYTES_MAX = 256  # the cluster's limit
GROUP_SEPARATOR = "; "
# The first language in what may be a list with weights (RFC 2798, section 2.7).
_LANGUAGE = re.compile(rf"\s*({LANGUAGE_TAG})\s*(?:[,;].*)?")
_CODE_LETTERS = 2


class PackedValues(Mapping[str, tuple[str, ...]]):
    """An entry's values in a fifth of a dict's memory, since a full comparison keeps those of all entries."""

    __slots__ = ("_packed",)

    def __init__(self, values: Mapping[str, tuple[str, ...]]) -> None:
        self._packed = msgspec.msgpack.encode(values)

    def __getitem__(self, name: str) -> tuple[str, ...]:
        return _unpacked(self._packed)[name]

    def __iter__(self) -> Iterator[str]:
        return iter(_unpacked(self._packed))

    def __len__(self) -> int:
        return len(_unpacked(self._packed))


_unpacked = lru_cache(maxsize=1)(msgspec.msgpack.Decoder(dict[str, tuple[str, ...]]).decode)


@dataclass(frozen=True, slots=True)
class Entry:
    """A user's directory entry. `id` never changes, and is "" if it is missing. `values` has lowercase keys.

    `name` is the distinguished name. `marks` are attributes by which other programs may consider the user disabled.
    `enabled` is None if the directory hides the account's state.
    """

    id: str
    values: Mapping[str, tuple[str, ...]] = field(repr=False)
    enabled: bool | None = True
    name: str = field(default="", repr=False)
    marks: tuple[str, ...] = ()

    def text(self, name: str) -> str:
        """The attribute's first value; "" if there is none."""
        return next(iter(self.values.get(name.lower(), ())), "")

    def first(self, names: Iterable[str]) -> str:
        """The first value of the first attribute that has one."""
        return next((value for name in names for value in self.values.get(name.lower(), ()) if value.strip()), "")


@dataclass(frozen=True, slots=True, kw_only=True)
class UserDetails:
    """A user's values, as in the gRPC contract. None leaves the cluster's value unchanged."""

    phone: str | None = None
    backup_phone: str | None = None
    mail: str | None = None
    language: str | None = None
    method: int | None = None
    pin_mode: bool | None = None
    group: str | None = None
    further_groups: str | None = None
    notify: bool | None = None
    enabled: bool | None = None
    display_name: str | None = None
    given_name: str | None = None
    family_name: str | None = None

    def find_differences(self, known: UserDetails, overrides: Iterable[str] = ()) -> UserDetails:
        """The values that differ from `known`, except for those that an operator has overridden in the cluster."""
        overridden = frozenset(overrides)
        return UserDetails(
            **{
                each.name: value
                for each in fields(self)
                if each.name not in overridden
                and (value := getattr(self, each.name)) not in (None, getattr(known, each.name))
            }
        )


NOTHING = UserDetails()


class Trouble(StrEnum):
    """The kinds of problems with an entry."""

    NO_ID = "no_id"
    NEW_ID = "new_id"
    HIDDEN_STATE = "hidden_state"
    HIDDEN_MEMBERS = "hidden_members"  # of a group
    MISSING_GROUP = "missing_group"  # of an item
    NO_NAME = "no_name"
    NAME_TAKEN = "name_taken"
    NO_NUMBER = "no_number"
    NO_ADDRESS = "no_address"
    MANY_GROUPS = "many_groups"
    MARKED = "marked"
    NO_DETAILS = "no_person"
    NO_MEMBERS = "no_members"  # of a dynamic group
    OTHER_DOMAIN = "other_domain"  # a member of a group
    WELL_KNOWN = "well_known"  # a group has a member such as Authenticated Users
    NOWHERE = "nowhere"  # an attribute of the configuration
    REFUSED = "refused"
    STAYS = "stays"  # the user has left the directory, but an operator has enabled the user again
    UNWATCHED = "unwatched"  # the accounts of unmatched users can't be looked up


@dataclass(frozen=True, slots=True)
class Problem:
    """A problem for the directory's administrator to fix. `where` is the attribute, or why the cluster refused."""

    who: str = field(repr=False)
    trouble: Trouble
    where: str = ""


@dataclass(frozen=True, slots=True)
class DirectoryUser:
    """A user in the directory. `user_id` is the normalized name that the cluster uses."""

    id: str
    user_id: str
    person: UserDetails
    welcome: bool = False
    active: bool | None = True  # as `Entry.enabled`; only enabled accounts are added to the cluster
    # The numbers in `mobile`, if another attribute is read before it.
    later_mobiles: tuple[str, ...] = field(default=(), repr=False, compare=False)


@dataclass(frozen=True, slots=True)
class DesiredUsers:
    """The users that the items select, keyed by their entries' ids, and the problems with entries.

    `unidentified` has the user names of enabled entries without an id. It is unknown whether these entries belong to
    the cluster's users of the same names, so those users stay unchanged. If such an entry is disabled, the user is
    treated as having left.
    """

    people: Mapping[str, DirectoryUser]
    problems: tuple[Problem, ...] = ()
    unidentified: frozenset[str] = frozenset()


def desired_users(
    found: Iterable[tuple[ItemOptions, Iterable[Entry]]], attributes: AttributeOptions, known: Mapping[str, str]
) -> DesiredUsers:
    """Compute the users that the cluster should have. If several entries have the same user name, the first gets it.

    `known` has the user names in the cluster, keyed by the entry's id. An existing user has priority for their name.
    They also keep it if the directory's name can't be used, since a user in the directory must never be treated as
    departed.
    """
    named = [
        (item, entry, normalised_name(entry.first(attributes.user_name).strip()))
        for item, entries in found
        for entry in entries
    ]
    named.sort(key=lambda each: known.get(each[1].id) != each[2])
    users: dict[str, DirectoryUser] = {}
    names: set[str] = set()
    problems: list[Problem] = []
    seen: set[str] = set()
    unidentified: dict[str, bool] = {}  # whether an entry of this name is enabled
    for item, entry, name in named:
        if not entry.id:
            # Without an id, a renamed user would look like a new one, and another user could inherit the tokens.
            who = name or entry.name
            if who not in unidentified:
                problems.append(Problem(who, Trouble.NO_ID))
            unidentified[who] = unidentified.get(who, False) or entry.enabled is not False
            continue
        if entry.id in seen:
            continue
        seen.add(entry.id)
        taken = name in names
        usable = not taken and 0 < len(name.encode()) <= NAME_BYTES_MAX
        if not usable:
            problems.append(Problem(name if taken else entry.id, Trouble.NAME_TAKEN if taken else Trouble.NO_NAME))
        user_id = name if usable else known.get(entry.id)
        if user_id is not None:
            names.add(user_id)
            person = _user(entry, user_id, item, attributes, problems)
            mobiles = _later_mobiles(entry, item, attributes)
            users[entry.id] = DirectoryUser(entry.id, user_id, person, item.mail, entry.enabled, mobiles)
    return DesiredUsers(users, tuple(problems), frozenset({*filter(unidentified.get, unidentified)} - names))


def with_further_groups(desired: DesiredUsers, found: Iterable[tuple[ItemOptions, Iterable[Entry]]]) -> DesiredUsers:
    """Add the groups of all items that select a user. The first item sets `group`, the others `further_groups`."""
    groups: dict[str, dict[str, None]] = {}
    for item, entries in found:
        for entry in entries if item.group else ():
            groups.setdefault(entry.id, {})[item.group] = None
    users = dict(desired.people)
    problems = [*desired.problems]
    for key, desired_user in desired.people.items():
        further = GROUP_SEPARATOR.join(name for name in groups.get(key, ()) if name != desired_user.person.group)
        if len(further.encode()) > FURTHER_GROUPS_BYTES_MAX:
            problems.append(Problem(desired_user.user_id, Trouble.MANY_GROUPS))
        else:
            users[key] = replace(desired_user, person=replace(desired_user.person, further_groups=further))
    return replace(desired, people=users, problems=tuple(problems))


def _user(
    entry: Entry, name: str, item: ItemOptions, attributes: AttributeOptions, problems: list[Problem]
) -> UserDetails:
    if entry.enabled is None:  # other attributes may be hidden too, so the user keeps all values
        problems.append(Problem(name, Trouble.HIDDEN_STATE))
        return UserDetails(group=item.group, enabled=None if item.enabled else False)
    phone, backup_phone = _phones(entry, name, item, attributes, problems)
    written = entry.first(attributes.language)
    language = _LANGUAGE.fullmatch(written if len(written) <= _CODE_LETTERS else tag_of(written))
    problems += [Problem(name, Trouble.MARKED, mark) for mark in entry.marks if entry.enabled and item.enabled]
    return UserDetails(
        phone=phone,
        backup_phone=backup_phone,
        mail=_mail(entry, name, attributes, problems),
        language=language[1]
        if language and len(language[1]) <= LANGUAGE_CHARACTERS_MAX
        else tag_of(item.language or ""),
        method=API_VALUES[BY_SPELLING[item.method]],
        pin_mode=item.pin_mode,
        group=item.group,
        notify=item.mail,
        enabled=item.enabled and entry.enabled,
        display_name=display_name(entry.first(attributes.display_name)) if attributes.display_name else None,
        given_name=_name_part(entry, attributes.given_name),
        family_name=_name_part(entry, attributes.family_name),
    )


def _name_part(entry: Entry, attributes: tuple[str, ...]) -> str | None:
    return display_name(entry.first(attributes), NAME_PART_BYTES_MAX) if attributes else None


def _mail(entry: Entry, name: str, attributes: AttributeOptions, problems: list[Problem]) -> str | None:
    """Return the email address, or None if it is invalid. Exchange marks the primary one with an uppercase prefix."""
    attribute = _attribute_in_use(entry, attributes.mail)
    main = (text for text in entry.values.get(attribute.lower(), ()) if text.startswith("SMTP:"))
    try:
        return mail_address(next(main, entry.first(attributes.mail)).strip()) if attribute else ""
    except ValueError:
        problems.append(Problem(name, Trouble.NO_ADDRESS, attribute))
        return None


def _phones(
    entry: Entry, name: str, item: ItemOptions, attributes: AttributeOptions, problems: list[Problem]
) -> tuple[str | None, str | None]:
    """The first two phone numbers. If one is missing, and a number was invalid, the cluster's value stays."""
    numbers: list[str] = []
    is_any_invalid = False
    for attribute in attributes.phone_attributes:
        for text in entry.values.get(attribute.lower(), ()):
            if len(numbers) == 2 or not text.strip():
                continue
            number = e164(text, item.country or "")
            if number is None:
                is_any_invalid = True
                problems.append(Problem(name, Trouble.NO_NUMBER, attribute))
            elif number not in numbers:
                numbers.append(number)
    rest = None if is_any_invalid else ""
    return (*numbers, rest, rest)[:2]  # type: ignore[return-value]


def _later_mobiles(entry: Entry, item: ItemOptions, attributes: AttributeOptions) -> tuple[str, ...]:
    if MOBILE not in map(str.lower, attributes.phone_attributes[1:]):
        return ()
    numbers = (e164(text, item.country or "") for text in entry.values.get(MOBILE, ()))
    return tuple(number for number in numbers if number)


def _attribute_in_use(entry: Entry, names: Iterable[str]) -> str:
    """The first of the attributes that has a value."""
    return next((name for name in names if any(map(str.strip, entry.values.get(name.lower(), ())))), "")
