"""Reading files back: every difference is an error, and files that are being written are none."""

import os
import random
from collections.abc import Callable

import pytest

from datastore.datafile import Generations, Position, write_data_file
from datastore.errors import Damaged, DatastoreError, ForeignFile, NotFound
from datastore.keys import KeyRing
from datastore.readback import read_back_data_file, read_back_segment
from datastore.resealing import reseal_segment
from tests.datastore.damaged_journals import cut, delete, flip, paths, written
from tests.datastore.journal_history import DIRECTORY, IDENTITY, Death, History
from tests.support.datastore.memory_files import MemoryFiles
from tests.support.datastore.sample import IDENTITY as DATA_IDENTITY
from tests.support.datastore.sample import Random

PATH = "/node/mfa.data"
ASIDE = ".damaged-20261125T022750Z"


def nothing(_bytes: int) -> None:
    pass


def read_back(history: History, which: int) -> None:
    disk = history.journal.expected_segments()
    read_back_segment(history.files, disk, disk.segments[which], IDENTITY, history.keys, nothing)


@pytest.mark.parametrize("which", [0, 1, -1])
def test_intact_segments_are_accepted(which: int) -> None:
    history = written()
    read_back(history, which)
    history.restart(history.files.kill)
    read_back(history, which)


@pytest.mark.parametrize("which", [0, 1, -1])
@pytest.mark.parametrize("damage", [flip, delete, cut])
def test_damage_to_a_segment_is_found(damage: Callable[[History, str], None], which: int) -> None:
    history = written()
    damage(history, paths(history)[which])
    with pytest.raises((Damaged, NotFound, ForeignFile)):
        read_back(history, which)


def test_every_flipped_bit_of_the_active_segment_is_found() -> None:
    history = written()
    path = paths(history)[-1]
    whole = history.files.contents(path)
    directory = history.files._directories[DIRECTORY]  # changes the same file, as a failing disk does
    inode = directory.entries[os.path.basename(path)]
    for position in range(len(whole)):
        inode.data[position] ^= 0x10
        with pytest.raises(DatastoreError):
            read_back(history, -1)
        inode.data[position] ^= 0x10
    read_back(history, -1)


def test_a_replaced_active_segment_is_found_although_its_bytes_are_the_same() -> None:
    """The node goes on appending to the old file, which has no name any more."""
    history = written()
    path = paths(history)[-1]
    history.files.overwrite(path, history.files.contents(path))
    with pytest.raises(Damaged, match="another program has replaced"):
        read_back(history, -1)


def test_records_that_are_being_written_may_be_missing_or_there() -> None:
    history = written()
    history.append(300)
    history.begin()
    read_back(history, -1)
    assert history.pending is not None
    history.pending.run()
    read_back(history, -1)


def test_a_segment_in_the_place_of_another_is_foreign() -> None:
    history = written()
    first, second = paths(history)[:2]
    history.files.overwrite(first, history.files.contents(second))
    with pytest.raises(ForeignFile, match="place in the journal"):
        read_back(history, 0)


def test_a_resealed_segment_is_accepted() -> None:
    history = written()
    reseal_segment(history.files, paths(history)[1], IDENTITY, history.keys, history.chance.randbytes, lambda: None)
    read_back(history, 1)


def data_file(files: MemoryFiles, keys: KeyRing, randbytes: Random, path: str, index: int) -> None:
    records = [("a", index.to_bytes(4, "big"), randbytes(50_000)) for _ in range(5)]
    write_data_file(files, path, DATA_IDENTITY, keys, randbytes, 1, Position(index, 1, 0, bytes(32)), 0, records)


def test_a_data_file_must_have_the_expected_index(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    data_file(files, keys, randbytes, PATH, 7)
    pieces: list[int] = []
    read_back_data_file(files, PATH, DATA_IDENTITY, keys, 7, pieces.append)
    assert len(pieces) > 3
    assert sum(pieces) > 250_000
    with pytest.raises(ForeignFile, match="another log index: 7, expected 9"):
        read_back_data_file(files, PATH, DATA_IDENTITY, keys, 9, nothing)
    for position in range(0, len(files.contents(PATH)), 7_919):
        whole = files.contents(PATH)
        files.overwrite(PATH, whole[:position] + bytes([whole[position] ^ 1]) + whole[position + 1 :])
        with pytest.raises((Damaged, DatastoreError)):
            read_back_data_file(files, PATH, DATA_IDENTITY, keys, 7, nothing)
        files.overwrite(PATH, whole)


@pytest.mark.parametrize("current", ["damaged", "missing", "older"])
def test_after_a_power_cut_at_any_step_the_damaged_data_file_or_the_new_one_is_current(
    keys: KeyRing, randbytes: Random, current: str
) -> None:
    for operations in range(20):
        files = MemoryFiles(random.Random(operations))
        files.make_directory("/node")
        generations = Generations(files, "/node")
        data_file(files, keys, randbytes, PATH, 7)
        if current == "damaged":
            files.overwrite(PATH, files.contents(PATH)[:-1] + b"x")
        elif current == "missing":
            files.remove(PATH)
        data_file(files, keys, randbytes, generations.temporary_path("new"), 12)
        files.sync_directory("/node")
        finished = replace_with_a_cut(files, generations, operations)
        files.crash()
        names = set(files.list("/node"))
        Generations(files, "/node").recover()
        try:
            read_back_data_file(files, PATH, DATA_IDENTITY, keys, 12, nothing)
        except DatastoreError:
            assert not finished
            assert "mfa.data" in names or current == "missing", "still damaged"
        if finished:
            kept_aside = {"mfa.data" + ASIDE} if current != "missing" else set()
            assert set(files.list("/node")) == {"mfa.data"} | kept_aside
            return
    raise AssertionError("it does not finish")


def replace_with_a_cut(files: MemoryFiles, generations: Generations, operations: int) -> bool:
    left = operations

    def before(_operation: str, _path: str) -> None:
        nonlocal left
        left -= 1
        if left < 0:
            raise Death

    files.before = before
    try:
        generations.replace_current(generations.temporary_path("new"), ASIDE)
    except Death:
        return False
    return True
