"""What a recovery key opens, and what it proves."""

import os
import sys
from dataclasses import replace
from types import SimpleNamespace

import pytest

from cluster.node.errors import DataRefusedError
from cluster.node.storage.replay import Until
from datastore.archive import read_archive, write_archive
from datastore.backups.files import BackupFiles
from datastore.header import header_of
from datastore.recipients import new_recovery_key
from datastore.wrapping import new_data_key, wrap
from tests.recovery.aging_site import HOUR, AgingSite
from tests.support.datastore.folder_reader import FolderReader
from tests.support.setup.hosts import Terminal
from tools.audit import from_backups
from tools.drill.stored_copies import read_for_drill
from tools.output import Output
from tools.restore.offsite_fetcher import RecoveryTarget
from tools.restore.preparation import Purpose, prepare
from tools.restore.request import RestoreRequest
from watchword.v1.events_pb2 import ReadEventsRequest


@pytest.fixture
def site(tmp_path, monkeypatch):
    site = AgingSite(tmp_path, monkeypatch)
    site.look()
    site.work(4)
    return site


def request_of(site, **wanted):
    return RestoreRequest(site.share, site.kits[0][1], RecoveryTarget(**wanted))


def prepared(site, purpose=Purpose.RESTORE, **wanted):
    return prepare(request_of(site, **wanted), purpose, Output(), site.now_ms)


def test_a_removed_recipient_opens_no_later_file_and_no_merged_one(site):
    removed = FolderReader(site.share, [site.recovery_key])
    removed.read()
    opened, site.recovery_key = {*removed.plain}, new_recovery_key(os.urandom)
    site.restart()
    site.work(40)
    removed.read()
    count = len(site.files())
    site.wait(HOUR)
    removed.read()
    assert len(site.files()) < count, "nothing was merged"
    assert {*removed.plain} == opened != set()
    assert len({header_of(BackupFiles(), str(each)).key_id for each in site.files()}) == len(site.files())


def test_all_readers_warn_of_the_needed_files_that_only_the_recovery_key_opens(site, capsys):
    before_ms = site.now_ms
    site.rotate_key()
    name = site.files(".archive")[-1].name
    for purpose in Purpose:
        done = prepared(site, purpose)
        assert (name in "".join(done.warnings), done.failures) == (True, ())
    read_for_drill(request_of(site), Output(), site.now_ms)
    assert name in capsys.readouterr().err
    assert not prepared(site, until=Until(stamp_ms=before_ms - 1)).warnings
    used, skipped = (prepared(site, recovery_key_files=each) for each in ("use", "skip"))
    assert skipped.recovered.state.position.index < used.recovered.state.position.index
    assert "were skipped" in skipped.warnings[0]
    searched = ReadEventsRequest(since_ms=1, kinds=["user_added"], limit=100)
    used, skipped = (
        from_backups.search(request_of(site, recovery_key_files=it), searched, Output()) for it in ("", "skip")
    )
    assert name in "".join(used.warnings)
    assert len(skipped.events) < len(used.events)


def test_only_a_restore_without_the_option_asks_at_a_terminal(site, monkeypatch):
    site.rotate_key()
    monkeypatch.setattr(sys, "stdin", Terminal("n\ny\n"))
    prepared(site, Purpose.DRY_RUN)
    prepared(site, recovery_key_files="use")
    with pytest.raises(DataRefusedError, match="--recovery-key-files skip"):
        prepared(site)
    assert prepared(site).warnings


def test_naming_the_key_encryption_key_in_the_header_proves_nothing(site):
    path, key = site.files(".archive")[-1], new_data_key(os.urandom)
    with read_archive(BackupFiles(), str(path), site.ring, None) as reader:
        entries, running = [*reader.entries()], reader.summary.running_digest
    copied = wrap(site.ring.kek, replace(key, key=bytes(32)), os.urandom)  # as from another file's header
    wrapped, opening = (site.recovery_key.recipient.wrap(key, os.urandom), copied), site.kits[0][1].opening
    keys = SimpleNamespace(active=key, wrap_active_key=lambda _: wrapped, ids=opening.ids, unwrap=opening.unwrap)
    keys.keys_for_new_file = lambda _: keys
    path.unlink()
    write_archive(BackupFiles(), str(path), site.identity, keys, os.urandom, site.now_ms, entries, running)
    assert path.name in "".join(prepared(site).warnings)
    with pytest.raises(DataRefusedError, match="--index"):
        prepared(site, recovery_key_files="skip")
