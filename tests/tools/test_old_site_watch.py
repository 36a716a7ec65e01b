"""The time in which a restore reads its source counts toward the watch for the old site, and hides no new file."""

import errno
import time
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest

from datastore.errors import StorageFailed
from tests.support.offsite import folders
from tools.install import kit_offsite
from tools.restore import old_site
from watchword.errors import FailedPrecondition

INTERVAL_S = 15


@pytest.fixture
def store(tmp_path, monkeypatch):
    store = folders.LocalStore(tmp_path / "store")
    store.now_s = int(time.time()) - 10
    options = SimpleNamespace(url="sftp://storage", interval_s=INTERVAL_S)
    reader = SimpleNamespace(cluster_id=folders.IDENTITY.cluster_id, access=SimpleNamespace(options=options))
    monkeypatch.setattr(kit_offsite, "reader_in", lambda _kit: reader)
    monkeypatch.setattr(kit_offsite, "store_of", lambda _reader, _host: nullcontext(store))
    return store


@pytest.fixture
def waits(monkeypatch):
    waits = []
    monkeypatch.setattr(old_site, "time", SimpleNamespace(time=time.time, monotonic=time.monotonic, sleep=waits.append))
    monkeypatch.setattr(old_site, "_run_in_threads", lambda _seconds, jobs, until: [job() for job in jobs])
    return waits


def test_a_folder_that_was_read_for_long_enough_is_listed_once_more_without_a_wait(tmp_path, store, waits):
    node = folders.Folder(tmp_path, store).backup(5)
    before = old_site.list_source(node.path)
    before = replace(before, listed_s=before.listed_s - old_site.WATCH_S)

    def watch():
        watch = old_site._FolderWatch(node.path, folders.IDENTITY.cluster_id, before)
        watch.run()
        return watch.is_listed, watch.added

    assert (watch(), waits) == ((True, ""), [])
    node.archive(6, 7)
    assert watch()[1].endswith(".archive"), "a file that arrived while the source was read is not noticed"


@pytest.mark.usefixtures("waits")
def test_a_folder_with_a_new_file_that_cannot_be_read_does_not_count_as_watched(tmp_path, store, monkeypatch):
    def fail(_files, path):
        raise StorageFailed(path, "read", OSError(errno.EIO, ""))

    node = folders.Folder(tmp_path, store).backup(5)
    before = old_site.list_source(node.path)
    node.archive(6, 7)
    monkeypatch.setattr(old_site, "header_of", fail)
    before = replace(before, listed_s=before.listed_s - old_site.WATCH_S)
    watch = old_site._FolderWatch(node.path, folders.IDENTITY.cluster_id, before)
    watch.run()
    assert not watch.is_listed


@pytest.mark.parametrize(("read_s", "wait_s"), [(0, 27), (20, 7), (60, 0)])
def test_the_wait_for_an_off_site_copy_begins_with_the_fetch(tmp_path, store, waits, read_s, wait_s):
    node = folders.Folder(tmp_path, store).backup(5).copy()
    _, fetched = folders.fetch(store, tmp_path)
    fetched = replace(fetched, listed_s=time.monotonic() - read_s)
    keys = SimpleNamespace(kit=None)
    assert "No copy has arrived" in old_site._check_offsite(keys, None, fetched)
    assert waits == [pytest.approx(wait_s, abs=2)]
    store.now_s += 1
    node.archive(6, 7).copy()
    with pytest.raises(FailedPrecondition, match="has just stored a copy"):
        old_site._check_offsite(keys, None, fetched)
