"""RADIUS requests. The first byte chooses: a raw datagram, or attributes in a packet with a valid authenticator."""

import hmac
from contextlib import suppress

from frontends.radius import merging, ms_chap, packets
from frontends.radius.eap import message_of
from frontends.radius.errors import Discarded
from frontends.radius.packets import Code, Type
from frontends.radius.state import Progress, StateSealer, Unusable
from frontends.radius.typed import CodePlace, address_of, name_of, split, static_challenge
from frontends.sign_in.steps import Stage

SECRET = b"a secret of enough bytes"
PLACES: tuple[CodePlace, ...] = ("none", "end", "start")
DATAGRAM, ATTRIBUTES = range(2)
_SEALER = StateSealer(SECRET, 120, lambda: 0.0)


def fuzz_one(data: bytes) -> None:
    how, rest = (data[0] % 2, data[1:]) if data else (DATAGRAM, b"")
    try:
        packet = packets.extract_packet(rest if how == DATAGRAM else proven(rest))
    except Discarded:
        return
    for required in (True, False):
        try:
            request = packets.read(packet, SECRET, required=required)
            answered(request)
        except Discarded as why:
            assert str(why).isprintable(), "an error message must be one printable line"


def answered(request: packets.Request) -> None:
    """Everything that the front end does with a request before it asks the cluster."""
    address_of(request.value(Type.CALLING_STATION_ID) or b"")
    name_of(request.value(Type.USER_NAME) or b"", "cp1252")
    password = request.password()
    assert password is None or len(password) <= 128
    for place in PLACES:
        fields = static_challenge(password or b"") or split(password or b"", place, 6)
        assert len(fields.password) + len(fields.code or b"") <= 128
    assert ms_chap.response_of(request) is None or len(request.attributes) > 1
    with suppress(Discarded):
        message_of(request)
    state = request.value(Type.STATE)
    assert state is None or _SEALER.open(state, "vpn", "alice") is Unusable.UNRECOGNIZED, "a forged State is accepted"
    merging.find_replaced_labels(
        request.attributes, merging.merge_attributes(merging.added_up([request.attributes]), request.attributes)
    )
    answer = packets.reply(request, Code.ACCESS_REJECT)
    assert packets.extract_packet(answer) == answer
    assert answer[20] == Type.MESSAGE_AUTHENTICATOR


def proven(attributes: bytes) -> bytes:
    """An Access-Request with these attributes and a valid Message-Authenticator."""
    head = bytes([Code.ACCESS_REQUEST, 7]) + (38 + len(attributes)).to_bytes(2, "big") + bytes(16)
    kind = bytes([Type.MESSAGE_AUTHENTICATOR, 18])
    return head + kind + hmac.digest(SECRET, head + kind + bytes(16) + attributes, "md5") + attributes


def seeds() -> dict[str, bytes]:
    pairs = [(Type.USER_NAME, b"alice"), (Type.USER_PASSWORD, bytes(16)), (Type.PROXY_STATE, b"1")]
    attributes = packets.attribute_bytes(pairs)
    state = _SEALER.seal(Progress(Stage.CODE), "wifi", "alice")
    return {
        "datagram": bytes([DATAGRAM]) + proven(attributes),
        "attributes": bytes([ATTRIBUTES]) + attributes,
        "challenged": bytes([ATTRIBUTES]) + packets.attribute_bytes([*pairs, (Type.STATE, state)]),
    }
