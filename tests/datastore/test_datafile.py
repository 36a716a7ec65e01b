"""The data file: the whole state at one log index."""

import gc
import hashlib
import os
import random
import tracemalloc
import weakref
from collections.abc import Iterator
from pathlib import Path

import msgpack
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from cluster.state.apply import State  # noqa: F401 - importing it declares all tables
from cluster.state.core.store import TABLES
from datastore.datafile import (
    DataFileSummary,
    Position,
    Record,
    read_data_file,
    verify_data_file,
    write_data_file,
)
from datastore.errors import Damaged, DatastoreError, ForeignFile, NewerFormat, StorageFailed, WrongKey
from datastore.files import RealFiles
from datastore.keys import KeyRing, new_kek
from datastore.sealed import CHUNK_BYTES, SealedReader, SealedWriter
from tests.support.datastore.memory_files import MemoryFile, MemoryFiles
from tests.support.datastore.sample import IDENTITY, OTHER_CLUSTER, Random, flips

PATH = "/node/mfa.data"
POSITION = Position(index=1234, term=7, stamp_ms=1_790_000_000_000, running_digest=b"d" * 32)
RECORDS: list[Record] = [("tokens", b"\x01", b"\x93abc"), ("tokens", b"\x02", b""), ("users", b"\xff" * 8, b"v" * 300)]


def write(files: MemoryFiles, keys: KeyRing, randbytes: Random, records: list[Record] = RECORDS) -> DataFileSummary:
    return write_data_file(files, PATH, IDENTITY, keys, randbytes, 1, POSITION, 99, iter(records))


def handmade(files: MemoryFiles, keys: KeyRing, randbytes: Random, objects: list[object], place: object = None) -> None:
    """Writes a correctly sealed file with any contents."""
    attributes = msgpack.packb(place or (POSITION.index, POSITION.term))
    writer = SealedWriter(files, PATH, IDENTITY, "data", 1, keys, randbytes, attributes)
    writer.write(b"".join(item if isinstance(item, bytes) else msgpack.packb(item) for item in objects))
    writer.finish()


@settings(max_examples=60, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    records=st.lists(
        st.tuples(st.sampled_from(["a", "b", "ключ"]), st.binary(max_size=40), st.binary(max_size=90_000))
    ),
    seed=st.integers(0, 1000),
)
async def test_what_was_written_is_read(records: list[Record], seed: int, keys: KeyRing) -> None:
    chance = random.Random(seed)
    files = MemoryFiles(chance)
    files.make_directory("/node")
    written = write(files, keys, chance.randbytes, records)
    files.sync_directory("/node")
    files.crash()
    with read_data_file(files, PATH, keys, IDENTITY) as reader:
        assert (reader.position, reader.created_ms, reader.identity, reader.schema) == (POSITION, 99, IDENTITY, 1)
        assert reader.data_key == keys.active
        assert list(reader.records()) == records
        assert reader.summary == written
    assert sum(written.counts.values()) == len(records)


async def test_a_chunk_may_end_at_any_byte_of_the_last_records(
    files: MemoryFiles, keys: KeyRing, randbytes: Random
) -> None:
    """Also within the closing record, which is no part of the digest."""
    for size in range(CHUNK_BYTES - 600, CHUNK_BYTES):
        records = [("tokens", b"", bytes(size)), *RECORDS]
        written = write(files, keys, randbytes, records)
        with read_data_file(files, PATH, keys, IDENTITY) as reader:
            assert (list(reader.records()), reader.summary) == (records, written), size
        files.remove(PATH)


async def test_the_beginning_of_an_object_at_the_end_is_damage(
    files: MemoryFiles, keys: KeyRing, randbytes: Random
) -> None:
    handmade(files, keys, randbytes, [1, msgpack.packb((1, 2, 3))[:-1]])
    with SealedReader(files, PATH, keys, IDENTITY, "data") as reader, pytest.raises(Damaged, match="ends within"):
        list(reader.objects(100))


async def test_the_digest_depends_on_the_records_alone(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    one = write(files, keys, randbytes)
    files.remove(PATH)
    other = KeyRing.generate(new_kek(randbytes), randbytes)
    two = write_data_file(files, PATH, OTHER_CLUSTER, other, randbytes, 1, Position(1, 1, 0, bytes(32)), 5, RECORDS)
    assert one.digest == two.digest
    files.remove(PATH)
    assert write(files, keys, randbytes, RECORDS[::-1]).digest != one.digest


async def test_verification_reads_the_whole_file(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    summary = write(files, keys, randbytes)
    assert verify_data_file(files, PATH, keys, IDENTITY) == summary
    assert summary.counts == {"tokens": 2, "users": 1}
    data = files.contents(PATH)
    for offset, flipped in flips(data):
        files.overwrite(PATH, flipped)
        with pytest.raises(Damaged):
            verify_data_file(files, PATH, keys, IDENTITY)
        assert files.contents(PATH) == flipped, f"byte {offset}"
    for size in range(len(data)):
        files.overwrite(PATH, data[:size])
        with pytest.raises(Damaged):
            verify_data_file(files, PATH, keys, IDENTITY)


async def test_the_summary_is_available_at_the_end_only(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    write(files, keys, randbytes)
    reader = read_data_file(files, PATH, keys, IDENTITY)
    records = reader.records()
    next(records)
    with pytest.raises(AssertionError):
        _ = reader.summary
    reader.close()


HEAD = (POSITION.index, POSITION.term, POSITION.stamp_ms, POSITION.running_digest, 99)
NO_COUNTS: dict[str, int] = {}
EMPTY: dict[str, object] = {"digest": hashlib.sha256().digest(), "counts": NO_COUNTS}


@pytest.mark.parametrize(
    "objects",
    [
        [],
        [HEAD],
        [EMPTY],
        [HEAD, RECORDS[0]],
        [HEAD, RECORDS[0], EMPTY],
        [HEAD, EMPTY, RECORDS[0]],
        [HEAD, EMPTY, EMPTY],
        [HEAD, EMPTY | {"counts": {"tokens": 1}}],
        [HEAD, {"digest": EMPTY["digest"]}],
        [HEAD, EMPTY | {"digest": bytes(32)}],
        [HEAD, ("tokens", b"", "text"), EMPTY],
        [HEAD, ("tokens", b""), EMPTY],
        [HEAD, 5, EMPTY],
        [HEAD[:4], EMPTY],
        [(*HEAD[:3], b"short", 99), EMPTY],
        [HEAD, EMPTY, b"\xc1"],
        [HEAD, b"\xc1", EMPTY],
        [HEAD, EMPTY, b"\x92\x01"],
        [HEAD, b"\xc6\xff\xff\xff\xff", EMPTY],
        [("1", *HEAD[1:]), EMPTY],
    ],
)
async def test_other_contents_are_damage(
    objects: list[object], files: MemoryFiles, keys: KeyRing, randbytes: Random
) -> None:
    handmade(files, keys, randbytes, objects)
    with pytest.raises(Damaged, match=r"/node/mfa\.data is damaged"):
        verify_data_file(files, PATH, keys, IDENTITY)


async def test_a_reader_that_is_not_read_to_its_end_is_freed_at_once(
    files: MemoryFiles, keys: KeyRing, randbytes: Random
) -> None:
    write(files, keys, randbytes)
    gc.disable()
    try:
        with read_data_file(files, PATH, keys, IDENTITY) as reader:
            gone = weakref.ref(reader)
        del reader
        assert gone() is None
    finally:
        gc.enable()


async def test_a_handmade_file_is_read(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    """So the cases above fail because of their contents, and not because of `handmade`."""
    handmade(files, keys, randbytes, [HEAD, EMPTY])
    assert verify_data_file(files, PATH, keys, IDENTITY).counts == {}


async def test_header_and_contents_must_have_the_same_position(
    files: MemoryFiles, keys: KeyRing, randbytes: Random
) -> None:
    handmade(files, keys, randbytes, [HEAD, EMPTY], place=(POSITION.index + 1, POSITION.term))
    with pytest.raises(Damaged, match="different positions"):
        read_data_file(files, PATH, keys, IDENTITY)


async def test_another_cluster_a_newer_schema_and_the_wrong_key_are_refused(
    files: MemoryFiles, keys: KeyRing, randbytes: Random
) -> None:
    write(files, keys, randbytes)
    before = files.snapshot()
    with pytest.raises(ForeignFile):
        verify_data_file(files, PATH, keys, OTHER_CLUSTER)
    with pytest.raises(NewerFormat):
        verify_data_file(files, PATH, keys, IDENTITY, schema_max=0)
    with pytest.raises(WrongKey):
        verify_data_file(files, PATH, KeyRing.generate(new_kek(randbytes), randbytes), IDENTITY)
    assert files.snapshot() == before


@pytest.mark.parametrize("fault", ["space_bytes", "failing_syncs"])
async def test_an_unfinished_file_is_removed(fault: str, files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    setattr(files, fault, 1)
    with pytest.raises(StorageFailed):
        write(files, keys, randbytes)
    assert not files.exists(PATH)


async def test_a_disk_that_holds_other_contents_is_noticed(
    files: MemoryFiles, keys: KeyRing, randbytes: Random, monkeypatch: pytest.MonkeyPatch
) -> None:
    write(files, keys, randbytes, RECORDS[:1])
    other = files.contents(PATH)
    files.remove(PATH)
    monkeypatch.setattr(MemoryFile, "sync", lambda _file: files.overwrite(PATH, other))
    with pytest.raises(Damaged, match="not what was written"):
        write(files, keys, randbytes)
    assert not files.exists(PATH)


async def test_records_that_fail_leave_no_file(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    def failing() -> Iterator[Record]:
        yield RECORDS[0]
        raise KeyError("a bug in the caller")

    with pytest.raises(KeyError):
        write_data_file(files, PATH, IDENTITY, keys, randbytes, 1, POSITION, 99, failing())
    assert not files.exists(PATH)


async def test_an_existing_file_is_left_alone(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    write(files, keys, randbytes)
    before = files.snapshot()
    with pytest.raises(DatastoreError):
        write(files, keys, randbytes, [])
    assert files.snapshot() == before


async def test_reading_and_writing_take_constant_memory(tmp_path: Path, keys: KeyRing) -> None:
    files, path = RealFiles(), str(tmp_path / "mfa.data")
    records: Iterator[Record] = (("tokens", index.to_bytes(8, "big"), bytes(1000)) for index in range(20_000))
    tracemalloc.start()
    try:
        write_data_file(files, path, IDENTITY, keys, os.urandom, 1, POSITION, 99, records)
        summary = verify_data_file(files, path, keys, IDENTITY)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert summary.counts == {"tokens": 20_000}
    assert peak < 4_000_000


async def test_a_state_that_uses_every_table_is_read(files: MemoryFiles, keys: KeyRing, randbytes: Random) -> None:
    """Each table occurs twice, which leaves room for those that a node adds to the state's."""
    records = sorted((name + suffix, b"key", b"value") for name in TABLES for suffix in ("", "-2"))
    written = write(files, keys, randbytes, records)
    assert verify_data_file(files, PATH, keys, IDENTITY) == written
