"""The journal's segments: records with arbitrary contents, encrypted with the right key.

The input is a script. A byte below NEW_SEGMENT is the length of the next record. NEW_SEGMENT begins another segment;
its reset flag, index and term follow. RAW appends the rest of the input without encryption.
"""

from datastore.errors import DatastoreError
from datastore.header import StoredHeader
from datastore.journal import Journal
from datastore.segment import (
    DEFAULT_LIMITS,
    HardState,
    JournalEntry,
    SegmentPlace,
    SegmentSealer,
    pack_entry,
    pack_hard_state,
    segment_header,
    segment_name,
)
from tests.fuzz.targets.sealing import DIRECTORY, IDENTITY, KEYS, MEMBER, disk, fixed_random, one_line

NEW_SEGMENT, RAW = 254, 255
_SEGMENTS_MAX = 8


def fuzz_one(data: bytes) -> None:
    files = disk()
    for sequence, contents in enumerate(_segments(data), 1):
        files.overwrite(f"{DIRECTORY}/{segment_name(sequence)}", contents)
    try:
        journal = Journal.open(files, DIRECTORY, IDENTITY, KEYS, fixed_random, DEFAULT_LIMITS)
    except DatastoreError as error:
        one_line(error)
        return
    indexes = range(journal.first_index, journal.last_index + 1)
    held = [journal.entry(index) for index in indexes]
    assert [entry.index for entry in held if entry] == list(indexes), "the log has a gap"
    journal.append(JournalEntry(b"next", journal.last_index + 1, max(journal.last_term, journal.current_term)))
    journal.sync()
    last, term, vote = journal.last_index, journal.current_term, journal.voted_for
    journal.close()
    again = Journal.open(files, DIRECTORY, IDENTITY, KEYS, fixed_random, DEFAULT_LIMITS)
    assert (again.last_index, again.current_term, again.voted_for) == (last, term, vote), "a restart changes the log"
    assert [again.entry(index) for index in indexes] == held, "a restart changes the entries"
    again.close()


def _segments(data: bytes) -> list[bytes]:
    found: list[bytes] = []
    stored, sealer = _begin(1, False, 0, 0)
    body = bytearray(stored.raw)
    at = 0
    while at < len(data):
        op, at = data[at], at + 1
        if op < NEW_SEGMENT:
            body += sealer.seal(data[at : at + op])
            at += op
        elif op == RAW:
            body += data[at:]
            break
        elif len(found) < _SEGMENTS_MAX:
            found.append(bytes(body))
            reset, index, term = data[at : at + 3].ljust(3, b"\0")
            stored, sealer = _begin(len(found) + 1, bool(reset & 1), index, term)
            body = bytearray(stored.raw)
            at += 3
    return [*found, bytes(body)]


def _begin(sequence: int, reset: bool, index: int, term: int) -> tuple[StoredHeader, SegmentSealer]:
    stored = segment_header(IDENTITY, SegmentPlace(MEMBER, sequence, reset, index, term), KEYS, fixed_random)
    return stored, SegmentSealer(stored, KEYS.active, fixed_random)


def _record(plain: bytes) -> bytes:
    return bytes([len(plain)]) + plain


def seeds() -> dict[str, bytes]:
    state = _record(pack_hard_state(HardState(3, MEMBER)))
    entries = b"".join(_record(pack_entry(JournalEntry(b"entry", index, 3))) for index in (1, 2, 3))
    later = _record(pack_entry(JournalEntry(b"entry", 3, 3)))
    return {
        "one": state + entries,
        "two": state + entries + bytes([NEW_SEGMENT, 0, 2, 3]) + state + later,
        "reset": state + entries + bytes([NEW_SEGMENT, 1, 9, 3]) + state,
        "torn": state + entries + bytes([RAW]) + b"\0\0\0\x20",
        "zeros": state + entries + bytes([RAW]) + bytes(700),
    }
