"""Finds configured attributes that no entry has, because they are misspelled or the account can't read them. Pure."""

from collections.abc import Iterable, Sequence
from itertools import chain

from connectors.directory.configuration import USER_NAMES
from connectors.directory.options import AttributeOptions
from connectors.directory.plan import Action, Change
from connectors.directory.users import Entry, Problem, Trouble
from connectors.errors import DirectoryRefused
from watchword.plurals import counted

# The default attributes. Few directories have all of them.
_DEFAULTS = {
    name.lower() for name in chain(*AttributeOptions().list_attributes_by_option().values(), *USER_NAMES.values())
}
_FIELDS = {"phones": "phone", "mail": "mail"}

Found = Iterable[tuple[object, Iterable[Entry]]]


def missing_attributes(found: Found, attributes: AttributeOptions) -> list[Problem]:
    """A problem for each configured attribute that no entry has. `found`: all entries of the items."""
    there = _attributes_in(found)
    return [
        Problem(name, Trouble.NOWHERE, f"attributes.{option}")
        for option, names in attributes.list_attributes_by_option().items()
        for name in names
        if there and name.lower() not in there | _DEFAULTS
    ]


def find_hidden_attribute(
    found: Found, attributes: AttributeOptions, changes: Sequence[Change], allowed: int
) -> DirectoryRefused | None:
    """The refusal of the run if no entry has a phone (or email), and over `allowed` users would lose theirs."""
    there = _attributes_in(found)
    for option, field in _FIELDS.items():
        names = [name.lower() for name in attributes.list_attributes_by_option()[option]]
        losses = sum(change.action is Action.CHANGE and getattr(change.person, field) == "" for change in changes)
        if names and there.isdisjoint(names) and losses > max(1, allowed):
            return DirectoryRefused(
                (
                    f"no entry has any of attributes.{option}, so {counted(losses, 'user')} would lose theirs;"
                    f" nothing is changed"
                ),
                advice=f"correct them, or let the account read them; to remove these values, write {option} = []",
            )
    return None


def _attributes_in(found: Found) -> set[str]:
    return {name for _, entries in found for entry in entries for name, values in entry.values.items() if values}
