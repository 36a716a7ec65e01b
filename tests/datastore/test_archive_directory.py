"""A directory of archive files: how far they lead, gaps between them, and entries of overlapping files."""

import random

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from datastore.backups.listing import (
    BackupFile,
    Gap,
    find_bridging_index,
    find_gaps,
    list_archives,
    list_directory,
    read_entries,
)
from datastore.datafile import Position, write_data_file
from datastore.errors import ArchiveGap, ArchivesDiffer, Damaged, ForeignFile
from datastore.header import MAGIC, Identity
from datastore.keys import KeyRing
from tests.datastore.archives import DIRECTORY, digest_of, entries, path_of, write_entries
from tests.support.datastore.memory_files import MemoryFiles
from tests.support.datastore.sample import IDENTITY, OTHER_CLUSTER, OTHER_INCARNATION, Random


def write_backup(
    files: MemoryFiles, keys: KeyRing, randbytes: Random, name: str, index: int, identity: Identity = IDENTITY
) -> None:
    position = Position(index, 1, 0, bytes(32))
    write_data_file(files, f"{DIRECTORY}/{name}.backup", identity, keys, randbytes, 1, position, 0, [("a", b"k", b"v")])


async def test_files_are_listed_by_incarnation(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    write_entries(files, keys, randbytes, entries(11, 20))
    write_entries(files, keys, randbytes, entries(1, 10))
    write_entries(files, keys, randbytes, entries(15, 30), OTHER_INCARNATION)
    write_backup(files, keys, randbytes, "b", 14)
    write_backup(files, keys, randbytes, "c", 9, OTHER_INCARNATION)
    write_backup(files, keys, randbytes, "d", 9, OTHER_CLUSTER)
    files.overwrite(f"{DIRECTORY}/e.backup", MAGIC + b"damaged")
    files.overwrite(f"{DIRECTORY}/router.backup", b"no backup")
    files.overwrite(f"{DIRECTORY}/f.archive", b"no archive")
    files.overwrite(path_of(31, 40) + ".tmp", b"unfinished")
    listing = list_directory(files, DIRECTORY, IDENTITY.cluster_id)
    assert [(one.incarnation_counter, one.prefix) for one in listing.holdings] == [(1, "2d2d2d2d"), (2, "5a5a5a5a")]
    own = listing.files_of(IDENTITY)
    assert [(one.first_index, one.last_index, one.path) for one in own.archives] == [
        (1, 10, path_of(1, 10)),
        (11, 20, path_of(11, 20)),
    ]
    assert own.archives == list_archives(files, DIRECTORY, IDENTITY)
    assert own.backups == (BackupFile(14, f"{DIRECTORY}/b.backup"),)
    assert [path for path, _ in listing.unreadable] == [f"{DIRECTORY}/e.backup"]
    assert own.last_reachable_index(0) == 20
    assert own.last_reachable_index(25) == 25
    assert listing.files_of(OTHER_INCARNATION).last_reachable_index(0) == 0
    assert list_directory(files, DIRECTORY).files_of(IDENTITY).backups[0].index == 9, "of all clusters"


async def test_gaps_are_found(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    for first, last in ((1, 10), (5, 8), (11, 20), (23, 30), (25, 27), (40, 40)):
        write_entries(files, keys, randbytes, entries(first, last))
    archives = list_archives(files, DIRECTORY, IDENTITY)
    assert find_gaps(archives) == [Gap(21, 22), Gap(31, 39)]
    assert find_gaps(archives[2:], 6, 50) == [Gap(7, 10), Gap(21, 22), Gap(31, 39), Gap(41, 50)]
    assert find_gaps((), 6, 8) == [Gap(7, 8)]
    assert find_gaps(()) == []
    backups = [BackupFile(15, "a"), BackupFile(22, "b"), BackupFile(35, "c")]
    assert [find_bridging_index(gap, backups) for gap in find_gaps(archives)] == [22, None]


async def test_overlapping_files_give_each_entry_once(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    for first, last in ((1, 10), (5, 8), (8, 14), (9, 12), (15, 15)):
        write_entries(files, keys, randbytes, entries(first, last))
    archives = list_archives(files, DIRECTORY, IDENTITY)
    for after in range(16):
        ended: list[tuple[int, bytes]] = []
        found = list(
            read_entries(
                files,
                archives,
                keys,
                IDENTITY,
                after,
                lambda reader, ended=ended: ended.append((reader.last_index, reader.summary.running_digest)),
            )
        )
        assert found == entries(after + 1, 15)
        wanted = sorted(last for _, last in ((1, 10), (5, 8), (8, 14), (9, 12), (15, 15)) if last > after)
        assert ended == [(last, digest_of(last)) for last in wanted]


@pytest.mark.parametrize("term", [3, 4])
async def test_an_overlap_that_disagrees_is_an_error(
    term: int, files: MemoryFiles, keys: KeyRing, randbytes: Random
) -> None:
    write_entries(files, keys, randbytes, entries(1, 10))
    other = [entry if entry.index != 9 else entry._replace(data=b"another") for entry in entries(8, 12)]
    write_entries(files, keys, randbytes, other if term == 3 else entries(8, 12, term))
    taken: list[int] = []
    reading = read_entries(files, list_archives(files, DIRECTORY, IDENTITY), keys, IDENTITY, 0)
    with pytest.raises(ArchivesDiffer) as raised:
        taken.extend(entry.index for entry in reading)
    assert raised.value.index == (9 if term == 3 else 8)
    assert max(taken, default=0) < raised.value.index
    assert path_of(1, 10) in str(raised.value)
    assert path_of(8, 12) in str(raised.value)


async def test_a_gap_is_an_error_before_what_follows_it(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    write_entries(files, keys, randbytes, entries(3, 10))
    write_entries(files, keys, randbytes, entries(14, 20))
    archives = list_archives(files, DIRECTORY, IDENTITY)
    reading = read_entries(files, archives, keys, IDENTITY, 4)
    assert [next(reading).index for _ in range(6)] == [5, 6, 7, 8, 9, 10]
    with pytest.raises(ArchiveGap, match="the entries from 11 to 13"):
        next(reading)
    with pytest.raises(ArchiveGap, match="the entries from 1 to 2"):
        next(read_entries(files, archives, keys, IDENTITY, 0))
    assert list(read_entries(files, archives, keys, IDENTITY, 20)) == []


async def test_a_file_with_another_files_name_is_damage(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    write_entries(files, keys, randbytes, entries(1, 10))
    files.replace(path_of(1, 10), path_of(1, 11))
    with pytest.raises(Damaged, match="its name and its contents"):
        list(read_entries(files, list_archives(files, DIRECTORY, IDENTITY), keys, IDENTITY, 0))


async def test_a_file_of_another_incarnation_under_this_ones_name(
    files: MemoryFiles, keys: KeyRing, randbytes: Random
) -> None:
    write_entries(files, keys, randbytes, entries(1, 10), OTHER_INCARNATION)
    files.replace(path_of(1, 10, OTHER_INCARNATION), path_of(1, 10))
    with pytest.raises(ForeignFile, match="another incarnation"):
        list(read_entries(files, list_archives(files, DIRECTORY, IDENTITY), keys, IDENTITY, 0))


@settings(max_examples=80, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(ranges=st.lists(st.tuples(st.integers(1, 30), st.integers(0, 12)), max_size=8), after=st.integers(0, 40))
async def test_any_files_are_read_to_their_end_or_to_the_first_gap(
    ranges: list[tuple[int, int]], after: int, keys: KeyRing
) -> None:
    chance = random.Random(1)
    files = MemoryFiles(chance)
    files.make_directory("/node")
    for first, more in set(ranges):
        write_entries(files, keys, chance.randbytes, entries(first, first + more))
    archives = list_archives(files, DIRECTORY, IDENTITY)
    held = {index for first, more in ranges for index in range(first, first + more + 1)}
    beyond = sorted(index for index in range(after + 1, 50) if index not in held)[0]
    reading = read_entries(files, archives, keys, IDENTITY, after)
    assert [next(reading) for _ in range(after + 1, beyond)] == entries(after + 1, beyond - 1)
    if max(held, default=0) < beyond:
        assert next(reading, None) is None
    else:
        with pytest.raises(ArchiveGap) as gap:
            next(reading)
        assert gap.value.first_index == beyond
        assert gap.value.last_index + 1 == min(index for index in held if index > beyond)
    assert list_directory(files, DIRECTORY).files_of(IDENTITY).last_reachable_index(after) == beyond - 1
