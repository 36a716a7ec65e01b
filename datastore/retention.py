"""Decides which backups are kept. It is pure.

The newest backup of each of the latest hours, days, weeks and months (UTC) is kept. `KeepNumbers` says how many of
each. The newest verified backup is always kept. So are the backups on either side of the beginning of the longest of
these periods, since a restore to any later time needs an earlier backup.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from datastore.archive_directory import ArchiveFile, BackupFile, Holding
from datastore.backup_names import backup_name, parse_backup_name

__all__ = [
    "DatedBackup",
    "KeepNumbers",
    "backup_name",
    "have_expired",
    "parse_backup_name",
    "surplus",
    "surplus_by_incarnation",
    "unneeded_archives",
]


@dataclass(frozen=True, slots=True)
class KeepNumbers:
    """For how many hours, days, weeks and months a backup is kept."""

    hourly: int = 24
    daily: int = 7
    weekly: int = 4
    monthly: int = 12


@dataclass(frozen=True, slots=True, order=True)
class DatedBackup:
    """A backup with its creation time. Sorted by time, since log indexes of two incarnations cannot be compared."""

    created_ms: int
    index: int
    path: str


_PERIODS: tuple[tuple[Callable[[KeepNumbers], int], Callable[[datetime], object]], ...] = (
    (lambda keep: keep.hourly, lambda at: (at.date(), at.hour)),
    (lambda keep: keep.daily, lambda at: at.date()),
    (lambda keep: keep.weekly, lambda at: at.isocalendar()[:2]),
    (lambda keep: keep.monthly, lambda at: (at.year, at.month)),
)


def surplus(backups: Iterable[DatedBackup], keep: KeepNumbers, newest_verified: str | None) -> list[DatedBackup]:
    """The backups that may be removed, oldest first. Without a verified backup, none may."""
    if newest_verified is None:
        return []
    newest_first = sorted(backups, reverse=True)
    kept = {newest_verified, *(each.path for each in _at_the_horizon(newest_first, keep))}
    for number_of, period_of in _PERIODS:
        periods: set[object] = set()
        for backup in newest_first:
            period = period_of(datetime.fromtimestamp(backup.created_ms / 1000, UTC))
            if period not in periods and len(periods) < number_of(keep):
                periods.add(period)
                kept.add(backup.path)
    return [backup for backup in reversed(newest_first) if backup.path not in kept]


def _at_the_horizon(newest_first: Sequence[DatedBackup], keep: KeepNumbers) -> Sequence[DatedBackup]:
    """The newest backup that is older than the retention, and the next one, which will take its place."""
    within = sum(newest_first[0].created_ms - each.created_ms < horizon_ms(keep) for each in newest_first)
    return newest_first[within - 1 : within + 1] if within else ()


def surplus_by_incarnation(
    incarnations: Iterable[Sequence[DatedBackup]], keep: KeepNumbers, newest_verified: DatedBackup
) -> list[DatedBackup]:
    """Like `surplus`, but applied to each incarnation of a cluster separately.

    After a failed restore, the next restore starts from the previous incarnation. Earlier incarnations therefore keep
    their backups until their newest one is older than the longest retention period. Then all of them are removed.
    """
    found = []
    for backups in incarnations:
        newest = newest_verified if newest_verified in backups else max(backups, default=None)
        if newest is None:
            continue
        if have_expired([newest], keep, newest_verified):
            found += sorted(backups)
        else:
            found += surplus(backups, keep, newest.path)
    return found


def have_expired(backups: Sequence[DatedBackup], keep: KeepNumbers, newest_verified: DatedBackup) -> bool:
    """Whether there are backups, and all of them are older than the longest retention period."""
    return bool(backups) and newest_verified.created_ms - max(backups).created_ms > horizon_ms(keep)


def horizon_ms(keep: KeepNumbers) -> int:
    """How far back pruning leaves every time restorable."""
    hours = max(keep.hourly, keep.daily * 24, keep.weekly * 7 * 24, keep.monthly * 31 * 24)
    return hours * 3_600_000


def irreplaceable(holding: Holding, removed: Collection[str]) -> set[str]:
    """The backups among `removed` that must stay, because no earlier one leads to the archive files after them.

    These are the first backup after a gap, and the first one after all keys have changed.
    """
    found: set[str] = set()
    kept: BackupFile | None = None
    for backup in holding.backups:
        if backup.path not in removed:
            kept = backup
        elif kept is not None and holding.reach(backup.index) > backup.index:
            is_reached = holding.reach(kept.index) >= backup.index
            if not is_reached or {*kept.key_ids}.isdisjoint(backup.key_ids):
                found.add(backup.path)
                kept = backup
    return found


def unneeded_archives(holding: Holding, removed: Sequence[str] = ()) -> list[ArchiveFile]:
    """Return the archive files that end at or before the oldest backup that remains once `removed` are deleted.

    If there is no backup, all archive files are kept, since a backup may exist elsewhere.
    """
    oldest = min((backup.index for backup in holding.backups if backup.path not in removed), default=0)
    return [archive for archive in holding.archives if archive.last_index <= oldest]
