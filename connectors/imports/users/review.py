"""Collects the notes and warnings about a file of users, for the plan that the operator confirms."""

from collections.abc import Awaitable, Callable, Iterable, Iterator
from dataclasses import replace
from functools import partial
from typing import Final, Protocol

from connectors.imports.batching import with_retries
from connectors.imports.errors import FileRefused, Problem, Skipped
from connectors.imports.line_lists import LineList
from connectors.imports.plan import Plan
from connectors.imports.revival import command_to_revive
from connectors.imports.tables.cells import plain
from connectors.imports.tables.column_map import mapping_as_options
from connectors.imports.tables.headings import quote_heading
from connectors.imports.tables.table import UNFINISHED
from connectors.imports.tables.unused_columns import UnusedColumns
from connectors.imports.users.decisions import word_of
from connectors.imports.users.duplicates import DuplicateFinder
from connectors.imports.users.mapping import UserTable
from connectors.imports.users.rows import UserRow, UserRows
from connectors.messages import by_place, worded
from connectors.pace import Pace, Status
from watchword.people_calls import PlannedChange
from watchword.v1.administration_pb2 import ListUsersResponse
from watchword.v1.people_pb2 import Person

ENABLES: Final = worded("these users are disabled in the cluster, and this import enables them again")
STAYS_DISABLED: Final = worded(
    "this user stays disabled, because staff or a directory have disabled, deleted or renamed the user"
)
SHARED: Final = worded(
    "an earlier row has the same phone number or email address; check that these are different people"
)
SECOND_USER: Final = worded("these users are new, but an existing user has the same phone number or email address")
STAYS_DELAYED: Final = worded(
    "the directory’s change of this phone number is not in effect yet, and an import doesn’t confirm it"
)
EMPTY_STATUS: Final = by_place(
    "an empty status changes nothing, so new users are enabled; for no, use --value enabled:=no",
    on_pages=worded("an empty status changes nothing, so new users are enabled; to disable a user, write “no”"),
)
LOST_LETTERS: Final = worded("a question mark in the name may stand for a lost letter; save the file as UTF-8")
NEW_CONTACTS_MAX: Final = 10_000  # compared with existing users; a file with more is a first import
COMPARED_USERS_MIN: Final = 10_000  # for a large file, twice as many as it has rows
PAGE_SIZE: Final = 200  # sign-ins wait while a node builds a page


class Users(Status, Protocol):
    async def list_users(self, *, page_size: int, page_token: str) -> ListUsersResponse: ...


class Review:
    """Fills in a plan during one pass over a file. `key` is a random key for hashing phone numbers and addresses."""

    def __init__(self, users: UserTable, rows: UserRows, key: bytes) -> None:
        self.plan = Plan()
        self._users = users
        self._leavers = rows.leavers
        columns = ["" if name in rows.phones.ignored_parts else name for name in users.table.columns]
        self._stored_columns = replace(users.table, columns=columns)
        self._unused = UnusedColumns(self._stored_columns, [*rows.phones.also_used, *rows.names.also_used])
        self._names = rows.names
        self._lines = LineList()
        self._contacts = DuplicateFinder(key)
        self._new_contacts: dict[str, int] = {}
        self._unmet = {name: {*words} for name, words in users.mapping.decisions.values.items()}
        self._last_line = 0

    def watch(self, rows: Iterable[UserRow | Problem | Skipped]) -> Iterator[UserRow | Problem]:
        """Yield the rows that are not skipped."""
        for row in rows:
            if isinstance(row, Skipped):
                self._lines.add(row.line, row.what)
                continue
            self._last_line = row.line
            if isinstance(row, UserRow):
                self._see(row)
            yield row

    def _see(self, row: UserRow) -> None:
        assert row.source is not None, "the row comes from the file"
        self._unused.add(row.source)
        columns = self._users.table.columns
        for name, words in self._unmet.items():
            if name in columns:
                words.discard(word_of(plain(row.source.all_cells[columns.index(name)])))
        if row.disabled_by:
            self._lines.add(row.line, worded("disabled by %(disabled_by)s", disabled_by=row.disabled_by))
        elif row.source.cells.get("enabled") == "":
            self.plan.warn(row.line, EMPTY_STATUS)
        if "?" in row.change.person.display_name:
            self.plan.warn(row.line, LOST_LETTERS)
        earlier = [self._contacts.line_before(contact, row.line) for contact in _contacts(row.change.person)]
        if any(earlier):
            self.plan.warn(row.line, SHARED)

    def count(self, row: UserRow, planned: PlannedChange) -> None:
        """Add what the cluster would do with a row."""
        person = row.change.person
        for name in planned.changed_fields:
            kind = f"{name} changed" if name != "enabled" else "enabled again" if person.enabled else "disabled"
            self.plan.counts[kind] += 1
        if not planned.changed_fields:
            self.plan.counts[planned.effect] += 1
        if planned.disconnects:
            self.plan.counts["disconnected"] += 1
        if "enabled" in planned.changed_fields and person.enabled:
            self.plan.warn(row.line, ENABLES)
        if planned.stays_disabled:
            self.plan.withhold(row.line, row.change.user_id, STAYS_DISABLED, _command_to_revive)
        if planned.withheld_fields:
            why = worded(
                "%(fields)s: the file has a value that was taken from this user here, so it is not imported",
                fields=", ".join(planned.withheld_fields),
            )
            self.plan.withhold(row.line, row.change.user_id, why, _command_to_revive)
        if planned.phone_stays_delayed:
            self.plan.warn(row.line, STAYS_DELAYED)
        if planned.effect == "added" and len(self._new_contacts) < NEW_CONTACTS_MAX:
            self._new_contacts |= dict.fromkeys(_contacts(person), row.line)

    async def compare(
        self, cluster: Users, rows: int, monotonic: Callable[[], float], sleep: Callable[[float], Awaitable[None]]
    ) -> None:
        """Warn of new users who share a contact with an existing one. Usually, a program has changed the name."""
        lines: set[int] = set()
        token = ""
        pace = Pace(cluster, monotonic, sleep)
        new = self._new_contacts
        for _ in range(0, max(COMPARED_USERS_MIN, 2 * rows) if new else 0, PAGE_SIZE):
            begun_s = monotonic()
            page = await with_retries(partial(cluster.list_users, page_size=PAGE_SIZE, page_token=token), sleep)
            lines.update(new[each] for user in page.users for each in _contacts(user.person) if each in new)
            if not (token := page.next_page_token):
                break
            await pace.pause(begun_s)
        for line in sorted(lines):
            self.plan.warn(line, SECOND_USER)

    def finish(self) -> None:
        """Call this after the last row. Raises FileRefused if the table has rows, but all were skipped."""
        table = self._users.table
        plan = self.plan
        if not self._last_line and (skipped := self._lines.texts()):
            raise FileRefused(
                worded("no row has a user; %(skipped)s", skipped=skipped[0]),
                advice=worded("check the headings and the separator"),
            )
        plan.mapping = mapping_as_options(self._stored_columns)
        if self._users.mail_is_user:
            plan.mapping += f" --column mail={quote_heading(table.heading_of('user'))}"
        plan.notes += [*table.notes(), *self._names.notes(), *self._unused.notes()]
        plan.notes += [self._leavers.note] if self._leavers else []
        plan.notes += self._lines.texts()
        if table.source.is_unfinished:
            plan.warn(self._last_line, worded("%(what)s; check this row", what=UNFINISHED))
        for name, words in self._unmet.items():
            if name not in table.columns:
                plan.warn_of_file(
                    f"no column is used for {name}, so its values are unused; add --column {name}=HEADING"
                )
            elif words:
                plan.warn_of_file(
                    f"{name}: no row has {' or '.join(map(quote_heading, sorted(words)))}; check the spelling"
                )


def _command_to_revive(name: str) -> str:
    return command_to_revive("user", name)


def _contacts(person: Person) -> Iterator[str]:
    return filter(None, (person.phone, person.mail.casefold()))
