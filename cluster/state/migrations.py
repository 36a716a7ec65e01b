"""Migrates stored records: from an older schema when they are loaded, and once when the command version rises.

SCHEMA_VERSION covers all tables together. It is raised when a release changes the meaning of existing records. That
release adds a function here that converts the records of the previous schema, and a test. New tables, and new fields at
the end of a record, need no migration.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from cluster.state.core.errors import NewerState
from cluster.state.core.records import SCHEMA_VERSION
from cluster.state.core.store import Transaction
from cluster.state.users import delayed_phones

Record = tuple[str, bytes, bytes]  # table, key, packed value
Migration = Callable[[Iterable[Record]], Iterable[Record]]

# The migrations by the schema that they convert from. There is one for each schema before the current one.
MIGRATIONS: Final[Mapping[int, Migration]] = {}


def migrate_records(
    records: Iterable[Record],
    schema: int,
    migrations: Mapping[int, Migration] = MIGRATIONS,
    current: int = SCHEMA_VERSION,
) -> Iterable[Record]:
    """The records in the schema of this program. Raises NewerState if their schema is a later one."""
    if schema > current:
        raise NewerState(f"is of schema {schema}, and this program knows schemas up to {current}")
    for step in range(schema, current):
        records = migrations[step](records)
    return records


def upgrade_records(transaction: Transaction, now_ms: int) -> None:
    """Make the records of a state below command version 15 as safe as a new cluster's.

    The rise of the version calls this, and so does the restore of such a state.
    """
    delayed_phones.end_delayed_removals(transaction, now_ms)
