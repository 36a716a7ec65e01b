"""Scheduled backups: writes the whole state to the directory when the last one there is old enough, or on request.

The node that holds the lease `node:backups` writes, verifies and prunes. The names of the files tell when the last
backup was made, so no node has to remember it. If all nodes share one directory, one backup serves them all. If each
node has a directory of its own, each finds its own backups old, and the nodes take turns.

A node's own clock only decides when it asks for the lease. The time of that log entry, which a majority has checked,
decides whether a backup is due, and dates it.

Backups never make the event loop wait for the disk, and a failed backup never stops the node.

The schedule is always in one of five phases:

| phase | ends when | next phase |
|---|---|---|
| `_Idle` | a backup seems due, is wanted by the archive, or must be repeated | `_AwaitingLease` |
| `_AwaitingLease` | the log answers | `_AwaitingListing` if a backup is due or needed, otherwise `_Idle` |
| `_AwaitingListing` | a new listing has found only this cluster's own files | `_Writing` |
| | another node has written the backup that failed here | `_Idle` |
| `_Writing` | the worker has finished or failed | `_Idle`, or `_FreeingSpace` if the disk is full |
| `_FreeingSpace` | the worker has pruned | `_Idle` |

For example, the leader's clock says that the hourly backup is due. It gets the lease, and the log's time agrees. It
lists the directory again and writes, but the disk is full. So it prunes, and asks for the lease again after RETRY_S.
This time the backup is needed: it is written even without the lease, but only the lease's holder may prune.
"""

import math
import os
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, Protocol

from structlog.typing import FilteringBoundLogger

from cluster.node.backup.backup_directory import BackupDirectory, MergeResult, PruningResult
from cluster.node.backup.directory_contents import DirectoryContents
from cluster.node.backup.inventory import list_lineage
from cluster.node.backup.problems import (
    WorkProblems,
    as_defect,
    describe_backup_error,
    describe_hanging_folder,
    is_disk_full,
)
from cluster.node.backup.pruning import NodeFacts
from cluster.node.offload import SingleTaskWorker
from cluster.state.apply import Snapshot, State
from cluster.state.core.store import SINGLE
from cluster.state.members.backup_folders import folders_of, open_losses
from cluster.state.members.origins import origins_of
from cluster.state.members.records import BACKUP_REQUEST, BackupRequest, Span
from datastore.backups.names import parse_backup_name
from datastore.backups.retention import DatedBackup, KeepNumbers
from datastore.backups.verification_record import IncarnationChange
from datastore.errors import DatastoreError

# Names of problems in `watchword status`.
FAILING: Final = "backup_failing"
HANGING: Final = "backup_hanging"
DAMAGED: Final = "archive_damaged"
NOT_PRUNED: Final = "pruning_failing"
OVERDUE: Final = "backup_overdue"
LEASE: Final = "node:backups"
LEASE_MS: Final = 60_000
RENEW_S: Final = 15.0
ASK_AGAIN_S: Final = 5.0
ASK_AGAIN_S_MAX: Final = 600.0  # after the log has shown that this node's clock is ahead
RETRY_S: Final = 15.0
# Followers wait a little longer than the leader. If all nodes share one directory, the backup is done by then.
AFTER_THE_LEADER_S: Final = 30.0
OVERDUE_S: Final = 300.0


class StateSource(Protocol):
    """This node's state, and the cluster's leases."""

    @property
    def leads(self) -> bool: ...

    @property
    def state(self) -> State: ...

    @property
    def trusts_clock(self) -> bool: ...

    def freeze(self) -> Snapshot:
        """Return a snapshot of the state as it is now."""

    def hold_lease(self, name: str, ttl_ms: int, answered: Callable[[int | None], None]) -> None:
        """Take or renew the lease. `answered` is called once, with the log's time if this node holds it."""


@dataclass(frozen=True, slots=True)
class ScheduledBackupResult:
    """A backup that was written, and what was pruned and merged after it."""

    backup: DatedBackup
    pruned: PruningResult
    merged: MergeResult
    not_pruned: DatastoreError | None = None


@dataclass(frozen=True, slots=True)
class _ClusterFacts:
    """What pruning must know from the state, read in the event loop. The fields are those of `NodeFacts`."""

    lineage: Collection[str]
    loss_ms: int | None
    recorded: Sequence[Span]


@dataclass(frozen=True, slots=True)
class _Idle:
    """No backup is under way. After a failure, none begins before `not_before`."""

    not_before: float = -math.inf


@dataclass(frozen=True, slots=True)
class _AwaitingLease:
    """The lease was requested. `seen` is the latest listing, by which the answer is judged."""

    seen: DirectoryContents


@dataclass(frozen=True, slots=True)
class _AwaitingListing:
    """A backup waits for a listing that began at `due_at` or later. `leased_ms` is 0 if the lease was refused."""

    due_at: float
    leased_ms: int


@dataclass(frozen=True, slots=True)
class _Writing:
    """The worker writes a backup, prunes and merges. `seen` is the listing from before that."""

    seen: DirectoryContents
    facts: _ClusterFacts


@dataclass(frozen=True, slots=True)
class _FreeingSpace:
    """The worker prunes, because a backup has failed on a full disk. The backup is repeated at `retry_at`."""

    retry_at: float


_Phase = _Idle | _AwaitingLease | _AwaitingListing | _Writing | _FreeingSpace


class _BackupLease:
    """This node's requests for the lease, one at a time, and the right to prune that follows from the last answer.

    It is no part of a phase, because a renewal may be answered after the work has ended.
    """

    def __init__(
        self, source: StateSource, monotonic: Callable[[], float], is_own_since: Callable[[float], bool]
    ) -> None:
        self._source = source
        self._monotonic = monotonic
        self._is_own_since = is_own_since
        self.asked_at = -math.inf
        self.is_answer_pending = False
        self._prunes_until = -math.inf

    def allows_pruning(self) -> bool:
        """Whether files may be deleted now. The worker thread calls this."""
        return self._monotonic() < self._prunes_until

    def request(self, now: float, on_lease: Callable[[int], None]) -> None:
        """Ask for the lease. `on_lease` gets the log's time, or 0 if this node doesn't get the lease."""

        def on_answer(leased_ms: int | None) -> None:
            self._record_answer(may_prune=bool(leased_ms) and self._source.trusts_clock)
            on_lease(leased_ms or 0)

        self._ask(now, on_answer)

    def renew_if_due(self, now: float) -> None:
        """Keep the lease while the worker is busy. A foreign file that was found meanwhile ends the right to prune."""

        def on_answer(leased_ms: int | None) -> None:
            may_prune = bool(leased_ms) and self._source.trusts_clock and self._is_own_since(-math.inf)
            self._record_answer(may_prune=may_prune)

        if not self.is_answer_pending and now - self.asked_at >= RENEW_S:
            self._ask(now, on_answer)

    def _ask(self, now: float, on_answer: Callable[[int | None], None]) -> None:
        self.asked_at = now
        self.is_answer_pending = True
        self._source.hold_lease(LEASE, LEASE_MS, on_answer)

    def _record_answer(self, *, may_prune: bool) -> None:
        self.is_answer_pending = False
        # The lease began after the request, so counting from the request never overestimates it.
        self._prunes_until = self.asked_at + LEASE_MS / 1000 if may_prune else -math.inf


class BackupSchedule:
    """Schedules backups. Call `tick` a few times a second with the directory's contents, from the event loop only.

    `work` is for the schedule alone. `is_own_since` is that of the archiver. `done` is called after each attempt, with
    the backup or None.
    """

    def __init__(
        self,
        directory: BackupDirectory,
        source: StateSource,
        work: SingleTaskWorker,
        problems: WorkProblems,
        *,
        every_s: float,
        keep: KeepNumbers,
        monotonic: Callable[[], float],
        wall_ms: Callable[[], int],
        is_own_since: Callable[[float], bool],
        done: Callable[[DatedBackup | None], None],
        log: FilteringBoundLogger,
    ) -> None:
        self._directory = directory
        self._source = source
        self._work = work
        self._problems = problems
        self._every_s = every_s
        self._keep = keep
        self._monotonic = monotonic
        self._wall_ms = wall_ms
        self._is_own_since = is_own_since
        self._done = done
        self._log = log
        self._lease = _BackupLease(source, monotonic, is_own_since)
        self._started_at = monotonic()
        self.written_count = 0
        self._phase: _Phase = _Idle()
        # These two outlast the phases of an attempt:
        self._seen_at_failure: DirectoryContents | None = None  # set from a failure until any node writes a backup
        self._not_due_before = -math.inf  # according to the log's time, whatever this node's clock says

    def age_s(self, seen: DirectoryContents) -> float | None:
        """The age of the newest verified backup; None if there is none."""
        newest = seen.newest
        return None if newest is None else max(0, self._wall_ms() - newest.created_ms) / 1000

    def tick(self, seen: DirectoryContents | None, *, wanted: bool) -> None:
        """Start a backup if one is due. `wanted`: the archive needs one now, regardless of schedule and lease."""
        now = self._monotonic()
        if isinstance(self._phase, _Writing | _FreeingSpace):
            if self._work.hangs:
                self._problems.set(HANGING, describe_hanging_folder(self._directory.path))
            self._lease.renew_if_due(now)
            return
        if seen is None:
            return
        self._check_overdue(seen)
        self._drop_retry_if_superseded(seen)
        match self._phase:
            case _Idle(not_before) if now >= not_before:
                self._request_lease_if_due(seen, now, is_needed=wanted or self._seen_at_failure is not None)
            case _AwaitingLease():
                self._phase = _AwaitingLease(seen)
            case _AwaitingListing(due_at, leased_ms) if self._is_own_since(due_at):
                self._begin_writing(seen, leased_ms)

    def _check_overdue(self, seen: DirectoryContents) -> None:
        age_s = self.age_s(seen)
        if age_s is not None and age_s >= 2 * self._every_s + OVERDUE_S:
            hours = age_s / 3600
            text = (
                f"the newest verified backup is {hours:.1f} hours old: "
                "`watchword status` shows why no newer one was written"
            )
            self._problems.set(OVERDUE, text)
        else:
            self._problems.clear(OVERDUE)

    def _drop_retry_if_superseded(self, seen: DirectoryContents) -> None:
        """Stop repeating a failed backup if another node has written one since."""
        if self._seen_at_failure is None or seen.scheduled == self._seen_at_failure.scheduled:
            return
        self._seen_at_failure = None
        self._problems.clear(FAILING)
        if isinstance(self._phase, _AwaitingListing):
            self._phase = _Idle()

    # Deciding whether a backup is due

    def _request_lease_if_due(self, seen: DirectoryContents, now: float, *, is_needed: bool) -> None:
        """Ask for the lease if a backup seems due. One that `is_needed` is written whatever the answer is."""
        if not (is_needed or self._seems_due(seen, now)) or self._lease.is_answer_pending:
            return
        self._phase = _AwaitingLease(seen)  # first, because the answer may come at once
        self._lease.request(now, self._on_lease_for_needed_backup if is_needed else self._on_lease_for_due_backup)

    def _seems_due(self, seen: DirectoryContents, now: float) -> bool:
        """Whether this node's own idea of the time justifies another log entry to find out."""
        if now < self._not_due_before or self._due_in_s(seen, self._estimate_time_ms()) > 0:
            return False
        return now - self._lease.asked_at >= ASK_AGAIN_S

    def _estimate_time_ms(self) -> int:
        """The time, as far as this node can tell without a new entry."""
        logged_ms = self._source.state.position.stamp_ms
        return max(logged_ms, self._wall_ms()) if self._source.trusts_clock else logged_ms

    def _due_in_s(self, seen: DirectoryContents, at_ms: int) -> float:
        """The seconds from `at_ms` until this node should write a backup; 0 or less if it is due."""
        grace_s = 0.0 if self._source.leads else AFTER_THE_LEADER_S
        if seen.scheduled is None:
            return self._started_at + grace_s - self._monotonic()
        due_ms = seen.scheduled.created_ms + 1000 * self._every_s
        if request := self._find_open_request(seen):
            due_ms = min(due_ms, request.at_ms)
        due_ms = min([due_ms, *self._list_unreplaced_damage_ms(seen)])
        return (due_ms - at_ms) / 1000 + grace_s

    def _list_unreplaced_damage_ms(self, seen: DirectoryContents) -> Iterator[int]:
        """The dates of the damaged backups that no intact one follows, so that a restore would try them first."""
        state = self._source.state
        newest_index = seen.newest.index if seen.newest else 0
        for path in self._directory.damaged:
            name = parse_backup_name(os.path.basename(path))
            if name is None or name.incarnation_counter != state.identity.incarnation_counter:
                continue
            if newest_index <= name.index <= state.position.index:
                yield name.created_ms

    def _find_open_request(self, seen: DirectoryContents) -> BackupRequest | None:
        """The cluster's request for a backup, if the newest backup is from before it."""
        request = self._source.state.read(BACKUP_REQUEST, SINGLE)
        if request is None or seen.newest is None:
            return None
        return request if seen.newest.index < request.index else None

    def _on_lease_for_needed_backup(self, leased_ms: int) -> None:
        self._phase = _AwaitingListing(self._monotonic(), leased_ms)

    def _on_lease_for_due_backup(self, leased_ms: int) -> None:
        """Go on only if this node has the lease, and the log's time confirms that a backup is due."""
        assert isinstance(self._phase, _AwaitingLease), "only the answer ends that phase"
        if not leased_ms:
            self._phase = _Idle()
            return
        due_in_s = self._due_in_s(self._phase.seen, leased_ms)
        self._not_due_before = self._lease.asked_at + min(due_in_s, ASK_AGAIN_S_MAX)
        self._phase = _AwaitingListing(self._monotonic(), leased_ms) if due_in_s <= 0 else _Idle()

    # Writing and pruning

    def _begin_writing(self, seen: DirectoryContents, leased_ms: int) -> None:
        snapshot = self._source.freeze()
        self._log.info("backup_begun", index=snapshot.position.index)
        origins = origins_of(self._source.state)
        takeovers = [
            IncarnationChange(origin.from_counter, counter, origin.at_ms) for counter, origin in origins.items()
        ]
        is_requested = self._find_open_request(seen) is not None
        facts = self._read_cluster_facts()
        self._phase = _Writing(seen, facts)
        write = partial(self._write_and_prune, snapshot, leased_ms, takeovers, facts, is_requested=is_requested)
        self._work.begin(write, self._on_written, self._on_write_failure)

    def _read_cluster_facts(self) -> _ClusterFacts:
        state = self._source.state
        own_id = self._directory.member_id
        losses = [loss for member_id, loss in open_losses(state).items() if loss.is_shared or member_id == own_id]
        loss_ms = max((loss.lost_ms for loss in losses), default=None)
        recorded = folders_of(state).get(own_id)
        return _ClusterFacts(list_lineage(state), loss_ms, recorded.spans if recorded else ())

    def _write_and_prune(
        self,
        snapshot: Snapshot,
        leased_ms: int,
        takeovers: Sequence[IncarnationChange],
        facts: _ClusterFacts,
        *,
        is_requested: bool,
    ) -> ScheduledBackupResult:
        """Write the backup, then prune and merge, in the worker thread. The backup counts even if the rest fails."""
        backup = self._directory.write_backup(
            snapshot, leased_ms, takeovers, is_requested=is_requested, keep=self._keep
        )
        pruned = PruningResult(0, 0)
        try:
            pruned = self._prune(backup, facts)
            merged = self._directory.merge()
        except DatastoreError as error:
            return ScheduledBackupResult(backup, pruned, MergeResult(0), error)
        return ScheduledBackupResult(backup, pruned, merged, pruned.held_up)

    def _prune(self, newest: DatedBackup, facts: _ClusterFacts) -> PruningResult:
        """Apply the retention, in the worker thread."""
        node_facts = NodeFacts(newest, facts.lineage, facts.loss_ms, facts.recorded)
        return self._directory.prune(self._keep, node_facts, self._lease.allows_pruning)

    def _on_written(self, finished: ScheduledBackupResult) -> None:
        self._phase = _Idle()
        self._seen_at_failure = None
        self._problems.clear(FAILING)
        self.written_count += 1
        self._log.info(
            "backup_written",
            index=finished.backup.index,
            file=finished.backup.path,
            backups_removed=finished.pruned.backups,
            archives_removed=finished.pruned.archives,
            archives_merged=finished.merged.files,
        )
        if finished.merged.damage is not None:
            text = (
                f"{describe_backup_error(finished.merged.damage)}, since the backup just written replaces its entries"
            )
            self._problems.set(DAMAGED, text)
        else:
            self._problems.clear(DAMAGED)
        self._report_pruning(finished.not_pruned)
        self._done(finished.backup)

    def _on_write_failure(self, error: Exception) -> None:
        """Report the failure and plan the next attempt. On a full disk, prune first, to make room for it."""
        writing = self._phase
        assert isinstance(writing, _Writing), "only the worker's result ends that phase"
        self._problems.clear(HANGING)
        self._problems.set(
            FAILING, f"the scheduled backup can't be written: {describe_backup_error(error)}", as_defect(error)
        )
        retry_at = self._monotonic() + RETRY_S
        self._phase = _Idle(retry_at)
        self._seen_at_failure = writing.seen
        self._done(None)
        if writing.seen.newest is not None and is_disk_full(error):
            self._phase = _FreeingSpace(retry_at)
            prune = partial(self._prune, writing.seen.newest, writing.facts)
            self._work.begin(prune, self._on_space_freed, self._end_freeing_space)

    def _on_space_freed(self, pruned: PruningResult) -> None:
        if pruned.backups or pruned.archives:
            self._log.info("backups_pruned", backups_removed=pruned.backups, archives_removed=pruned.archives)
        self._end_freeing_space(pruned.held_up)

    def _end_freeing_space(self, error: Exception | None) -> None:
        assert isinstance(self._phase, _FreeingSpace), "only the worker's result ends that phase"
        self._phase = _Idle(self._phase.retry_at)
        self._report_pruning(error)

    def _report_pruning(self, error: Exception | None) -> None:
        self._problems.clear(HANGING)
        if error is not None:
            self._problems.set(
                NOT_PRUNED, f"old backups can't be removed: {describe_backup_error(error)}", as_defect(error)
            )
        else:
            self._problems.clear(NOT_PRUNED)
