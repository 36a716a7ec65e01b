"""Watches the period that this node's backup folder can restore, and tells the cluster when it changes.

A loss counts once two inventories in a row have found it. In between, the archiver replaces missing files from the
journal, and a share that was unmounted is recognized as such. The same holds for a damaged backup.

A file is read when it is new or has changed, but a failing disk changes no date. So with each new backup, one of the
older ones is read again, in turn. After a failed drill, the backups are read again in the order in which a restore
tries them, until one is intact.
"""

import math
import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import astuple, dataclass
from typing import Final

from msgspec.structs import replace
from structlog.typing import FilteringBoundLogger

from cluster.node.backup import periods
from cluster.node.backup.archiver import AppliedLog
from cluster.node.backup.backup_directory import CLOCK_DIFFERENCE_MS_MAX, BackupDirectory
from cluster.node.backup.inventory import NAME_PRECISION_MS, CheckedFiles, Inventory, list_lineage
from cluster.node.backup.problems import as_defect, describe_backup_error
from cluster.node.backup.sharing import FolderKind
from cluster.node.offload import SingleTaskWorker
from cluster.state.clients.authority import replacement
from cluster.state.clients.records import Step
from cluster.state.core.store import SINGLE
from cluster.state.members.backup_folders import PATH_CHARACTERS_MAX, SPANS_MAX, accepted_ms, folders_of
from cluster.state.members.commands import ReportBackupFolder
from cluster.state.members.records import BackupFolder, Span
from cluster.state.site.records import KIT, LAST_DRILL
from datastore.backups.retention import DatedBackup, KeepNumbers, horizon_ms
from datastore.errors import NotFound, UnusableKey
from datastore.recipients import parse_recipient
from datastore.wrapping import KeyRing

INVENTORY_INTERVAL_S: Final = 20.0
CONFIRM_S: Final = 10.0
AWAY_MS: Final = 7 * 86_400_000  # after this time, a local folder is taken to have replaced the share
BACKUPS_LISTED_MAX: Final = 500
DAMAGED_LISTED_MAX: Final = 100
_PRESENT: Final = frozenset({FolderKind.SHARED, FolderKind.LOCAL, FolderKind.UNPROVEN})


@dataclass(frozen=True, slots=True)
class RestorableTimes:
    """The fields are those of `RestorablePeriod` in cluster.proto."""

    directory: str
    periods: Sequence[tuple[int, int]]
    earlier_kit_before_ms: int
    backups_ms: Sequence[int]


class PeriodWatch:
    """Takes inventories of the folder, and reports losses. Call `tick` a few times a second, from the event loop."""

    def __init__(
        self,
        directory: BackupDirectory,
        inventory: Inventory,
        applied: AppliedLog,
        work: SingleTaskWorker,
        *,
        member_id: str,
        keep: KeepNumbers,
        keys: Callable[[], KeyRing],
        monotonic: Callable[[], float],
        wall_ms: Callable[[], int],
        log: FilteringBoundLogger,
    ) -> None:
        self._directory = directory
        self._inventory = inventory
        self._applied = applied
        self._work = work
        self._member_id = member_id
        self._keep = keep
        self._keys = keys
        self._monotonic = monotonic
        self._wall_ms = wall_ms
        self._log = log
        self._path = directory.path[-PATH_CHARACTERS_MAX:]
        self._folder = FolderKind.UNKNOWN
        self._next_at = -math.inf
        self._newest: DatedBackup | None = None
        self._spans: list[Span] | None = None  # of the last inventory; None if it has failed
        self._opens_from_ms: int | None = 0
        self._backups_ms: Sequence[int] = ()
        self._tip = 0  # the last entry in this incarnation's archive files, at the last inventory
        self._known: BackupFolder | None = None  # the cluster's record, with what was archived since
        self._is_suspicious = False  # the last inventory has found a loss, which the next one must confirm
        self._has_new_loss = False  # confirmed, and not yet recorded by the cluster
        self._backup_paths: Sequence[str] = ()  # the intact ones, sorted
        self._read_again = ""  # the one that was last read again
        self._latest_path = ""  # the intact one that a restore tries first
        self._begun_drill_ms = 0  # the failed drill that the last inventory has looked into
        self._answered_drill_ms = 0  # the last failed drill after which a backup was found intact
        self._seem_damaged: frozenset[str] = frozenset()
        self.damaged_backups: Sequence[str] = ()  # their names, the newest first

    def tick(self, folder: FolderKind, newest: DatedBackup | None) -> None:
        """Begin an inventory if one is due, or at once if `newest`, the archiver's latest backup, has changed."""
        self._folder = folder
        if folder in {FolderKind.UNKNOWN, FolderKind.UNMOUNTED} or self._work.hangs:
            self._spans = None
            self._is_suspicious = False
            return
        has_new_backup = newest != self._newest and not self._is_suspicious
        failed_ms = self._find_unanswered_drill_ms()
        is_doubted = failed_ms > self._begun_drill_ms
        if self._work.busy or not (self._monotonic() >= self._next_at or has_new_backup or is_doubted):
            return
        if failed_ms:
            again = self._latest_path
        else:
            again = self._choose_backup_to_read_again() if newest != self._newest else ""
        self._begun_drill_ms = failed_ms
        self._newest = newest
        lineage = list_lineage(self._applied.state)
        key_ids = self._list_present_key_ids()

        def take_inventory() -> tuple[CheckedFiles, int | None]:
            checked = self._inventory.check_files(lineage, again)
            return checked, periods.opens_from_ms(checked.intact, key_ids)

        def on_result(result: tuple[CheckedFiles, int | None]) -> None:
            self._on_inventory(*result)
            if failed_ms and again not in result[0].damaged_backups:
                self._answered_drill_ms = failed_ms

        self._work.begin(take_inventory, on_result, self._on_failure)

    def _find_unanswered_drill_ms(self) -> int:
        """The time of the last drill if it has failed, and no backup was found intact since; otherwise 0."""
        drill = self._applied.state.read(LAST_DRILL, SINGLE)
        return drill.at_ms if drill and drill.failed_step and drill.at_ms != self._answered_drill_ms else 0

    def _choose_backup_to_read_again(self) -> str:
        later = (path for path in self._backup_paths if path > self._read_again)
        self._read_again = next(later, min(self._backup_paths, default=""))
        return self._read_again

    def _note_damaged_backups(self, checked: CheckedFiles) -> None:
        backups = [each for each in checked.intact if each.backup_ms]
        self._backup_paths = sorted(each.path for each in backups)
        latest = max(backups, key=lambda each: (each.incarnation, each.last_index, each.backup_ms), default=None)
        self._latest_path = latest.path if latest else ""
        confirmed = checked.damaged_backups & self._seem_damaged
        if confirmed != checked.damaged_backups:
            self._next_at = self._monotonic() + CONFIRM_S
        self._seem_damaged = checked.damaged_backups
        self.damaged_backups = sorted(map(os.path.basename, confirmed), reverse=True)[:DAMAGED_LISTED_MAX]

    def _list_present_key_ids(self) -> list[str]:
        ring = self._keys()
        kit = self._applied.state.read(KIT, SINGLE)
        with suppress(UnusableKey):
            if kit is not None:
                return [ring.kek.id, parse_recipient("the kit", kit.recipient).id]
        return [ring.kek.id, *(each.id for each in ring.recipients)]

    def describe_restorable_times(self, point_ms: int | None, archived_index: int) -> RestorableTimes | None:
        """Return what the folder can restore, or None without a successful inventory.

        `point_ms` is the recovery point, which moves on between two inventories. By now, the archive has the data of
        all entries up to `archived_index`.
        """
        if self._spans is None:
            return None
        spans = [*self._spans[-SPANS_MAX:]]
        own_counter = self._applied.state.identity.incarnation_counter
        if spans and spans[-1].incarnation == own_counter and point_ms is not None:
            spans = periods.with_waiting_entries(spans, max(self._tip, self._applied.base_index), archived_index)
            newest = self._newest  # the archiver's recovery point rests on it
            if newest is not None and spans[-1].first_index <= newest.index <= spans[-1].last_index:
                spans[-1] = replace(spans[-1], until_ms=max(point_ms, spans[-1].from_ms))
        restorable_periods = periods.periods_of(spans)
        keys_ms = self._wall_ms() + 1 if self._opens_from_ms is None else self._opens_from_ms
        before_ms = max(keys_ms, self._authority_ms())
        needs_earlier_kit = bool(restorable_periods) and before_ms > restorable_periods[0][0]
        return RestorableTimes(self._path, restorable_periods, before_ms if needs_earlier_kit else 0, self._backups_ms)

    def _authority_ms(self) -> int:
        """When the certificate authority was last replaced. The state forgets that during the next replacement."""
        last = replacement(self._applied.state)
        if last.step is Step.DONE:
            return last.step_ms
        return self._known.authority_ms if self._known else 0

    def _on_failure(self, error: Exception) -> None:
        """Try again soon. The failure is not reported here, since the archiver reports a folder that fails."""
        self._next_at = self._monotonic() + CONFIRM_S
        if not isinstance(error, NotFound) or error.path == self._directory.path:
            self._spans = None
            self._is_suspicious = False
        if as_defect(error):
            self._log.error("archive_failing", reason=describe_backup_error(error), exc_info=error)

    def _on_inventory(self, checked: CheckedFiles, opens_from_ms: int | None) -> None:
        """Compare an inventory with what the folder had before, and report it unless a new loss needs confirming."""
        self._next_at = self._monotonic() + INVENTORY_INTERVAL_S
        self._opens_from_ms = opens_from_ms
        self._directory.damaged = checked.damaged
        self._note_damaged_backups(checked)
        state = self._applied.state
        self._backups_ms = sorted(each.backup_ms for each in checked.intact if each.backup_ms)[-BACKUPS_LISTED_MAX:]
        self._tip = checked.tips.get(state.identity.incarnation_counter, 0)
        recorded = folders_of(state).get(self._member_id)
        known = self._known
        if known is None and recorded is not None and recorded.path == self._path:
            known = recorded
        spans = list(periods.with_known_ends(checked.spans, known.spans if known else ()))
        self._spans = spans
        if self._folder not in _PRESENT:  # it may be the bare mount point
            self._is_suspicious = False
            return
        if known is None or self._is_accepted(known):
            still_lost = []
            newly_lost = []
        else:
            still_lost = [*periods.find_missing_spans(known.lost, spans)]
            newly_lost = periods.find_lost_spans(known.spans, spans, self._compute_pruning_horizon_ms(spans))
            if newly_lost and self._may_be_unmounted(known):
                self._is_suspicious = False
                return
        if newly_lost and not self._is_suspicious:
            self._is_suspicious = True
            self._next_at = self._monotonic() + CONFIRM_S
            return
        self._is_suspicious = False
        self._has_new_loss = bool(newly_lost) or (self._has_new_loss and bool(still_lost))
        self._known = BackupFolder(
            self._path,
            self._folder is FolderKind.SHARED,
            astuple(self._keep),
            tuple(spans[-SPANS_MAX:]),
            (*still_lost, *newly_lost)[:SPANS_MAX],
            recorded.lost_ms if recorded and still_lost else 0,
            self._authority_ms(),
            state.position.stamp_ms,
        )
        self._report(self._known, recorded)

    def _may_be_unmounted(self, known: BackupFolder) -> bool:
        """Whether a folder that was shared until recently is not shared now, which is a problem of its own.

        That is how a bare mount point looks if the node can write there, and /etc/fstab doesn't name it.
        """
        return known.is_shared and self._folder is not FolderKind.SHARED and self._wall_ms() < known.seen_ms + AWAY_MS

    def _is_accepted(self, known: BackupFolder) -> bool:
        """Whether a loss was acknowledged since the last inventory. On a share, another node may have found it."""
        return accepted_ms(self._applied.state) > known.seen_ms and (bool(known.lost) or known.is_shared)

    def _compute_pruning_horizon_ms(self, spans: Sequence[Span]) -> int:
        """The time up to which backups may have been pruned, by the shortest retention of any node on a share.

        Another node may prune by a shorter retention, which this one gets a moment later.
        """
        kept_ms = horizon_ms(self._keep)
        for member_id, folder in folders_of(self._applied.state).items():
            if member_id != self._member_id and folder.is_shared:
                kept_ms = min(kept_ms, horizon_ms(KeepNumbers(*folder.keep)))
        now_ms = self._wall_ms()
        newest_ms = min(max((each.backup_ms for each in spans), default=0), now_ms + CLOCK_DIFFERENCE_MS_MAX)
        return max(now_ms, newest_ms) + NAME_PRECISION_MS - kept_ms

    def _report(self, known: BackupFolder, recorded: BackupFolder | None) -> None:
        """Propose the record if the cluster's differs. A report that gets lost is repeated after the next inventory."""

        def on_applied() -> None:
            self._has_new_loss = False

        state = self._applied.state
        is_current = (
            recorded is not None
            and _without_volatile_fields(recorded) == _without_volatile_fields(known)
            and recorded.seen_ms >= accepted_ms(state)
        )
        if not is_current:
            self._applied.propose(ReportBackupFolder(known, self._has_new_loss), on_applied)


def _without_volatile_fields(folder: BackupFolder) -> BackupFolder:
    """A record without what changes with every archive file. So it is reported about once for each backup."""
    last = (replace(each, last_index=0, until_ms=0) for each in folder.spans[-1:])
    return replace(folder, spans=(*folder.spans[:-1], *last), lost_ms=0, seen_ms=0)
