"""What a restore takes from later data that is forged, unreadable or elsewhere."""

import os
import shutil
import threading
from dataclasses import replace

import pytest
from msgspec import structs

from cluster.node.restore.retired_keys import SiteKeys
from cluster.node.storage.replay import Until
from cluster.node.storage.state_file import write_snapshot
from cluster.state.break_in import site_secrets
from cluster.state.break_in.records import EXPOSED_VALUES
from cluster.state.codes_used_later import LaterTokenUse
from cluster.state.core import features
from cluster.state.sign_in.commands import Verify
from cluster.state.site.commands import SetSecret
from cluster.state.tokens.commands import AddToken, DeleteToken
from cluster.state.tokens.records import TOKENS, TokenType
from cluster.state.tokens.used_codes import UNPROVEN_CODES_MAX
from cluster.state.users.commands import DisableUser, EnableUser
from datastore.backups.files import BackupFiles
from datastore.keys import KeyRing, new_kek
from factors.otp import code_at
from tests.recovery.aging_site import DAY
from tests.recovery.restored_site import JUMP, RestoredSite
from tools.output import Output
from tools.restore import files_with_timeout, later_histories, memory
from tools.restore.later_histories import UNREAD_JUMPS_MAX
from tools.restore.offsite_fetcher import RecoveryTarget
from tools.restore.preparation import Purpose, prepare
from tools.restore.request import RestoreRequest
from tools.times import moment


@pytest.fixture
def site(tmp_path, monkeypatch, capsys):
    return RestoredSite(tmp_path, monkeypatch, capsys)


def restore(site, source, *words, **named):
    """Go back to the source, and undo all that has happened since."""
    site.leave()
    report = site.restore(source, *words, "--only-this-source", "--undo-revocations-by", "all", **named)
    assert report, site.refusal
    return report


def now(site):
    site.work()
    return "--at", moment(site.now_ms - 1000)


def listed(report, kind="user_disabled"):
    return {each["subject"]: each["may_be_forged"] for each in report["undone"] if each["kind"] == kind}


def set_secret(site, value):
    site.commit(
        SetSecret("vpn", site.upload(value), getattr(site.state.read(site_secrets.SECRETS, b"vpn"), "version", 0))
    )


def test_a_forged_backup_hides_nothing_stops_nothing_and_moves_tokens_only_so_far(site):
    app = site.commit(AddToken("erin", TokenType.TOTP, secret=os.urandom(20)), generated=os.urandom(30)).value.encode()
    at = now(site)
    site.commit(DisableUser("ben"))
    site.work()
    for each in (EnableUser("ben"), DisableUser("carla")):
        site.commit(each)
    tokens = {key: site.state.read(TOKENS, key) for key in site.state.keys(TOKENS)}
    far = {TokenType.HOTP: {"counter": 10**9}, TokenType.TOTP: {"last_step": 10**9, "drift_steps": 900}}
    records = [(TOKENS.name, key, TOKENS.encode(structs.replace(it, **far[it.type]))) for key, it in tokens.items()]
    future = replace(site.state.position, stamp_ms=site.now_ms + 1000 * DAY)
    forged = site.state.copy(future, [TOKENS.name], records).snapshot()
    ring = replace(KeyRing.generate(new_kek(os.urandom), os.urandom), recipients=(site.recovery_key.recipient,))
    write_snapshot(BackupFiles(), str(site.share / "x.backup"), site.identity, ring, os.urandom, forged, site.now_ms)

    report = site.restore(site.share, *at)

    assert report is not None, "later data: a forged backup has stopped the restore"
    kept = {row["subject"]: row["may_be_forged"] for row in report["kept_revocations"]}
    assert kept == {"ben": False, "carla": True}, "later data: a change is hidden or unmarked"
    assert site.token("anna").counter == UNPROVEN_CODES_MAX + JUMP, "later data: a token has moved too far"
    assert (site.state.read(TOKENS, app).drift_steps, report["totp_from"] < site.now_ms + 480_000) == (0, True)
    assert "further than a restore allows" in str(report["warnings"])


@pytest.mark.parametrize(("named", "number", "jumps"), [(3, 4, 3), (900, 901, 1 + UNREAD_JUMPS_MAX), (5000, 2, 1)])
def test_a_name_raises_the_number_and_locks_nobody_out(site, named, number, jumps):
    (site.share / f"{named}-deadbeef-{1:016}-{2:016}.archive").touch()
    report = restore(site, site.copies[0])
    assert (report["incarnation"], site.token("anna").counter) == (number, jumps * JUMP)
    site.sign_in("anna")


def test_a_given_number_jumps_once_for_each_skipped_one_and_not_again(site):
    assert restore(site, site.copies[1], "--incarnation", 4)["counter_jump"] == 3 * JUMP
    assert (restore(site, site.copies[1])["incarnation"], site.token("anna").counter) == (5, 4 * JUMP)


def test_a_history_under_other_keys_adds_one_jump_and_retires_the_key(site):
    recovery_key, kek = site.recovery_key, site.ring.kek
    restore(site, site.copies[0])
    site.replace_lost_kit()
    shutil.rmtree(site.share)
    site.leave()
    site.recovery_key = recovery_key
    report = site.restore(site.copies[0], keks=[kek])
    assert (report["incarnation"], site.token("anna").counter) == (3, 2 * JUMP), "later data: a history is overlooked"
    assert all(each in str(report["warnings"]) for each in ("node.before-2 can't be read", "was retired"))


def test_a_token_that_was_added_again_keeps_its_used_codes(site):
    site.commit(DeleteToken(first := site.token_ids["anna"]))
    site.token_ids["anna"] = site.add_token("anna")
    site.sign_in("anna", 30)
    site.token_ids["anna"] = first
    restore(site, site.copies[1])
    assert site.token("anna").counter == 30 + JUMP


def test_an_old_file_needs_no_replay_of_the_archive_and_a_deleted_token_keeps_its_used_codes(site, monkeypatch):
    site.sign_in("anna", 30)
    site.commit(DeleteToken(site.token_ids["anna"]))
    site.wait(DAY)
    site.work()
    site.sign_in("ben", 25)
    site.work()
    monkeypatch.setattr(later_histories, "REPLAYED_ENTRIES_MAX", 0)
    replayed, watched = [], LaterTokenUse._watch

    def watching(use, handler, restored):
        return watched(use, lambda *words: replayed.append(words[1]) or handler(*words), restored)

    monkeypatch.setattr(LaterTokenUse, "_watch", watching)
    restore(site, site.copies[1])
    assert [site.token(each).counter for each in ("anna", "ben")] == [30 + JUMP, 25 + JUMP]
    assert {each.user_id for each in replayed if isinstance(each, Verify)} == {"ben"}


def test_before_deletions_kept_their_codes_the_archive_is_replayed_for_a_deleted_token(site, monkeypatch):
    monkeypatch.setattr(features, "USED_CODES", 127)
    monkeypatch.setattr(later_histories, "REPLAYED_ENTRIES_MAX", 0)
    site.sign_in("anna", 30)
    site.commit(DeleteToken(site.token_ids["anna"]))
    site.wait(DAY)
    site.work()
    restore(site, site.copies[1])
    assert site.token("anna").counter == 30 + JUMP


def test_a_second_attempt_takes_back_a_large_jump_unless_a_code_was_used_after_it(site):
    restore(site, site.copies[1], "--counter-jump", 5000)
    site.shown["ben"] = 5000
    site.sign_in("ben")
    restore(site, site.copies[1])
    assert [site.token(each).counter for each in ("anna", "ben")] == [JUMP, 5001 + JUMP]


def test_later_data_from_a_clock_that_was_ahead_stops_no_restore_from_elsewhere(site):
    app = site.commit(AddToken("erin", TokenType.TOTP, secret=os.urandom(20)), generated=os.urandom(30)).value
    site.take_copies()
    site.sign_in("anna", 10)  # so that the later backup is loaded
    site.wait(DAY)
    site.commit(Verify("erin", code_at(site.state.read(TOKENS, app.encode()).otp, site.now_ms // 30_000)), "client/vpn")
    site.work()
    site.clock.seconds -= DAY - 600
    report = restore(site, site.copies[-1])
    assert (f"until then: {app};" in str(report["warnings"]), report["totp_from"]) == (True, 0)


def test_an_abandoned_history_lists_a_secret_only_if_it_has_changed_that_itself(site):
    set_secret(site, b"first")
    early = now(site)
    set_secret(site, b"second")
    late = now(site)
    restore(site, site.share, *early)
    assert not listed(restore(site, site.share, *late), "secret_changed"), "later data: nobody has changed it"
    restore(site, site.share, *early)
    set_secret(site, b"third")
    assert listed(restore(site, site.share, *late), "secret_changed") == {"vpn": False}


def test_after_a_break_in_the_secrets_of_every_history_are_exposed(site):
    for value in (b"first", b"second"):
        set_secret(site, value)
        site.work()
        restore(site, site.copies[0])
    request = RestoreRequest(
        site.share, site.kits[0][1], RecoveryTarget(Until(stamp_ms=site.ready_ms)), is_after_break_in=True
    )
    found = prepare(request, Purpose.RESTORE, Output(), site.now_ms)
    assert found.recovered.later.exposed >= {
        (EXPOSED_VALUES.name, site_secrets._digest(e)) for e in (b"first", b"second")
    }
    assert [each.is_proven for each in found.later.ends] == [False, False]


def test_a_time_before_a_restored_sites_first_backup_is_not_taken_from_the_abandoned_history(site):
    at = now(site)
    site.wait(DAY)
    first = restore(site, site.share, *at)
    began_ms = site.now_ms
    site.wait(60)
    second = restore(site, site.share, "--at", moment(began_ms + 5000))
    assert (second["index"], second["warnings"]) == (first["index"], []), (
        "later data: the abandoned history was restored"
    )


@pytest.mark.parametrize("call", ["list", "open"])
def test_a_folder_that_hangs_is_a_warning(site, monkeypatch, call):
    real, released = getattr(BackupFiles, call), threading.Event()

    def hanging(files, path, **named):
        if path.startswith(str(site.share)):
            released.wait()
            raise OSError
        return real(files, path, **named)

    monkeypatch.setattr(BackupFiles, call, hanging)
    monkeypatch.setattr(files_with_timeout, "ANSWER_S", 0.5)
    try:
        (warning,) = site.restore(site.copies[0])["warnings"]
    finally:
        released.set()
    assert f"{site.share} can't be read (it has not answered" in warning


def test_a_history_that_does_not_fit_into_the_memory_is_a_warning_and_a_jump(site, monkeypatch):
    restore(site, site.copies[0])
    monkeypatch.setattr(memory, "available_bytes", lambda: 1000)
    report = restore(site, site.copies[0])
    assert (report["incarnation"], report["counter_jump"], "MiB of memory" in report["warnings"][0]) == (3, 40, True)


def test_a_drill_looks_nowhere_else(site):
    site.fail_over()
    site.work()
    found = prepare(RestoreRequest(site.copies[0], site.kits[0][1]), Purpose.DRILL, Output(), site.now_ms)
    assert (found.recovered.highest_incarnation, found.warnings) == (1, ())


@pytest.mark.parametrize(("files", "retired"), [("A AB", ""), ("A AB B", "A"), ("A B A", "A"), ("A B AB C", "AB")])
def test_a_key_is_retired_by_later_files_without_it(files, retired):
    keys = SiteKeys()
    for index, ids in enumerate(files.split()):
        keys.note_file(1, index, [*ids, "recipient:1"])
    assert (keys.retired, keys.is_current("Z")) == ({*retired}, False)
