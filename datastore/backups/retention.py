"""Plans the pruning of a backup folder, for the nodes and for `watchword backup prune`. It is pure.

`Reason` lists the rules in the order of docs/backup-reference.md. The first one that applies to a file decides.

A file is deleted only in favor of files that were checked. No clock is read: ages are sums of limited gaps between
backups, so that no single date can make a file old. `cluster/node/backup/pruning.py` gathers the evidence.
"""

from bisect import bisect_left
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import Enum
from itertools import accumulate, pairwise, takewhile
from math import inf
from os.path import basename
from typing import Final, NamedTuple

from datastore.backups.listing import ArchiveFile, BackupFile, IncarnationFiles, last_reachable_index
from datastore.backups.names import parse_backup_name
from datastore.backups.verification_record import IncarnationChange

HOUR_MS: Final = 3_600_000
DAY_MS: Final = 24 * HOUR_MS
MANUAL_KEPT: Final = 10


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


class Reason(Enum):
    """Why a file is kept or deleted."""

    UNVERIFIED = "no backup is known to be intact"
    NAMED = "an operator has named it"
    VERIFIED = "it is the newest verified backup"
    LOSS = "it is from before a loss"
    MANUAL = "it is a recent manual backup"
    OTHER_INCARNATION = "its incarnation has not expired"
    NEWEST_OF_PERIOD = "it is the newest of its hour, day, week or month"
    BEGINNING = "the restorable period begins with it"
    IRREPLACEABLE = "it is the first after a gap or under new keys"
    AFTER_UNCHECKED = "the archive files before it could not be checked"
    DOUBTFUL = "it is damaged, unchecked or dated in the future, and has not expired"
    CONTINUES = "it continues a backup that is kept"
    WITHOUT_BACKUP = "its backup may be brought back"
    SUPERSEDED = "other backups cover its period"
    EXPIRED = "it is older than the retention"

    @property
    def deletes(self) -> bool:
        return self in {Reason.SUPERSEDED, Reason.EXPIRED}


_Rules = dict[Reason, set[str]]  # the paths of the files to which each rule applies


@dataclass(frozen=True, slots=True)
class Evidence:
    """What is known about one cluster's files, apart from their names and headers."""

    verified: str | None  # the path of the newest backup that has just been found intact
    intact: Collection[str]  # the paths of the files that were authenticated, or match their recorded checksum
    damaged: Collection[str] = ()  # any other file is unchecked
    takeovers: Collection[IncarnationChange] = ()
    running: Collection[str] = ()  # the names of other incarnations that may still write
    has_unreadable: bool = False  # a backup can't be read now, but may be intact
    # Only a node knows the following.
    manual: Collection[str] = ()  # the paths of the manual and the requested backups
    loss_ms: int | None = None  # when files were found missing, unless an operator has accepted that


def plan_pruning(holdings: Sequence[IncarnationFiles], keep: KeepNumbers, evidence: Evidence) -> dict[str, Reason]:
    """Give a reason for each file of one cluster, by path.

    Backups come before archive files, so that deleting in this order leaves no gap if it is interrupted.
    """
    live = _find_verified_incarnation(holdings, evidence)
    if live is None:
        backups = [backup.path for incarnation_files in holdings for backup in incarnation_files.backups]
        archives = [archive.path for incarnation_files in holdings for archive in incarnation_files.archives]
        return dict.fromkeys(backups + archives, Reason.UNVERIFIED)
    checked = list_checked_backups(live, evidence.intact)
    dating_backups: list[DatedBackup] = []  # their dates measure the time that has passed
    for incarnation_files in holdings:
        if incarnation_files is live or incarnation_files.name not in evidence.running:
            dating_backups += list_checked_backups(incarnation_files, evidence.intact)
    ages = _Ages(dating_backups, checked[-1].created_ms, keep)
    protected = _protection_rules(holdings, ages, evidence)
    for_backups: dict[str, Reason] = {}
    for_archives: dict[str, Reason] = {}
    for incarnation_files in holdings:
        paths = {backup.path for backup in incarnation_files.backups}
        if incarnation_files is live:
            rules = _live_backup_rules(live, keep, ages, protected, evidence)
            expired_index = max((backup.index for backup in ages.list_expired(checked)), default=0)
        elif incarnation_files.name not in evidence.running and ages.has_expired(
            _find_end_ms(incarnation_files, holdings, evidence.takeovers)
        ):
            rules = protected | {Reason.EXPIRED: paths}
            expired_index = max((archive.last_index for archive in incarnation_files.archives), default=0)
        else:
            rules = protected | {Reason.OTHER_INCARNATION: paths}
            expired_index = 0
        for_backups |= _assign_reasons(incarnation_files.backups, rules)
        kept_indexes = [backup.index for backup in incarnation_files.backups if not for_backups[backup.path].deletes]
        kept_from = min(kept_indexes, default=inf)
        for_archives |= _assign_reasons(
            incarnation_files.archives, _archive_rules(incarnation_files.archives, kept_from, expired_index, evidence)
        )
    return for_backups | for_archives


def _find_verified_incarnation(holdings: Sequence[IncarnationFiles], evidence: Evidence) -> IncarnationFiles | None:
    """Return the incarnation that has the newest verified backup. Pruning treats it as the live one."""
    for incarnation_files in holdings:
        if any(backup.path == evidence.verified for backup in list_checked_backups(incarnation_files, evidence.intact)):
            return incarnation_files
    return None


def _assign_reasons(files: Iterable[BackupFile | ArchiveFile], rules: _Rules) -> dict[str, Reason]:
    """Give each file the first reason that applies to it."""
    ordered = [reason for reason in Reason if reason in rules]
    return {file.path: next(reason for reason in ordered if file.path in rules[reason]) for file in files}


def find_possibly_live(holdings: Sequence[IncarnationFiles], intact: Collection[str]) -> list[IncarnationFiles]:
    """The incarnations that may be in use. One has ended if a higher one's backups begin after its own last one."""
    beginnings: list[tuple[int, int]] = []  # each incarnation's counter, and the date of its first checked backup
    for incarnation_files in holdings:
        if checked := list_checked_backups(incarnation_files, intact):
            beginnings.append((incarnation_files.incarnation_counter, checked[0].created_ms))
    possibly_live = []
    for incarnation_files in holdings:
        dated = _list_dated_backups(incarnation_files)
        if not dated:
            continue
        last_ms = dated[-1].created_ms
        has_ended = any(
            counter > incarnation_files.incarnation_counter and first_ms >= last_ms for counter, first_ms in beginnings
        )
        if not has_ended:
            possibly_live.append(incarnation_files)
    return possibly_live


def horizon_ms(keep: KeepNumbers) -> int:
    """How far back pruning leaves every time restorable."""
    return _longest_period(keep).length_ms


class _Period(NamedTuple):
    """A number of hours, days, weeks or months. `name_at` gives equal results for all times in one such unit."""

    number: int
    unit_ms: int
    name_at: Callable[[datetime], object]

    @property
    def length_ms(self) -> int:
        return self.number * self.unit_ms

    def newest_of_each(self, backups: Iterable[DatedBackup]) -> list[DatedBackup]:
        """The last of these backups in each unit that has one, with the latest unit first."""
        by_unit = {self.name_at(datetime.fromtimestamp(each.created_ms // 1000, UTC)): each for each in backups}
        return sorted(by_unit.values(), reverse=True)


def _periods(keep: KeepNumbers) -> list[_Period]:
    return [
        _Period(keep.hourly, HOUR_MS, lambda moment: (moment.date(), moment.hour)),
        _Period(keep.daily, DAY_MS, lambda moment: moment.date()),
        _Period(keep.weekly, 7 * DAY_MS, lambda moment: moment.isocalendar()[:2]),
        _Period(keep.monthly, 31 * DAY_MS, lambda moment: (moment.year, moment.month)),
    ]


def _longest_period(keep: KeepNumbers) -> _Period:
    return max(_periods(keep), key=lambda period: period.length_ms)


class _Ages:
    """Measures ages without a clock.

    A time's age is the sum of the gaps between the later backups. A gap counts as at most one unit of the longest
    period.

    `present_ms` is the date of the last checked backup in the log. A later date has no age, and adds none.

    For example, a site keeps three daily backups, so the unit is a day. It was switched off for most of March:

        backup       March 1   March 2   March 3   March 30, 0:00   March 30, 12:00   March 31
        gap to next  1 day     1 day     27 days   12 hours         12 hours
        counts as    1         1         1         0.5              0.5
        age in days  4         3         2         1                0.5               0

    The first two have expired. That of March 2 stays, because the restorable period begins with it. By the calendar,
    all three from before the pause would have expired at once, as they would after a jump of the clock.
    """

    def __init__(self, backups: Iterable[DatedBackup], present_ms: int, keep: KeepNumbers) -> None:
        self.present_ms = present_ms
        self._period = _longest_period(keep)
        self._dates_ms = sorted(backup.created_ms for backup in backups if backup.created_ms <= present_ms)
        gaps_ms = (min(later - earlier, self._period.unit_ms) for earlier, later in pairwise(self._dates_ms))
        self._elapsed_ms = [*accumulate(gaps_ms, initial=0)]

    def has_expired(self, at_ms: int | None) -> bool:
        if at_ms is None or at_ms > self.present_ms:
            return False
        age_ms = self._elapsed_ms[-1] - self._elapsed_ms[bisect_left(self._dates_ms, at_ms)]
        return age_ms >= self._period.length_ms

    def list_expired(self, backups: Iterable[DatedBackup]) -> list[DatedBackup]:
        """The expired backups at the beginning of a log. So one date that is too early expires nothing before it."""
        credible = (backup for backup in backups if backup.created_ms <= self.present_ms)
        return [*takewhile(lambda backup: self.has_expired(backup.created_ms), credible)]


def _list_dated_backups(incarnation_files: IncarnationFiles) -> list[DatedBackup]:
    """The backups with automatic names, in the order of the log."""
    named = ((backup, parse_backup_name(basename(backup.path))) for backup in incarnation_files.backups)
    return [DatedBackup(name.created_ms, backup.index, backup.path) for backup, name in named if name is not None]


def list_checked_backups(incarnation_files: IncarnationFiles, intact: Collection[str]) -> list[DatedBackup]:
    """The backups that may replace others, in the order of the log."""
    return [backup for backup in _list_dated_backups(incarnation_files) if backup.path in intact]


def _protection_rules(holdings: Sequence[IncarnationFiles], ages: _Ages, evidence: Evidence) -> _Rules:
    """The rules that keep a backup whatever the retention is."""
    dated = sorted(backup for incarnation_files in holdings for backup in _list_dated_backups(incarnation_files))
    all_paths = {backup.path for incarnation_files in holdings for backup in incarnation_files.backups}
    loss_ms = evidence.loss_ms
    of_today = (backup.path for backup in dated if 0 <= ages.present_ms - backup.created_ms <= DAY_MS)
    manual = [path for path in of_today if path in evidence.manual and path in evidence.intact]
    return {
        Reason.NAMED: all_paths - {backup.path for backup in dated},
        Reason.VERIFIED: {backup.path for backup in dated if backup.path == evidence.verified},
        Reason.LOSS: {backup.path for backup in dated if loss_ms is not None and backup.created_ms <= loss_ms},
        Reason.MANUAL: set(manual[-MANUAL_KEPT:]),
    }


def _find_end_ms(
    incarnation_files: IncarnationFiles, holdings: Sequence[IncarnationFiles], takeovers: Collection[IncarnationChange]
) -> int | None:
    """The time from which another incarnation ages; None if nothing shows it.

    That is its last backup, the first one of a later incarnation, or a restore that has taken its data or has gone back
    past it, whichever is latest.
    """
    counter = incarnation_files.incarnation_counter
    times_ms = [backup.created_ms for backup in _list_dated_backups(incarnation_files)]
    times_ms += (takeover.at_ms for takeover in takeovers if takeover.from_counter <= counter < takeover.counter)
    later_holdings = [other for other in holdings if other.incarnation_counter > counter]
    later_backups = [backup for other in later_holdings for backup in _list_dated_backups(other)]
    if later_backups:
        times_ms.append(min(later_backups).created_ms)
    return max(times_ms, default=None)


def _live_backup_rules(
    live: IncarnationFiles, keep: KeepNumbers, ages: _Ages, protected: _Rules, evidence: Evidence
) -> _Rules:
    """The rules for the backups of the live incarnation."""
    usable = [backup for backup in list_checked_backups(live, evidence.intact) if backup.created_ms <= ages.present_ms]
    expired = ages.list_expired(usable)
    unexpired = usable[len(expired) :]
    newest = [backup for period in _periods(keep) for backup in period.newest_of_each(usable)[: period.number]]
    # Without these, the gap after the oldest backup would grow beyond what counts, and it would never expire.
    newest += _longest_period(keep).newest_of_each(unexpired)
    beginning = [*expired[-1:], *unexpired[:1]] if unexpired else []
    usable_paths = {backup.path for backup in usable}
    expired_index = expired[-1].index if expired else 0
    rules = protected | {
        Reason.NEWEST_OF_PERIOD: {backup.path for backup in newest},
        Reason.BEGINNING: {backup.path for backup in beginning},
        Reason.DOUBTFUL: {backup.path for backup in live.backups if backup.index >= expired_index} - usable_paths,
        Reason.SUPERSEDED: {backup.path for backup in unexpired},
        Reason.EXPIRED: {backup.path for backup in live.backups},
    }
    provisional_reasons = _assign_reasons((backup for backup in live.backups if backup.path in usable_paths), rules)
    return rules | _find_irreplaceable(live, provisional_reasons, evidence)


def _find_irreplaceable(live: IncarnationFiles, reasons: Mapping[str, Reason], evidence: Evidence) -> _Rules:
    """The backups that must stay after all, because no earlier one is known to lead to the archive files after them.

    For example, there are backups at the indexes 100 and 200, and archive files for 101 to 150 and 201 to 300. The
    backup at 200 stays even if it is superseded: no other one can restore the entries from 201 on.
    """
    undamaged = [archive for archive in live.archives if archive.path not in evidence.damaged]
    intact = [archive for archive in undamaged if archive.path in evidence.intact]
    rules: _Rules = {Reason.IRREPLACEABLE: set(), Reason.AFTER_UNCHECKED: set()}
    last_kept: BackupFile | None = None
    for backup in live.backups:
        if backup.path not in reasons:
            continue
        if not reasons[backup.path].deletes:
            last_kept = backup
        elif last_kept is not None and live.last_reachable_index(backup.index) > backup.index:
            is_reached = last_reachable_index(intact, last_kept.index) >= backup.index
            has_new_keys = {*last_kept.key_ids}.isdisjoint(backup.key_ids)
            if not is_reached or has_new_keys:
                is_certain = has_new_keys or last_reachable_index(undamaged, last_kept.index) < backup.index
                rules[Reason.IRREPLACEABLE if is_certain else Reason.AFTER_UNCHECKED].add(backup.path)
                last_kept = backup
    return rules


def _archive_rules(archives: Sequence[ArchiveFile], kept_from: float, expired_index: int, evidence: Evidence) -> _Rules:
    """The rules for archive files. The indexes are those of the first kept backup and of the last expired entry."""
    return {
        Reason.LOSS: {archive.path for archive in archives if evidence.loss_ms is not None},
        Reason.CONTINUES: {archive.path for archive in archives if archive.last_index > kept_from},
        Reason.WITHOUT_BACKUP: {
            archive.path for archive in archives if evidence.has_unreadable or archive.last_index > expired_index
        },
        Reason.EXPIRED: {archive.path for archive in archives},
    }
