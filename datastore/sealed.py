"""A sealed file: a header, then chunks in a STREAM construction (Hoang, Reyhanitabar, Rogaway, Vizár 2015).

Each chunk has 64 KiB; the last one may be shorter. It is sealed with AES-256-GCM. The key is HKDF of the data key with
the header's salt, so each file has its own. The nonce is the chunk's number and a flag for the last chunk. The
associated data is the whole header. So a file with missing, reordered or foreign chunks is Damaged. Reading and writing
take constant memory.
"""

import contextlib
import hashlib
from collections.abc import Iterator
from itertools import chain
from types import TracebackType
from typing import Self

import msgpack
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from datastore.errors import Damaged, DatastoreError
from datastore.files import File, Files
from datastore.header import (
    UNPACK_LIMITS,
    Header,
    Identity,
    StoredHeader,
    check_header,
    new_header,
    open_data_key,
    read_header,
)
from datastore.wrapping import TAG_BYTES, DataKey, KeyUnwrapper, Random, SealingKeySource, derive

__all__ = [
    "CHUNK_BYTES",
    "Identity",
    "SealedReader",
    "SealedWriter",
    "StreamSealer",
    "append_to_large_file",
    "check_read_back",
]

CHUNK_BYTES = 64 * 1024
SEALED_CHUNK_BYTES = CHUNK_BYTES + TAG_BYTES
SYNCED_AT_ONCE_BYTES = 4 << 20


def append_to_large_file(file: File, data: bytes, new_size: int) -> None:
    """Append, and sync from time to time. A single sync at the end would hold up a journal on the same disk."""
    file.append(data)
    if new_size % SYNCED_AT_ONCE_BYTES < len(data):
        file.sync()


def _cipher(stored: StoredHeader, key: DataKey) -> AESGCM:
    return AESGCM(derive(key.key, stored.header.salt, b"watchword/sealed/1"))


def _nonce(number: int, last: bool) -> bytes:
    return number.to_bytes(11, "big") + (b"\1" if last else b"\0")


class StreamSealer:
    """Makes the bytes of a sealed file: first `header`, then the results of `add`, and last that of `end`."""

    def __init__(
        self,
        identity: Identity,
        kind: str,
        schema: int,
        keys: SealingKeySource,
        random: Random,
        attributes: bytes = b"",
    ) -> None:
        keys = keys.keys_for_new_file(random)
        stored = new_header(identity, kind, schema, keys, random, attributes)
        self.header = stored.raw
        self._encrypt = _cipher(stored, keys.active).encrypt
        self._buffer = bytearray()
        self._number = 0

    def add(self, data: bytes) -> bytes:
        """Adds to the contents. Returns the chunks that are full now."""
        self._buffer += data
        # The last chunk has a flag of its own. So one byte at least stays in the buffer for it.
        full_chunks = (len(self._buffer) - 1) // CHUNK_BYTES
        if full_chunks <= 0:
            return b""
        view = memoryview(self._buffer)
        starts = range(0, full_chunks * CHUNK_BYTES, CHUNK_BYTES)
        sealed = b"".join(self._seal(view[start : start + CHUNK_BYTES]) for start in starts)
        view.release()
        del self._buffer[: full_chunks * CHUNK_BYTES]
        return sealed

    def end(self) -> bytes:
        """Returns the last chunk."""
        return self._seal(self._buffer, last=True)

    def _seal(self, chunk: bytearray | memoryview, last: bool = False) -> bytes:
        nonce = _nonce(self._number, last)
        self._number += 1
        return self._encrypt(nonce, chunk, self.header)


def check_read_back(path: str, found: object, written: object) -> None:
    """Raises Damaged if a new file's summary, read from the disk, is not the one that was written."""
    if found != written:
        raise Damaged(path, 0, "what was read back is not what was written")


class SealedWriter:
    """Writes a new sealed file at `path`. It is complete and on disk after `finish`."""

    def __init__(
        self,
        files: Files,
        path: str,
        identity: Identity,
        kind: str,
        schema: int,
        keys: SealingKeySource,
        random: Random,
        attributes: bytes = b"",
    ) -> None:
        self._sealing = StreamSealer(identity, kind, schema, keys, random, attributes)
        self._files = files
        self._path = path
        self._file = files.create(path)
        self._sealed_bytes = 0
        self.contents = hashlib.sha256()  # of all that was written
        try:
            self._file.append(self._sealing.header)
        except DatastoreError:
            self.abandon()
            raise

    def write(self, data: bytes) -> None:
        """Adds to the contents."""
        self.contents.update(data)
        if sealed := self._sealing.add(data):
            self._sealed_bytes += len(sealed)
            append_to_large_file(self._file, sealed, self._sealed_bytes)

    def finish(self) -> None:
        """Writes the last chunk, syncs and closes the file. The caller must sync the directory."""
        self._file.append(self._sealing.end())
        self._file.sync()
        self._file.close()
        self._files.forget_cached(self._path)  # so that it is read back from the disk

    def abandon(self) -> None:
        """Closes and removes the file. Errors are ignored, since a start removes unfinished files too."""
        self._file.close()
        with contextlib.suppress(DatastoreError):
            self._files.remove(self._path)


class SealedReader:
    """Reads a sealed file. The constructor checks the header and unwraps the key; `chunks` reads the contents.

    Raises NotFound, InsecurePermissions, Damaged, NewerFormat, ForeignFile (kind, cluster, incarnation) or WrongKey.
    """

    def __init__(
        self,
        files: Files,
        path: str,
        keys: KeyUnwrapper,
        expected_identity: Identity | None,
        kind: str,
        schema_max: int = 1,
    ) -> None:
        self.path = path
        self._file = files.open(path, writable=False)
        try:
            self._stored = read_header(path, self._file)
            check_header(path, self._stored.header, kind, schema_max, expected_identity)
            self.data_key = open_data_key(path, self._stored.header, keys)
            self.offset = 0
            self.size = self._file.size()
        except DatastoreError:
            self._file.close()
            raise

    @property
    def header(self) -> Header:
        return self._stored.header

    def chunks(self) -> Iterator[bytes]:
        """The contents, in chunks of at most 64 KiB. Raises Damaged at the first chunk that does not verify."""
        decrypt = _cipher(self._stored, self.data_key).decrypt
        raw_header = self._stored.raw
        offset = len(self._stored.raw)
        number = 0
        last = False
        while not last:
            sealed = self._file.read_at(offset, SEALED_CHUNK_BYTES)
            last = offset + SEALED_CHUNK_BYTES >= self.size
            if len(sealed) < TAG_BYTES or (last and number and len(sealed) == TAG_BYTES):
                raise Damaged(
                    self.path, offset, f"the file is truncated: it ends before its last chunk, at chunk {number}"
                )
            try:
                yield decrypt(_nonce(number, last), sealed, raw_header)
            except InvalidTag as error:
                raise Damaged(self.path, offset, self._explain_bad_chunk(number, sealed, is_last=last)) from error
            offset += len(sealed)
            number += 1
            self.offset = offset

    def objects(self, object_bytes_max: int) -> Iterator[object]:
        """The contents as msgpack objects of at most `object_bytes_max` bytes. Raises Damaged."""
        return chain.from_iterable(objects for objects, _ in self.batches(object_bytes_max))

    def batches(self, object_bytes_max: int) -> Iterator[tuple[list[object], bytes]]:
        """The contents as lists of some hundred msgpack objects, each with the bytes that encode it. Raises Damaged."""
        unpacker = msgpack.Unpacker(use_list=False, max_buffer_size=2 * object_bytes_max, **UNPACK_LIMITS)
        encoded = bytearray()
        end = 0
        try:
            for chunk in self.chunks():
                unpacker.feed(chunk)
                encoded += chunk
                objects = list[object]()
                begin = end
                for item in unpacker:
                    objects.append(item)
                    end = unpacker.tell()  # after the loop, it would count the beginning of the next object too
                if objects:
                    yield objects, bytes(encoded[: end - begin])
                    del encoded[: end - begin]
        except (ValueError, TypeError, msgpack.UnpackException) as error:
            raise Damaged(self.path, 0, "its contents are not msgpack") from error
        if encoded:
            raise Damaged(self.path, 0, "it ends within a record")

    def _explain_bad_chunk(self, number: int, sealed: bytes, *, is_last: bool) -> str:
        """Explain why a chunk fails verification.

        If it verifies with the opposite last-chunk flag, the file was truncated or extended at that point.
        """
        try:
            _cipher(self._stored, self.data_key).decrypt(_nonce(number, not is_last), sealed, self._stored.raw)
        except InvalidTag:
            where = ", the last one here: the file is truncated within it, or was changed" if is_last else ""
            return f"chunk {number} does not verify{where}"
        return f"the file is truncated after chunk {number}" if is_last else "unexpected data follows the last chunk"

    def close(self) -> None:
        self._file.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()
