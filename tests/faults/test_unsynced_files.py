"""The tests' file system loses unsynced data at a power cut, and nothing else."""

import errno
import os
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random

import pytest

from datastore.errors import StorageFailed
from datastore.files import RealFiles
from tests.faults.disks import Disk, Ext4Disk, UnsyncedDisk


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[UnsyncedDisk]:
    mounted = UnsyncedDisk(tmp_path / "disk")
    yield mounted
    mounted.close()


def make(path: Path, data: bytes, *, synced: bool, named: bool) -> None:
    files = RealFiles()
    file = files.create(str(path))
    file.append(data)
    if synced:
        file.sync()
    if named:
        files.sync_directory(str(path.parent))
    file.close()


def test_data_lives_from_its_sync_and_a_name_from_its_directorys(disk: UnsyncedDisk) -> None:
    make(disk.at / "whole", b"whole", synced=True, named=True)
    make(disk.at / "nameless", b"nameless", synced=True, named=False)
    make(disk.at / "later", b"later", synced=False, named=False)
    assert sorted(os.listdir(disk.at)) == ["later", "nameless", "whole"]
    with (disk.at / "whole").open("ab") as file:
        file.write(b", and more")
    assert (disk.at / "whole").read_bytes() == b"whole, and more"
    disk.command("drop")
    assert os.listdir(disk.at) == ["whole"]
    assert (disk.at / "whole").read_bytes() == b"whole"
    assert disk.counted["cut_bytes"] == len(b"later, and more")
    assert disk.counted["cut_names"] == 2


def test_an_empty_file_stays_of_a_synced_name_without_synced_data(disk: UnsyncedDisk) -> None:
    make(disk.at / "hollow", b"data", synced=False, named=True)
    disk.command("drop")
    assert (disk.at / "hollow").read_bytes() == b""


def test_moves_links_removals_and_directories_are_taken_back(disk: UnsyncedDisk) -> None:
    for name in ("old", "new", "gone"):
        make(disk.at / name, name.encode(), synced=True, named=True)
    (disk.at / "new").replace(disk.at / "old")
    (disk.at / "gone").unlink()
    (disk.at / "linked").hardlink_to(disk.at / "old")
    (disk.at / "directory").mkdir()
    assert sorted(os.listdir(disk.at)) == ["directory", "linked", "old"]
    assert (disk.at / "linked").read_bytes() == b"new"
    disk.command("drop")
    assert {path.name: path.read_bytes().decode() for path in disk.at.iterdir()} == {
        name: name for name in ("old", "new", "gone")
    }
    (disk.at / "new").replace(disk.at / "old")
    RealFiles().sync_directory(str(disk.at))
    disk.command("drop")
    assert {path.name: path.read_bytes() for path in disk.at.iterdir()} == {"old": b"new", "gone": b"gone"}


def test_a_tear_keeps_any_first_part(disk: UnsyncedDisk) -> None:
    data = bytes(range(1, 256)) * 8
    lengths, zeroed, names = set(), 0, set()
    for seed in range(60):
        path = disk.at / str(seed)
        make(path, b"synced", synced=True, named=True)
        for name in ("a", "b"):
            make(path.with_name(f"{seed}{name}"), b"", synced=True, named=False)
        with path.open("ab") as file:
            file.write(data[:1000])
            file.flush()
            file.write(data[1000:])
        disk.command(f"tear {seed}")
        left = path.read_bytes()
        assert left[:6] == b"synced"
        kept = left[6:].rstrip(b"\0")
        assert data.startswith(kept)
        zeroed += kept != left[6:]
        lengths.add(len(kept))
        names.add(tuple(name for name in ("a", "b") if path.with_name(f"{seed}{name}").exists()))
    assert len(lengths) > 20
    assert zeroed > 2
    assert names == {(), ("a",), ("b",), ("a", "b")}


def test_a_sync_that_failed_is_not_made_good_by_the_next(disk: UnsyncedDisk) -> None:
    files = RealFiles()
    file = files.create(str(disk.at / "file"))
    files.sync_directory(str(disk.at))
    file.append(b"lost")
    disk.command("fail-syncs 1 /file")
    files.sync_directory(str(disk.at))
    with pytest.raises(StorageFailed):
        file.sync()
    file.sync()
    file.append(b"kept")
    file.sync()
    assert (disk.at / "file").read_bytes() == b"lostkept"
    disk.command("drop")
    assert (disk.at / "file").read_bytes() == b"\0\0\0\0kept"
    assert disk.counted["failed_syncs"] == 1
    with pytest.raises(OSError) as raised:
        os.write(file._descriptor, b"of before")
    assert raised.value.errno == errno.ESTALE


def test_a_removed_file_is_used_and_cut_by_who_has_it_open(disk: UnsyncedDisk) -> None:
    with (disk.at / "file").open("w+b", buffering=0) as file:
        file.write(b"0123456789")
        (disk.at / "file").unlink()
        file.truncate(4)
        assert os.fstat(file.fileno()).st_size == 4
        assert os.pread(file.fileno(), 10, 0) == b"0123"
    assert os.listdir(disk.at) == []


@pytest.mark.parametrize("kind", [UnsyncedDisk, Ext4Disk])
def test_every_disk_keeps_what_was_synced_and_forgets(kind: Callable[[Path], Disk], tmp_path: Path) -> None:
    disk = kind(tmp_path / "disk")
    try:
        make(disk.at / "synced", b"synced" * 1000, synced=True, named=True)
        (disk.at / "unsynced").write_bytes(b"unsynced" * 1000)
        random = Random(3)
        while disk.cut_power(random).startswith("tear"):
            pass
        assert (disk.at / "synced").read_bytes() == b"synced" * 1000
        assert not (disk.at / "unsynced").exists() or not (disk.at / "unsynced").read_bytes()
    finally:
        disk.close()
