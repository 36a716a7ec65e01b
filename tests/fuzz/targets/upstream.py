"""Answers of upstream RADIUS servers.

The first byte chooses: a raw datagram, or attributes in an answer with valid authenticators.
"""

import asyncio
import hashlib
import hmac

from pyrad.packet import AuthPacket

from frontends.radius import dictionary, packets
from frontends.radius.attribute_encryption import ASCEND, Encryption, decrypt_attributes, encrypt_attributes
from frontends.radius.errors import Discarded
from frontends.radius.packets import Attribute, Code, Hop, Type
from frontends.radius.upstream import is_reply_to
from frontends.radius.upstream_servers import _ReplyReceiver

SECRET, AUTHENTICATOR, NUMBER = b"a secret of enough bytes", bytes(range(16)), 7
DATAGRAM, ATTRIBUTES = range(2)
ASCEND_SECRET = 214
_ASKED = AuthPacket(id=NUMBER, secret=SECRET, authenticator=AUTHENTICATOR)
_HOP = Hop(SECRET, AUTHENTICATOR)
_ENCRYPTIONS = {**dictionary.encryptions_of(dictionary.load([])), bytes([ASCEND_SECRET]): Encryption(ASCEND)}
_LOOP = asyncio.new_event_loop()


def fuzz_one(data: bytes) -> None:
    how, rest = (data[0] % 2, data[1:]) if data else (DATAGRAM, b"")
    datagram = rest if how == DATAGRAM else proven(rest)
    for required in (True, False):
        answer = _LOOP.run_until_complete(_taken(datagram, required))
        if answer is not None:
            code, attributes = answer
            whole = packets.extract_packet(datagram)
            assert whole[4:20] == _proof(whole[:4], whole[20:]), "a forged answer is accepted"
            assert (code, packets.attribute_bytes(attributes)) == (whole[0], whole[20:])
            _passed_on(attributes)
        elif how == ATTRIBUTES:
            assert not _may_stand(rest), "a valid answer is ignored"


async def _taken(datagram: bytes, required: bool) -> tuple[int, tuple[Attribute, ...]] | None:
    answers = _ReplyReceiver(lambda data: is_reply_to(_ASKED, data, needs_signature=required))
    answers.datagram_received(datagram, ("127.0.0.1", 1812))
    reply = answers.outcome.result() if answers.outcome.done() else None
    return (reply[0], tuple(packets.attributes_of(reply[20:]))) if isinstance(reply, bytes) else None


def _passed_on(attributes: tuple[Attribute, ...]) -> None:
    readable = tuple(decrypt_attributes(attributes, _ENCRYPTIONS, _HOP))
    assert tuple(encrypt_attributes(readable, _ENCRYPTIONS, _HOP)) == attributes, "the values have changed"


def _may_stand(attributes: bytes) -> bool:
    """Whether an answer may have these attributes: valid lengths, and no Proxy-State, since the request had none."""
    try:
        whole = packets.extract_packet(proven(attributes))
    except Discarded:
        return False
    return all(kind != Type.PROXY_STATE for kind, _ in packets.attributes_of(whole[packets.HEADER_BYTES :]))


def proven(attributes: bytes) -> bytes:
    """An Access-Accept with these attributes, and authenticators that need the server's secret."""
    head = bytes([Code.ACCESS_ACCEPT, NUMBER]) + (38 + len(attributes)).to_bytes(2, "big")
    kind = bytes([Type.MESSAGE_AUTHENTICATOR, 18])
    signed = kind + hmac.digest(SECRET, head + AUTHENTICATOR + kind + bytes(16) + attributes, "md5") + attributes
    return head + _proof(head, signed) + signed


def _proof(head: bytes, attributes: bytes) -> bytes:
    """The Response Authenticator (RFC 2865, section 3)."""
    return hashlib.md5(head + AUTHENTICATOR + attributes + SECRET).digest()


def seeds() -> dict[str, bytes]:
    key = (311).to_bytes(4, "big") + bytes([16, 36]) + b"\x80\x01" + bytes(32)  # MS-MPPE-Send-Key
    said = [(Type.USER_NAME, b"alice"), (Type.REPLY_MESSAGE, b"Welcome"), (Type.STATE, b"1")]
    concealed = [(Type.VENDOR_SPECIFIC, key), (Type.TUNNEL_PASSWORD, b"\x01\x80\x02" + bytes(16))]
    return {
        "datagram": bytes([DATAGRAM]) + proven(packets.attribute_bytes(said)),
        "forged": bytes([DATAGRAM]) + proven(packets.attribute_bytes(said))[:-1] + b"2",
        "attributes": bytes([ATTRIBUTES]) + packets.attribute_bytes(said),
        "hidden": bytes([ATTRIBUTES]) + packets.attribute_bytes([*concealed, (ASCEND_SECRET, bytes(20))]),
        "planted": bytes([ATTRIBUTES]) + packets.attribute_bytes([(Type.PROXY_STATE, b"planted")]),
    }
