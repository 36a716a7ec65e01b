"""Names of backups, and which backups are kept."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from datastore.backups.listing import ArchiveFile, BackupFile, IncarnationFiles
from datastore.backups.names import backup_name, parse_backup_name
from datastore.backups.retention import Evidence, KeepNumbers, Reason, plan_pruning
from datastore.backups.verification_record import IncarnationChange
from datastore.header import Identity
from tests.support.datastore.sample import IDENTITY

NOON = datetime(2026, 3, 1, 12, 30, tzinfo=UTC)
THREE_DAYS = KeepNumbers(0, 3, 0, 0)


def ago_ms(days):
    return int((NOON - timedelta(days=days)).timestamp() * 1000)


def incarnation(ages_days, counter=1):
    """Backups of these ages in the order of the log, each followed by an archive file."""
    identity, places = Identity(IDENTITY.cluster_id, counter, "ab" * 16), [*enumerate(ages_days, 1)]
    backups = (BackupFile(index, backup_name(identity, index, ago_ms(days)), ("key",)) for index, days in places)
    archives = (ArchiveFile(index + 1, index + 1, f"{counter}-after-{index}") for index, _ in places)
    return IncarnationFiles(counter, "abababab", tuple(archives), tuple(backups))


def planned(holdings, keep, unchecked=(), **evidence):
    paths = {it.path for each in holdings for it in (*each.backups, *each.archives)}
    known = {"verified": holdings[-1].backups[-1].path, "intact": paths - {*unchecked, *evidence.get("damaged", ())}}
    plan = plan_pruning(holdings, keep, Evidence(**known | evidence))
    assert plan.keys() == paths
    return plan


def deleted(holdings, keep, **evidence):
    plan = planned(holdings, keep, **evidence)
    return {path for path, reason in plan.items() if reason.deletes}


def kept(own, keep, **evidence):
    """The places of the backups that stay, where the newest is 0."""
    gone = deleted([own], keep, **evidence)
    return [place for place, each in enumerate(reversed(own.backups)) if each.path not in gone]


def pruned_after_each_backup(whole, keep):
    left = ()
    for backup in whole.backups:
        gone = deleted([own := replace(whole, archives=(), backups=(*left, backup))], keep)
        yield (left := [each for each in own.backups if each.path not in gone])


def test_a_name_has_cluster_incarnation_index_and_time() -> None:
    name = backup_name(IDENTITY, 4711, int(NOON.timestamp() * 1000) + 250)
    assert name == "watchword-1c1c1c1c-1-4711-20260301T123000Z.backup"
    assert parse_backup_name(name) == ("1c1c1c1c", 1, 4711, int(NOON.timestamp()) * 1000)


@pytest.mark.parametrize(
    "name", ["mfa.data", "watchword-1c1c1c1c-1-4711-20261301T123000Z.backup", "watchword-1c1c1c1c-1-4711.backup"]
)
def test_other_names_are_not_parsed(name: str) -> None:
    assert parse_backup_name(name) is None


def test_the_newest_backup_of_each_of_the_latest_hours_is_kept():
    own = incarnation(number / 72 for number in range(11, -1, -1))  # …, 11:50, 12:10, 12:30
    assert kept(own, KeepNumbers(3, 0, 0, 0)) == [0, 2, 5, 8, 9]  # the last is three hours old


def test_days_weeks_and_months_are_kept_too():
    own = incarnation(range(99, -1, -1))
    assert kept(own, KeepNumbers(1, 3, 0, 0)) == [0, 1, 2, 3]
    assert kept(own, KeepNumbers(0, 0, 3, 0)) == [0, 7, 14, 20, 21]  # March 1, 2026 is a Sunday
    assert kept(own, KeepNumbers(1, 3, 2, 3)) == [0, 1, 2, 7, 29, 60, 91, 92, 93]


def test_the_newest_verified_backup_is_always_kept_and_without_one_all_are():
    own = incarnation(range(8, -1, -1))
    assert kept(own, KeepNumbers(0, 0, 0, 0), verified=own.backups[-4].path) == [3]
    assert deleted([own], KeepNumbers(0, 0, 0, 0), verified=None) == set()


def test_ten_manual_backups_are_kept():
    own = incarnation(number / 1440 for number in range(20, -1, -1))
    assert kept(own, THREE_DAYS, manual={each.path for each in own.backups[:-1]}) == [*range(11), 20]


def test_a_long_pause_counts_as_one_unit():
    assert kept(incarnation([404, 403, 402, 401, 400, 0]), THREE_DAYS) == [0, 1, 2, 3]


@pytest.mark.parametrize("wrong_days", [-9000, 9000])
@pytest.mark.parametrize("place", range(4))
def test_one_wrong_date_deletes_no_other_file(wrong_days, place):
    ages = [2, 1, 0]
    ages.insert(place, wrong_days)
    own = incarnation(ages)
    assert deleted([own], THREE_DAYS) <= {own.backups[place].path}


def test_a_backup_from_the_future_expires_with_those_after_it():
    assert kept(incarnation([-9000, 3, -9000, 2, 1, 0]), THREE_DAYS) == [0, 1, 2, 3, 4]


def test_another_incarnation_stays_whole_until_its_last_use_has_expired():
    first, second = incarnation([902, 901.1, 901, 900]), incarnation([5, 4, 3], 2)
    assert deleted([first, incarnation([2, 1, 0], 2)], THREE_DAYS) == set()
    holdings = [first, second, incarnation([2, 1, 0], 3)]
    assert deleted(holdings, THREE_DAYS) == {each.path for each in (*first.backups, *first.archives)}
    assert deleted(holdings, THREE_DAYS, takeovers=[IncarnationChange(1, 3, ago_ms(2))]) == set()
    assert deleted(holdings, THREE_DAYS, running=[first.name]) == set()
    assert deleted(holdings, THREE_DAYS, loss_ms=ago_ms(1)) == set()


def test_archive_files_expire_with_their_backups_unless_one_cannot_be_read():
    own = incarnation(range(5, -1, -1))
    backups = {each.path for each in own.backups[:2]}
    assert deleted([own], THREE_DAYS) == {*backups, "1-after-1", "1-after-2"}
    assert deleted([own], THREE_DAYS, has_unreadable=True) == backups


@given(ages=st.lists(st.floats(0, 9), min_size=2, max_size=20), chance=st.randoms())
def test_missing_backups_cost_no_archive_file_within_the_retention(ages, chance):
    ages = [*sorted(ages, reverse=True), 0]
    cut = chance.randrange(len(ages))
    whole = [incarnation(ages[:cut]), incarnation(ages[cut:], 2)]
    present = {whole[1].backups[-1], *(it for each in whole for it in each.backups if chance.random() < 0.5)}
    gone = deleted([replace(each, backups=tuple(sorted(present & {*each.backups}))) for each in whole], THREE_DAYS)
    archives = (it.path for each in whole for it in each.archives)
    assert all(end > 2.99 for path, end in zip(archives, [*ages[1:], 0], strict=True) if path in gone)


@given(ages_min=st.sets(st.integers(0, 30_000), max_size=60), hours=st.integers(0, 23), days=st.integers(1, 5))
def test_pruning_never_shortens_the_reach_within_the_retention(ages_min, hours, days):
    ages = sorted(ages_min, reverse=True)
    for left in pruned_after_each_backup(incarnation(each / 1440 for each in ages), KeepNumbers(hours, days, 0, 0)):
        assert left[0].index == 1 or ages[left[0].index - 1] - ages[left[-1].index - 1] >= days * 1440
        assert len(left) <= hours + 2 * days + 3


def test_the_oldest_backup_ages_out():
    for left in pruned_after_each_backup(incarnation(range(900, 0, -1)), KeepNumbers()):
        assert left[-1].index - left[0].index <= 14 * 31


def test_the_manual_has_every_rule_in_the_same_order():
    manual = (Path(__file__).parents[2] / "docs/backup-reference.md").read_text().lower()
    places = [manual.index(f"| {each.value}") for each in Reason]
    assert places == sorted(places)


def test_the_first_rule_that_applies_decides():
    own = incarnation(range(5, -1, -1))
    plan = planned([own], THREE_DAYS, loss_ms=ago_ms(0), manual={each.path for each in own.backups})
    assert (plan.pop(own.backups[-1].path), {*plan.values()}) == (Reason.VERIFIED, {Reason.LOSS})


def test_the_worked_example_of_ages():
    own = incarnation(each + 0.52 for each in (30, 29, 28, 1, 0.5, 0))
    plan = planned([own], THREE_DAYS)
    assert [plan[each.path] for each in own.backups[:2]] == [Reason.EXPIRED, Reason.BEGINNING]


def test_only_checked_archive_files_replace_a_backup():
    own = incarnation([0.2, 0.1, 0])
    assert planned([own], THREE_DAYS)[middle := own.backups[1].path] is Reason.SUPERSEDED
    assert planned([own], THREE_DAYS, damaged=["1-after-1"])[middle] is Reason.IRREPLACEABLE
    assert planned([own], THREE_DAYS, unchecked=["1-after-1"])[middle] is Reason.AFTER_UNCHECKED


@given(ages=st.lists(st.floats(0, 9), min_size=2, max_size=20), chance=st.randoms())
def test_an_unchecked_backup_costs_no_other_file(ages, chance):
    own = incarnation(sorted(ages, reverse=True))
    unchecked = {each.path for each in own.backups[:-1] if chance.random() < 0.5}
    without = replace(own, backups=tuple(each for each in own.backups if each.path not in unchecked))
    assert deleted([own], THREE_DAYS, unchecked=unchecked) - unchecked <= deleted([without], THREE_DAYS)
