"""Names of backups, and which backups are kept."""

import random
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from datastore.archive_directory import ArchiveFile, BackupFile, Holding
from datastore.retention import (
    DatedBackup,
    KeepNumbers,
    backup_name,
    parse_backup_name,
    surplus,
    surplus_by_incarnation,
    unneeded_archives,
)
from tests.support.datastore.sample import IDENTITY

NOON = datetime(2026, 3, 1, 12, 30, tzinfo=UTC)


def dated(*ages: timedelta) -> list[DatedBackup]:
    backups = [DatedBackup(int((NOON - age).timestamp() * 1000), 7, f"b{number}") for number, age in enumerate(ages)]
    return random.Random(1).sample(backups, len(backups))


def kept(backups: list[DatedBackup], keep: KeepNumbers, verified: str | None = "b0") -> list[str]:
    gone = {backup.path for backup in surplus(backups, keep, verified)}
    return sorted((backup.path for backup in backups if backup.path not in gone), key=lambda name: int(name[1:]))


def test_a_name_has_cluster_incarnation_index_and_time() -> None:
    name = backup_name(IDENTITY, 4711, int(NOON.timestamp() * 1000) + 250)
    assert name == "watchword-1c1c1c1c-1-4711-20260301T123000Z.backup"
    assert parse_backup_name(name) == ("1c1c1c1c", 1, 4711, int(NOON.timestamp()) * 1000)


@pytest.mark.parametrize(
    "name", ["mfa.data", "watchword-1c1c1c1c-1-4711-20261301T123000Z.backup", "watchword-1c1c1c1c-1-4711.backup"]
)
def test_other_names_are_not_parsed(name: str) -> None:
    assert parse_backup_name(name) is None


def test_the_newest_backup_of_each_of_the_latest_hours_is_kept() -> None:
    backups = dated(*(timedelta(minutes=20 * number) for number in range(12)))  # 12:30, 12:10, 11:50, …
    assert kept(backups, KeepNumbers(3, 0, 0, 0)) == ["b0", "b2", "b5", "b8", "b9"]  # b9 is three hours old


def test_days_weeks_and_months_are_kept_too() -> None:
    backups = dated(*(timedelta(days=number) for number in range(100)))
    assert kept(backups, KeepNumbers(1, 3, 0, 0)) == ["b0", "b1", "b2", "b3"]
    assert kept(backups, KeepNumbers(0, 0, 3, 0)) == ["b0", "b7", "b14", "b20", "b21"]  # 1 March 2026 is a Sunday
    assert kept(backups, KeepNumbers(0, 0, 0, 3)) == [
        "b0",
        "b1",
        "b29",
        "b92",
        "b93",
    ]  # 1 March, 28 February, 31 January
    assert kept(backups, KeepNumbers(1, 3, 2, 3)) == ["b0", "b1", "b2", "b7", "b29", "b92", "b93"]


def test_the_newest_verified_backup_is_always_kept() -> None:
    backups = dated(*(timedelta(hours=number) for number in range(9)))
    assert kept(backups, KeepNumbers(0, 0, 0, 0), "b3") == ["b3"]
    assert kept(backups, KeepNumbers(2, 0, 0, 0), "b5") == ["b0", "b1", "b2", "b5"]


def test_without_a_verified_backup_none_is_removed() -> None:
    assert surplus(dated(*(timedelta(hours=number) for number in range(9))), KeepNumbers(0, 0, 0, 0), None) == []


@given(
    hours=st.lists(st.integers(0, 5000), min_size=1, max_size=40),
    keep=st.builds(KeepNumbers, *(st.integers(0, 5) for _ in range(4))),
    later=st.integers(0, 800),
)
def test_a_surplus_backup_stays_surplus(hours: list[int], keep: KeepNumbers, later: int) -> None:
    """So frequent pruning keeps the same backups as pruning once, and a crash in between does no harm."""
    backups = sorted(DatedBackup(hour * 3_600_000, 1, f"b{number}") for number, hour in enumerate(hours))
    newest = backups[-1].path
    gone = surplus(backups, keep, newest)
    assert newest not in {backup.path for backup in gone}
    assert gone == sorted(gone)
    left = [backup for backup in backups if backup not in gone]
    assert surplus(left, keep, newest) == []
    more = DatedBackup((max(hours) + later) * 3_600_000, 1, "later")
    assert set(surplus([*left, more], keep, "later")) <= set(surplus([*backups, more], keep, "later"))


def test_an_earlier_incarnation_keeps_its_own_backups_for_a_limited_time() -> None:
    """If a restore went wrong, the next one begins from the incarnation before it."""
    before = sorted(dated(*(timedelta(minutes=number) for number in range(40, 80))))
    after = sorted(dated(*(timedelta(minutes=number) for number in range(3))))
    keep = KeepNumbers(2, 0, 0, 0)
    gone = surplus_by_incarnation([before, after], keep, after[-1])
    assert [backup for backup in after if backup not in gone] == [after[0], after[-1]]
    left = [backup for backup in before if backup not in gone]
    assert left[-1] == before[-1], "the newest one of the earlier incarnation"
    much_later = DatedBackup(after[-1].created_ms + 2 * 3_600_000, 9, "later")
    assert set(surplus_by_incarnation([left, [much_later]], keep, much_later)) == set(left)


def test_archive_files_are_removed_with_the_backups_that_they_continue() -> None:
    archives = tuple(ArchiveFile(first, first + 9, f"a{first}") for first in (1, 11, 21, 31))
    holding = Holding(1, "2d2d2d2d", archives, (BackupFile(5, "b5"), BackupFile(20, "b20"), BackupFile(33, "b33")))
    assert unneeded_archives(holding) == []
    assert [archive.path for archive in unneeded_archives(holding, ["b5"])] == ["a1", "a11"]
    assert [archive.path for archive in unneeded_archives(holding, ["b5", "b20"])] == ["a1", "a11", "a21"]
    assert unneeded_archives(holding, ["b5", "b20", "b33"]) == []


@given(pauses_min=st.lists(st.integers(1, 3000), max_size=60), hours=st.integers(0, 23), days=st.integers(1, 5))
def test_pruning_never_shortens_the_reach_within_the_retention(pauses_min: list[int], hours: int, days: int) -> None:
    left = [DatedBackup(0, 0, "first")]
    for number, pause_min in enumerate(pauses_min):
        left.append(newest := DatedBackup(left[-1].created_ms + pause_min * 60_000, 1, f"b{number}"))
        left = sorted({*left} - {*surplus(left, KeepNumbers(hours, days, 0, 0), newest.path)})
        assert left[0].created_ms <= max(0, newest.created_ms - days * 86_400_000), "an earlier time is lost"
        assert len(left) <= hours + days + 2


def test_the_oldest_backup_ages_out() -> None:
    left: list[DatedBackup] = []
    for day in range(900):
        left.append(DatedBackup(day * 86_400_000, day, f"b{day}"))
        left = sorted({*left} - {*surplus(left, KeepNumbers(), f"b{day}")})
        assert day - left[0].index <= 15 * 31
