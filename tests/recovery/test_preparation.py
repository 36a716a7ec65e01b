"""Restores, dry runs, drills and rehearsals judge the same source alike."""

import json
import os
import shutil

import pytest

from cluster.node.errors import DataRefusedError
from cluster.node.histories.choosing import HistorySelector
from cluster.node.restore.folder_check import check_directory
from cluster.node.storage.replay import Until
from cluster.state.restored_state import Options
from datastore.backups.files import BackupFiles
from datastore.files import RealFiles
from datastore.keys import KeyRing, key_text, new_kek, write_kek_file
from datastore.recipients import new_recovery_key
from tests.recovery.aging_site import HOUR, AgingSite
from tools.main import run
from tools.output import Output
from tools.restore import memory, restore_run, site_folder
from tools.restore.offsite_fetcher import RecoveryTarget
from tools.restore.preparation import Purpose, prepare
from tools.restore.request import RestoreRequest
from watchword.errors import FailedPrecondition


@pytest.fixture
def site(tmp_path, monkeypatch):
    site = AgingSite(tmp_path, monkeypatch)
    site.look()
    site.work(4)
    return site


def prepared(site, purpose, source=None, **until):
    request = RestoreRequest(source or site.share, site.kits[0][1], RecoveryTarget(Until(**until)))
    return prepare(request, purpose, Output(), site.now_ms)


def is_verified(site):
    return all(each.ok for each in check_directory(BackupFiles(), str(site.share), site.kits[0][1].opening))


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_renamed_files_fail_the_tests_and_warn_a_restore(site, is_encrypted):
    for number, each in enumerate(site.files(".archive")[-2:]):
        if is_encrypted:
            each.rename(f"{each}.locked").write_bytes(os.urandom(99))
        else:
            each.rename(site.share / f"FILE{number}.CHK")
    warnings = prepared(site, Purpose.RESTORE).warnings
    assert "were renamed" in "".join(warnings), "the renamed files are ignored"
    assert not is_verified(site)
    for purpose in (Purpose.DRILL, Purpose.REHEARSAL):
        assert prepared(site, purpose).failures == warnings
    assert prepared(site, Purpose.REHEARSAL, stamp_ms=site.now_ms).failures == warnings
    assert not prepared(site, Purpose.REHEARSAL, stamp_ms=site.now_ms - 30_000).failures


def test_other_files_fail_nothing(site):
    first = site.files(".archive")[0]
    site.wait(HOUR)
    first.rename(f"{first}.old")
    for name in ("router.backup", f"._{site.files('.backup')[-1].name}", f"{site.files('.archive')[-1].name}.sha256"):
        (site.share / name).write_bytes(bytes(99))
    assert not prepared(site, Purpose.DRILL).failures
    assert is_verified(site)


def test_an_old_recovery_point_fails_a_rehearsal_and_a_drill_unless_it_was_asked_for(site):
    site.clock.seconds += 2 * HOUR - 10
    assert not prepared(site, Purpose.REHEARSAL).failures
    site.clock.seconds += 10
    assert "2 h old" in "".join(prepared(site, Purpose.REHEARSAL).failures)
    assert "2 h old" in "".join(prepared(site, Purpose.DRILL).failures)
    running = RecoveryTarget(choice=HistorySelector(site.identity.name, is_running=True))
    stored = prepare(RestoreRequest(site.share, site.kits[0][1], running), Purpose.DRILL, Output(), site.now_ms)
    assert ("2 h old" in "".join(stored.warnings), stored.failures) == (True, ()), "this drill asks the nodes"
    assert not prepared(site, Purpose.REHEARSAL, stamp_ms=site.now_ms - 10_000).failures
    assert not prepared(site, Purpose.REHEARSAL, site.files(".backup")[0]).failures
    assert is_verified(site)


def test_a_missed_time_fails_a_rehearsal_unless_the_site_was_off(site):
    at_ms = site.now_ms + 3000 * HOUR
    assert not prepared(site, Purpose.REHEARSAL, stamp_ms=at_ms).failures, "the present is earlier"
    site.wait(4 * HOUR)
    assert not prepared(site, Purpose.REHEARSAL, stamp_ms=at_ms).failures
    assert "the site was off" in prepared(site, Purpose.RESTORE, stamp_ms=at_ms).warnings[0]
    for each in site.files(".archive"):
        each.unlink()
    (warning,) = prepared(site, Purpose.RESTORE, stamp_ms=at_ms).warnings
    assert "before --at, although" in warning
    assert prepared(site, Purpose.REHEARSAL, stamp_ms=at_ms).failures == (warning,)


@pytest.mark.parametrize("is_last", [True, False])
def test_a_backup_from_the_future_under_former_keys_blocks_no_restore(site, is_last):
    site.nodes[0]._archiver._directory.write_backup(site.state.snapshot(), site.now_ms + 9000 * HOUR)
    site.wait(0 if is_last else HOUR)
    recovered = prepared(site, Purpose.RESTORE).recovered
    site.ring, site.recovery_key = KeyRing.generate(new_kek(os.urandom), os.urandom), new_recovery_key(os.urandom)
    site.begin_from(recovered, Options())
    site.kits.clear()
    site._make_kit()
    site.wait(HOUR if is_last else 10 * HOUR)
    assert prepared(site, Purpose.RESTORE).recovered.identity == site.identity


def test_a_kit_of_a_former_authority_is_refused_by_all(site):
    site.replace_authority()
    site.work()
    for purpose in Purpose:
        with pytest.raises(DataRefusedError, match="another certificate authority"):
            prepared(site, purpose)


def test_a_single_file_is_compared_with_the_sites_folder(site, monkeypatch):
    monkeypatch.setattr(site_folder, "backups_table", lambda _: {"directory": str(site.share)})
    file = site.back_up("../nightly.backup").resolve()
    assert not prepared(site, Purpose.RESTORE, file).warnings
    site.fail_over()
    site.look()
    for purpose in (Purpose.DRY_RUN, Purpose.REHEARSAL, Purpose.RESTORE):
        with pytest.raises(FailedPrecondition, match=f"{site.share} has later changes"):
            prepared(site, purpose, file)
    assert not prepared(site, Purpose.DRILL, file).failures
    found = prepared(site, Purpose.RESTORE, file, stamp_ms=site.now_ms)
    assert f"{site.share} has later data" in found.warnings[0]
    assert (found.recovered.highest_incarnation, found.later.ends[-1].incarnation) == (2, 2)
    site.share.rename(site.folder / "away")
    assert "can't be read" in prepared(site, Purpose.RESTORE, file).warnings[0]


def test_a_former_folder_is_continued_from_the_sites_folder(site, monkeypatch):
    monkeypatch.setattr(site_folder, "backups_table", lambda _: {"directory": str(site.share)})
    former = shutil.copytree(site.share, site.folder / "former")
    assert not prepared(site, Purpose.DRY_RUN, former).warnings
    site.work()
    for purpose in (Purpose.DRY_RUN, Purpose.REHEARSAL, Purpose.RESTORE):
        found = prepared(site, purpose, former)
        assert (found.recovered.continued_from, found.warnings) == ((str(site.share),), ())
        assert found.recovered.state.position == prepared(site, purpose).recovered.state.position
    assert not prepared(site, Purpose.DRILL, former).recovered.continued_from
    site.share.rename(site.folder / "away")
    assert "can't be read" in prepared(site, Purpose.DRY_RUN, former).warnings[0]


def test_only_a_named_link_is_followed(site):
    newest = site.back_up()
    newest.symlink_to(newest.rename(site.folder / "elsewhere"))
    assert "symbolic link" in prepared(site, Purpose.RESTORE).recovered.passed_over[0]
    assert prepared(site, Purpose.RESTORE, newest).recovered.file == str(newest)


def test_a_dry_run_changes_nothing_and_reports_what_the_restore_does(site, tmp_path, monkeypatch, capsys):
    write_kek_file(RealFiles(), str(tmp_path / "kek"), key_text(site.ring.kek))
    monkeypatch.setenv("WATCHWORD_PROFILE", str(tmp_path / "none"))
    monkeypatch.setattr(restore_run, "system_wall_ms", site.clock.wall_ms)
    words = f"restore {site.share} --kek {tmp_path}/kek --index {site.state.position.index - 2} --json".split()

    def files():
        return {each: each.stat().st_mtime_ns for each in tmp_path.rglob("*")}

    before = files()
    assert run([*words, "--dry-run"]) == 0
    assert files() == before
    assert run([*words, "--dir", str(tmp_path / "node-1")]) == 0
    dry, real = map(json.loads, capsys.readouterr().out.splitlines())
    assert (dry["counts"]["users"], len(dry["undone"])) == (3, 2)
    of_new_node = {"incarnation_id", "member_id", "config", "kek", "fences_former_nodes"}
    assert {key for key in dry if dry[key] != real[key]} == {"dry_run", *of_new_node}
    monkeypatch.setattr(memory, "available_bytes", lambda: memory.FIXED_BYTES)
    assert run([*words, "--dry-run"]) == 1
    assert json.loads(capsys.readouterr().err)["error"] == "NOT_ENOUGH_MEMORY"
