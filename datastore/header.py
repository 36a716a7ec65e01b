"""The header of sealed files and journal segments (development/format.md, "Header").

Layout, with big-endian integers: magic (8) | format version u16 | header length u32 | msgpack map | SHA-256 (32) of all
bytes before it. The header length includes the checksum.

Every later format keeps the prefix and the checksum. So newer files and damaged files can be distinguished. The
checksum finds accidental damage only, since it has no key. The header is authenticated together with the contents, as
associated data.
"""

import hashlib
import struct
from contextlib import closing
from dataclasses import dataclass, replace

import msgpack

from datastore.errors import NO_FILE_OF_OURS, Damaged, ForeignFile, NewerFormat, WrongKey
from datastore.files import File, Files
from datastore.recipients import PREFIX, OpeningKeys
from datastore.wrapping import DataKey, KeyUnwrapper, Random, SealingKeySource, WrappedKey

KIND_DATA = "data"
KIND_JOURNAL = "journal"
MAGIC = b"\x93WATCHW\n"
FORMAT_VERSION = 1
HEADER_BYTES_MAX = 64 * 1024
SALT_BYTES = 32
CHECKSUM_BYTES = 32
KEY_ID_CHARACTERS_MAX = 64
# msgpack allocates memory for an array's stated length before it reads the elements. These limits keep that small.
# The longest map is in a data file's closing record, with one count for each table.
UNPACK_LIMITS = {"max_array_len": 512, "max_map_len": 512, "max_ext_len": 0}
_PREFIX = struct.Struct(">8sHI")


@dataclass(frozen=True, slots=True)
class Identity:
    """The cluster that a file belongs to, and its incarnation. Each restore of a cluster begins a new incarnation."""

    cluster_id: str  # 32 hex characters
    incarnation_counter: int  # from 1
    incarnation_id: str  # 32 hex characters

    @property
    def name(self) -> str:
        return incarnation_name(self.incarnation_counter, self.incarnation_id)


def incarnation_name(counter: int, incarnation_id: str) -> str:
    """The name that an incarnation's archive files begin with, and that operators give to --from-incarnation."""
    return f"{counter}-{incarnation_id[:8]}"


@dataclass(frozen=True, slots=True)
class Header:
    """The fields of a header. The meaning of `attributes` depends on `kind`: a data file has its log index there."""

    identity: Identity
    kind: str
    schema: int
    key_id: str
    wrapped: tuple[WrappedKey, ...]
    salt: bytes
    attributes: bytes = b""
    key_number: int = 0

    @property
    def kek_ids(self) -> tuple[str, ...]:
        """The ids of the key-encryption keys, each of which can open the file."""
        return tuple(wrapped.kek_id for wrapped in self.wrapped if wrapped.key_id == self.key_id)


@dataclass(frozen=True, slots=True)
class StoredHeader:
    """A header and its encoded bytes."""

    header: Header
    raw: bytes

    @property
    def checksum(self) -> bytes:
        return self.raw[-CHECKSUM_BYTES:]


def new_header(
    identity: Identity, kind: str, schema: int, keys: SealingKeySource, random: Random, attributes: bytes = b""
) -> StoredHeader:
    """A header with a new salt, for contents sealed under the active key."""
    key = keys.active
    header = Header(
        identity,
        kind,
        schema,
        key.id,
        keys.wrap_active_key(random),
        random(SALT_BYTES),
        attributes,
        key_number=key.number,
    )
    return StoredHeader(header, encode_header(header))


def encode_header(header: Header) -> bytes:
    """The header's bytes, with the checksum."""
    identity = header.identity
    body: bytes = msgpack.packb(
        {
            "cluster": bytes.fromhex(identity.cluster_id),
            "incarnation": identity.incarnation_counter,
            "incarnation_id": bytes.fromhex(identity.incarnation_id),
            "kind": header.kind,
            "schema": header.schema,
            "key": header.key_id,
            "wrapped": [[wrapped.kek_id, wrapped.key_id, wrapped.sealed] for wrapped in header.wrapped],
            "salt": header.salt,
            "attributes": header.attributes,
            "number": header.key_number,
        }
    )
    length = _PREFIX.size + len(body) + CHECKSUM_BYTES
    assert length <= HEADER_BYTES_MAX, "a header stays below its limit"
    raw = _PREFIX.pack(MAGIC, FORMAT_VERSION, length) + body
    return raw + hashlib.sha256(raw).digest()


def read_header(path: str, file: File) -> StoredHeader:
    """Reads and checks the header at the start of `file`. Raises Damaged or NewerFormat."""
    prefix = file.read_at(0, _PREFIX.size)
    if len(prefix) < _PREFIX.size:
        raise Damaged(path, len(prefix), "the file ends within its header")
    magic, version, length = _PREFIX.unpack(prefix)
    if magic != MAGIC:
        raise Damaged(path, 0, NO_FILE_OF_OURS)
    if not _PREFIX.size + CHECKSUM_BYTES <= length <= HEADER_BYTES_MAX:
        raise Damaged(path, 10, "the header's length is invalid")
    raw = file.read_at(0, length)
    if len(raw) < length:
        raise Damaged(path, len(raw), "the file ends within its header")
    if hashlib.sha256(raw[:-CHECKSUM_BYTES]).digest() != raw[-CHECKSUM_BYTES:]:
        raise Damaged(path, length - CHECKSUM_BYTES, "the header does not match its checksum")
    if version > FORMAT_VERSION:
        raise NewerFormat(path, version, FORMAT_VERSION)
    return StoredHeader(_decode_body(path, raw), raw)


def header_of(files: Files, path: str) -> Header:
    """The header of a file. Needs no key; the header is authenticated only when the contents are read."""
    with closing(files.open(path, writable=False)) as file:
        return read_header(path, file).header


def _decode_body(path: str, raw: bytes) -> Header:
    """Decode the header's fields. Types are checked, not converted: `bytes(n)` would allocate n zeros."""
    try:
        body = msgpack.unpackb(raw[_PREFIX.size : -CHECKSUM_BYTES], **UNPACK_LIMITS)
        identity = Identity(
            _require_type(bytes, body["cluster"]).hex(),
            _require_type(int, body["incarnation"]),
            _require_type(bytes, body["incarnation_id"]).hex(),
        )
        return Header(
            identity,
            _require_type(str, body["kind"]),
            _require_type(int, body["schema"]),
            _require_key_id(body["key"]),
            tuple(
                WrappedKey(_require_key_id(kek), _require_key_id(key), _require_type(bytes, sealed))
                for kek, key, sealed in body["wrapped"]
            ),
            _require_type(bytes, body["salt"]),
            _require_type(bytes, body["attributes"]),
            _require_type(int, body["number"]),
        )
    except (ValueError, TypeError, KeyError, AttributeError, msgpack.UnpackException) as error:
        raise Damaged(path, _PREFIX.size, "the header's fields cannot be read") from error


def _require_type[T](kind: type[T], value: object) -> T:
    if not isinstance(value, kind):
        raise TypeError(kind.__name__)
    return value


def _require_key_id(value: object) -> str:
    """A key's id. It must be short and printable, since error messages quote it before it is authenticated."""
    key_id = _require_type(str, value)
    if not (len(key_id) <= KEY_ID_CHARACTERS_MAX and key_id.isascii() and key_id.isprintable()):
        raise ValueError("not a key's id")
    return key_id


def check_header(path: str, header: Header, kind: str, schema_max: int, expected: Identity | None) -> None:
    """Raises ForeignFile or NewerFormat if the file is not the expected one."""
    if header.kind != kind:
        raise ForeignFile(path, "kind of file", repr(header.kind), repr(kind))
    if expected is not None and header.identity.cluster_id != expected.cluster_id:
        raise ForeignFile(path, "cluster", header.identity.cluster_id, expected.cluster_id)
    if expected is not None and header.identity != expected:
        raise ForeignFile(path, "incarnation", _describe_incarnation(header.identity), _describe_incarnation(expected))
    if header.schema > schema_max:
        raise NewerFormat(path, header.schema, schema_max, "schema")


def _describe_incarnation(identity: Identity) -> str:
    return f"{identity.incarnation_counter} ({identity.incarnation_id})"


def open_data_key(path: str, header: Header, keys: KeyUnwrapper) -> DataKey:
    """The key that the contents are sealed under. Raises WrongKey if none of `keys` can open it."""
    wrappings = [wrapped for wrapped in header.wrapped if wrapped.key_id == header.key_id]
    if not wrappings:
        raise Damaged(path, _PREFIX.size, "the header does not contain the file's wrapped data key")
    for wrapped in wrappings:
        if wrapped.kek_id in keys.ids:
            key = keys.unwrap(wrapped)
            if key is None:
                raise Damaged(path, _PREFIX.size, f"its key, wrapped under {wrapped.kek_id}, does not verify")
            if isinstance(keys, OpeningKeys) and wrapped.kek_id.startswith(PREFIX):
                keys.opened_by_recovery_key.add(path)
            return replace(key, number=header.key_number)
    raise WrongKey(path, header.kek_ids, keys.ids)
