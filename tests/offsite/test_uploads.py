"""rclone's uploads to buckets that encrypt by KMS, or fail."""

import io

import pytest

from agent.offsite import copying
from agent.offsite.access import Access, StoreFailed
from agent.offsite.pauses import UploadPauses
from agent.offsite.store import Store
from cluster.node.logs import make_logger
from frontends.site.offsite import OffsiteOptions
from tests.support.conda_packages import conda_program
from tests.support.debian_packages import program
from tests.support.offsite.folders import Folder, fetch
from tests.support.offsite.minio import BUCKET, SECRET, minio_server
from tests.support.offsite.simulated_bucket import simulated_bucket


@pytest.fixture
def bucket():
    program("rclone", "rclone")
    with simulated_bucket() as server:
        yield server


@pytest.fixture
def store(bucket, tmp_path):
    with Store(bucket.access(), tmp_path) as opened:
        yield opened


def test_a_bucket_that_encrypts_by_kms_gets_a_file_once_and_checks_its_contents(bucket, store):
    bucket.encrypts_by_kms = True
    name = store.try_writing()
    assert bucket.names == [name]

    bucket.in_transit = bytes.upper
    with pytest.raises(StoreFailed) as raised:
        store.try_writing()
    assert "BadDigest" in raised.value.detail
    assert not raised.value.may_be_stored
    assert bucket.names == [name]


def test_a_current_rclone_stores_a_large_file_without_reading_it(bucket, tmp_path, monkeypatch):
    rclone = conda_program("rclone", "1.73")
    monkeypatch.setattr("agent.offsite.store.rclone_path", lambda: rclone)
    with Store(bucket.access(), tmp_path) as store:
        large = tmp_path / "large.backup"
        with large.open("wb") as file:
            file.truncate(257 << 20)
        store.put(large, large.name)
    assert bucket.names == [large.name]


@pytest.mark.long
def test_a_real_bucket_that_encrypts_by_kms_is_written_and_read(tmp_path):
    with minio_server(tmp_path / "minio", encrypts_by_kms=True) as minio:

        def store_of(account):
            options = OffsiteOptions(url=minio.url, account=account, secret="file:x", allow_plain=True, proxy="none")
            return Store(Access(options, SECRET), tmp_path)

        with store_of("writer") as writer, store_of("reader") as reader:
            node = Folder(tmp_path, writer).backup(10).archive(11, 12).copy()
            assert fetch(reader, tmp_path)[0] == node.contents()
            assert not writer.is_down()
        stored = [minio.owner.head_object(Bucket=BUCKET, Key=name) for name in minio.names()]
        assert [head["ServerSideEncryption"] for head in stored] == ["aws:kms", "aws:kms"]


@pytest.mark.parametrize(("status", "is_down"), [(403, False), (404, False), (501, False), (502, True)])
def test_a_refusal_is_no_outage(bucket, store, status, is_down):
    bucket.refusal = lambda _path: (status, "Refused")
    assert store.is_down() is is_down
    assert not bucket.names


def test_the_service_waits_longer_only_after_an_upload_that_may_be_stored(bucket, store, tmp_path, monkeypatch):
    waits = []

    def wait_for_next_round(_pauses, _began_s, *, may_be_stored):
        waits.append(may_be_stored)
        if len(waits) == 1:
            bucket.status_after_storing = 504
        elif len(waits) == 2:
            bucket.shutdown()
            bucket.server_close()
        else:
            raise SystemExit

    monkeypatch.setattr(UploadPauses, "wait_for_next_round", wait_for_next_round)
    service = copying.Service(store, tmp_path, "", 15, make_logger(io.StringIO(), "info"))
    with pytest.raises(SystemExit):
        service._repeat("backups", store.try_writing)
    assert waits == [False, True, False]
