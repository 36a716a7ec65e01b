"""How gRPC writes a call into HTTP/2: its headers, its messages and its status. Nothing here does I/O.

The specification is https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md.
"""

import math
from base64 import b64decode, b64encode
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from typing import Final
from urllib.parse import unquote

from grpc import StatusCode

from watchword.transport.interface import Failure

type Headers = list[tuple[bytes, bytes]]
type MetadataPairs = tuple[tuple[str, str | bytes], ...]

MESSAGE_BYTES_MAX: Final = 4 * 1024 * 1024  # as in the C core; nodes send at most half of it
PREFIX_BYTES: Final = 5  # a message begins with a byte that says whether it is compressed, and four for its length
_TIMEOUT_MS_MAX: Final = 99_999_999  # the header has at most eight digits
_BINARY_SUFFIX: Final = b"-bin"
_NO_METADATA: Final = frozenset(
    {b":status", b"content-type", b"grpc-status", b"grpc-message", b"grpc-encoding", b"grpc-accept-encoding"}
)
_GRPC_CODES: Final = {b"%d" % code.value[0]: code for code in StatusCode}
# For an answer that comes from a web server or a proxy.
_HTTP_CODES: Final = {
    b"400": StatusCode.INTERNAL,
    b"401": StatusCode.UNAUTHENTICATED,
    b"403": StatusCode.PERMISSION_DENIED,
    b"404": StatusCode.UNIMPLEMENTED,
    b"429": StatusCode.UNAVAILABLE,
    b"502": StatusCode.UNAVAILABLE,
    b"503": StatusCode.UNAVAILABLE,
    b"504": StatusCode.UNAVAILABLE,
}


@dataclass(frozen=True, slots=True)
class Status:
    """How a call has ended. `metadata` is the node's trailing metadata."""

    code: StatusCode
    message: str = ""
    metadata: MetadataPairs = ()
    failure: Failure = Failure()  # noqa: RUF009 - it is immutable


DEADLINE_EXCEEDED: Final = Status(StatusCode.DEADLINE_EXCEEDED, "the deadline has passed")
CANCELED: Final = Status(StatusCode.CANCELLED, "the caller has canceled the call")


class UnusableMessage(Exception):
    """A node has sent a message that ends the call with `status`."""

    def __init__(self, status: Status) -> None:
        super().__init__(status.message)
        self.status = status


def request_headers(authority: str, path: str) -> Headers:
    """Return the headers that every call of a method begins with."""
    return [
        (b":method", b"POST"),
        (b":scheme", b"https"),
        (b":path", path.encode()),
        (b":authority", authority.encode()),
        (b"te", b"trailers"),
        (b"content-type", b"application/grpc"),
    ]


def timeout_header(timeout_s: float) -> tuple[bytes, bytes]:
    """Return the header for a deadline. It is rounded up, so that the node doesn't give up before the caller."""
    timeout_ms = max(1, math.ceil(timeout_s * 1000))
    return b"grpc-timeout", b"%dm" % min(timeout_ms, _TIMEOUT_MS_MAX)


def encode_metadata(metadata: Iterable[tuple[str, str | bytes]]) -> Headers:
    """Return the headers for a call's metadata. Raises ValueError for a text that a header can't hold."""
    headers = []
    for key, value in metadata:
        name = key.encode()
        content = value.encode() if isinstance(value, str) else value
        if name.endswith(_BINARY_SUFFIX):
            content = b64encode(content).rstrip(b"=")
        elif not (content.isascii() and content.decode().isprintable()):
            raise ValueError(f"the metadata {key} must consist of printable ASCII characters")
        headers.append((name, content))
    return headers


def decode_metadata(headers: Headers) -> MetadataPairs:
    """Return the metadata among a node's headers. A binary value that can't be decoded is left out."""
    metadata: list[tuple[str, str | bytes]] = []
    for name, content in headers:
        key = name.decode(errors="replace")
        if name.endswith(_BINARY_SUFFIX):
            with suppress(ValueError):
                metadata.append((key, b64decode(content + b"==")))  # the padding is optional, and excess is ignored
        elif name not in _NO_METADATA:
            metadata.append((key, content.decode(errors="replace")))
    return tuple(metadata)


def http_refusal(headers: Headers) -> Status | None:
    """Return the status for the first headers of a response, if they report an error of HTTP."""
    http_status = dict(headers).get(b":status", b"")
    if http_status == b"200":
        return None
    code = _HTTP_CODES.get(http_status, StatusCode.UNKNOWN)
    return Status(code, f"the answer has the HTTP status {http_status[:3].decode(errors='replace')}")


def decode_status(trailers: Headers) -> Status:
    """Return the status in the last headers of a response. It is OK only if they say so."""
    fields = dict(trailers)
    code = _GRPC_CODES.get(fields.get(b"grpc-status", b""), StatusCode.UNKNOWN)
    message = unquote(fields.get(b"grpc-message", b""))
    return Status(code, message, decode_metadata(trailers))


def with_prefix(message: bytes) -> bytes:
    return len(message).to_bytes(PREFIX_BYTES) + message


def take_message(received: bytearray) -> bytes | None:
    """Remove the first message from `received`, and return it. Returns None if it is not complete yet.

    Raises:
        UnusableMessage: as soon as the prefix has arrived, so that no oversized message is collected.
    """
    if len(received) < PREFIX_BYTES:
        return None
    if received[0]:
        raise UnusableMessage(Status(StatusCode.INTERNAL, "the node sent a compressed message"))
    size = int.from_bytes(received[1:PREFIX_BYTES])
    if size > MESSAGE_BYTES_MAX:
        problem = f"the node sent a message of {size} bytes, but the limit is {MESSAGE_BYTES_MAX}"
        raise UnusableMessage(Status(StatusCode.RESOURCE_EXHAUSTED, problem))
    end = PREFIX_BYTES + size
    if len(received) < end:
        return None
    message = bytes(received[PREFIX_BYTES:end])
    del received[:end]
    return message
