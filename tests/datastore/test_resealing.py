"""Resealing keeps the contents, also with a crash at every step."""

import random
from collections.abc import Callable
from dataclasses import replace

import pytest

from datastore.datafile import Generations, Position, read_data_file, write_data_file
from datastore.errors import Damaged, WrongKey
from datastore.header import header_of
from datastore.journal import Journal
from datastore.keys import KeyEncryptionKey, KeyRing, new_data_key, new_kek
from datastore.resealing import opens_only_with, reseal_data_file, reseal_segment
from tests.support.datastore.memory_files import MemoryFiles
from tests.support.datastore.sample import IDENTITY, JOURNAL, Random, add, new_journal, open_journal

RECORDS = [("users", bytes([n]), bytes(n * 700)) for n in range(1, 40)]
DATA = "/node/mfa.data"
TEMPORARY = "/node/mfa.data.x.tmp"


class Cut(Exception):
    """The power is cut here."""


def after(keys: KeyRing, randbytes: Random, *, both: bool = False) -> KeyRing:
    """A ring with a new KEK. The old one opens files; with `both` it also wraps new keys, as during an exchange."""
    old = (keys.kek,)
    return KeyRing(new_kek(randbytes), new_data_key(randbytes, 2), old if both else (), () if both else old)


def only(kek: KeyEncryptionKey) -> KeyRing:
    return KeyRing.generate(kek, random.Random(9).randbytes)


def write(files: MemoryFiles, keys: KeyRing, path: str = DATA, index: int = 7) -> None:
    at = Position(index, 2, 1_000, bytes(32))
    write_data_file(files, path, IDENTITY, keys, random.Random(index).randbytes, 1, at, 77, RECORDS)
    files.sync_directory("/node")


def contents(files: MemoryFiles, keys: KeyRing, path: str = DATA) -> object:
    with read_data_file(files, path, keys, IDENTITY) as reader:
        return list(reader.records()), reader.summary


def cut_at_every_operation(prepare: Callable[[], MemoryFiles], act: Callable[[MemoryFiles], None]) -> list[MemoryFiles]:
    """The disks after a power cut before each disk operation of `act`, and last the disk after all of it."""
    left: list[MemoryFiles] = []
    while True:
        files, countdown = prepare(), len(left)

        def before(_operation: str, _path: str) -> None:
            nonlocal countdown
            if countdown == 0:
                raise Cut
            countdown -= 1

        files.before = before
        try:
            act(files)
        except Cut:
            files.crash()
            left.append(files)
            continue
        files.crash()
        left.append(files)
        return left


async def test_a_resealed_data_file_has_the_same_contents_under_the_new_keys(
    files: MemoryFiles, keys: KeyRing, randbytes: Random
) -> None:
    write(files, keys)
    ring = after(keys, randbytes)
    before = contents(files, keys)
    reseal_data_file(files, DATA, TEMPORARY, IDENTITY, ring, randbytes, lambda: None)
    assert contents(files, only(ring.kek)) == before
    assert header_of(files, DATA).key_number == 2
    assert not files.exists(TEMPORARY)
    with pytest.raises(WrongKey):
        contents(files, keys)
    assert opens_only_with(files, DATA, ring.kek.id)
    assert not opens_only_with(files, DATA, keys.kek.id)
    assert opens_only_with(files, "/node/gone", keys.kek.id)


async def test_during_a_key_exchange_both_keks_open_new_files(
    files: MemoryFiles, keys: KeyRing, randbytes: Random
) -> None:
    write(files, keys)
    ring = after(keys, randbytes, both=True)
    reseal_data_file(files, DATA, TEMPORARY, IDENTITY, ring, randbytes, lambda: None)
    assert contents(files, only(ring.kek)) == contents(files, keys)


async def test_a_power_cut_leaves_the_old_data_file_or_the_new_one() -> None:
    chance = random.Random(4)
    keys = KeyRing.generate(new_kek(chance.randbytes), chance.randbytes)
    ring = after(keys, chance.randbytes)

    def prepare() -> MemoryFiles:
        files = MemoryFiles(random.Random(chance.random()))
        files.make_directory("/node")
        write(files, keys)
        return files

    def act(files: MemoryFiles) -> None:
        reseal_data_file(files, DATA, TEMPORARY, IDENTITY, ring, chance.randbytes, lambda: None)

    left = cut_at_every_operation(prepare, act)
    assert len(left) > 8
    for files in left:
        Generations(files, "/node").recover()
        assert files.list("/node") == ["mfa.data"]
        assert contents(files, ring) == contents(prepare(), keys)
    assert opens_only_with(left[-1], DATA, ring.kek.id)


async def test_a_damaged_file_is_not_resealed(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    write(files, keys)
    data = bytearray(files.contents(DATA))
    data[-40] ^= 1
    files.overwrite(DATA, bytes(data))
    with pytest.raises(Damaged):
        reseal_data_file(files, DATA, TEMPORARY, IDENTITY, after(keys, randbytes), randbytes, lambda: None)
    assert files.list("/node") == ["mfa.data"]
    assert files.contents(DATA) == bytes(data)


def rotated_journal(files: MemoryFiles, keys: KeyRing, ring: KeyRing, randbytes: Random) -> Journal:
    journal = new_journal(files, keys, randbytes)
    for term in (3, 4, 5):
        add(journal, 5, term=term)
        journal.sync()
        journal.truncate(journal.last_index)
        journal.set_term(term + 1, None)
        journal.sync()
    journal.use_keys(ring)
    add(journal, 3, term=6)
    journal.sync()
    return journal


def reseal_all(files: MemoryFiles, journal: Journal, ring: KeyRing, randbytes: Random) -> None:
    for path in journal.hold_segments():
        reseal_segment(files, path, IDENTITY, ring, randbytes, lambda: None)
    journal.release_segments()


async def test_the_journal_continues_under_another_key(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    ring = replace(keys, active=new_data_key(randbytes, 4))
    journal = new_journal(files, keys, randbytes)
    add(journal, 5)
    journal.sync()
    assert journal.key_number == 0
    journal.use_keys(ring)
    add(journal, 2)
    assert journal.key_number == 0, "the new key is not on disk yet"
    journal.sync()
    assert journal.key_number == 4
    held = journal.entries(journal.first_index, 1 << 30)
    journal.close()
    again = open_journal(files, keys, randbytes)
    assert again.key_number == 4
    assert again.entries(again.first_index, 1 << 30) == held


async def test_resealed_segments_need_the_new_kek_only(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    ring = after(keys, randbytes)
    journal = rotated_journal(files, keys, ring, randbytes)
    held = journal.entries(journal.first_index, 1 << 30)
    assert not opens_only_with(files, f"{JOURNAL}/00000001.journal", ring.kek.id)
    reseal_all(files, journal, ring, randbytes)
    assert all(opens_only_with(files, f"{JOURNAL}/{name}", ring.kek.id) for name in files.list(JOURNAL))
    add(journal, 1, term=6)
    journal.sync()
    last = journal.entry(journal.last_index)
    journal.close()
    again = open_journal(files, only(ring.kek), randbytes)
    assert again.entries(again.first_index, 1 << 30) == [*held, last]
    assert again.current_term == 6


async def test_a_power_cut_leaves_every_segment_old_or_new() -> None:
    chance = random.Random(8)
    keys = KeyRing.generate(new_kek(chance.randbytes), chance.randbytes)
    ring = after(keys, chance.randbytes)
    journals: list[Journal] = []

    def prepare() -> MemoryFiles:
        files = MemoryFiles(random.Random(chance.random()))
        files.make_directory("/node")
        journals.append(rotated_journal(files, keys, ring, chance.randbytes))
        return files

    left = cut_at_every_operation(prepare, lambda files: reseal_all(files, journals[-1], ring, chance.randbytes))
    assert len(left) > 20
    for files, journal in zip(left, journals, strict=True):
        again = open_journal(files, ring, chance.randbytes)
        assert again.entries(again.first_index, 1 << 30) == journal.entries(journal.first_index, 1 << 30)


async def test_no_segment_is_removed_while_it_is_resealed(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    ring = after(keys, randbytes)
    journal = rotated_journal(files, keys, ring, randbytes)
    names = files.list(JOURNAL)
    journal.hold_segments()
    journal.remove_segments(journal.last_index)
    assert files.list(JOURNAL) == names
    journal.release_segments()
    journal.remove_segments(journal.last_index)
    assert len(files.list(JOURNAL)) < len(names)


async def test_a_segment_that_a_snapshot_has_replaced_is_ignored(
    files: MemoryFiles, keys: KeyRing, randbytes: Random
) -> None:
    ring = after(keys, randbytes)
    journal = rotated_journal(files, keys, ring, randbytes)
    paths = journal.hold_segments()
    journal.install(100, 6)
    journal.sync()
    for path in paths:
        reseal_segment(files, path, IDENTITY, ring, randbytes, lambda: None)
    journal.close()
    assert open_journal(files, ring, randbytes).last_index == 100
