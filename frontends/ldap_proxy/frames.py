"""Reads LDAP messages (RFC 4511) as far as the proxy must, and writes its own. It is pure.

Frames are passed on unchanged, so the directory must not be able to read one differently. The reader therefore accepts
only definite lengths, one-byte tags and no trailing bytes. It accepts padded lengths, which Windows sends.
"""

from dataclasses import dataclass, field
from enum import IntEnum
from typing import Final

HEADER_BYTES_MAX: Final = 6
ELEMENTS_MAX: Final = 64  # in one sequence; the proxy reads no list of values
BOOLEAN = 0x01
INTEGER = 0x02
STRING = 0x04
ENUMERATED = 0x0A
SEQUENCE = 0x30
SET = 0x31
CONTROLS = 0xA0
SIMPLE: Final = 0x80  # the tag of a password in a bind. SASL and NTLM have others
OID: Final = 0x80  # the tag of an extended request's name
RESPONSE_OID: Final = 0x8A


class Operation(IntEnum):
    """The tags of requests."""

    BIND = 0x60
    UNBIND = 0x42
    SEARCH = 0x63
    MODIFY = 0x66
    ADD = 0x68
    DELETE = 0x4A
    RENAME = 0x6C
    COMPARE = 0x6E
    ABANDON = 0x50
    EXTENDED = 0x77


# The tag of each request's final response. Unbind and Abandon have none.
RESPONSES: Final = {
    Operation.BIND: 0x61,
    Operation.SEARCH: 0x65,
    Operation.MODIFY: 0x67,
    Operation.ADD: 0x69,
    Operation.DELETE: 0x6B,
    Operation.RENAME: 0x6D,
    Operation.COMPARE: 0x6F,
    Operation.EXTENDED: 0x78,
}


class Malformed(Exception):
    """The bytes are not an LDAP message, or it is too large. The text has nothing of its contents."""


@dataclass(frozen=True, slots=True)
class Message:
    """`identifier`, `body` and `controls` are the contents of their elements. `controls` is None if there are none."""

    identifier: bytes
    tag: int
    body: bytes = field(repr=False)
    controls: bytes | None = field(default=None, repr=False)

    def encode(self) -> bytes:
        controls = b"" if self.controls is None else element(CONTROLS, self.controls)
        return element(SEQUENCE, element(INTEGER, self.identifier) + element(self.tag, self.body) + controls)


@dataclass(frozen=True, slots=True)
class Control:
    oid: bytes
    is_critical: bool
    value: bytes = field(repr=False)


def _header(data: bytes | bytearray, at: int) -> tuple[int, int] | None:
    """Where the contents of the element at this place begin and end; None if its header is incomplete."""
    if len(data) < at + 2:
        return None
    if data[at] & 0x1F == 0x1F:
        raise Malformed("a tag has several bytes")
    first = data[at + 1]
    if first < 0x80:
        return at + 2, at + 2 + first
    start = at + 2 + first - 0x80
    if not at + 2 < start <= at + HEADER_BYTES_MAX:
        raise Malformed("a length is indefinite or has more than four bytes")
    return (start, start + int.from_bytes(data[at + 2 : start], "big")) if len(data) >= start else None


def frame_end(data: bytes | bytearray, at: int, bytes_max: int) -> int | None:
    """Where the frame that begins at this place ends; None if it is incomplete. Raises Malformed as early as it can."""
    if len(data) > at and data[at] != SEQUENCE:
        raise Malformed("this is not LDAP")
    _, end = _header(data, at) or (0, None)
    if end is not None and end - at > bytes_max:
        raise Malformed(f"a message is larger than {bytes_max:,} bytes")
    return end if end is not None and end <= len(data) else None


def elements(data: bytes, most: int = ELEMENTS_MAX) -> list[tuple[int, bytes]]:
    """The tags and contents of the elements that fill `data`. Raises Malformed."""
    found: list[tuple[int, bytes]] = []
    at = 0
    while at < len(data):
        header = _header(data, at)
        if header is None or header[1] > len(data) or len(found) == most:
            raise Malformed("an element is cut off, or there are too many")
        found.append((data[at], data[header[0] : header[1]]))
        at = header[1]
    return found


def exactly(data: bytes, *tags: int) -> list[bytes]:
    """The contents of the elements, which must have these tags. Raises Malformed."""
    found = elements(data)
    if tuple(tag for tag, _ in found) != tags:
        raise Malformed("a request has other elements than its kind needs")
    return [contents for _, contents in found]


def message_of(frame: bytes) -> Message:
    """Raises Malformed."""
    match elements(exactly(frame, SEQUENCE)[0]):
        case [(0x02, identifier), (tag, body), *rest] if 0 < len(identifier) <= 4 and identifier[0] < 0x80:
            if [each for each, _ in rest] in ([], [CONTROLS]):
                return Message(identifier, tag, body, rest[0][1] if rest else None)
    raise Malformed("a message does not consist of an ID, an operation and controls")


def controls_of(message: Message) -> list[Control]:
    """Raises Malformed."""
    found = []
    for _, control in elements(message.controls or b""):
        match elements(control):
            case [(0x04, oid), *rest]:
                found.append(Control(oid, any(dict(rest).get(BOOLEAN, b"")), dict(rest).get(STRING, b"")))
            case _:
                raise Malformed("a control has no name")
    return found


def element(tag: int, contents: bytes) -> bytes:
    if len(contents) < 0x80:
        return bytes((tag, len(contents))) + contents
    size = (len(contents).bit_length() + 7) // 8
    return bytes((tag, 0x80 + size)) + len(contents).to_bytes(size, "big") + contents


def bind_frame(request: Message, name: str, password: bytes) -> bytes:
    """A simple bind with the ID and the controls of this request."""
    body = element(INTEGER, b"\3") + element(STRING, name.encode()) + element(SIMPLE, password)
    return Message(request.identifier, Operation.BIND, body, request.controls).encode()


def response_frame(request: Message, code: int, text: str = "", oid: bytes = b"") -> bytes:
    """The final response to a request, with this result code and diagnostic text."""
    body = result_body(code, text) + (element(RESPONSE_OID, oid) if oid else b"")
    return Message(request.identifier, RESPONSES[Operation(request.tag)], body).encode()


def result_body(code: int, text: str) -> bytes:
    return element(ENUMERATED, bytes((code,))) + element(STRING, b"") + element(STRING, text.encode())
