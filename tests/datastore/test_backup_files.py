"""Backups may have any mode, but must be regular files."""

import os
from pathlib import Path

import pytest

from datastore.backups.files import BackupFiles
from datastore.errors import Damaged, InsecurePermissions, NotFound, StorageFailed


def test_a_file_of_any_mode_can_be_read_and_not_written(tmp_path: Path) -> None:
    path = tmp_path / "mfa.data"
    path.write_bytes(b"bytes")
    path.chmod(0o644)
    file = BackupFiles().open(str(path), writable=False)
    assert file.read_at(0, 10) == b"bytes"
    file.close()
    with pytest.raises(InsecurePermissions):
        BackupFiles().open(str(path))


@pytest.mark.parametrize("what", ["pipe", "directory", "device"])
def test_pipes_directories_and_devices_are_refused_at_once(tmp_path: Path, what: str) -> None:
    path = tmp_path / "it"
    if what == "pipe":
        os.mkfifo(path)
    elif what == "directory":
        path.mkdir()
    else:
        path.symlink_to("/dev/zero")
    with pytest.raises(Damaged, match="not a regular file"):
        BackupFiles(path).open(str(path), writable=False)


def test_missing_and_unreadable_files_are_errors(tmp_path: Path) -> None:
    with pytest.raises(NotFound):
        BackupFiles().open(str(tmp_path / "it"), writable=False)
    (tmp_path / "loop").symlink_to(tmp_path / "loop")
    with pytest.raises(StorageFailed):
        BackupFiles(tmp_path / "loop").open(str(tmp_path / "loop"), writable=False)
