"""Scheduled backups: writes the whole state to the directory when the last one there is old enough, or on request.

The node that holds the lease `node:backups` writes, verifies and prunes. The names of the files tell when the last
backup was made, so no node has to remember it. If all nodes share one directory, one backup serves them all. If each
node has a directory of its own, each finds its own backups old, and the nodes take turns.

A node's own clock only decides when it asks for the lease. The time of that log entry, which a majority has checked,
decides whether a backup is due, and dates it.

Backups never make the event loop wait for the disk, and a failed backup never stops the node.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Protocol

from structlog.typing import FilteringBoundLogger

from cluster.node.backup.folder import BackupDirectory, Merged, Pruned
from cluster.node.backup.folder_contents import DirectoryContents
from cluster.node.backup.inventory import list_lineage
from cluster.node.backup.problems import WorkProblems, defect, describe, is_disk_full, not_responding
from cluster.node.backup.pruning import NodeFacts
from cluster.node.offload import SingleTaskWorker
from cluster.state.apply import Snapshot, State
from cluster.state.core.store import SINGLE
from cluster.state.members.backup_folders import folders_of, open_losses
from cluster.state.members.origins import origins_of
from cluster.state.members.records import BACKUP_REQUEST, BackupRequest
from datastore.backups.retention import DatedBackup, KeepNumbers
from datastore.backups.verification_record import Takeover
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
        """The state as it is now."""

    def hold_lease(self, name: str, ttl_ms: int, answered: Callable[[int | None], None]) -> None:
        """Takes or renews the lease. `answered` is called once, with the log's time if this node holds it."""


@dataclass(frozen=True, slots=True)
class Finished:
    """A backup that was written, and what was pruned and merged after it."""

    backup: DatedBackup
    pruned: Pruned
    merged: Merged
    not_pruned: DatastoreError | None = None


class BackupSchedule:
    """Schedules backups. Call `tick` a few times a second with the directory's contents, from the event loop only.

    `is_own_since` is that of the archiver. `done` is called after each attempt, with the backup or None.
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
        self._done = done
        self._log = log
        self._asked_at = self._not_before = self._not_due_before = self._prunes_until = -math.inf
        self._leased_ms = 0
        self._asking = False
        self._is_own_since = is_own_since
        self._due_at: float | None = None  # set while a backup waits for a new listing
        self._seen: DirectoryContents | None = None
        self._seen_at_failure: DirectoryContents | None = None  # None unless the last attempt has failed
        self._begun_at = monotonic()
        self.written_count = 0

    def age_s(self, seen: DirectoryContents) -> float | None:
        """The age of the newest verified backup; None if there is none."""
        newest = seen.newest
        return None if newest is None else max(0, self._wall_ms() - newest.created_ms) / 1000

    def tick(self, seen: DirectoryContents | None, *, wanted: bool) -> None:
        """Start a backup if one is due. `wanted`: the archive needs one now, regardless of schedule and lease."""
        now = self._monotonic()
        if self._work.busy:
            if self._work.hangs:
                path = self._directory.path
                self._problems.set(HANGING, not_responding(path))
            self._hold_lease(now)
            return
        if seen is None:
            return
        self._seen = seen
        self._check_overdue(seen)
        if self._seen_at_failure is not None and seen.scheduled != self._seen_at_failure.scheduled:
            self._seen_at_failure = self._due_at = None  # another node has written a backup
            self._problems.clear(FAILING)
        if now < self._not_before:
            return
        if self._due_at is not None:
            if self._is_own_since(self._due_at):
                self._begin()
        elif wanted or self._seen_at_failure is not None:
            self._hold_lease(now, is_needed=True)
        elif now >= self._not_due_before and self._due_in_s(seen, self._estimated_ms()) <= 0:
            self._hold_lease(now)

    def _estimated_ms(self) -> int:
        """The time, as far as this node can tell without a new entry."""
        logged_ms = self._source.state.position.stamp_ms
        return max(logged_ms, self._wall_ms()) if self._source.trusts_clock else logged_ms

    def _due_in_s(self, seen: DirectoryContents, at_ms: int) -> float:
        grace_s = 0.0 if self._source.leads else AFTER_THE_LEADER_S
        if seen.scheduled is None:
            return self._begun_at + grace_s - self._monotonic()
        due_ms = seen.scheduled.created_ms + 1000 * self._every_s
        if request := self._open_request():
            due_ms = min(due_ms, request.at_ms)
        return (due_ms - at_ms) / 1000 + grace_s

    def _open_request(self) -> BackupRequest | None:
        request = self._source.state.read(BACKUP_REQUEST, SINGLE)
        newest = self._seen and self._seen.newest
        return request if request and newest and newest.index < request.index else None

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

    def _hold_lease(self, now: float, *, is_needed: bool = False) -> None:
        """Take the lease for a backup, or renew it. One that `is_needed` is written even if that fails."""
        if self._asking or (not is_needed and now - self._asked_at < (RENEW_S if self._work.busy else ASK_AGAIN_S)):
            return
        self._asked_at, self._asking, is_renewal = now, True, self._work.busy

        def answered(leased_ms: int | None) -> None:
            self._asking, self._leased_ms = False, leased_ms or 0
            may_prune = leased_ms and self._source.trusts_clock and (not is_renewal or self._is_own_since(-math.inf))
            self._prunes_until = now + LEASE_MS / 1000 if may_prune else -math.inf
            if is_needed:
                self._due_at = self._monotonic()
            elif leased_ms and self._seen and not is_renewal:
                if (due_in_s := self._due_in_s(self._seen, leased_ms)) <= 0:
                    self._due_at = self._monotonic()
                self._not_due_before = now + min(due_in_s, ASK_AGAIN_S_MAX)

        self._source.hold_lease(LEASE, LEASE_MS, answered)

    def _begin(self) -> None:
        snapshot = self._source.freeze()
        self._due_at = None
        self._log.info("backup_begun", index=snapshot.position.index)
        state = self._source.state
        directory = self._directory
        leased_ms = self._leased_ms
        takeovers = [Takeover(each.from_counter, counter, each.at_ms) for counter, each in origins_of(state).items()]
        is_requested = self._open_request() is not None
        recorded = folders_of(state).get(directory.member_id)
        losses = (each for key, each in open_losses(state).items() if each.is_shared or key == directory.member_id)
        loss_ms = max((each.lost_ms for each in losses), default=None)
        lineage = list_lineage(state)
        newest = self._seen.newest if self._seen else None

        def prune(backup: DatedBackup) -> Pruned:
            facts = NodeFacts(backup, lineage, loss_ms, recorded.spans if recorded else ())
            return directory.prune(self._keep, facts, lambda: self._monotonic() < self._prunes_until)

        def write() -> Finished:
            """Runs in the worker thread."""
            backup = directory.write_backup(snapshot, leased_ms, takeovers, is_requested=is_requested)
            pruned = Pruned(0, 0)
            try:
                pruned = prune(backup)
                return Finished(backup, pruned, directory.merge(), pruned.held_up)
            except DatastoreError as error:
                return Finished(backup, pruned, Merged(0), error)

        def failed(error: Exception) -> None:
            self._failed(error)
            if newest is not None and is_disk_full(error):
                self._work.begin(lambda: prune(newest), self._pruned_when_full, self._report_pruning)

        self._work.begin(write, self._finished, failed)

    def _pruned_when_full(self, pruned: Pruned) -> None:
        if pruned.backups or pruned.archives:
            self._log.info("backups_pruned", backups_removed=pruned.backups, archives_removed=pruned.archives)
        self._report_pruning(pruned.held_up)

    def _report_pruning(self, error: Exception | None) -> None:
        self._problems.clear(HANGING)
        if error is not None:
            self._problems.set(NOT_PRUNED, f"old backups can't be removed: {describe(error)}", defect(error))
        else:
            self._problems.clear(NOT_PRUNED)

    def _finished(self, finished: Finished) -> None:
        self._problems.clear(FAILING)
        self._seen_at_failure = None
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
            text = f"{describe(finished.merged.damage)}, since the backup just written replaces its entries"
            self._problems.set(DAMAGED, text)
        else:
            self._problems.clear(DAMAGED)
        self._report_pruning(finished.not_pruned)
        self._done(finished.backup)

    def _failed(self, error: Exception) -> None:
        self._problems.clear(HANGING)
        self._problems.set(FAILING, f"the scheduled backup can't be written: {describe(error)}", defect(error))
        self._not_before = self._monotonic() + RETRY_S
        self._seen_at_failure = self._seen
        self._done(None)
