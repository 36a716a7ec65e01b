"""Migrates stored records: from an older schema when they are loaded, and once when the command version rises.

SCHEMA_VERSION covers all tables together. It is raised when a release changes the meaning of existing records. That
release adds a function here that converts the records of the previous schema, and a test. New tables, and new fields at
the end of a record, need no migration.
"""

from collections.abc import Callable, Iterable, Mapping
from shlex import quote
from typing import Final

from msgspec.structs import replace

from cluster.state.core.errors import NewerState
from cluster.state.core.records import SCHEMA_VERSION
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.settings.declarations import DECLARATIONS, word_for
from cluster.state.settings.records import SETTINGS, Settings
from cluster.state.staff.records import STAFF
from cluster.state.users import delayed_phones

Record = tuple[str, bytes, bytes]  # table, key, packed value
Migration = Callable[[Iterable[Record]], Iterable[Record]]

# The migrations by the schema that they convert from. There is one for each schema before the current one.
MIGRATIONS: Final[Mapping[int, Migration]] = {}

MIGRATED: Final = "cluster_migrated"  # the kind of the event for each change of `upgrade_records`
# The value that a setting gets at version 15 if it still has its default. Logs replay this, so it is written out, and
# doesn't follow the values of later new clusters.
_VALUES_AT_15: Final[Mapping[str, int | str]] = {
    # retired
    "access_without_passkey": 0,
    "acr_any_method": 0,
    "follow_disabled_accounts": 1,
    "frontends_exempt": 0,
    "frontends_open_sessions": 0,
    "import_guesses": 0,
    "lenient_directory": 0,
    "lenient_unknown_address": 0,
    "pages_without_console": 0,
    "self_code_alone": 0,
    "subject_by_name": 0,
    # choices, which an operator can undo
    "call_expects": 2,
    "deleted_users_days": 30,
    "disconnects_max": 5,
    "failure_budget_hour": 100,
    "follow_directory_lockout": 1,
    "keep_deleted_tokens": 1,
    "long_locks": 1,
    "mobile_first": 1,
    "passwords_by_name": 0,
    "push_services": f"{Settings().push_services} jmt17.google.com",
}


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


def upgrade_records(transaction: Transaction, now_ms: int, *, has_directories_apart: bool) -> tuple[str, ...]:
    """Make the records of a state below command version 15 as safe as a new cluster's, and describe each change.

    The rise of the version calls this, and so does the restore of such a state. It never refuses.
    `has_directories_apart`: one directory of the site supplies users, and another checks their passwords.
    """
    delayed_phones.end_delayed_removals(transaction, now_ms)
    changed_settings = _upgrade_settings(transaction, has_directories_apart=has_directories_apart)
    return (*changed_settings, *_upgrade_staff(transaction))


def _upgrade_settings(transaction: Transaction, *, has_directories_apart: bool) -> list[str]:
    """The state can't tell an inherited default from a chosen one, so each description says how to choose it again."""
    before = transaction.read(SETTINGS, SINGLE)
    assert before is not None, "every state has settings"
    values = {name: value for name, value in _VALUES_AT_15.items() if _has_default(before, name)}
    if has_directories_apart:  # otherwise none of that site's users could sign in
        values.pop("passwords_by_name", None)
    if not _has_default(before, "directory_lockout_threshold"):  # the operator's own threshold stays in force
        values.pop("follow_directory_lockout", None)
    transaction.write(SETTINGS, SINGLE, replace(before, **values))
    return [_describe_setting(name, value) for name, value in values.items()]


def _has_default(settings: Settings, name: str) -> bool:
    return bool(getattr(settings, name) == DECLARATIONS[name].default)


def _describe_setting(name: str, value: int | str) -> str:
    declaration = DECLARATIONS[name]
    change = f"{name} is now {word_for(name, value)}"
    if declaration.is_retired:
        return f"{change}, and is retired"
    return f"{change}; to undo this: watchword settings set {name} {quote(word_for(name, declaration.default))}"


def _upgrade_staff(transaction: Transaction) -> list[str]:
    """Staff from before release 0.3.0 could open the console with any device of unknown origin."""
    count = 0
    for key in transaction.keys(STAFF):
        role = transaction.read(STAFF, key)
        if role is not None and not role.strict:
            transaction.write(STAFF, key, replace(role, strict=True))
            count += 1
    if not count:
        return []
    return [f"staff from before release 0.3.0 ({count}) now need approved devices: watchword user approve USER"]
