"""Encrypted attributes on their way from an upstream server to a gateway, compared with pyrad's own encryption."""

from typing import Any

from hypothesis import given
from hypothesis import strategies as st
from pyrad.packet import AuthPacket

from frontends.radius import dictionary, packets
from frontends.radius.attribute_encryption import (
    ASCEND,
    USER_PASSWORD,
    Encryption,
    decrypt_attributes,
    encrypt_attributes,
)
from frontends.radius.packets import Attribute, Hop
from tests.support.radius.asking import access_request

NAMES = dictionary.load([])
ENCRYPTIONS = dictionary.encryptions_of(NAMES)
SEND, RECEIVE, PASSWORD = "MS-MPPE-Send-Key", "MS-MPPE-Recv-Key", "Tunnel-Password"


def hop(request: AuthPacket) -> Hop:
    return Hop(request.secret, request.authenticator)


def answer(request: AuthPacket) -> Any:
    reply = request.CreateReply()
    reply.dict = NAMES
    return reply


def attributes_in(packet: Any) -> tuple[Attribute, ...]:
    return tuple(packets.attributes_of(packet.ReplyPacket()[packets.HEADER_BYTES :]))


@given(st.binary(min_size=1, max_size=200), st.binary(min_size=1, max_size=60), st.text("abc", min_size=1, max_size=90))
def test_values_are_encrypted_again_for_the_gateway(send: bytes, receive: bytes, password: str) -> None:
    upstream = access_request("alice", "x", secret="the secret of an upstream server")
    gateway = access_request("alice", "x")
    sent = answer(upstream)
    sent[SEND], sent[RECEIVE], sent[PASSWORD], sent["Class"] = [send], [receive], [password], [b"class"]
    arrived = attributes_in(sent)
    readable = tuple(decrypt_attributes(arrived, ENCRYPTIONS, hop(upstream)))
    assert send in b"".join(value for _, value in readable)
    passed_on = tuple(encrypt_attributes(readable, ENCRYPTIONS, hop(gateway)))
    assert tuple(decrypt_attributes(passed_on, ENCRYPTIONS, hop(gateway))) == readable
    assert [len(value) for _, value in passed_on] == [len(value) for _, value in arrived]
    received = answer(gateway)
    for kind, value in passed_on:
        if kind == packets.Type.VENDOR_SPECIFIC:
            received.setdefault((311, value[4]), []).append(value[6:])
        elif kind != packets.Type.MESSAGE_AUTHENTICATOR:
            received.setdefault(kind, []).append(value)
    assert (received[SEND], received[RECEIVE]) == ([send], [receive])
    assert (received[PASSWORD], received["Class"]) == ([password], [b"class"])


@given(st.lists(st.tuples(st.sampled_from([25, 26, 69]), st.binary(max_size=60))))
def test_encryption_reverses_decryption(attributes: list[Attribute]) -> None:
    """Including several vendor attributes in one attribute, obsolete encryptions, and malformed attributes."""
    ours = bytes([26]) + (311).to_bytes(4, "big")
    encryptions = {
        **ENCRYPTIONS,
        ours + b"\1": Encryption(ASCEND),
        ours + b"\2": Encryption(USER_PASSWORD, tagged=True),
    }
    pair = bytes([1, 18]) + bytes(16) + bytes([2, 19]) + bytes(17)
    attributes.append((26, ours[1:] + pair))
    there = tuple(encrypt_attributes(attributes, encryptions, Hop(b"secret", bytes(16))))
    assert there[-1] != attributes[-1]
    assert list(decrypt_attributes(there, encryptions, Hop(b"secret", bytes(16)))) == attributes


def test_attributes_have_names_for_the_log() -> None:
    names = dictionary.names_of(NAMES)
    assert (names["69"], names["26.311.16"]) == ("Tunnel-Password", "MS-MPPE-Send-Key")
