"""Listing and reading a bucket that is old, or whose provider has faults."""

import os
import time
import tracemalloc
from dataclasses import replace

import pytest

from agent.offsite import bucket as reading
from agent.offsite.access import Stored, StoreFailed
from agent.offsite.names import parse_stored_name
from agent.offsite.patience import RESTORE_S
from agent.offsite.store import Store
from tests.support.offsite.folders import IDENTITY, Folder, LocalStore, fetch
from tests.support.offsite.simulated_bucket import simulated_bucket


@pytest.fixture
def bucket():
    with simulated_bucket() as made:
        made.page_size = 2
        yield made


@pytest.fixture
def node(bucket, tmp_path):
    node = Folder(tmp_path, bucket).backup(10)
    for index in range(11, 17):
        node.archive(index, index).copy()
    return node


@pytest.fixture
def store(bucket, tmp_path):
    with Store(bucket.access(), tmp_path) as made:
        yield made


@pytest.mark.parametrize("gives_markers", [True, False])
def test_every_page_is_read(bucket, node, store, tmp_path, gives_markers):
    bucket.gives_version_markers = gives_markers
    assert fetch(store, tmp_path)[0] == node.contents()
    assert store.lacks_versions != gives_markers


@pytest.mark.parametrize("gives_markers", [True, False])
def test_no_listing_runs_forever(bucket, node, store, monkeypatch, gives_markers):
    bucket.gives_version_markers, bucket.obeys_markers = gives_markers, False
    with pytest.raises(StoreFailed) as raised:
        list(store.versions())
    assert "repeats a page" in raised.value.explained()
    bucket.obeys_markers = True
    monkeypatch.setattr(reading, "PAGES_MAX", 3)
    with pytest.raises(StoreFailed) as raised:
        list(store.versions())
    assert "more than 3 pages" in raised.value.explained()


def test_a_broken_transfer_is_repeated_and_never_skipped(bucket, node, store, tmp_path):
    bucket.broken_transfers, store.patience.seconds = 2, 60
    assert fetch(store, tmp_path)[0] == node.contents()
    bucket.broken_transfers, store.patience.seconds = 99, 0.2
    bucket.obeys_ranges = False
    with pytest.raises(StoreFailed):
        fetch(store, tmp_path)


@pytest.mark.parametrize(("obeys_ranges", "interruptions"), [(True, 99), (False, 2)])
def test_a_download_survives_interruptions(bucket, store, tmp_path, obeys_ranges, interruptions):
    bucket.contents["large"], stored = os.urandom(600_000), Stored("large", 600_000, 0)
    bucket.obeys_ranges, bucket.broken_transfers, bucket.breaks_after_bytes = obeys_ranges, interruptions, 100_000
    store.patience.seconds = 0  # each part takes longer than the patience lasts
    store.get([stored], tmp_path)
    assert (tmp_path / stored.local_name).read_bytes() == bucket.contents["large"]


def test_a_download_does_not_continue_with_other_contents(bucket, store, tmp_path):
    bucket.broken_transfers, bucket.refusal = 1, lambda _: bucket.contents.update(large=os.urandom(100_000))
    with pytest.raises(StoreFailed) as raised:
        store.get([Stored("large", 100_000, 0)], tmp_path)
    assert "PreconditionFailed" in raised.value.explained()


def test_the_configuration_of_other_tools_is_ignored(bucket, node, store, tmp_path, monkeypatch):
    (tmp_path / ".aws").mkdir()
    for name in ("config", "credentials"):
        (tmp_path / ".aws" / name).write_text("botocore can't parse this")
    with simulated_bucket() as other:
        url = f"http://127.0.0.1:{other.server_port}"
        variables = dict.fromkeys(("ENDPOINT_URL", "ENDPOINT_URL_S3", "EC2_METADATA_SERVICE_ENDPOINT"), url)
        variables |= dict.fromkeys(("PROFILE", "ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "DEFAULTS_MODE"), "other")
        for name, value in (variables | {"USE_FIPS_ENDPOINT": "true"}).items():
            monkeypatch.setenv(f"AWS_{name}", value)
        monkeypatch.setenv("HOME", str(tmp_path))
        assert fetch(store, tmp_path)[0] == node.contents()
    assert (bucket.signers, other.signers) == ({"reader"}, set())


@pytest.mark.parametrize("provider", ["R2", "Google"])
def test_without_usable_versions_the_current_files_are_read(bucket, node, store, tmp_path, provider):
    bucket.page_size, bucket.has_generations = 1000, provider == "Google"
    bucket.refusal = lambda path: provider == "R2" and "versions" in path and (501, "NotImplemented")
    assert (fetch(store, tmp_path)[0], store.lacks_versions) == (node.contents(), True)


@pytest.mark.parametrize(
    ("request_part", "away_s"), [("key-marker", 0.5), (".tar", 0.5), pytest.param(".tar", 60, marks=pytest.mark.long)]
)
def test_a_restore_outlasts_an_outage(bucket, node, store, tmp_path, request_part, away_s):
    times, store.patience.seconds = [], RESTORE_S

    def refusal(path):
        if request_part in path:
            times.append(time.monotonic())
            return times[-1] < times[0] + away_s and (503, "ServiceUnavailable")
        return None

    bucket.refusal = refusal
    assert fetch(store, tmp_path)[0] == node.contents()
    assert times[-1] >= times[0] + away_s


@pytest.mark.parametrize("answer", [(400, "RequestTimeout"), (400, "Throttling"), (504, "GatewayTimeout"), (404, None)])
def test_a_brief_failure_gets_three_attempts_however_long_they_take(bucket, node, store, tmp_path, answer):
    answers, store.patience.seconds = [answer, answer], 0
    bucket.refusal = lambda _: answers and answers.pop()
    assert (fetch(store, tmp_path)[0], answers) == (node.contents(), [])


@pytest.mark.parametrize("code", ["SignatureDoesNotMatch", "InvalidObjectState", "Unknown"])
def test_a_refusal_is_not_repeated(bucket, store, code):
    bucket.refusal, store.patience.on_wait = lambda _: (403, code), pytest.fail
    with pytest.raises(StoreFailed):
        list(store.versions())


def test_only_a_backup_of_this_cluster_shows_that_a_kit_can_read(bucket, store, tmp_path):
    Folder(tmp_path, bucket, identity=replace(IDENTITY, cluster_id="b2" * 16)).backup(10).copy()
    assert not store.try_reading(IDENTITY.cluster_id)
    Folder(tmp_path, bucket).backup(10).copy()
    assert store.try_reading(IDENTITY.cluster_id)


def test_old_bundles_take_no_memory(tmp_path):
    store, peaks = LocalStore(tmp_path / "store"), []
    node = Folder(tmp_path, store).backup(10).archive(11, 12).copy()
    present = store.versions()
    old = replace(parse_stored_name(present[0].name), first=1, last=1, created_s=0, is_backup=False)
    for count in (0, 5_000):

        def versions(count=count):
            yield from (Stored(old.name(os.urandom(8)), 99, 0) for _ in range(count))
            yield from present

        store.versions = versions
        tracemalloc.start()
        assert fetch(store, tmp_path)[0] == node.contents()
        peaks.append(tracemalloc.get_traced_memory()[1])
        tracemalloc.stop()
    assert peaks[1] < peaks[0] + 100 * count
