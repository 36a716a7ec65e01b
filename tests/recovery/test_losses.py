"""A shrinking period is a problem until its files return or an operator accepts it. Nothing else raises it."""

import shutil

import pytest

from cluster.node.backup.sharing import FolderKind
from cluster.node.restore.folder_check import check_directory
from cluster.state.members.commands import RemoveMember, RequestBackup
from cluster.state.members.membership import members_of
from datastore.backups.files import BackupFiles
from datastore.backups.listing import list_directory
from datastore.errors import WrongKey
from tests.recovery.aging_site import DAY, HOUR, AgingSite
from tests.support.node.stopped import flip


@pytest.fixture
def site(tmp_path, monkeypatch):
    site = AgingSite(tmp_path, monkeypatch)
    for _ in range(4):
        site.wait(HOUR)
    site.look()
    site.compact()
    return site


def empty(site):
    for each in site.files():
        each.unlink()
    site.look()


def test_a_loss_outlasts_restarts_and_a_failover_until_the_files_return(site, tmp_path):
    began_ms, snapshot = site.period.from_ms, shutil.copytree(site.share, tmp_path / "snapshot")
    site.restart()  # so that only the cluster's record knows the files
    empty(site)
    for change in (site.work, site.restart, site.fail_over):
        change()
        site.look()
        assert site.loss, "the loss is not reported"
    assert site.period.from_ms > began_ms
    shutil.copytree(snapshot, site.share, dirs_exist_ok=True)
    site.look()
    assert (site.loss, site.period.from_ms) == (None, began_ms)


def test_the_archive_outlasts_vanished_backups_until_they_return_or_are_given_up(site, tmp_path):
    def archived_entries():
        """Files may be merged, so their names change."""
        (holding,) = list_directory(BackupFiles(), str(site.share)).holdings
        return {index for each in holding.archives for index in range(each.first_index, each.last_index + 1)}

    began_ms, early = site.period.from_ms, archived_entries()

    def take_backups_away():
        moved = {each: each.rename(tmp_path / each.name) for each in site.files(".backup")}
        site.look()
        site.wait(2 * HOUR)
        assert (bool(site.loss), bool(site.files(".backup"))) == (True, True)
        return moved

    for place, moved in take_backups_away().items():
        moved.rename(place)
    site.look()
    assert (site.loss, site.period.from_ms) == (None, began_ms), "the archive was pruned"
    take_backups_away()
    site.acknowledge()
    site.look()
    site.wait(2 * HOUR)
    assert early <= archived_entries(), "it stays as long as a backup of its time would"
    site.wait(32 * DAY)
    assert min(archived_entries()) > max(early)


def test_damaged_backups_are_kept_until_their_loss_is_acknowledged(site):
    damaged = site.files(".backup")
    for each in damaged:
        each.write_bytes(each.read_bytes()[:-100])
    site.look()
    site.wait(32 * DAY)
    assert site.loss
    assert set(damaged) < set(site.files(".backup")), "a damaged backup was pruned, or no new one was written"
    site.acknowledge()
    site.look()
    site.wait(2 * HOUR)
    assert set(damaged).isdisjoint(site.files(".backup"))


def test_an_acknowledgment_is_final_and_covers_no_later_loss(site):
    offline = site.nodes.pop()
    empty(site)
    site.acknowledge()
    site.nodes.append(offline)
    site.wait(3 * DAY)
    site.look()
    assert site.loss is None
    empty(site)
    assert site.loss


def test_one_changed_bit_makes_a_gap_that_pruning_does_not_widen(site):
    flip(site.files(".archive")[4])
    site.look()
    assert site.loss, "the change is not noticed"
    (gap,) = site.period.gaps
    site.acknowledge()
    for _ in range(6):
        site.wait(DAY)
    site.look()
    assert (site.loss, site.period.gaps) == (None, (gap,)), "the gap has grown"


@pytest.mark.parametrize("state", [FolderKind.UNMOUNTED, FolderKind.UNWRITABLE, FolderKind.LOCAL])
def test_a_share_that_is_away_is_no_loss(site, tmp_path, state):
    began_ms, site.mounted_as = site.period.from_ms, state
    site.share.rename(tmp_path / "away")
    site.share.mkdir(mode=0o750)
    site.look()
    shutil.rmtree(site.share)
    site.look()
    assert site.period is None
    (tmp_path / "away").rename(site.share)
    site.mounted_as = FolderKind.SHARED
    site.look()
    assert (site.has_reported_loss, site.period.from_ms) == (False, began_ms)


def test_a_share_that_a_local_folder_has_replaced_is_lost_after_a_week(site):
    site.mounted_as = FolderKind.LOCAL
    empty(site)
    assert site.loss is None
    site.wait(7 * DAY)
    site.look()
    assert site.loss


def test_a_backup_that_is_ahead_of_an_idle_archive_makes_no_gap(site):
    site.work()
    site.clock.seconds += HOUR
    site.run(60, step_s=5)
    status = site.nodes[0].status()
    assert status.backup_index > status.archived_index
    assert (site.period.gaps, site.period.until_ms) == ((), site.now_ms - 1)


def test_the_loss_in_a_removed_nodes_folder_is_no_problem(site):
    site.nodes.pop(0)
    empty(site)
    assert site.loss
    staying, leaving = members_of(site.state)
    site.commit(RemoveMember(leaving))
    site.state.configure(site.state.position.index + 1, 1, site.now_ms, [staying], [])
    assert site.loss is None


def test_a_folder_with_files_under_a_former_key_is_good(site):
    site.replace_lost_kit()
    site.wait(HOUR)
    (checked,) = check_directory(BackupFiles(), str(site.share), site.kits[-1][1].opening)
    assert (checked.ok, checked.with_former_key > 0) == (True, True)
    with pytest.raises(WrongKey):
        check_directory(BackupFiles(), str(site.share), site.kits[0][1].opening)


def test_a_new_folder_is_no_loss(site, tmp_path):
    site.share = tmp_path / "new"
    site.share.mkdir(mode=0o750)
    site.restart()
    site.look()
    assert (site.has_reported_loss, site.period.directory) == (False, str(site.share))


def test_a_shortened_retention_is_one_alert_and_no_loss(site):
    began_ms = site.period.from_ms
    site.configure(keep_monthly=12)
    site.look()
    site.configure(keep_hourly=1, keep_daily=0, keep_weekly=0, keep_monthly=0)
    for _ in range(3):
        site.wait(HOUR)
        site.look()
    assert site.period.from_ms > began_ms
    assert (site.has_reported_loss, site.events.count("retention_shortened")) == (False, 1)


@pytest.mark.parametrize(
    ("change", "is_needed"), [("rotate_key", False), ("replace_lost_kit", True), ("replace_authority", True)]
)
def test_the_times_that_need_an_earlier_kit(site, change, is_needed):
    changed_ms = site.now_ms
    getattr(site, change)()
    site.look()
    assert (changed_ms <= (site.period.earlier_kit_before_ms or 0) < site.now_ms) == is_needed


def test_manual_backups_do_not_postpone_the_schedule(site):
    before = site.nodes[0].status().backups_written
    for _ in range(6):
        assert site.back_up().stat().st_mode & 0o777 == 0o640
        site.wait(HOUR // 2)
    assert site.nodes[0].status().backups_written == before + 3, "the schedule is postponed"


@pytest.mark.parametrize("obstacle", [AgingSite.rotate_key, lambda site: flip(site.files(".archive")[-1])])
def test_an_unreadable_file_keeps_no_other_from_being_merged(site, obstacle):
    obstacle(site)
    before = len(site.files(".archive"))
    site.work(30)
    site.wait(HOUR)
    assert len(site.files(".archive")) < before + 15, "nothing is merged"


def test_only_later_backups_are_thinned_out_during_a_loss(site):
    site.files(".archive")[4].unlink()
    before = {*site.files(".backup")}
    site.wait(DAY)  # this backup comes before the loss is reported
    site.look()
    for _ in range(20):
        site.wait(2 * DAY)
    assert before < {*site.files(".backup")}, "a backup from before the loss was pruned"
    assert len(site.files(".backup")) < len(before) + 10


def test_manual_and_requested_backups_stay_for_a_day(site):
    before = {*site.files(".backup")}
    site.commit(RequestBackup(), generated=(site.state.position.index + 1).to_bytes(8))
    site.look()
    site.back_up()
    assert len(made := {*site.files(".backup")} - before) == 2
    for _ in range(23):
        site.wait(HOUR)
    assert made < {*site.files(".backup")}
    site.wait(2 * HOUR)
    assert made.isdisjoint(site.files(".backup"))
