"""Runs a node's continuous archive and scheduled backups, as configured."""

import asyncio
import math
import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from structlog.typing import FilteringBoundLogger

from cluster.node.backup.archiver import Archiver
from cluster.node.backup.backup_directory import BackupDirectory
from cluster.node.backup.directory_contents import seconds_behind
from cluster.node.backup.log_positions import LogPoint, points_of
from cluster.node.backup.period_watch import PeriodWatch, RestorableTimes
from cluster.node.backup.problems import WorkProblems
from cluster.node.backup.recipients import describe_ignored, permitted_recipients
from cluster.node.backup.schedule import BackupSchedule
from cluster.node.backup.sharing import FolderKind, SharingWatch
from cluster.node.configuration.options import BackupOptions
from cluster.node.consensus.proposer import Unavailable
from cluster.node.histories.folder_search import FolderSearch
from cluster.node.histories.pause_watch import FolderFinding, FormerNodes
from cluster.node.offload import SingleTaskWorker, WorkerThread
from cluster.raft.entries import stamp_of
from cluster.services.problems.comparisons import SECOND_COPY
from cluster.state.apply import Snapshot, State
from cluster.state.clients.commands import HoldNodeLease
from cluster.state.core.commands import Command
from cluster.state.core.results import Code, Result
from datastore.backups.files import BackupFiles
from datastore.backups.retention import KeepNumbers
from datastore.recipients import parse_recipient
from datastore.segment import JournalEntry
from datastore.wrapping import KeyRing

if TYPE_CHECKING:
    from cluster.node.consensus.consensus import Consensus

TICK_S: Final = 0.25
BEHIND: Final = "archive_behind"  # a problem in `watchword status`
IGNORED: Final = "recipients_ignored"  # likewise
BEHIND_S: Final = 30.0
STAMP_SEARCH_ENTRIES: Final = 64  # a new leader's first entry has no timestamp, but one of the next entries has


@dataclass(frozen=True, slots=True)
class BackupStatus:
    """The state of archive and backups, as far as this node knows. None: not known, or there is none.

    `recovery_point_s`: if all nodes were lost now, the changes of so many seconds would be lost.
    """

    archived_index: int | None
    archive_lag_s: float | None
    backup_index: int | None
    backup_age_s: float | None
    recovery_point_s: float | None
    backups_written: int
    archive_failing: bool
    backup_failing: bool
    folder: FolderKind = FolderKind.UNKNOWN
    is_idle: bool = False
    is_stopped: bool = False  # the folder has another history, and so have its off-site copies
    restorable: RestorableTimes | None = None
    was_shared: bool = False
    damaged_backups: Sequence[str] = ()


class NodeLog:
    """A node's log and state, for the archiver (`AppliedLog`) and the schedule (`StateSource`).

    Belongs to the loop; no method waits. Worker threads seal their files for `recipients`, so these are updated
    whenever data is handed out.
    """

    def __init__(self, consensus: Consensus, configured: Sequence[str] = ()) -> None:
        self._consensus = consensus
        self._configured = {word: parse_recipient("backups.recipients", word) for word in configured}
        self.update_recipients()

    def update_recipients(self) -> None:
        permitted = permitted_recipients(self.state, list(self._configured))
        self.recipients = tuple(self._configured[word] for word in permitted)

    @property
    def leads(self) -> bool:
        return self._consensus.engine.leads

    @property
    def state(self) -> State:
        return self._consensus.state

    @property
    def trusts_clock(self) -> bool:
        return self._consensus.clock.is_trusted()

    @property
    def base_index(self) -> int:
        return self._consensus.journal.base_index

    @property
    def applied_index(self) -> int:
        return self._consensus.state.position.index

    @property
    def running_digest(self) -> bytes:
        return self._consensus.state.running_digest

    def list_entries_after(self, index: int) -> Sequence[JournalEntry]:
        self.update_recipients()
        return self._consensus.journal.entries_between(index, self.applied_index)

    def stamp_after(self, index: int) -> int | None:
        """The stamp of the first applied entry after `index` that has one and is held."""
        journal = self._consensus.journal
        first = max(index, journal.base_index)
        for entry in journal.entries_between(first, min(first + STAMP_SEARCH_ENTRIES, self.applied_index)):
            if (stamp_ms := stamp_of(entry.data)) is not None:
                return stamp_ms
        return None

    def first_known_point_from(self, index: int) -> LogPoint:
        position = self.state.position
        journal = self._consensus.journal
        index = max(index, journal.base_index + 1)
        if index >= position.index:
            return LogPoint(position.index, position.term, position.stamp_ms, position.running_digest)
        # The entry before it has the stamp of a leader's first entry.
        point = points_of(journal.entries_between(max(index - 2, journal.base_index), index))[-1]
        return replace(point, digest=self._consensus.replica.digest_at(index))

    def propose(self, command: Command, applied: Callable[[], None]) -> None:
        def on_outcome(outcome: Result | Unavailable) -> None:
            if isinstance(outcome, Result) and outcome.code is Code.OK:
                applied()

        self._consensus.own_proposals.submit(command, f"archive-{command.KIND}", on_outcome)

    def freeze(self) -> Snapshot:
        self.update_recipients()
        return self._consensus.state.snapshot()

    def hold_lease(self, name: str, ttl_ms: int, answered: Callable[[int | None], None]) -> None:
        def on_outcome(outcome: Result | Unavailable) -> None:
            is_held = isinstance(outcome, Result) and outcome.code is Code.OK
            answered(self.state.position.stamp_ms if is_held else None)

        if not self._consensus.own_proposals.submit(HoldNodeLease(name, ttl_ms), f"hold-{name}", on_outcome):
            answered(None)


class AutomaticBackups:
    """Runs the archiver and the backup schedule. Use it from the event loop only.

    Its threads are separate from the one for data files, because a mount may hang forever. Archive files and full
    backups each get their own thread, because a full backup takes longer than the archive is allowed to lag.
    """

    def __init__(self, consensus: Consensus, options: BackupOptions, path: str, log: FilteringBoundLogger) -> None:
        self.options = options
        self.path = path
        self._consensus = consensus
        self._node_log = NodeLog(consensus, options.recipients)
        self._wall_ms = consensus.clock.wall_ms
        self._monotonic = consensus.clock.monotonic

        def keys() -> KeyRing:
            return replace(consensus.keys, recipients=self._node_log.recipients)

        def pause() -> None:
            consensus.pace.pause()
            self._backup_work.note_progress()

        self._workers = [WorkerThread(name) for name in ("archive", "backups", "sharing", "inventory")]
        self._archive_work = SingleTaskWorker(self._workers[0], self._monotonic)
        self._backup_work = SingleTaskWorker(self._workers[1], self._monotonic)
        self._sharing = SharingWatch(consensus, path, self._workers[2])
        directory = BackupDirectory(
            BackupFiles(),
            path,
            consensus.opened.identity,
            consensus.opened.member_id,
            keys=keys,
            random=os.urandom,
            wall_ms=self._wall_ms,
            pause=pause,
        )
        problems = consensus.observation.problems
        self._archive_problems = WorkProblems(problems, log, self._monotonic)
        self._backup_problems = WorkProblems(problems, log, self._monotonic)
        self._archiver = Archiver(
            directory,
            self._node_log,
            self._archive_work,
            self._archive_problems,
            search=FolderSearch(BackupFiles(), path, consensus.opened.identity, keys),
            interval_s=options.archive_interval_s,
            monotonic=self._monotonic,
            log=log,
            pause=consensus.pace.pause,
        )
        self._schedule = BackupSchedule(
            directory,
            self._node_log,
            self._backup_work,
            self._backup_problems,
            every_s=options.schedule_s,
            keep=self.keep_numbers,
            monotonic=self._monotonic,
            wall_ms=self._wall_ms,
            is_own_since=self._archiver.is_own_since,
            done=self._archiver.on_backup_ended,
            log=log,
        )
        self._period = self._make_period_watch(directory, keys, log)

    @property
    def keep_numbers(self) -> KeepNumbers:
        options = self.options
        return KeepNumbers(options.keep_hourly, options.keep_daily, options.keep_weekly, options.keep_monthly)

    def _make_period_watch(
        self, directory: BackupDirectory, keys: Callable[[], KeyRing], log: FilteringBoundLogger
    ) -> PeriodWatch:
        work = SingleTaskWorker(self._workers[3], self._monotonic)
        opened = self._consensus.opened

        def pause() -> None:
            self._consensus.pace.pause()
            work.note_progress()

        return PeriodWatch(
            directory,
            directory.make_inventory(pause),
            self._node_log,
            work,
            member_id=opened.member_id,
            keep=self.keep_numbers,
            keys=keys,
            monotonic=self._monotonic,
            wall_ms=self._wall_ms,
            log=log,
        )

    @property
    def needed_index(self) -> int | None:
        """The index after which the archive still needs the journal's entries, as far as memory allows."""
        return self._archiver.needed_index

    def judge_folder_since(self, at: float) -> FolderFinding:
        return self._archiver.judge_folder_since(at)

    def judge_former_nodes_since(self, at: float) -> FormerNodes:
        return self._archiver.judge_former_nodes_since(at)

    async def watch(self) -> None:
        await asyncio.gather(self._keep_ticking(), self._sharing.watch())

    async def _keep_ticking(self) -> None:
        self._archiver.tick()  # after a start, sign-ins wait for the first listing
        while not self._consensus.failed:
            await asyncio.sleep(TICK_S)
            self._tick()

    def _tick(self) -> None:
        self._node_log.update_recipients()  # a merge reads the files of other nodes
        self._consensus.observation.problems.set(
            IGNORED, describe_ignored(self._node_log.state, self.options.recipients)
        )
        self._archiver.tick()
        # The retention may have been lowered since the last backup. An attempt applies it, even if it fails.
        may_free_space = self._archiver.lacks_space and not self._schedule.written_count
        self._schedule.tick(self._archiver.seen, wanted=self._archiver.wants_backup or may_free_space)
        seen = self._archiver.seen
        if seen is not None and not self._archiver.is_stopped and self._node_log.trusts_clock:
            self._period.tick(self._sharing.folder, seen.newest)
        self._report_lag()

    def _report_lag(self) -> None:
        """Report an archive that is behind, unless another of its problems explains that."""
        lag_s = self._archiver.lag_s(self._wall_ms())
        other_problems = set(self._archive_problems.names) - {BEHIND, SECOND_COPY}
        if lag_s is not None and lag_s >= BEHIND_S and not other_problems:
            text = f"committed entries have waited {lag_s:.0f} s to be archived: check whether the disk is too slow"
            self._archive_problems.set(BEHIND, text)
        else:
            self._archive_problems.clear(BEHIND)

    def status(self) -> BackupStatus:
        seen = self._archiver.seen
        node_log = self._node_log
        now_ms = self._wall_ms()
        is_stopped = self._archiver.is_stopped
        # A file beyond the log is normal for a moment on a follower, but a leader has all entries.
        is_own = not is_stopped and (not node_log.leads or self._archiver.is_own_since(-math.inf))
        point_s = None
        point_ms = None
        if is_own and seen is not None and seen.covered is not None:
            covered = self._archiver.extend_over_idle_entries(seen.covered)
            point_s = seconds_behind(covered, node_log.applied_index, now_ms, node_log.stamp_after)
            point_ms = now_ms - round(1000 * point_s) - 1
        archived = self._archiver.extend_over_idle_entries(seen.tip) if seen else 0
        return BackupStatus(
            archived_index=seen.tip if seen else None,
            archive_lag_s=self._archiver.lag_s(now_ms),
            backup_index=seen.newest.index if seen and seen.newest else None,
            backup_age_s=self._schedule.age_s(seen) if seen else None,
            recovery_point_s=point_s,
            backups_written=self._schedule.written_count,
            archive_failing=is_stopped or bool({*self._archive_problems.names} - {SECOND_COPY}),
            backup_failing=bool(self._backup_problems.names),
            folder=self._sharing.folder,
            was_shared=self._sharing.was_shared,
            is_idle=is_own and seen is not None and archived >= node_log.applied_index,
            is_stopped=is_stopped,
            damaged_backups=() if is_stopped else self._period.damaged_backups,
            restorable=None if is_stopped else self._period.describe_restorable_times(point_ms, archived),
        )

    async def archive_before_stop(self, within_s: float) -> None:
        """Archive the remaining entries before the node stops, if it leads. This takes at most `within_s`."""
        deadline = self._monotonic() + within_s
        self._archiver.hurry()
        while self._node_log.leads and self._monotonic() < deadline and not self._consensus.failed:
            seen = self._archiver.seen
            if self._archiver.is_stopped or (seen is not None and seen.tip >= self._node_log.applied_index):
                return
            self._archiver.tick()
            await asyncio.sleep(0.01)

    def close(self) -> None:
        """Close the worker threads without waiting for them, because a mount may hang forever."""
        for worker in self._workers:
            worker.close(wait=False)
        self._archive_problems.close()
        self._backup_problems.close()
        self._consensus.observation.problems.clear(IGNORED)
