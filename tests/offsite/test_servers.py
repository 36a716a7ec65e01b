"""rclone against real servers."""

import subprocess

import pytest

from agent.offsite.access import REFUSED, StoreFailed
from agent.offsite.store import Store
from tests.support.offsite.folders import Folder, fetch
from tests.support.offsite.servers import new_key


@pytest.mark.long
def test_sftp_as_the_manual_sets_it_up(sftp, tmp_path):
    folder = sftp.new_folder()
    with (
        Store(sftp.access(folder, "writer"), tmp_path) as writer,
        Store(sftp.access(folder, "reader"), tmp_path) as kit,
    ):
        node = Folder(tmp_path, writer).backup(10).archive(11, 12).copy()
        assert writer.weakness() == ""
        assert fetch(kit, tmp_path)[0] == node.contents()
        with pytest.raises(StoreFailed, match=REFUSED):
            kit.try_writing()


@pytest.mark.parametrize(("who", "verb"), [("owner", "overwrite"), ("deleter", "delete")])
def test_an_account_that_can_destroy_files_is_noticed(sftp, tmp_path, who, verb):
    with Store(sftp.access(sftp.new_folder(), who), tmp_path) as store:
        assert store.weakness() == f"the account can {verb} files", "a weak account goes unnoticed"


def test_a_server_with_another_host_key_gets_nothing(sftp, tmp_path):
    folder = sftp.new_folder()
    access = sftp.access(folder, "writer", host_keys=(new_key()[1],))
    with Store(access, tmp_path) as store, pytest.raises(StoreFailed, match="host key is not in host_keys"):
        store.try_writing()
    assert not [*folder.iterdir()]


def test_a_secret_is_in_no_command_line_and_stays_text(sftp, tmp_path, monkeypatch):
    started, popen = [], subprocess.Popen
    monkeypatch.setattr(subprocess, "Popen", lambda words, **more: started.append(words) or popen(words, **more))
    monkeypatch.setenv("RCLONE_DRY_RUN", "true")
    access = sftp.access(sftp.new_folder(), "writer", account="daemon,user='daemon'")
    with Store(access, tmp_path) as store, pytest.raises(StoreFailed, match="refuses the account") as raised:
        store.try_writing()
    assert access.secret.splitlines()[2] not in f"{started} {raised.value.detail} {access}"
    assert not [*tmp_path.iterdir()]


@pytest.mark.long
def test_files_that_were_deleted_or_overwritten_in_a_bucket_are_fetched(s3, tmp_path):
    bucket = s3.new_bucket()
    with Store(s3.access(f"{bucket}/mfa"), tmp_path) as store:
        node = Folder(tmp_path, store).backup(10).archive(11, 12).copy().archive(13, 13).copy()
        first, second, third = s3.names(bucket)
        for each in (first, second):
            s3.request("PUT", f"{bucket}/{each}", content=b"overwritten")
        for each in (second, third):
            s3.request("DELETE", f"{bucket}/{each}")
        assert s3.names(bucket) == [first]

        assert fetch(store, tmp_path)[0] == node.contents()
        assert store.weakness() == "the account can delete files"


@pytest.mark.long
def test_a_missing_bucket_is_named_and_not_created(s3, tmp_path):
    access = s3.access("missing")
    with Store(access, tmp_path) as store, pytest.raises(StoreFailed, match="does not exist"):
        store.try_writing()
