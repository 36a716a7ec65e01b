"""Plans the pruning of a backup folder, for the nodes and for `watchword backup prune`. It is pure.

`Reason` lists the rules in the order of docs/backup-reference.md. The first one that applies to a file decides.

A file is deleted only because later backups are present, and never because another file is missing. No clock is read:
ages are sums of limited gaps between backups, so that no single date can make a file old.
"""

from bisect import bisect_left
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import Enum
from itertools import accumulate, pairwise, takewhile
from os.path import basename
from typing import Final, NamedTuple

from datastore.backups.listing import BackupFile, IncarnationFiles, reach
from datastore.backups.names import parse_backup_name
from datastore.backups.verification_record import Takeover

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
    DOUBTFUL = "it is damaged or dated in the future, and has not expired"
    CONTINUES = "it continues a backup that is kept"
    WITHOUT_BACKUP = "its backup may be brought back"
    SUPERSEDED = "other backups cover its period"
    EXPIRED = "it is older than the retention"

    @property
    def deletes(self) -> bool:
        return self in {Reason.SUPERSEDED, Reason.EXPIRED}


@dataclass(frozen=True, slots=True)
class Evidence:
    """What is known about one cluster's files, apart from their names and headers."""

    verified: str | None  # the path of the newest backup that has just been found intact
    takeovers: Collection[Takeover] = ()
    has_unreadable: bool = False  # a backup can't be read now, but may be intact
    # Only a node knows the following.
    manual: Collection[str] = ()  # the paths of the manual and the requested backups
    damaged: Collection[str] = ()
    running: Collection[str] = ()  # the names of other incarnations that still write
    loss_ms: int | None = None  # when files were found missing, unless an operator has accepted that


def plan_pruning(holdings: Sequence[IncarnationFiles], keep: KeepNumbers, evidence: Evidence) -> dict[str, Reason]:
    """Give a reason for each file of one cluster, by path.

    Backups come before archive files, so that deleting in this order leaves no gap if it is interrupted.
    """
    own = next((each for each in holdings if evidence.verified in {it.path for it in _list_dated_backups(each)}), None)
    if own is None:
        backups = [it.path for each in holdings for it in each.backups]
        archives = [it.path for each in holdings for it in each.archives]
        return dict.fromkeys(backups + archives, Reason.UNVERIFIED)
    dated = [it for each in holdings for it in _list_dated_backups(each)]
    ages = _Ages(dated, _list_dated_backups(own)[-1].created_ms, keep)
    protected = _protect_backups(holdings, dated, ages, evidence)
    plan: dict[str, Reason] = {}
    expired_through: dict[str, int] = {}  # the last expired entry, by incarnation
    for holding in holdings:
        if holding is own:
            expired_through[own.name] = max(
                (each.index for each in ages.expired_among(_list_dated_backups(own))), default=0
            )
            plan |= _thin_out(own, keep, ages, protected, evidence.damaged)
        elif holding.name not in evidence.running and ages.has_expired(_end_ms(holding, holdings, evidence.takeovers)):
            expired_through[holding.name] = max((each.last_index for each in holding.archives), default=0)
            plan |= {each.path: protected.get(each.path, Reason.EXPIRED) for each in holding.backups}
        else:
            plan |= {each.path: protected.get(each.path, Reason.OTHER_INCARNATION) for each in holding.backups}
    for holding in holdings:
        kept_from = min((each.index for each in holding.backups if not plan[each.path].deletes), default=None)
        for archive in holding.archives:
            if kept_from is not None and archive.last_index > kept_from:
                plan[archive.path] = Reason.CONTINUES
            elif evidence.loss_ms is not None:
                plan[archive.path] = Reason.LOSS
            elif evidence.has_unreadable or archive.last_index > expired_through.get(holding.name, 0):
                plan[archive.path] = Reason.WITHOUT_BACKUP
            else:
                plan[archive.path] = Reason.EXPIRED
    return plan


def horizon_ms(keep: KeepNumbers) -> int:
    """How far back pruning leaves every time restorable."""
    return _longest_period(keep).length_ms


class _Period(NamedTuple):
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
        _Period(keep.hourly, HOUR_MS, lambda at: (at.date(), at.hour)),
        _Period(keep.daily, DAY_MS, lambda at: at.date()),
        _Period(keep.weekly, 7 * DAY_MS, lambda at: at.isocalendar()[:2]),
        _Period(keep.monthly, 31 * DAY_MS, lambda at: (at.year, at.month)),
    ]


def _longest_period(keep: KeepNumbers) -> _Period:
    return max(_periods(keep), key=lambda each: each.length_ms)


class _Ages:
    """A time's age is the sum of the gaps between the later backups, each of at most one unit of the longest period.

    `present_ms` is the date of the last backup in the log. A later date has no age, and adds none.
    """

    def __init__(self, backups: Iterable[DatedBackup], present_ms: int, keep: KeepNumbers) -> None:
        self.present_ms, self._period = present_ms, _longest_period(keep)
        self._dates_ms = sorted(each.created_ms for each in backups if each.created_ms <= present_ms)
        gaps_ms = (min(later - earlier, self._period.unit_ms) for earlier, later in pairwise(self._dates_ms))
        self._elapsed_ms = [*accumulate(gaps_ms, initial=0)]

    def has_expired(self, at_ms: int | None) -> bool:
        if at_ms is None or at_ms > self.present_ms:
            return False
        age_ms = self._elapsed_ms[-1] - self._elapsed_ms[bisect_left(self._dates_ms, at_ms)]
        return age_ms >= self._period.length_ms

    def expired_among(self, backups: Iterable[DatedBackup]) -> list[DatedBackup]:
        """The expired backups at the beginning of a log. So one date that is too early expires nothing before it."""
        credible = (each for each in backups if each.created_ms <= self.present_ms)
        return [*takewhile(lambda each: self.has_expired(each.created_ms), credible)]


def _list_dated_backups(holding: IncarnationFiles) -> list[DatedBackup]:
    """The backups with automatic names, in the order of the log."""
    named = ((each, parse_backup_name(basename(each.path))) for each in holding.backups)
    return [DatedBackup(name.created_ms, each.index, each.path) for each, name in named if name is not None]


def _protect_backups(
    holdings: Sequence[IncarnationFiles], dated: Sequence[DatedBackup], ages: _Ages, evidence: Evidence
) -> dict[str, Reason]:
    """The backups that stay whatever the retention is."""
    dates_ms = {each.path: each.created_ms for each in dated}
    of_today = (each for each in sorted(dated) if 0 <= ages.present_ms - each.created_ms <= DAY_MS)
    manual = [each.path for each in of_today if each.path in evidence.manual][-MANUAL_KEPT:]
    protected = {}
    for path in (it.path for each in holdings for it in each.backups):
        if path not in dates_ms:
            protected[path] = Reason.NAMED
        elif path == evidence.verified:
            protected[path] = Reason.VERIFIED
        elif evidence.loss_ms is not None and dates_ms[path] <= evidence.loss_ms:
            protected[path] = Reason.LOSS
        elif path in manual:
            protected[path] = Reason.MANUAL
    return protected


def _end_ms(
    holding: IncarnationFiles, holdings: Sequence[IncarnationFiles], takeovers: Collection[Takeover]
) -> int | None:
    """The time from which another incarnation ages; None if nothing shows it.

    That is its last backup, the first one of a later incarnation, or a restore that has taken its data or has gone back
    past it, whichever is latest.
    """
    counter = holding.incarnation_counter
    times_ms = [each.created_ms for each in _list_dated_backups(holding)]
    times_ms += (each.at_ms for each in takeovers if each.from_counter <= counter < each.counter)
    if later := [it for each in holdings if each.incarnation_counter > counter for it in _list_dated_backups(each)]:
        times_ms.append(min(later).created_ms)
    return max(times_ms, default=None)


def _thin_out(
    own: IncarnationFiles, keep: KeepNumbers, ages: _Ages, protected: Mapping[str, Reason], damaged: Collection[str]
) -> dict[str, Reason]:
    """The reason for keeping or deleting each backup of the current incarnation, by path."""
    usable = [
        each for each in _list_dated_backups(own) if each.path not in damaged and each.created_ms <= ages.present_ms
    ]
    expired = ages.expired_among(usable)
    within = usable[len(expired) :]
    newest = [each for period in _periods(keep) for each in period.newest_of_each(usable)[: period.number]]
    # Without these, the gap after the oldest backup would grow beyond what counts, and it would never expire.
    newest += _longest_period(keep).newest_of_each(within)
    beginning = [*expired[-1:], *within[:1]] if within else []
    reasons = {each.path: Reason.EXPIRED for each in expired} | {each.path: Reason.SUPERSEDED for each in within}
    reasons |= {each.path: Reason.BEGINNING for each in beginning}
    reasons |= {each.path: Reason.NEWEST_OF_PERIOD for each in newest}
    reasons = {path: protected.get(path, reason) for path, reason in reasons.items()}
    reasons |= dict.fromkeys(_find_irreplaceable(own, reasons, damaged), Reason.IRREPLACEABLE)
    for each in own.backups:
        has_expired = bool(expired) and each.index < expired[-1].index
        reasons.setdefault(each.path, protected.get(each.path, Reason.EXPIRED if has_expired else Reason.DOUBTFUL))
    return {each.path: reasons[each.path] for each in own.backups}


def _find_irreplaceable(
    own: IncarnationFiles, reasons: Mapping[str, Reason], damaged: Collection[str]
) -> Iterator[str]:
    """The backups that must stay after all, because no earlier one leads to the archive files after them."""
    intact = [each for each in own.archives if each.path not in damaged]
    kept: BackupFile | None = None
    for backup in (each for each in own.backups if each.path in reasons):
        if not reasons[backup.path].deletes:
            kept = backup
        elif kept is not None and own.reach(backup.index) > backup.index:
            is_reached = reach(intact, kept.index) >= backup.index
            if not is_reached or {*kept.key_ids}.isdisjoint(backup.key_ids):
                yield backup.path
                kept = backup
