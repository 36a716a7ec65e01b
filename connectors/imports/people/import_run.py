"""Imports the people in a file: checks the whole file first, then changes the cluster in batches."""

import asyncio
import math
import secrets
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, partial
from hashlib import sha256
from operator import attrgetter
from typing import Final, Protocol, TypeVar

from connectors.imports.errors import FileRefused, MailWaits, Problem
from connectors.imports.pace import CHANGED_MAX, RETRIES_S, Pace, with_retries
from connectors.imports.people.checked_rows import CheckedRows
from connectors.imports.people.checkpoint import Checkpoint
from connectors.imports.people.columns import is_our_export
from connectors.imports.people.duplicate_rows import without_duplicates
from connectors.imports.people.findings import Findings, people_only
from connectors.imports.people.reading import PersonRow, Reading, headings_of, people_in
from connectors.imports.people.second_users import SecondUsers, Users
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import Table, read_table
from watchword.errors import WatchwordError
from watchword.people_calls import CHANGES_MAX, Effect
from watchword.v1.people_pb2 import HeldLease, PersonChange

BATCH_BYTES_MAX: Final = 48 * 1024  # a request may have 64 KiB
# Storing the progress writes to the disk, which may be that of a node's journal. After a crash, the batches since then
# are repeated under their request ids.
STORED_EVERY_S: Final = 1.0
KEY_BYTES: Final = 16
PROBLEMS_MAX: Final = 10_000
OUTBOX_FULL: Final = "LIMIT_REACHED"  # changes of people have no other limit

Answer = TypeVar("Answer")
Show = Callable[[PersonRow, Effect], None]


class Cluster(Users, Protocol):
    """The methods of `watchword.client.Client` that are used here."""

    async def preview_people(
        self, changes: Sequence[PersonChange], *, lease: HeldLease | None
    ) -> Sequence[tuple[WatchwordError | None, Effect]]: ...

    async def put_people(
        self, changes: Sequence[PersonChange], *, lease: HeldLease | None, request_id: str
    ) -> Sequence[WatchwordError | None]: ...


@dataclass(frozen=True, slots=True)
class Outcome:
    """Numbers of rows. `wrong`: reported as problems. `done`: the cluster has the same values as the file."""

    rows: int
    wrong: int
    done: int


@dataclass(frozen=True, slots=True)
class _Batch:
    first: int  # the line of its first row
    people: Sequence[PersonRow]
    problems: Sequence[Problem]


def _batches(found: Iterable[PersonRow | Problem], rows_max: int) -> Iterator[_Batch]:
    people: list[PersonRow] = []
    problems: list[Problem] = []
    first = size = 0
    for each in found:
        added = each.change.ByteSize() if isinstance(each, PersonRow) else 0
        if size + added > BATCH_BYTES_MAX or len(people) + len(problems) == rows_max:
            yield _Batch(first, people, problems)
            people, problems, size = [], [], 0
        if not people and not problems:
            first = each.line
        size += added
        if isinstance(each, PersonRow):
            people.append(each)
        else:
            problems.append(each)
    if people or problems:
        yield _Batch(first, people, problems)


class PeopleImport:
    """The import of one file.

    `report` is called for each wrong row. `progress` is called with the step and the number of bytes done.
    """

    def __init__(
        self,
        file: SourceFile,
        reading: Reading,
        report: Callable[[Problem], None],
        progress: Callable[[str, int], None],
        *,
        monotonic: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._file = file
        self._reading = reading
        self._report = report
        self._progress = progress
        self._monotonic = monotonic
        self._sleep = sleep
        self._key = secrets.token_bytes(KEY_BYTES)  # one for check and change, so that both find the same duplicates
        self._checked: CheckedRows | None = None
        self._findings: Findings | None = None
        self._second_users: list[str] = []

    @cached_property
    def table(self) -> Table:
        """What was understood of the file. Raises FileRefused."""
        return read_table(self._file, headings_of(self._reading), self._reading.layout)

    @property
    def notes(self) -> list[str]:
        """What a person should know of the checked rows."""
        return self._findings.notes() if self._findings else []

    @property
    def doubts(self) -> list[str]:
        """What a person should check in single rows."""
        return self._second_users + self._findings.doubts() if self._findings else []

    def identity(self, cluster: str, *, partial: bool) -> str:
        """The checkpoint's `of`: a digest of the file, the options that it is read with, and the cluster."""
        return sha256(
            f"{cluster} {self._file.digest()} {self.table.source.form} {self._reading!r} {partial}".encode()
        ).hexdigest()

    async def run(
        self,
        cluster: Cluster,
        checkpoint: Checkpoint,
        lease: HeldLease | None,
        *,
        partial: bool,
        confirm: Callable[[], bool] = lambda: True,
    ) -> Outcome:
        """Check all rows, then change the cluster. If a row is wrong, change nothing, unless `partial` is set.

        `confirm` is called between the two: whether to go on. Raises as `check` and `change` do.
        """
        if partial or not checkpoint.line:  # an import that continues has checked all rows before
            # A partial one checks them without the cluster, whose refusals are reported during the change.
            checked = await (self.check() if partial else self.check(cluster, lease))
            if (checked.wrong and not partial) or not (checkpoint.line or confirm()):
                return checked
        return await self.change(cluster, checkpoint, lease)

    def _rows(self, findings: Findings | None = None) -> Iterator[PersonRow | Problem]:
        """`findings`: where to note what is found in them."""
        found = people_in(self.table, self._reading, *([findings.see] if findings else []))
        return people_only(without_duplicates(found, self._key, are_users=is_our_export(self.table)), findings)

    def _position(self) -> int:
        """Roughly how many bytes of the file are done."""
        return self._file.position() if self._checked is None else int(self._checked.share_read * self._file.size_bytes)

    async def check(
        self, cluster: Cluster | None = None, lease: HeldLease | None = None, show: Show | None = None
    ) -> Outcome:
        """Check the whole file, without changing anything. If `cluster` is given, it checks each row too.

        `show` is called for each row that both accept, with what it would do.

        Raises:
            FileRefused: the file can't be read, or most of its rows are wrong.
            WatchwordError: the cluster is unavailable, or refuses the caller.
        """
        rows = wrong = 0
        checked = CheckedRows()
        self._findings = findings = Findings(self.table, self._reading)
        second = SecondUsers(self._monotonic, self._sleep)
        pace = Pace(cluster, self._monotonic, self._sleep) if cluster else None

        def accept(row: PersonRow, effect: Effect) -> None:
            if effect == "added":
                second.add(row)
            if show is not None:
                show(row, effect)

        for batch in _batches(checked.keep(self._rows(findings)), CHANGES_MAX):
            findings.add(batch.people)
            begun_s = self._monotonic()
            refused = await self._refused(cluster, batch, lease, accept) if cluster and batch.people else []
            problems = sorted((*batch.problems, *refused), key=attrgetter("line"))
            rows += len(batch.people) + len(batch.problems)
            wrong += len(problems)
            for problem in problems:
                self._report(problem)
            if wrong > PROBLEMS_MAX and wrong > rows // 2:
                raise FileRefused(
                    f"more than {PROBLEMS_MAX:,} rows are wrong, which is most of the file",
                    advice="check that its columns have the right headers",
                )
            self._progress("checking", self._file.position())
            await (pace.pause(begun_s) if pace else self._sleep(0))
        if not rows:
            findings.check_any()
        self._second_users = await second.doubts(cluster, rows) if cluster else []
        self._checked = checked if checked.is_complete else None
        return Outcome(rows, wrong, 0)

    async def _refused(self, cluster: Cluster, batch: _Batch, lease: HeldLease | None, show: Show) -> list[Problem]:
        changes = [each.change for each in batch.people]
        answers = await with_retries(lambda: cluster.preview_people(changes, lease=lease), self._sleep)
        refused = []
        for each, (error, effect) in zip(batch.people, answers, strict=True):
            # A full outbox is no error now: there may be room later, and otherwise the import waits for it.
            if error is not None and not _is_outbox_full(error):
                refused.append(_refusal(each, error))
            else:
                show(each, effect)
        return refused

    async def change(self, cluster: Cluster, checkpoint: Checkpoint, lease: HeldLease | None) -> Outcome:
        """Import all valid rows from the checkpoint on, and report those that the cluster refuses.

        The caller removes the checkpoint when the import is complete.

        Raises:
            WatchwordError: the cluster is unavailable, or refuses the caller. The checkpoint has the progress.
        """
        _begin(checkpoint)
        try:
            return await self._change(cluster, checkpoint, lease)
        finally:
            with suppress(OSError):  # it must not hide why the import ends
                checkpoint.store()

    async def _change(self, cluster: Cluster, checkpoint: Checkpoint, lease: HeldLease | None) -> Outcome:
        # A request with another epoch needs another request id. Repeating a change that was made changes nothing.
        run = f"{checkpoint.run}.{lease.epoch}" if lease is not None else checkpoint.run
        rows = wrong = 0
        store_at_s, pace = -math.inf, Pace(cluster, self._monotonic, self._sleep)
        found = self._rows() if self._checked is None else self._checked.read()
        for batch in _batches(found, CHANGED_MAX):
            rows += len(batch.people) + len(batch.problems)
            wrong += len(batch.problems)
            if batch.first < checkpoint.line or not batch.people:
                # Many rows may be skipped. Other tasks, such as the lease's renewal, must run in between.
                self._progress("importing", self._position())
                await self._sleep(0)
                continue
            begun_s = self._monotonic()
            refused = await self._put(cluster, batch.people, lease, f"{run}.{batch.first}")
            for problem in refused:
                self._report(problem)
            checkpoint.reach(batch.first + 1, len(refused))
            if begun_s >= store_at_s:
                checkpoint.store()
                store_at_s = begun_s + STORED_EVERY_S
            self._progress("importing", self._position())
            await (self._sleep(0) if self._reading.welcome else pace.pause(begun_s))
        wrong += checkpoint.refused
        return Outcome(rows, wrong, rows - wrong)

    async def _put(
        self, cluster: Cluster, people: Sequence[PersonRow], lease: HeldLease | None, request_id: str
    ) -> list[Problem]:
        """Change people. Returns those that the cluster refuses. Raises MailWaits if the outbox stays full."""
        refused = []
        for attempt, wait_s in enumerate((*RETRIES_S, None)):
            changes = [each.change for each in people]
            # The cluster remembers a refusal by its request id, so each further attempt needs another id.
            this = f"{request_id}.{attempt}" if attempt else request_id
            errors = await with_retries(partial(cluster.put_people, changes, lease=lease, request_id=this), self._sleep)
            found = [(each, error) for each, error in zip(people, errors, strict=True) if error is not None]
            refused += [_refusal(each, error) for each, error in found if not _is_outbox_full(error)]
            people = [each for each, error in found if _is_outbox_full(error)]
            if not people:
                return refused
            if wait_s is not None:
                await self._sleep(wait_s)
        raise MailWaits("the outbox for mail is full", advice="`watchword mail status` shows why its mail is not sent")


def _is_outbox_full(error: WatchwordError) -> bool:
    return error.reason == OUTBOX_FULL


def _refusal(row: PersonRow, error: WatchwordError) -> Problem:
    return Problem(row.line, f"the cluster refuses it: {error}")


def _begin(checkpoint: Checkpoint) -> None:
    try:
        checkpoint.store()
    except OSError as error:
        raise FileRefused(
            f"the progress can't be written to {checkpoint.path.name} beside the file ({error.strerror})",
            advice="copy the file to a directory where you may write",
        ) from error
