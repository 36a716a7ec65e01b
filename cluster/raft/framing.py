"""Splits a byte stream into frames: a big-endian u32 length, then that many bytes. No I/O."""

import struct

LENGTH = struct.Struct(">I")


class FramingError(Exception):
    """A frame's length is zero or exceeds the limit, so the other side is not a peer. The connection is closed."""


def encode_frame(body: bytes) -> bytes:
    assert body, "frames are not empty"
    return LENGTH.pack(len(body)) + body


class FrameDecoder:
    """Collects received bytes, and returns whole frames.

    It refuses a length before it buffers the frame, so memory is bounded by the limit and one read.
    """

    __slots__ = ("_buffer", "_offset", "bytes_max")

    def __init__(self, bytes_max: int) -> None:
        self.bytes_max = bytes_max
        self._buffer = bytearray()
        self._offset = 0

    def feed(self, data: bytes) -> None:
        if self._offset:
            del self._buffer[: self._offset]
            self._offset = 0
        self._buffer += data

    def next_frame(self) -> bytes | None:
        """The next whole frame, or None until more arrives.

        Raises:
            FramingError: a length is zero or beyond the limit.
        """
        start = self._offset + LENGTH.size
        if len(self._buffer) < start:
            return None
        (length,) = LENGTH.unpack_from(self._buffer, self._offset)
        if not 0 < length <= self.bytes_max:
            raise FramingError(f"a frame of {length} bytes; the length must be 1 to {self.bytes_max}")
        if len(self._buffer) < start + length:
            return None
        self._offset = start + length
        return bytes(memoryview(self._buffer)[start : self._offset])
