"""MS-CHAPv2 requests and answers, as a Windows gateway sees them."""

import secrets

from pyrad.packet import AccessRequest, AuthPacket

from frontends.radius import packets
from frontends.radius.attribute_encryption import decrypt_attributes
from frontends.radius.dictionary import encryptions_of, load
from frontends.radius.packets import Hop, vendor_attributes
from tests.support.radius.asking import SECRET, Gateway, proven

GATEWAYS_CHALLENGE = bytes.fromhex("5B5D7C7D7B3F2F3E3C2C602132262628")
DEVICES_CHALLENGE = bytes.fromhex("21402324255E262A28295F2B3A337C7E")
NT_RESPONSE = bytes.fromhex("82309ECD8D708B5EA08FAA3981CD83544233114A3D85D6DF")


def hidden_request(
    user: str,
    nt_response: bytes = NT_RESPONSE,
    challenge: bytes = GATEWAYS_CHALLENGE,
    devices_challenge: bytes = DEVICES_CHALLENGE,
) -> AuthPacket:
    """A request as Windows' Routing and Remote Access sends it."""
    packet = AuthPacket(
        AccessRequest, secret=SECRET.encode(), authenticator=secrets.token_bytes(16), message_authenticator=True
    )
    response = b"\x07\0" + devices_challenge + bytes(8) + nt_response
    microsoft = (311).to_bytes(4, "big")
    packet[1] = [user.encode()]
    packet[26] = [microsoft + b"\x0b\x12" + challenge, microsoft + b"\x19\x34" + response]
    return packet


async def microsofts_answer(packet: AuthPacket, port: int) -> tuple[int, dict[int, bytes]]:
    """The answer's code, and Microsoft's attributes in it, decrypted."""
    with Gateway() as gateway:
        await gateway.send(packet.RequestPacket(), port)
        data = await gateway.receive()
    hop = Hop(SECRET.encode(), packet.authenticator)
    found = decrypt_attributes(packets.attributes_of(data[packets.HEADER_BYTES :]), encryptions_of(load([])), hop)
    return proven(packet, data).code, dict(vendor_attributes(found, 311))
