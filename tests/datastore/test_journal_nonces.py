"""A journal never repeats a nonce, and changes its schema only when it is told to."""

import copy
import os

from datastore.files import RealFiles
from datastore.header import Identity, header_of
from datastore.journal import Journal, JournalEntry
from datastore.keys import KeyRing, new_kek
from datastore.resealing import reseal_segment
from datastore.segment import COUNTER_SCHEMA, SCHEMA, SegmentPlace, SegmentSealer, segment_header

IDENTITY = Identity("1" * 32, 1, "2" * 32)
MEMBER = "3" * 32
KEYS = KeyRing.generate(new_kek(os.urandom), os.urandom)


def xor(one, other):
    return bytes(a ^ b for a, b in zip(one, other, strict=True))


def test_a_segment_that_is_continued_twice_from_the_same_memory_reveals_nothing():
    stored = segment_header(IDENTITY, SegmentPlace(MEMBER, 1, True, 0, 0), KEYS, os.urandom)
    sealer = SegmentSealer(stored, KEYS.active, os.urandom)
    sealer.seal(b"before the snapshot")
    known = b"a sign-in, mostly predictable"
    secret = b"the secret of a new token...."
    first = copy.copy(sealer).seal(known)
    second = copy.copy(sealer).seal(secret)
    assert xor(known, secret) not in xor(first, second), "a nonce was repeated"


def test_the_schema_rises_only_on_request_and_stays_through_restarts_and_resealing(tmp_path):
    files = RealFiles()
    directory = tmp_path / "journal"

    def segments():
        return sorted(map(str, directory.glob("*.journal")))

    def run(*schemas):
        journal = Journal.open(files, str(directory), IDENTITY, KEYS, os.urandom)
        journal.append(JournalEntry(b"before", journal.last_index + 1, 1))
        journal.sync()
        for schema in schemas:
            journal.raise_schema(schema)
        journal.append(JournalEntry(b"after", journal.last_index + 1, 1))
        journal.sync()
        journal.close()
        return [entry.data for entry in journal.entries(1, 1 << 20)]

    Journal.create(files, str(directory), IDENTITY, MEMBER, KEYS, os.urandom, 0, 0, schema=COUNTER_SCHEMA).close()
    run(COUNTER_SCHEMA)
    run(SCHEMA, SCHEMA)
    for path in segments():
        reseal_segment(files, path, IDENTITY, KEYS, os.urandom, lambda: None)
    assert run(COUNTER_SCHEMA) == [b"before", b"after"] * 3
    assert [header_of(files, path).schema for path in segments()] == [1, 1, 1, 2, 2]
