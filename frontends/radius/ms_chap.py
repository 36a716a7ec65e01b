"""MS-CHAPv2 (RFC 2759, RFC 2548), which the Windows VPN client uses: the device sends only a hash of the code.

The cluster verifies the code and never returns it. Its response proves to the device that it knows the code, and gives
both sides the keys for the connection (RFC 3079).
"""

import hashlib
import os
from dataclasses import dataclass, field

from frontends.radius.packets import Attribute, Request, Type, vendor_attributes
from watchword.ms_chap_calls import MsChapVerification

MICROSOFT = 311
ERROR = 2
CHALLENGE = 11
RESPONSE = 25
SUCCESS = 26
ENCRYPTION_POLICY = 7
ENCRYPTION_TYPES = 8
SEND_KEY = 16
RECEIVE_KEY = 17
RESPONSE_BYTES = 50
AUTHENTICATION_FAILURE = "E=691 R=0"  # R=0 forbids a retry with the same challenge
KEY_BYTES = 16
# RFC 3079, section 3.4. The server sends with the key that the device receives with.
_SERVER_SENDS = b"On the client side, this is the receive key; on the server side, it is the send key."
_SERVER_RECEIVES = b"On the client side, this is the send key; on the server side, it is the receive key."


@dataclass(frozen=True, slots=True)
class Response:
    """A device's response. `challenge`: both sides' challenges and the name, as RFC 2759, section 8.2, joins them."""

    ident: bytes
    challenge: bytes
    nt_response: bytes = field(repr=False)


def response_of(request: Request) -> Response | None:
    """The response in a request; None if there is none that is complete."""
    found = dict(vendor_attributes(request.attributes, MICROSOFT))
    challenge = found.get(CHALLENGE, b"")
    response = found.get(RESPONSE, b"")
    if len(challenge) != KEY_BYTES or len(response) != RESPONSE_BYTES:
        return None
    # Devices leave the domain out here: CORP\alice is alice.
    name = (request.value(Type.USER_NAME) or b"").rpartition(b"\\")[2]
    peer_challenge = response[2:18]
    joined = hashlib.sha1(peer_challenge + challenge + name).digest()[:8]  # noqa: S324  # the RFC's hash
    return Response(response[:1], joined, response[26:])


def request_attributes(challenge: bytes, response: bytes) -> tuple[Attribute, ...]:
    """Build the attributes MS-CHAP-Challenge and MS-CHAP2-Response of a request."""
    return _attribute(CHALLENGE, challenge), _attribute(RESPONSE, response)


def acceptance(response: Response, verified: MsChapVerification) -> tuple[Attribute, ...]:
    """Build the MS-CHAP attributes of an Access-Accept. The keys are encrypted when the packet is built."""
    proof = b"S=" + verified.authenticator_response.hex().upper().encode()
    salts = os.urandom(2)
    return (
        _attribute(SUCCESS, response.ident + proof),
        _attribute(SEND_KEY, _format_salted_key(_key(verified.master_key, _SERVER_SENDS), salts, 0)),
        _attribute(RECEIVE_KEY, _format_salted_key(_key(verified.master_key, _SERVER_RECEIVES), salts, 1)),
        _attribute(ENCRYPTION_POLICY, (1).to_bytes(4, "big")),  # allowed, and not required
        _attribute(ENCRYPTION_TYPES, (6).to_bytes(4, "big")),  # 40 or 128 bits
    )


def rejection(response: Response) -> tuple[Attribute, ...]:
    """Build the attribute that tells the device that the code is wrong (RFC 2759, section 6)."""
    text = f"{AUTHENTICATION_FAILURE} C={os.urandom(KEY_BYTES).hex().upper()} V=3 M=Wrong code"
    return (_attribute(ERROR, response.ident + text.encode()),)


def _attribute(kind: int, value: bytes) -> Attribute:
    return int(Type.VENDOR_SPECIFIC), MICROSOFT.to_bytes(4, "big") + bytes([kind, len(value) + 2]) + value


def _key(master_key: bytes, purpose: bytes) -> bytes:
    padded = master_key + bytes(40) + purpose + b"\xf2" * 40
    return hashlib.sha1(padded).digest()[:KEY_BYTES]  # noqa: S324  # the RFC's hash


def _format_salted_key(key: bytes, salts: bytes, number: int) -> bytes:
    """A key in the form of RFC 2548, section 2.4.2: a salt that is unique in the packet, the length, the key, zeros."""
    salt = bytes([salts[0] | 0x80, salts[1] & 0xFE | number])
    text = bytes([len(key)]) + key
    return salt + text + bytes(-len(text) % 16)
