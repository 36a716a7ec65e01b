"""Reseals existing files under the current keys. After that an exchanged key-encryption key is no longer needed.

Contents, position and name stay the same. The new file is written under a temporary name, synced and read back before
it replaces the old one. So a crash leaves the old file or the new one, and at most a temporary file, which the next
start removes. The caller must keep others from writing or removing the file meanwhile.
"""

import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

from datastore.datafile import Pause, iterate_with_pauses, read_data_file, write_data_file
from datastore.errors import NotFound
from datastore.files import Files, write_file
from datastore.header import KIND_JOURNAL, Identity, StoredHeader, check_header, header_of, open_data_key, read_header
from datastore.journal_output import TEMPORARY_SUFFIX
from datastore.segment import (
    SCHEMA,
    JournalEntry,
    SegmentSealer,
    pack_entry,
    pack_hard_state,
    place_of,
    read_records,
    segment_header,
)
from datastore.wrapping import DataKey, KeyRing, Random


def opens_only_with(files: Files, path: str, kek_id: str) -> bool:
    """Whether this KEK opens the file and no other does. Also true if the file is gone."""
    try:
        return set(header_of(files, path).kek_ids) == {kek_id}
    except NotFound:
        return True


def reseal_data_file(
    files: Files, path: str, temporary_path: str, identity: Identity, keys: KeyRing, random: Random, pause: Pause
) -> None:
    """Reseals a data file under the active key of the ring."""
    with read_data_file(files, path, keys, identity) as reader:
        written = write_data_file(
            files,
            temporary_path,
            reader.identity,
            keys,
            random,
            reader.schema,
            reader.position,
            reader.created_ms,
            reader.records(),
            pause,
        )
        assert reader.summary == written, "the new file has the same contents"
    _replace_durably(files, temporary_path, path)


def reseal_segment(files: Files, path: str, identity: Identity, keys: KeyRing, random: Random, pause: Pause) -> None:
    """Reseals a finished journal segment under the active key of the ring. It keeps its schema.

    Does nothing if the segment is gone, since a snapshot may have replaced the log.
    """
    try:
        stored, data = _read_segment(files, path)
    except NotFound:
        return
    check_header(path, stored.header, KIND_JOURNAL, SCHEMA, identity)
    key = open_data_key(path, stored.header, keys)
    new_header = segment_header(identity, place_of(path, stored.header), keys, random, stored.header.schema)
    sealer = SegmentSealer(new_header, keys.active, random)
    parts = [
        new_header.raw,
        *(sealer.seal(plain) for plain in iterate_with_pauses(_plain_records(path, stored, key, data), pause)),
    ]
    temporary_path = path + TEMPORARY_SUFFIX
    write_file(files, Path(temporary_path), b"".join(parts))
    copy_header, copy_data = _read_segment(files, temporary_path)
    copy_key = open_data_key(temporary_path, copy_header.header, keys)
    count = sum(1 for _ in iterate_with_pauses(_plain_records(temporary_path, copy_header, copy_key, copy_data), pause))
    assert count == len(parts) - 1, "all records were read back"
    _replace_durably(files, temporary_path, path)


def _read_segment(files: Files, path: str) -> tuple[StoredHeader, bytes]:
    with closing(files.open(path, writable=False)) as file:
        return read_header(path, file), file.read_at(0, file.size())


def _plain_records(path: str, stored: StoredHeader, key: DataKey, data: bytes) -> Iterator[bytes]:
    for _, record in read_records(path, stored, key, data, last=False):
        assert record is not None, "only the last segment may be torn"
        yield pack_entry(record) if isinstance(record, JournalEntry) else pack_hard_state(record)


def _replace_durably(files: Files, temporary_path: str, path: str) -> None:
    files.replace(temporary_path, path)
    files.sync_directory(os.path.dirname(path))
