"""One segment of the journal: its position in the log, and the codec of its records (development/format.md, "Journal").

A record is `length u32 | CRC-32 of the four length bytes u32 | nonce | AES-256-GCM ciphertext and tag`. `length`
counts all after the CRC. The associated data is the header's checksum and the record's number in the segment. Without
the CRC a flipped bit in the length could look like a torn tail.

The nonce is random. A virtual machine that is resumed twice from a snapshot with memory continues the same segment
twice, with the same key and the same numbers. In schema 1, the nonce is the number, and is not stored.
"""

import struct
import zlib
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

import msgpack
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from datastore.errors import Damaged
from datastore.header import KIND_JOURNAL, UNPACK_LIMITS, Header, Identity, StoredHeader, new_header
from datastore.wrapping import TAG_BYTES, DataKey, KeyRing, Random, derive

SCHEMA = 2
COUNTER_SCHEMA = 1  # Stored by 0.10.0 and earlier releases
NONCE_BYTES = 12
SECTOR_BYTES = 512
FRAME = struct.Struct(">II")
_LENGTH = struct.Struct(">I")
_ENTRY = struct.Struct(">BQQ")
_HARD_STATE = struct.Struct(">BQ")
_TYPE_ENTRY = 1
_TYPE_HARD_STATE = 2


class JournalEntry(NamedTuple):
    """One log entry. Only the Raft engine knows the meaning of `data`."""

    data: bytes
    index: int  # type: ignore[assignment]  # hides tuple.index
    term: int


class HardState(NamedTuple):
    """The current term, and the member that this one voted for in it."""

    term: int
    voted_for: str | None


class SegmentPlace(NamedTuple):
    """The position of a segment: its first entry follows the entry at `index`, which has the term `term`.

    The segment supersedes all later entries of earlier segments; with `reset`, all their entries.
    """

    member_id: str
    sequence: int
    reset: bool
    index: int  # type: ignore[assignment]
    term: int


@dataclass(frozen=True, slots=True)
class JournalLimits:
    """The largest size of a segment, and of an entry's data."""

    segment_bytes_max: int = 16 * 1024 * 1024
    record_bytes_max: int = 8 * 1024 * 1024


DEFAULT_LIMITS = JournalLimits()


def segment_name(sequence: int) -> str:
    return f"{sequence:08d}.journal"


def pack_entry(entry: JournalEntry) -> bytes:
    return _ENTRY.pack(_TYPE_ENTRY, entry.index, entry.term) + entry.data


def pack_hard_state(state: HardState) -> bytes:
    return _HARD_STATE.pack(_TYPE_HARD_STATE, state.term) + (state.voted_for or "").encode()


def unpack_record(plain: bytes) -> JournalEntry | HardState | None:
    """The decoded record; None if its type is unknown."""
    if len(plain) >= _ENTRY.size and plain[0] == _TYPE_ENTRY:
        _, index, term = _ENTRY.unpack_from(plain)
        return JournalEntry(plain[_ENTRY.size :], index, term)
    if len(plain) >= _HARD_STATE.size and plain[0] == _TYPE_HARD_STATE:
        _, term = _HARD_STATE.unpack_from(plain)
        try:
            return HardState(term, plain[_HARD_STATE.size :].decode() or None)
        except UnicodeDecodeError:
            return None
    return None


def segment_header(
    identity: Identity, place: SegmentPlace, keys: KeyRing, random: Random, schema: int = SCHEMA
) -> StoredHeader:
    """The header of a new segment. Its salt gives the segment a key of its own."""
    attributes = msgpack.packb([bytes.fromhex(place.member_id), place.sequence, place.reset, place.index, place.term])
    return new_header(identity, KIND_JOURNAL, schema, keys, random, attributes)


def place_of(path: str, header: Header) -> SegmentPlace:
    """The segment's position, from its header."""
    try:
        member, sequence, reset, index, term = msgpack.unpackb(header.attributes, **UNPACK_LIMITS)
        return SegmentPlace(member.hex(), int(sequence), bool(reset), int(index), int(term))
    except (ValueError, TypeError, AttributeError, msgpack.UnpackException) as error:
        raise Damaged(path, 0, "the header does not state the segment's position") from error


def _cipher(stored: StoredHeader, key: DataKey) -> AESGCM:
    return AESGCM(derive(key.key, stored.header.salt, b"watchword/journal/1"))


class SegmentSealer:
    """Seals the records of one segment, in order. `size_bytes` is the length of the file so far."""

    __slots__ = ("_checksum", "_encrypt", "_has_random_nonces", "_number", "_random", "size_bytes")

    def __init__(self, stored: StoredHeader, key: DataKey, random: Random) -> None:
        self._has_random_nonces = stored.header.schema != COUNTER_SCHEMA
        self._random = random
        self._encrypt = _cipher(stored, key).encrypt
        self._checksum = stored.checksum
        self._number = 0
        self.size_bytes = len(stored.raw)

    @property
    def records(self) -> int:
        """The number of sealed records."""
        return self._number

    def seal(self, plain: bytes) -> bytes:
        number = self._number.to_bytes(NONCE_BYTES, "big")
        self._number += 1
        if self._has_random_nonces:
            nonce = self._random(NONCE_BYTES)  # drawn only now: a supply in memory would be part of a snapshot
            sealed = nonce + self._encrypt(nonce, plain, self._checksum + number)
        else:
            sealed = self._encrypt(number, plain, self._checksum + number)
        length = _LENGTH.pack(len(sealed))
        self.size_bytes += FRAME.size + len(sealed)
        return b"".join((length, _LENGTH.pack(zlib.crc32(length)), sealed))


class OpenedRecord(NamedTuple):
    """One record, and the offset at which it begins. For a torn tail, which comes last, `record` is None."""

    offset: int
    record: JournalEntry | HardState | None


def read_records(path: str, stored: StoredHeader, key: DataKey, data: bytes, last: bool) -> Iterator[OpenedRecord]:
    """The records of a whole segment file. Raises Damaged at the first record that does not verify.

    In the `last` segment, the records end without an error at a torn tail. That is a record which is shorter than its
    length. It is also a record that does not verify, if the file holds only zeros from the record's start, or from a
    512-byte boundary within it, to the end.
    """
    decrypt = _cipher(stored, key).decrypt
    checksum = stored.checksum
    stored_nonce_bytes = 0 if stored.header.schema == COUNTER_SCHEMA else NONCE_BYTES
    size = len(data)
    number = 0
    offset = len(stored.raw)
    zeros_from = len(data.rstrip(b"\0")) if last else size
    view = memoryview(data)
    while offset < size:
        if size - offset < FRAME.size:
            yield _mark_torn_tail(path, offset, last, "the file ends within a record's length")
            return
        length, check = FRAME.unpack_from(data, offset)
        start = offset + FRAME.size
        end = offset + FRAME.size + length
        if zlib.crc32(view[offset : offset + 4]) != check or length < stored_nonce_bytes + TAG_BYTES:
            is_zeroed = is_zero_filled(offset, start, zeros_from)
            yield _mark_torn_tail(path, offset, last and is_zeroed, f"the length of record {number} does not verify")
            return
        if end > size:
            yield _mark_torn_tail(path, offset, last, f"the file ends within record {number}")
            return
        counter = number.to_bytes(NONCE_BYTES, "big")
        ciphertext_start = start + stored_nonce_bytes
        nonce = data[start:ciphertext_start] if stored_nonce_bytes else counter
        try:
            plain = decrypt(nonce, view[ciphertext_start:end], checksum + counter)
        except InvalidTag:
            is_zeroed = is_zero_filled(offset, end, zeros_from)
            yield _mark_torn_tail(path, offset, last and is_zeroed, f"record {number} does not verify")
            return
        record = unpack_record(plain)
        if record is None:
            raise Damaged(path, offset, f"record {number} is of an unknown type")
        yield OpenedRecord(offset, record)
        offset = end
        number += 1


def is_zero_filled(offset: int, end: int, zeros_from: int) -> bool:
    """Whether the record in [offset, end) looks like an interrupted write, which leaves zeros at the end of the file.

    The zeros begin at `zeros_from`. They must cover the whole record, or its rest from a sector boundary.
    """
    boundary = -(-max(offset, zeros_from) // SECTOR_BYTES) * SECTOR_BYTES  # rounded up to a whole sector
    return zeros_from <= offset or boundary < end


def _mark_torn_tail(path: str, offset: int, tolerated: bool, what: str) -> OpenedRecord:
    """Return the marker of a torn tail. Raises Damaged if none is `tolerated` here."""
    if not tolerated:
        raise Damaged(path, offset, what)
    return OpenedRecord(offset, None)
