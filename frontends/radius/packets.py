"""Reads requests and writes the answers to them (RFC 2865, RFC 2866, RFC 5997), with pyrad as codec.

A sign-in needs a valid Message-Authenticator, and each answer begins with one. It is an HMAC-MD5. With plain MD5, an
attacker between client and server could turn an Access-Reject into an Access-Accept (BlastRADIUS, CVE-2024-3596).
"""

import hashlib
import hmac
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from enum import IntEnum
from ipaddress import IPv4Address, IPv6Address
from typing import Any

from pyrad.packet import AuthPacket, PacketError

from frontends.radius.errors import Discarded

PACKET_BYTES_MAX = 4096  # RFC 2865, section 3
HEADER_BYTES = 20
AUTHENTICATOR_BYTES = 18  # of the attribute Message-Authenticator
VALUE_BYTES_MAX = 253
NO_AUTHENTICATOR = bytes(16)  # stands in for an Accounting-Request's authenticator while that is computed


class Code(IntEnum):
    """RFC 2865, section 4, RFC 5176 and RFC 5997."""

    ACCESS_REQUEST = 1
    ACCESS_ACCEPT = 2
    ACCESS_REJECT = 3
    ACCOUNTING_REQUEST = 4
    ACCOUNTING_RESPONSE = 5
    ACCESS_CHALLENGE = 11
    STATUS_SERVER = 12
    DISCONNECT_REQUEST = 40
    DISCONNECT_ACK = 41
    DISCONNECT_NAK = 42


class Type(IntEnum):
    """The attributes that this server reads or writes itself."""

    USER_NAME = 1
    USER_PASSWORD = 2
    CHAP_PASSWORD = 3
    REPLY_MESSAGE = 18
    STATE = 24
    VENDOR_SPECIFIC = 26
    CALLING_STATION_ID = 31
    NAS_IDENTIFIER = 32
    PROXY_STATE = 33
    ACCT_STATUS_TYPE = 40
    ACCT_SESSION_ID = 44
    ACCT_SESSION_TIME = 46
    EVENT_TIMESTAMP = 55
    CHAP_CHALLENGE = 60
    TUNNEL_PASSWORD = 69
    PROMPT = 76
    EAP_MESSAGE = 79
    MESSAGE_AUTHENTICATOR = 80
    ERROR_CAUSE = 101


ALWAYS_PROVEN = frozenset({Type.PROXY_STATE, Type.EAP_MESSAGE})

Attribute = tuple[int, bytes]
"""A type, and a value as in a packet: 0 to 253 bytes."""


@dataclass(frozen=True, slots=True)
class Hop:
    """The secret and authenticator with which two machines encrypt the values of one request and its response."""

    secret: bytes = field(repr=False)
    authenticator: bytes


@dataclass(frozen=True, slots=True)
class Request:
    """A packet whose sender has the client's secret.

    It `arrived` at the socket at this time of the event loop, from the packed IP address `source`.
    """

    code: Code
    attributes: tuple[Attribute, ...]
    _packet: Any = field(repr=False, compare=False)
    arrived: float | None = field(default=None, compare=False)
    source: bytes = field(default=b"", compare=False)

    @property
    def identifier(self) -> int:
        return int(self._packet.id)

    @property
    def hop(self) -> Hop:
        return Hop(self._packet.secret, self._packet.authenticator)

    @property
    def answer_bytes_max(self) -> int:
        """The space for attributes in a response, after those that every response to this request has."""
        proxies = attribute_bytes(each for each in self.attributes if each[0] == Type.PROXY_STATE)
        return PACKET_BYTES_MAX - HEADER_BYTES - AUTHENTICATOR_BYTES - len(proxies)

    def value(self, kind: Type) -> bytes | None:
        """The value of the first attribute of this type; None if there is none."""
        return next((value for found, value in self.attributes if found == kind), None)

    def password(self) -> bytes | None:
        """Decrypt what the user typed (RFC 2865, section 5.2). Returns None if the packet has no User-Password.

        Gateways pad it with NULs to a multiple of 16 bytes. Raises Discarded if it has another length. Some switches
        leave stray bytes after the padding. These are ignored only if a Message-Authenticator has proved the secret:
        with a wrong secret, a NUL can be anywhere.
        """
        hidden = self.value(Type.USER_PASSWORD)
        if hidden is None:
            return None
        if not 16 <= len(hidden) <= 128 or len(hidden) % 16:
            raise Discarded("User-Password has a wrong length")
        password = b""
        before = self._packet.authenticator
        for at in range(0, len(hidden), 16):
            block = hidden[at : at + 16]
            key = hashlib.md5(self._packet.secret + before).digest()  # noqa: S324  # the RFC's hash
            password += bytes(a ^ b for a, b in zip(block, key, strict=True))
            before = block
        is_proven = self.value(Type.MESSAGE_AUTHENTICATOR) is not None
        return password.partition(b"\0")[0] if is_proven else password.rstrip(b"\0")

    def hidden(self, password: bytes) -> bytes:
        """Encrypt a password for the User-Password of this request. Raises Discarded if it is too long."""
        try:
            return bytes(self._packet.PwCrypt(password))
        except ValueError:
            raise Discarded("a password is too long") from None


def fingerprint(data: bytes, host: IPv4Address | IPv6Address) -> bytes:
    """A hash of 32 bytes, the same if the packet is sent again, from any port of its sender."""
    return hashlib.sha256(b"watchword radius 1\0" + host.packed + data).digest()


def request_id(packet_hash: bytes, port: int) -> str:
    """The request id of a packet, the same on every server: 64 hexadecimal digits."""
    return hashlib.sha256(packet_hash + port.to_bytes(2, "big")).hexdigest()


def extract_packet(datagram: bytes) -> bytes:
    """The packet in a datagram, without padding. Raises Discarded if its lengths don't add up.

    Padding is not authenticated, and is ignored (RFC 2865, section 3): with other padding it is the same packet.
    """
    length = int.from_bytes(datagram[2:4], "big")
    if not HEADER_BYTES <= length <= min(len(datagram), PACKET_BYTES_MAX):
        raise Discarded("wrong length")
    at = HEADER_BYTES
    while at < length:
        size = datagram[at + 1] if at + 1 < length else 0
        if size < 2 or at + size > length:
            raise Discarded("an attribute has a wrong length")
        at += size
    return datagram[:length]


def read(data: bytes, secret: bytes, *, required: bool = True) -> Request:
    """Read a packet that `extract_packet` returned. Raises Discarded if its sender doesn't have the secret.

    Even if a Message-Authenticator is not `required`, some packets need one: Status-Server (RFC 5997, section 3), those
    with EAP (RFC 3579, section 3.2), and those with a Proxy-State, since BlastRADIUS has to add this attribute.
    """
    if data[0] not in {Code.ACCESS_REQUEST, Code.ACCOUNTING_REQUEST, Code.STATUS_SERVER}:
        raise Discarded("not a request for authentication or accounting")
    attributes = tuple(attributes_of(data[HEADER_BYTES:]))
    if data[0] == Code.ACCOUNTING_REQUEST:  # its authenticator covers the whole packet
        if not is_authentic(data, Hop(secret, NO_AUTHENTICATOR)):
            raise Discarded("wrong authenticator in an Accounting-Request")
        return Request(
            Code.ACCOUNTING_REQUEST,
            attributes,
            AuthPacket(id=data[1], secret=secret, authenticator=data[4:HEADER_BYTES]),
        )
    proofs = [len(value) for kind, value in attributes if kind == Type.MESSAGE_AUTHENTICATOR]
    needed = required or data[0] == Code.STATUS_SERVER or any(kind in ALWAYS_PROVEN for kind, _ in attributes)
    if needed and not proofs:
        raise Discarded("no Message-Authenticator")
    try:
        packet = AuthPacket(packet=data, secret=secret)
    except PacketError:
        raise Discarded("not decoded") from None
    if proofs and (proofs != [16] or not packet.verify_message_authenticator()):
        raise Discarded("wrong Message-Authenticator")
    return Request(Code(data[0]), attributes, packet)


def nas_identifier(data: bytes) -> str | None:
    """The NAS-Identifier of a packet that `extract_packet` returned; None unless it has exactly one."""
    found = [value for kind, value in attributes_of(data[HEADER_BYTES:]) if kind == Type.NAS_IDENTIFIER]
    return found[0].rstrip(b"\0").decode(errors="surrogateescape") if len(found) == 1 else None


def reply(request: Request, code: Code, attributes: Iterable[Attribute] = ()) -> bytes:
    """The bytes of an answer, with the Message-Authenticator first and each Proxy-State of the request.

    Raises Discarded if the answer is longer than a packet may be.
    """
    packet = request._packet.CreateReply()  # noqa: SLF001  # of this module
    packet.code = int(code)
    for kind, value in attributes:
        packet.setdefault(int(kind), []).append(value)
    data = bytes(packet.ReplyPacket())
    if len(data) > PACKET_BYTES_MAX:
        raise Discarded("the answer is too long")
    return data


def accounting_packet(code: Code, identifier: int, attributes: Iterable[Attribute], hop: Hop) -> bytes:
    """The bytes of a packet for accounting or a disconnect, whose authenticator covers all of it."""
    body = attribute_bytes(attributes)
    head = bytes([code, identifier]) + (HEADER_BYTES + len(body)).to_bytes(2, "big")
    return head + _authenticator(head, body, hop) + body


def is_authentic(data: bytes, hop: Hop) -> bool:
    """Whether an accounting packet was made with the secret (RFC 2866, section 3)."""
    return hmac.compare_digest(data[4:HEADER_BYTES], _authenticator(data[:4], data[HEADER_BYTES:], hop))


def _authenticator(head: bytes, body: bytes, hop: Hop) -> bytes:
    return hashlib.md5(head + hop.authenticator + body + hop.secret).digest()  # noqa: S324  # the RFC's hash


def attributes_of(data: bytes) -> Iterator[Attribute]:
    """Parse the attributes in these bytes, whose lengths have been validated."""
    at = 0
    while at < len(data):
        yield data[at], data[at + 2 : at + data[at + 1]]
        at += data[at + 1]


def vendor_attributes(attributes: Iterable[Attribute], vendor: int) -> Iterator[Attribute]:
    """A vendor's attributes, by vendor type (RFC 2865, section 5.26). Those in another form are left out."""
    for kind, value in attributes:
        if kind == Type.VENDOR_SPECIFIC and value[:4] == vendor.to_bytes(4, "big"):
            at = 4
            while at + 2 <= len(value) and 2 <= value[at + 1] <= len(value) - at:
                yield value[at], value[at + 2 : at + value[at + 1]]
                at += value[at + 1]


def name_of(attribute: Attribute) -> bytes:
    """A key for the attribute's kind: its type. For a vendor's attribute, also vendor and vendor type."""
    kind, value = attribute
    return bytes([kind]) + (value[:5] if kind == Type.VENDOR_SPECIFIC else b"")


def select_attributes(attributes: Iterable[Attribute], is_wanted: Callable[[Attribute], bool]) -> Iterator[Attribute]:
    """Filter attributes. If a Vendor-Specific attribute holds several, each is tested separately."""
    for kind, value in attributes:
        wanted = [part[1] for part in split_vendor_attribute((kind, value)) if is_wanted(part)]
        if wanted:
            yield kind, wanted[0] + b"".join(part[4:] for part in wanted[1:])


def split_vendor_attribute(attribute: Attribute) -> list[Attribute]:
    """Split a Vendor-Specific attribute into the attributes that it holds. Anything else is returned whole."""
    kind, value = attribute
    inner = [*vendor_attributes([attribute], int.from_bytes(value[:4], "big"))]
    if not inner or attribute_bytes(inner) != value[4:]:
        return [attribute]
    return [(kind, value[:4] + attribute_bytes([each])) for each in inner]


def attribute_bytes(attributes: Iterable[Attribute]) -> bytes:
    """The attributes as in a packet; the reverse of `attributes_of`."""
    return b"".join(bytes([kind, len(value) + 2]) + value for kind, value in attributes)
