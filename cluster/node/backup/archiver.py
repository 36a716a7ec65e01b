"""The continuous archive: writes committed entries to a directory every few seconds, in log order.

The leader writes. Every other node also lists the directory, and takes over if nothing new arrives for a while: the
leader's mount may be gone, or each node may have its own directory. Nodes write only entries that they have applied, so
the files of two nodes agree and a change of leader needs no handover. Nothing is written before `own_history_check` has
found that the files are this cluster's own, and `other_use_check` that the site didn't go on in another incarnation.

Archiving never delays a sign-in and never stops the node. Entries that cannot be archived stay in the journal's memory,
up to a limit (`consensus.compaction`).
"""

import math
from collections.abc import Callable, Sequence
from typing import Final, Protocol

from structlog.typing import FilteringBoundLogger

from cluster.node.backup.backup_directory import BackupDirectory
from cluster.node.backup.directory_contents import DirectoryContents, find_archive_start, seconds_behind
from cluster.node.backup.idle_entries import IdleEntries
from cluster.node.backup.log_positions import LogPoint
from cluster.node.backup.own_history_check import OwnHistoryCheck, OwnLog
from cluster.node.backup.problems import (
    WorkProblems,
    as_defect,
    describe_backup_error,
    describe_hanging_folder,
    is_disk_full,
)
from cluster.node.histories.folder_search import FolderSearch, OtherUses, Question
from cluster.node.histories.other_use_check import OtherUseCheck
from cluster.node.histories.pause_watch import FolderFinding, FormerNodes
from cluster.node.offload import SingleTaskWorker
from cluster.services.problems.comparisons import AHEAD, SECOND_COPY, explain_foreign_entry
from cluster.state.apply import State
from cluster.state.members.commands import RecordForeignHistory
from cluster.state.members.foreign_entries import foreign_entry
from cluster.state.members.origins import origins_of
from cluster.state.members.other_uses import find_successor
from datastore.archive import ArchiveSummary
from datastore.backups.retention import DatedBackup
from datastore.datafile import Pause, no_pause
from datastore.header import incarnation_name
from datastore.segment import JournalEntry

# Names of problems in `watchword status`.
FAILING: Final = "archive_failing"
HANGING: Final = "archive_hanging"
SUSPECT: Final = "archive_doubted"
# Seconds between two listings of the directory, for a follower and for the leader.
LIST_S: Final = 5.0
LIST_WHILE_LEADING_S: Final = 30.0
TAKE_OVER_S: Final = 10.0  # a follower takes over after this long without new files
RETRY_S: Final = 2.0


class AppliedLog(OwnLog, Protocol):
    """The applied entries of this node, as far as its memory holds them."""

    @property
    def leads(self) -> bool: ...
    @property
    def state(self) -> State: ...
    @property
    def base_index(self) -> int:
        """The index after which entries are still in memory."""

    @property
    def running_digest(self) -> bytes:
        """The running digest at `applied_index`."""

    def list_entries_after(self, index: int) -> Sequence[JournalEntry]:
        """The entries after `index` up to `applied_index`. All of them must be held."""

    def stamp_after(self, index: int) -> int | None:
        """The stamp of the first applied entry after `index` that has one and is held."""


class Archiver:
    """Writes archive files. Call `tick` a few times a second, from the event loop only.

    `seen` is the last known contents of the directory; None before the first listing. `pause` lets other threads run.
    """

    def __init__(
        self,
        directory: BackupDirectory,
        applied: AppliedLog,
        work: SingleTaskWorker,
        problems: WorkProblems,
        *,
        search: FolderSearch,
        interval_s: float,
        monotonic: Callable[[], float],
        log: FilteringBoundLogger,
        pause: Pause = no_pause,
    ) -> None:
        self._directory = directory
        self._applied = applied
        self._work = work
        self._problems = problems
        self._yield_to_others = pause
        self._interval_s = interval_s
        self._monotonic = monotonic
        self._log = log
        self.seen: DirectoryContents | None = None
        self._started_over_after: int | None = None  # this node has started the archive over after this entry
        self._first_listed_at = math.inf
        self._seen_at = -math.inf  # when the listing began that `seen` comes from
        self._listed_at = -math.inf
        self._wrote_at = -math.inf
        self._not_before = -math.inf
        self._still_since: float | None = None  # since when entries have been waiting without a new file appearing
        self._took_over = False
        self._writes_fail = False
        self._continuity = OwnHistoryCheck(applied, monotonic)
        self._search = search
        self._other_uses = OtherUseCheck(applied, monotonic)
        self._parted_ms: int | None = None  # when this log and the folder's foreign files went separate ways
        self._logged_gap = (0, 0)
        self._idle = IdleEntries(lambda: applied.state, applied.stamp_after)
        self.wants_backup = False
        self.lacks_space = False

    @property
    def needed_index(self) -> int | None:
        """The index after which the archive needs journal entries. None if the archive must start over anyway."""
        if self.is_stopped:
            return None
        if self.seen is None:
            return self._applied.base_index
        return find_archive_start(self.seen, self._started_over_after, self._applied.base_index)

    def extend_over_idle_entries(self, index: int) -> int:
        """The last entry whose data is in a copy that ends at `index`. Idle entries add no data: see `idle_entries`."""
        if self.seen is not None:
            self._idle.note_archived_index(self.seen.tip)
        return self._idle.extend_over_idle_entries(index)

    def lag_s(self, now_ms: int) -> float | None:
        """How long the oldest entry that is not archived has waited for this archiver. None before the first listing.

        If the archive starts over after a full backup, the entries before that backup do not count.
        """
        if self.seen is None or self.is_stopped:
            return None
        after = self.extend_over_idle_entries(max(self.seen.tip, self.needed_index or 0))
        age_s = seconds_behind(after, self._applied.applied_index, now_ms, self._applied.stamp_after)
        return min(age_s, self._monotonic() - self._first_listed_at)

    def tick(self) -> None:
        """Take the next step if the worker is free: report a foreign entry, list the directory, or write a file."""
        if self._work.busy:
            if self._work.hangs:
                self._problems.set(HANGING, describe_hanging_folder(self._directory.path))
            return
        now = self._monotonic()
        self._other_uses.tick()
        if foreign_entry(self._applied.state) is not None:
            self._problems.clear(AHEAD)
        else:
            self._continuity.tick()
            if self._continuity.foreign is not None:
                self._report_foreign_entry(self._continuity.foreign, now)
        if now < self._not_before or self._work.busy:
            return
        list_every_s = LIST_WHILE_LEADING_S if self._applied.leads else LIST_S
        if self.seen is None or now - self._listed_at >= list_every_s:
            self._begin_listing(now)
        elif self.is_own_since(-math.inf) and self._is_responsible(now) and now - self._wrote_at >= self._interval_s:
            self._begin_writing(self.seen, now)

    def hurry(self) -> None:
        """Write at once from now on, without waiting for the interval: the node is about to stop."""
        self._interval_s = 0.0

    def on_backup_ended(self, backup: DatedBackup | None) -> None:
        """Record that this node has written a backup and pruned the directory. `backup` is None if it failed."""
        if backup is not None and self.seen is not None:
            self.seen = self.seen.with_backup(backup)
            self.wants_backup = False
        self.list_again()

    def list_again(self) -> None:
        """List the directory at the next tick."""
        self._listed_at = -math.inf

    def _is_responsible(self, now: float) -> bool:
        """Whether this node should write: it is the leader, or a follower that has taken over."""
        if self._applied.leads:
            self._took_over = False
            return True
        if self._still_since is not None and now - self._still_since >= TAKE_OVER_S and not self._took_over:
            self._log.warning("archive_taken_over", directory=self._directory.path)
            self._took_over = True
        return self._took_over

    # Foreign entries

    @property
    def is_stopped(self) -> bool:
        """Whether a node has found foreign entries, or that the site went on. Nothing is written or pruned then."""
        state = self._applied.state
        return self._continuity.foreign is not None or foreign_entry(state) is not None or bool(find_successor(state))

    def is_own_since(self, at: float) -> bool:
        """Whether a listing that began at this time or later has found only own files. If none has begun, one will."""
        return self._has_only_own_files_since(at) and not self._other_uses.may_lead_to_hold

    def _has_only_own_files_since(self, at: float) -> bool:
        return self._is_listed_since(at) and self._continuity.is_own and not self.is_stopped

    def _is_listed_since(self, at: float) -> bool:
        if self._listed_at < at:
            self.list_again()
        return self.seen is not None and self._seen_at >= at

    def judge_folder_since(self, at: float) -> FolderFinding:
        """What a listing that began at this time or later has found. If none has begun, one will."""
        if self._has_only_own_files_since(at) and not self._other_uses.list_unrecorded():
            return FolderFinding.OWN
        return FolderFinding.UNDECIDED if self._seen_at >= at else FolderFinding.NOT_LISTED

    def judge_former_nodes_since(self, at: float) -> FormerNodes:
        """What such a listing shows about the nodes that a restore has replaced."""
        return self._other_uses.judge_former_nodes() if self._is_listed_since(at) else FormerNodes.NOT_LISTED

    def _report_foreign_entry(self, foreign: LogPoint, now: float) -> None:
        """Tell the cluster about a foreign entry. Until all nodes know that command, only this node reports it.

        The first call only begins to find out when the two histories parted. Later calls propose the command.
        """
        if self._parted_ms is None:
            entries = self._applied.list_entries_after(self._applied.base_index)
            own_ms = self._applied.state.position.stamp_ms

            def on_common_stamp(common_ms: int | None) -> None:
                self._parted_ms = common_ms or min(own_ms, foreign.stamp_ms or own_ms)
                self._log.error(AHEAD, reason=explain_foreign_entry(self._directory.path, foreign.index))

            self._work.begin(
                lambda: self._directory.last_common_stamp(entries, self._pause),
                on_common_stamp,
                lambda _: on_common_stamp(None),
            )
        elif now >= self._not_before:
            self._not_before = now + RETRY_S
            entry = (foreign.index, foreign.term, foreign.stamp_ms or 0, foreign.digest or b"", self._parted_ms)
            command = RecordForeignHistory(*entry, self._continuity.find_foreign_end_ms())
            self._applied.propose(command, lambda: None)

    def _report_other_writers(self, names: Sequence[str]) -> None:
        """Report the other incarnations that write to the folder, unless a failover has replaced them.

        Replaced nodes go on writing until they are fenced, which is expected. A failover skips the numbers of the
        earlier failovers that it undoes.
        """
        fenced = set[str]()
        undone_prefixes = list[str]()
        for counter, origin in origins_of(self._applied.state).items():
            if origin.is_failover:
                fenced.add(incarnation_name(origin.from_counter, origin.from_incarnation))
                undone_prefixes += [f"{skipped}-" for skipped in range(origin.from_counter + 1, counter)]
        unexpected = [name for name in names if name not in fenced and not name.startswith(tuple(undone_prefixes))]
        if listed := ", ".join(unexpected):
            self._problems.set(
                SECOND_COPY,
                f"another running copy of this cluster, incarnation {listed}, writes to {self._directory.path}; stop"
                " the copy that is not in use, and move its files elsewhere"
                " (docs/disaster-recovery.md#a-second-copy-of-the-cluster-is-running)",
            )
        else:
            self._problems.clear(SECOND_COPY)

    def _pause(self) -> None:
        self._yield_to_others()
        self._work.note_progress()

    # Listing

    def _begin_listing(self, now: float) -> None:
        base_index = self._applied.base_index
        applied_index = self._applied.applied_index
        self._listed_at = now
        question = Question.from_state(self._applied.state)

        def read() -> tuple[DirectoryContents, OtherUses]:
            seen = self._directory.read_contents(base_index, applied_index, self._pause)
            return seen, self._search.search(question, self._pause) if question else OtherUses()

        self._work.begin(read, lambda found: self._on_listing(*found, applied_index, now), self._on_failure)

    def _on_listing(self, seen: DirectoryContents, uses: OtherUses, applied_index: int, began_at: float) -> None:
        """Process a directory listing. `applied_index` is this node's applied index when the listing began."""
        before = self.seen
        self.seen = seen
        self._seen_at = began_at
        self._other_uses.found = uses
        self._other_uses.tick()
        self._continuity.judge_listing(seen.ends)
        self._report_other_writers(seen.other_writers)
        is_current = self.extend_over_idle_entries(seen.tip) >= applied_index
        if not self._writes_fail or is_current:
            self._clear_failure()
        if seen.suspect:
            more = f" (and {len(seen.suspect) - 1} more)" if len(seen.suspect) > 1 else ""
            self._problems.set(SUSPECT, f"{seen.suspect[0]}{more}; the file is ignored: move it elsewhere")
        else:
            self._problems.clear(SUSPECT)
        if before is None:
            self._first_listed_at = self._monotonic()
        if before is not None and max(seen.tip, seen.oldest or 0) < before.tip:
            self._log.warning("archive_shorter", was=before.tip, is_now=seen.tip, directory=self._directory.path)
        if before is not None and seen.tip > before.tip:  # another node is archiving
            self._still_since = None
            self._took_over = False
        if not self._took_over:
            if is_current:
                self._still_since = None
            elif self._still_since is None:
                self._still_since = self._monotonic()

    # Writing

    def _begin_writing(self, seen: DirectoryContents, now: float) -> None:
        """Archive the entries that the folder lacks, and ask for a backup if the archive has a gap."""
        after = find_archive_start(seen, self._started_over_after, self._applied.base_index)
        if after is None:
            after = self._applied.applied_index
            self._started_over_after = after
            self.wants_backup = True
        if after > seen.tip:
            self._log_gap(seen.tip, after)
        if seen.tip > 0 and not seen.reaches_tip:
            self.wants_backup = True
        if self._interval_s and self.extend_over_idle_entries(after) >= self._applied.applied_index:
            return
        entries = self._applied.list_entries_after(after)
        if not entries:
            return
        self._wrote_at = now
        running_digest = self._applied.running_digest
        self._work.begin(
            lambda: self._directory.append(entries, running_digest), self._on_written, self._on_write_failure
        )

    def _log_gap(self, tip: int, after: int) -> None:
        """Log once that the journal begins after the last archived entry. A full backup bridges that gap."""
        if (tip, after) == self._logged_gap:
            return
        self._logged_gap = tip, after
        if tip:
            self._log.error("archive_gap", from_index=tip + 1, to_index=after, way_out="a full backup bridges it")
        else:
            self._log.info("archive_begins", after_index=after, directory=self._directory.path)

    def _on_written(self, summary: ArchiveSummary | None) -> None:
        """Note a new archive file. None: the folder had changed, so it is listed again before the next attempt."""
        if summary is None:
            self._wrote_at = -math.inf
            self.list_again()
            return
        self._clear_failure()
        assert self.seen is not None, "nothing is written before the first listing"
        self.seen = self.seen.with_entries(summary.first_index, summary.last_index)
        self._log.debug("archived", first_index=summary.first_index, last_index=summary.last_index)

    def _clear_failure(self) -> None:
        self._writes_fail = False
        self.lacks_space = False
        self._problems.clear(FAILING)
        self._problems.clear(HANGING)

    def _on_write_failure(self, error: Exception) -> None:
        self._writes_fail = True  # a listing that succeeds does not end this problem
        self.lacks_space = is_disk_full(error)
        self._on_failure(error)

    def _on_failure(self, error: Exception) -> None:
        """Report an error. The node keeps running, and lists the directory again before it writes."""
        self._problems.clear(HANGING)
        self._problems.set(FAILING, f"nothing can be archived: {describe_backup_error(error)}", as_defect(error))
        self._not_before = self._monotonic() + RETRY_S
        self.list_again()
