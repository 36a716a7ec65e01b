"""Imports the users in a file: checks every row and builds a plan, then changes the cluster in batches."""

import asyncio
import math
import secrets
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from hashlib import sha256
from operator import attrgetter
from typing import Final, NamedTuple, Protocol

from connectors.imports.batching import CHANGED_MAX, RETRIES_S, batches, with_retries
from connectors.imports.errors import FileRefused, MailWaits, Problem, Skipped
from connectors.imports.plan import Confirm, Outcome, Plan, Progress, Report
from connectors.imports.revival import Revival
from connectors.imports.tables.source import SourceFile
from connectors.imports.users.checked_rows import CheckedRows
from connectors.imports.users.checkpoint import Checkpoint
from connectors.imports.users.duplicates import without_duplicates
from connectors.imports.users.mapping import UserTable
from connectors.imports.users.review import Review, Users
from connectors.imports.users.rows import UserRow, UserRows
from connectors.messages import worded
from connectors.pace import Pace
from watchword.errors import WatchwordError
from watchword.people_calls import CHANGES_MAX, PlannedChange
from watchword.v1.people_pb2 import HeldLease, Person, PersonChange

# Storing the progress writes to a disk that may also hold a node's journal. After a crash, the batches since the last
# write are repeated with the same request ids.
STORED_EVERY_S: Final = 1.0
KEY_BYTES: Final = 16
PROBLEMS_MAX: Final = 10_000
OUTBOX_FULL: Final = "LIMIT_REACHED"  # the only limit that a change of a user can reach

Show = Callable[[UserRow, PlannedChange], None]


class Cluster(Users, Protocol):
    """The methods of `watchword.client.Client` that are used here."""

    async def plan_people(
        self, changes: Sequence[PersonChange], *, lease: HeldLease | None, is_import: bool, revive: bool
    ) -> Sequence[PlannedChange]: ...

    async def put_people(
        self,
        changes: Sequence[PersonChange],
        *,
        lease: HeldLease | None,
        request_id: str,
        approves_disconnects: bool,
        is_import: bool,
        revive: bool,
    ) -> Sequence[WatchwordError | None]: ...


class _Batch(NamedTuple):
    first: int  # the line of its first row
    users: list[UserRow]
    problems: list[Problem]


def _batches(rows: Iterable[UserRow | Problem], rows_max: int) -> Iterator[_Batch]:
    for batch in batches(rows, lambda row: row.change.ByteSize() if isinstance(row, UserRow) else 0, rows_max):
        users = [row for row in batch if isinstance(row, UserRow)]
        yield _Batch(batch[0].line, users, [row for row in batch if isinstance(row, Problem)])


class UserImport:
    """The import of one file. `plan` is filled in by `check`. Set `is_approved` if an operator confirms the plan.

    `check` calls `on_old_values` for each row that would replace some of a user's values. The users in `revive` get
    all that the file says, even what staff have ended.
    """

    def __init__(
        self,
        file: SourceFile,
        users: UserTable,
        report: Report,
        progress: Progress = lambda _step, _done, _total: None,
        *,
        revive: Iterable[str] = (),
        on_old_values: Callable[[UserRow, Person], None] = lambda _row, _old_values: None,
        monotonic: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self.plan = Plan()
        self.is_approved = False
        self._revival = Revival(revive)
        self._file = file
        self._users = users
        self._report = report
        self._progress = progress
        self._on_old_values = on_old_values
        self._monotonic = monotonic
        self._sleep = sleep
        self._key = secrets.token_bytes(KEY_BYTES)  # shared by both passes, so that they find the same duplicates
        self._checked: CheckedRows | None = None

    def identity(self, cluster: str, *, partial: bool) -> str:
        """Return a digest of the file, its mapping and the cluster. Only an import with the same one can resume."""
        table = self._users.table
        mapping = f"{table.source.form} {table.columns} {self._users.mail_is_user} {self._users.mapping!r}"
        revived = sorted(self._revival.names)
        return sha256(f"{cluster} {self._file.digest()} {mapping} {partial} {revived}".encode()).hexdigest()

    async def run(
        self,
        cluster: Cluster,
        checkpoint: Checkpoint,
        lease: HeldLease | None,
        *,
        partial: bool,
        confirm: Confirm = lambda _plan: True,
    ) -> Outcome:
        """Check all rows, then change the cluster. If a row is wrong, nothing is changed unless `partial` is set."""
        if not checkpoint.line:
            checked = await self.check(cluster, lease, report_refusals=not partial)
            if (checked.wrong and not partial) or not confirm(self.plan):
                return checked
        elif partial:  # a resumed import was checked and confirmed before, but must report its wrong rows again
            await self.check()
        return await self.change(cluster, checkpoint, lease)

    def _rows(self, rows: UserRows) -> Iterator[UserRow | Problem | Skipped]:
        return without_duplicates(rows, self._key, allow_similar=self._users.is_our_export)

    async def check(
        self,
        cluster: Cluster | None = None,
        lease: HeldLease | None = None,
        show: Show = lambda _row, _planned: None,
        *,
        report_refusals: bool = True,
    ) -> Outcome:
        """Check the whole file, and with `cluster` also what each row would do. Changes nothing.

        `show` is called for each valid row. `report_refusals` is false if `change` is going to report them.

        Raises:
            FileRefused: the file cannot be read, or most of its rows are wrong.
            WatchwordError: the cluster is unavailable, or refuses the caller.
        """
        count = wrong = 0
        checked = CheckedRows()
        rows = UserRows(self._users)
        review = Review(self._users, rows, self._key)
        pace = Pace(cluster, self._monotonic, self._sleep) if cluster else None
        for batch in _batches(checked.keep(review.watch(self._rows(rows))), CHANGES_MAX):
            begun_s = self._monotonic()
            refused = await self._plan(cluster, batch.users, lease, review, show) if cluster and batch.users else []
            problems = sorted(batch.problems + (refused if report_refusals else []), key=attrgetter("line"))
            count += len(batch.users) + len(batch.problems)
            wrong += len(problems)
            for problem in problems:
                self._report(problem)
            if wrong > PROBLEMS_MAX and wrong > count // 2:
                raise FileRefused(
                    worded(
                        "more than %(limit)s rows are wrong, which is most of the file", limit=format(PROBLEMS_MAX, ",")
                    ),
                    advice=worded("check that its columns have the right headings"),
                )
            self._progress("checking", self._file.position(), self._file.size_bytes)
            await (pace.pause(begun_s) if pace else self._sleep(0))
        review.finish()
        if cluster:
            self._revival.check_all_found()
            await review.compare(cluster, count, self._monotonic, self._sleep)
        self.plan = review.plan
        self._checked = checked if checked.is_complete else None
        return Outcome(count, wrong, 0)

    async def _plan(
        self, cluster: Cluster, users: Sequence[UserRow], lease: HeldLease | None, review: Review, show: Show
    ) -> list[Problem]:
        """Add a batch to the plan. Returns the rows that the cluster would refuse."""

        async def ask(changes: Sequence[PersonChange], revive: bool) -> Sequence[PlannedChange]:
            plan = partial(cluster.plan_people, changes, lease=lease, is_import=True, revive=revive)
            return await with_retries(plan, self._sleep)

        answers = await self._revival.send_changes([row.change for row in users], ask)
        refused = []
        for row, planned in zip(users, answers, strict=True):
            # A full email queue is not an error yet: the import waits until the queue has free capacity.
            if planned.error is not None and planned.error.reason != OUTBOX_FULL:
                refused.append(_refusal(row, planned.error))
            else:
                review.count(row, planned)
                shown = _as_imported(row, planned) if planned.withheld_fields else row
                show(shown, planned)
                if planned.old_values is not None:
                    self._on_old_values(shown, planned.old_values)
        return refused

    async def change(self, cluster: Cluster, checkpoint: Checkpoint, lease: HeldLease | None) -> Outcome:
        """Import all valid rows from the checkpoint on, and report those that the cluster refuses.

        The caller removes the checkpoint when the import is complete.

        Raises:
            WatchwordError: the cluster is unavailable, or refuses the caller. The checkpoint has the progress.
        """
        try:
            checkpoint.store()
        except OSError as error:
            raise FileRefused(
                f"the progress cannot be written to {checkpoint.path.name} beside the file ({error.strerror})",
                advice="copy the file to a directory that you can write to",
            ) from error
        try:
            return await self._change(cluster, checkpoint, lease)
        finally:
            with suppress(OSError):  # this must not hide the error that ends the import
                checkpoint.store()

    async def _change(self, cluster: Cluster, checkpoint: Checkpoint, lease: HeldLease | None) -> Outcome:
        # A request with another lease epoch or approval needs another request id. Repeating a change is harmless.
        suffix = "a" if self.is_approved else ""
        run = f"{checkpoint.run}.{lease.epoch}" if lease is not None else checkpoint.run + suffix
        count = wrong = 0
        store_at_s = -math.inf
        pace = Pace(cluster, self._monotonic, self._sleep)
        checked = self._checked
        size = self._file.size_bytes
        from_file = (row for row in self._rows(UserRows(self._users)) if not isinstance(row, Skipped))
        for batch in _batches(checked.read() if checked else from_file, CHANGED_MAX):
            count += len(batch.users) + len(batch.problems)
            wrong += len(batch.problems)
            self._progress("importing", int(checked.share_read * size) if checked else self._file.position(), size)
            if batch.first < checkpoint.line or not batch.users:
                await self._sleep(0)  # other tasks, such as the lease's renewal, must run while many rows are skipped
                continue
            begun_s = self._monotonic()
            refused = await self._put(cluster, batch.users, lease, f"{run}.{batch.first}")
            for problem in refused:
                self._report(problem)
            checkpoint.reach(batch.first + 1, len(refused))
            if begun_s >= store_at_s:
                checkpoint.store()
                store_at_s = begun_s + STORED_EVERY_S
            await (self._sleep(0) if self._users.mapping.welcome else pace.pause(begun_s))
        wrong += checkpoint.refused
        return Outcome(count, wrong, count - wrong)

    async def _put(
        self, cluster: Cluster, users: Sequence[UserRow], lease: HeldLease | None, request_id: str
    ) -> list[Problem]:
        """Change users, and return those that the cluster refuses. Raises MailWaits if the email queue stays full."""

        async def send(this: str, changes: Sequence[PersonChange], revive: bool) -> Sequence[WatchwordError | None]:
            put = partial(
                cluster.put_people,
                changes,
                lease=lease,
                request_id=f"{this}r" if revive else this,
                approves_disconnects=self.is_approved,
                is_import=True,
                revive=revive,
            )
            return await with_retries(put, self._sleep)

        refused = []
        for attempt, wait_s in enumerate((*RETRIES_S, None)):
            # The cluster remembers a refusal by its request id, so each further attempt needs another id.
            this = f"{request_id}.{attempt}" if attempt else request_id
            errors = await self._revival.send_changes([row.change for row in users], partial(send, this))
            failed = [(row, error) for row, error in zip(users, errors, strict=True) if error is not None]
            refused += [_refusal(row, error) for row, error in failed if error.reason != OUTBOX_FULL]
            users = [row for row, error in failed if error.reason == OUTBOX_FULL]
            if not users:
                return refused
            if wait_s is not None:
                await self._sleep(wait_s)
        raise MailWaits("the email queue is full", advice="`watchword mail status` shows why email is not being sent")


def _as_imported(row: UserRow, planned: PlannedChange) -> UserRow:
    """The row without what the cluster leaves out."""
    change = PersonChange()
    change.CopyFrom(row.change)
    for name in planned.withheld_fields:
        change.person.ClearField(name)  # type: ignore[arg-type]  # the cluster names fields of Person
    change.person.MergeFrom(planned.remaining_groups or Person())
    return replace(row, change=change)


def _refusal(row: UserRow, error: WatchwordError) -> Problem:
    if error.reason == "PASSKEY_NEEDED":
        return Problem(row.line, worded("this row changes a user’s groups or rules, which needs a passkey"))
    if error.reason == "CERTIFICATE_NEEDED":
        return Problem(row.line, worded("this row changes a staff member, which is only possible on the command line"))
    return Problem(row.line, worded("the cluster refuses it: %(error)s", error=error))
