"""development/tables.md: what becomes of each table of the replicated state, so that a reviewer sees them together."""

from collections.abc import Iterable
from typing import Any, Final

from cluster.state import handlers  # noqa: F401 - importing it declares the tables of all features
from cluster.state.break_in.records import tables_of
from cluster.state.core.fates import Fate, Kind, Listed, Restore, Unlisted
from cluster.state.core.store import TABLES, AfterDeletion, AfterRevocation, Table

INTRODUCTION: Final = """# The tables of the replicated state

Each table declares what becomes of its records. This page groups the tables by those declarations, so that you can
review them side by side. `python -m tools.generate_reference` makes it from the arguments of each `Table` in
`cluster/state/`. Their values are defined in `core/fates.py` and `core/store.py` there.
"""


def table_overview() -> str:
    tables = [TABLES[name] for name in sorted(TABLES)]
    sections = (_describe_restore(tables), _describe_break_in(), _describe_differences(tables), _describe_users(tables))
    return "\n".join((INTRODUCTION, *sections))


def _describe_restore(tables: list[Table[Any]]) -> str:
    text = "## In a restore or a failover\n\n| `restore` | Meaning | Tables |\n|---|---|---|\n"
    for restore in Restore:
        names = _join_names(table for table in tables if table.restore is restore)
        text += f"| `{restore.name}` | {restore.value} | {names} |\n"
    return text


def _describe_break_in() -> str:
    text = "## After a break-in\nThese tables leave work to the operator:\n\n| `break_in` | Tables |\n|---|---|\n"
    for kind in Kind:
        text += f"| `{kind.name}` | {_join_names(tables_of(kind))} |\n"
    text += "\nThe others leave none of their own:\n\n| `break_in` | Meaning | Tables |\n|---|---|---|\n"
    for fate in Fate:
        text += f"| `{fate.name}` | {fate.value} | {_join_names(tables_of(fate))} |\n"
    return text


def _describe_differences(tables: list[Table[Any]]) -> str:
    text = "## In a list of differences\n`rejoin` and `restore` don't list the differences in these tables:\n\n"
    text += "| `differences` | Reason | Tables |\n|---|---|---|\n"
    for reason in Unlisted:
        names = _join_names(table for table in tables if table.differences is reason)
        text += f"| `{reason.name}` | {reason.value} | {names} |\n"
    text += "\nThey list those in all others:\n\n| Table | Label | Ignored fields |\n|---|---|---|\n"
    for table in tables:
        if isinstance(table.differences, Listed):
            ignored = ", ".join(f"`{field}`" for field in table.differences.ignored)
            text += f"| `{table.name}` | {table.differences.label} | {ignored} |\n"
    return text


def _describe_users(tables: list[Table[Any]]) -> str:
    text = "## The tables of a user\nTheir records are renamed and deleted with the user.\n\n"
    text += "| `of_user`: when a deleted user is restored | `revoked`: when the user loses access | Tables |\n"
    text += "|---|---|---|\n"
    for of_user in AfterDeletion:
        for revoked in AfterRevocation:
            if names := _join_names(table for table in tables if table.of_user is of_user and table.revoked is revoked):
                text += f"| `{of_user.name}` | `{revoked.name}` | {names} |\n"
    return text


def _join_names(tables: Iterable[Table[Any]]) -> str:
    return ", ".join(f"`{table.name}`" for table in tables)
