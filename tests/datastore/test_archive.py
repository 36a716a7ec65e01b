"""Archive files are read as they were written, and all other contents raise an error."""

import gc
import random
import weakref

import msgpack
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from datastore.archive import archive_name, parse_archive_name, read_archive, verify_archive, write_archive
from datastore.errors import Damaged, DatastoreError, ForeignFile, NewerFormat, StorageFailed, WrongKey
from datastore.keys import KeyRing, new_kek
from datastore.sealed import SealedWriter
from datastore.segment import JournalEntry
from tests.datastore.archives import digest_of, entries, path_of, write_entries
from tests.support.datastore.memory_files import MemoryFiles
from tests.support.datastore.sample import IDENTITY, OTHER_CLUSTER, OTHER_INCARNATION, Random, flips, with_version

PATH = "/node/a.archive"


def test_a_name_has_incarnation_and_range() -> None:
    name = archive_name(IDENTITY, 7, 1234)
    assert name == "1-2d2d2d2d-0000000000000007-0000000000001234.archive"
    assert parse_archive_name(name) == (1, "2d2d2d2d", 7, 1234)


@pytest.mark.parametrize(
    "name",
    [
        "mfa.data",
        archive_name(IDENTITY, 7, 1234) + ".tmp",
        archive_name(IDENTITY, 9, 8),
        archive_name(IDENTITY, 0, 8),
        "0-2d2d2d2d-0000000000000007-0000000000001234.archive",
        "1-2D2D2D2D-0000000000000007-0000000000001234.archive",
    ],
)
def test_other_names_are_not_parsed(name: str) -> None:
    assert parse_archive_name(name) is None


@settings(max_examples=60, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    parts=st.lists(st.tuples(st.binary(max_size=90_000), st.integers(0, 2)), min_size=1),
    first=st.integers(1, 10**15),
    seed=st.integers(0, 1000),
)
async def test_what_was_written_is_read(parts: list[tuple[bytes, int]], first: int, seed: int, keys: KeyRing) -> None:
    chance = random.Random(seed)
    files = MemoryFiles(chance)
    files.make_directory("/node")
    held, term = [], 1
    for index, (data, more) in enumerate(parts, first):
        term += more
        held.append(JournalEntry(data, index, term))
    written = write_archive(files, PATH, IDENTITY, keys, chance.randbytes, 5, held, b"r" * 32)
    files.sync_directory("/node")
    files.crash()
    with read_archive(files, PATH, keys, IDENTITY) as reader:
        assert (reader.first_index, reader.last_index, reader.created_ms) == (first, held[-1].index, 5)
        assert list(reader.entries()) == held
        assert reader.summary == written
    assert (written.count, written.last_term, written.running_digest) == (len(held), term, b"r" * 32)


async def test_every_flipped_byte_is_found(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    write_entries(files, keys, randbytes, entries(5, 9))
    path = path_of(5, 9)
    for _, flipped in flips(files.contents(path)):
        files.overwrite(path, flipped)
        with pytest.raises((Damaged, WrongKey, ForeignFile, NewerFormat)):
            verify_archive(files, path, keys, IDENTITY)


async def test_every_cut_is_found(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    write_entries(files, keys, randbytes, entries(5, 9))
    path = path_of(5, 9)
    data = files.contents(path)
    for size in range(len(data)):
        files.overwrite(path, data[:size])
        with pytest.raises(Damaged):
            verify_archive(files, path, keys, IDENTITY)
    files.overwrite(path, data + b"\0")
    with pytest.raises(Damaged):
        verify_archive(files, path, keys, IDENTITY)


async def test_a_foreign_file_is_refused(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    write_entries(files, keys, randbytes, entries(5, 9))
    path = path_of(5, 9)
    with pytest.raises(ForeignFile, match="another cluster"):
        verify_archive(files, path, keys, OTHER_CLUSTER)
    with pytest.raises(ForeignFile, match="another incarnation"):
        verify_archive(files, path, keys, OTHER_INCARNATION)
    with pytest.raises(WrongKey):
        verify_archive(files, path, KeyRing.generate(new_kek(randbytes), randbytes), IDENTITY)
    files.overwrite(path, with_version(files.contents(path), 9))
    with pytest.raises(NewerFormat):
        verify_archive(files, path, keys, IDENTITY)


def handmade(files: MemoryFiles, keys: KeyRing, randbytes: Random, objects: list[object], place: object) -> None:
    """Writes a correctly sealed file with any contents."""
    writer = SealedWriter(files, PATH, IDENTITY, "archive", 1, keys, randbytes, msgpack.packb(place))
    writer.write(b"".join(item if isinstance(item, bytes) else msgpack.packb(item) for item in objects))
    writer.finish()


@pytest.mark.parametrize(
    "objects",
    [
        [],
        [(5, 6)],
        [(0, 6, 9)],
        [(6, 5, 9)],
        [(5, 7, 9), (5, 1, b"")],
        [(5, 6, 9)],
        [(5, 6, 9), (6, 1, b"")],
        [(5, 6, 9), (5, 2, b""), (6, 1, b"")],
        [(5, 6, 9), (5, 2, b""), {"count": 2, "running": bytes(32), "digest": bytes(32)}],
        [(5, 6, 9), {"count": 2, "running": bytes(32), "digest": bytes(32)}],
        [(5, 6, 9), (5, "2", b"")],
        [(5, 6, 9), b"\xc1"],
        [(5, 6, 9), b"\xdd\xff\xff\xff\xff"],
        [(5, 6, 9), b"\xc6\xff\xff\xff\xff"],
    ],
    ids=repr,
)
async def test_other_contents_are_damage(
    objects: list[object], files: MemoryFiles, keys: KeyRing, randbytes: Random
) -> None:
    handmade(files, keys, randbytes, objects, (5, 6))
    with pytest.raises(Damaged):
        verify_archive(files, PATH, keys, IDENTITY)


async def test_a_reader_that_is_not_read_to_its_end_is_freed_at_once(
    files: MemoryFiles, keys: KeyRing, randbytes: Random
) -> None:
    write_entries(files, keys, randbytes, entries(1, 3))
    gc.disable()  # a node rarely collects cycles, and opens many archive files
    try:
        with read_archive(files, path_of(1, 3), keys, IDENTITY) as reader:
            gone = weakref.ref(reader)
        del reader
        assert gone() is None
    finally:
        gc.enable()


async def test_a_full_disk_leaves_nothing(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    files.space_bytes = 300
    with pytest.raises(StorageFailed):
        write_entries(files, keys, randbytes, entries(1, 100))
    assert files.snapshot() == {}


@settings(max_examples=200, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(contents=st.binary(max_size=400))
async def test_any_sealed_contents_are_read_or_refused(contents: bytes, keys: KeyRing) -> None:
    """They may come from a defect, or from another holder of the key."""
    files = MemoryFiles(random.Random(1))
    files.make_directory("/node")
    handmade(files, keys, random.Random(2).randbytes, [(5, 6, 9), contents], (5, 6))
    with pytest.raises(DatastoreError):
        verify_archive(files, PATH, keys, IDENTITY)


async def test_only_consecutive_entries_are_archived(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    for held in ([], [*entries(1, 2), *entries(4, 4)], [*entries(1, 1), *entries(3, 3), *entries(2, 2)]):
        with pytest.raises(AssertionError):
            write_archive(files, PATH, IDENTITY, keys, randbytes, 5, held, digest_of(1))
        assert not files.exists(PATH)
