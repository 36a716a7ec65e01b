"""A data file: the state at one log index, as msgpack records in a sealed file (development/format.md, "Data file").

It holds the position, then the records, and last the state digest and the number of records of each table. The records
are in the order given, and callers sort them. The digest is SHA-256 of the packed records. Every reader compares it.
"""

import hashlib
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from itertools import chain, islice
from operator import itemgetter
from types import TracebackType
from typing import Self, cast

import msgpack

from datastore.errors import Damaged, DatastoreError
from datastore.files import Files
from datastore.generations import Generation, Generations
from datastore.header import KIND_DATA
from datastore.sealed import Identity, SealedReader, SealedWriter, check_read_back
from datastore.wrapping import DataKey, KeyRing, KeyUnwrapper, Random

__all__ = [
    "DataFileReader",
    "DataFileSummary",
    "Generation",
    "Generations",
    "Identity",
    "Position",
    "Record",
    "iterate_with_pauses",
    "read_data_file",
    "state_digest",
    "verify_data_file",
    "write_data_file",
]

SCHEMA_MAX = 1
RECORD_BYTES_MAX = 8 * 1024 * 1024
RECORDS_PER_PAUSE = 250
_ITEMS_PER_PAUSE = 100

Record = tuple[str, bytes, bytes]  # table, key, packed value
Pause = Callable[[], None]
_table_of: Callable[[Record], str] = itemgetter(0)


def no_pause() -> None:
    """Do nothing. The `pause` for callers that do not need to yield to other threads."""


def iterate_with_pauses[T](items: Iterable[T], pause: Pause) -> Iterator[T]:
    """Yield the items, calling `pause` before every 100th so that other threads can run."""
    return chain.from_iterable(_batches(items, pause, _ITEMS_PER_PAUSE))


def _batches[T](items: Iterable[T], pause: Pause, size: int) -> Iterator[list[T]]:
    items = iter(items)
    while batch := list(islice(items, size)):
        pause()
        yield batch


@dataclass(frozen=True, slots=True)
class Position:
    """The last log entry that the state includes, its time stamp, and the running digest after it (32 bytes)."""

    index: int
    term: int
    stamp_ms: int
    running_digest: bytes


@dataclass(frozen=True, slots=True)
class DataFileSummary:
    """Describes a data file. `digest` is the state digest, and `counts` has the number of records in each table."""

    position: Position
    counts: dict[str, int]
    digest: bytes
    created_ms: int
    schema: int
    identity: Identity


def write_data_file(
    files: Files,
    path: str,
    identity: Identity,
    keys: KeyRing,
    random: Random,
    schema: int,
    position: Position,
    created_ms: int,
    records: Iterable[Record],
    pause: Pause = no_pause,
) -> DataFileSummary:
    """Writes and syncs a new file at `path`, then reads it back to its end. A file that fails is removed.

    `pause` is called for every RECORDS_PER_PAUSE records that are written, and for every chunk that is read back.
    Raises Damaged if the file holds something else than was written.
    """
    assert len(position.running_digest) == 32, "the running digest has 32 bytes"
    pack = msgpack.Packer(autoreset=True).pack
    place = pack((position.index, position.term))
    writer = SealedWriter(files, path, identity, KIND_DATA, schema, keys, random, place)
    try:
        writer.write(pack((position.index, position.term, position.stamp_ms, position.running_digest, created_ms)))
        digest, counts = _write_records(writer, _batches(records, pause, RECORDS_PER_PAUSE))
        writer.write(pack({"digest": digest, "counts": counts}))
        writer.finish()
        check_read_back(path, _hash_contents(files, path, keys, identity, schema, pause), writer.contents.digest())
    except BaseException:
        writer.abandon()
        raise
    return DataFileSummary(position, counts, digest, created_ms, schema, identity)


def _hash_contents(files: Files, path: str, keys: KeyUnwrapper, identity: Identity, schema: int, pause: Pause) -> bytes:
    """Compute the SHA-256 of a file's contents. The records need no decoding if they equal what was written."""
    sha256 = hashlib.sha256()
    with SealedReader(files, path, keys, identity, KIND_DATA, schema) as reader:
        for chunk in reader.chunks():
            pause()
            sha256.update(chunk)
    return sha256.digest()


def _write_records(writer: SealedWriter, batches: Iterable[list[Record]]) -> tuple[bytes, dict[str, int]]:
    """Write the records in batches. Each batch is processed in C, five times as fast as a Python loop."""
    pack = msgpack.Packer(autoreset=True).pack
    sha256 = hashlib.sha256()
    counts: Counter[str] = Counter()
    for batch in batches:
        packed = list(map(pack, batch))
        assert max(map(len, packed)) <= RECORD_BYTES_MAX, f"a record in table {batch[0][0]} or after it is too long"
        counts.update(map(_table_of, batch))
        joined = b"".join(packed)
        sha256.update(joined)
        writer.write(joined)
    return sha256.digest(), dict(counts)


def state_digest(records: Iterable[Record]) -> bytes:
    """The state digest of these records."""
    pack = msgpack.Packer(autoreset=True).pack
    sha256 = hashlib.sha256()
    for record in records:
        sha256.update(pack(record))
    return sha256.digest()


class DataFileReader:
    """Reads a data file: the position at once, then the records, then the summary.

    Each record is authenticated when `records` yields it. But only at the end is it known that the records are complete
    and match the digest. So use nothing of them before that.
    """

    def __init__(
        self,
        files: Files,
        path: str,
        keys: KeyUnwrapper,
        expected_identity: Identity | None,
        schema_max: int = SCHEMA_MAX,
    ) -> None:
        self._sealed = SealedReader(files, path, keys, expected_identity, KIND_DATA, schema_max)
        self._batches = self._sealed.batches(RECORD_BYTES_MAX)
        self._summary: DataFileSummary | None = None
        try:
            self.position, self.created_ms = self._read_position()
        except DatastoreError:
            self.close()
            raise

    @property
    def identity(self) -> Identity:
        return self._sealed.header.identity

    @property
    def schema(self) -> int:
        return self._sealed.header.schema

    @property
    def data_key(self) -> DataKey:
        """The key that the file is sealed under. A node seals its next files under it too."""
        return self._sealed.data_key

    @property
    def kek_ids(self) -> tuple[str, ...]:
        """The ids of the KEKs, each of which can open the file."""
        return self._sealed.header.kek_ids

    @property
    def progress(self) -> tuple[int, int]:
        """The number of bytes that were read, and the file's size."""
        return self._sealed.offset, self._sealed.size

    @property
    def summary(self) -> DataFileSummary:
        """The file's summary, available once `records` is exhausted."""
        assert self._summary is not None, "the summary is known after the last record"
        return self._summary

    def records(self) -> Iterator[Record]:
        """The records, in the order written. At the end the digest and the counts are checked. Call it once."""
        return chain.from_iterable(self._checked_batches())

    def _checked_batches(self) -> Iterator[list[Record]]:
        sha256 = hashlib.sha256()
        counts: Counter[str] = Counter()
        for objects, encoded in chain([self._first], self._batches):
            last = objects[-1] if objects else None
            closing = last if isinstance(last, dict) else None
            records = self._as_records(objects if closing is None else objects[:-1])
            sha256.update(encoded if closing is None else encoded[: -self._length_of(closing)])
            counts.update(map(_table_of, records))
            yield records
            if closing is not None:
                self._check_closing_record(closing, sha256.digest(), dict(counts))
                return
        raise self._make_damage_error("the closing record with digest and counts is missing")

    def _length_of(self, item: object) -> int:
        """The number of bytes that encode an object, since each object has one encoding in our files."""
        try:
            return len(msgpack.packb(item))
        except ValueError as error:
            raise self._make_damage_error("an object can't be encoded again") from error

    def _as_records(self, objects: list[object]) -> list[Record]:
        """Checks the shape of all objects at once, in C."""
        if not objects:
            return []
        if set(map(type, objects)) == {tuple} and set(map(len, cast("list[Record]", objects))) == {3}:
            tables, keys, values = zip(*cast("list[Record]", objects), strict=True)
            if {*map(type, tables)} == {str} and {*map(type, keys), *map(type, values)} == {bytes}:
                return cast("list[Record]", objects)
        raise self._make_damage_error("a record does not consist of table, key and value")

    def close(self) -> None:
        self._sealed.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _read_position(self) -> tuple[Position, int]:
        objects, encoded = next(self._batches, (list[object](), b""))
        position = objects.pop(0) if objects else None
        self._first = objects, encoded[self._length_of(position) :]
        match position:
            case (int(index), int(term), int(stamp_ms), bytes(digest), int(created_ms)) if len(digest) == 32:
                if self._sealed.header.attributes != msgpack.packb((index, term)):
                    raise self._make_damage_error("header and contents name different positions")
                return Position(index, term, stamp_ms, digest), created_ms
        raise self._make_damage_error("it does not begin with a position")

    def _check_closing_record(self, closing: dict[object, object], digest: bytes, counts: dict[str, int]) -> None:
        if next(self._batches, None) is not None:
            raise self._make_damage_error("unexpected data follows the closing record")
        if closing.get("digest") != digest or closing.get("counts") != counts:
            raise self._make_damage_error("the records do not match the recorded digest and counts")
        self._summary = DataFileSummary(self.position, counts, digest, self.created_ms, self.schema, self.identity)
        self.close()

    def _make_damage_error(self, what: str) -> Damaged:
        return Damaged(self._sealed.path, 0, what)


def read_data_file(
    files: Files, path: str, keys: KeyUnwrapper, expected_identity: Identity | None, schema_max: int = SCHEMA_MAX
) -> DataFileReader:
    """Opens a data file. See `DataFileReader`."""
    return DataFileReader(files, path, keys, expected_identity, schema_max)


def verify_data_file(
    files: Files,
    path: str,
    keys: KeyUnwrapper,
    expected_identity: Identity | None,
    schema_max: int = SCHEMA_MAX,
) -> DataFileSummary:
    """Reads a data file to its end and checks every chunk and the digest. Returns the summary."""
    with read_data_file(files, path, keys, expected_identity, schema_max) as reader:
        deque(reader.records(), maxlen=0)
        return reader.summary
