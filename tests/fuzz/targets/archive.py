"""The decrypted contents of an archive file. The first byte chooses: raw contents, or entries with a valid end."""

import hashlib

import msgpack

from datastore.archive import verify_archive
from datastore.errors import DatastoreError
from datastore.header import UNPACK_LIMITS
from datastore.sealed import SealedWriter
from tests.fuzz.targets.sealing import IDENTITY, KEYS, PATH, disk, fixed_random, one_line

RAW, ENTRIES = range(2)
FIRST = 5


def fuzz_one(data: bytes) -> None:
    how, rest = (data[0] % 2, data[1:]) if data else (RAW, b"")
    count, contents = (3, rest) if how == RAW else completed(rest)
    files = disk()
    place = msgpack.packb((FIRST, FIRST + count - 1))
    writer = SealedWriter(files, PATH, IDENTITY, "archive", 1, KEYS, fixed_random, place)
    writer.write(contents)
    writer.finish()
    try:
        summary = verify_archive(files, PATH, KEYS, IDENTITY)
    except DatastoreError as error:
        one_line(error)
        return
    assert (summary.first_index, summary.count) == (FIRST, count)


def completed(entries: bytes) -> tuple[int, bytes]:
    unpacker = msgpack.Unpacker(use_list=False, **UNPACK_LIMITS)
    unpacker.feed(entries)
    sha256, count = hashlib.sha256(), 0
    try:
        for item in unpacker:
            sha256.update(msgpack.packb(item))
            count += 1
    except ValueError, TypeError, msgpack.UnpackException:
        pass
    closing = {"count": count, "running": bytes(32), "digest": sha256.digest()}
    start = msgpack.packb((FIRST, FIRST + count - 1, 99))
    return count, start + entries + msgpack.packb(closing)


def seeds() -> dict[str, bytes]:
    entries = b"".join(msgpack.packb((FIRST + n, 3, b"entry")) for n in range(3))
    return {"entries": bytes([ENTRIES]) + entries, "raw": bytes([RAW]) + completed(entries)[1]}
