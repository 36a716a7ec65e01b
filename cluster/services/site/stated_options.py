"""Finds the new tables of a site file that leave out an option for which no default is safe. It is pure.

Such an option keeps its default in the schema, so a table that is stored without it keeps its meaning, and may be
edited. A table is new unless the present file has one of the same name that lacks the option too. So renaming a table,
or deleting the option's line, is refused as well.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, NamedTuple

type Tables = Mapping[str, Any]


class StatedOption(NamedTuple):
    """`find_tables` yields the name and the options of each table that must have `option`, from an unchecked file."""

    find_tables: Callable[[Tables], Iterator[tuple[str, Tables]]]
    option: str
    advice: str


class Omission(NamedTuple):
    problem: str
    advice: str


def _find_radius_applications(tables: Tables) -> Iterator[tuple[str, Tables]]:
    applications = tables.get("applications")
    for name, options in applications.items() if isinstance(applications, dict) else ():
        if isinstance(options, dict) and options.get("kind") == "radius":
            yield f"applications.{name}", options


STATED_OPTIONS: Final = (
    StatedOption(
        _find_radius_applications,
        "password",
        'write password = "ldap" to check the directory password, or "passcode" to check only the code;'
        " docs/radius.md has the other modes",
    ),
)


def find_omission(before: Tables, after: Tables) -> Omission | None:
    """The first option that a new table of `after` leaves out. `before` is the present file."""
    for stated in STATED_OPTIONS:
        existing = {name for name, options in stated.find_tables(before) if stated.option not in options}
        for name, options in stated.find_tables(after):
            if stated.option not in options and name not in existing:
                return Omission(f"{name[:100]} must state `{stated.option}`", stated.advice)
    return None
