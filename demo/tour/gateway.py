"""A simulated VPN gateway, which asks the demo's real RADIUS service."""

import asyncio
import socket
from typing import Final

from pyrad.packet import AuthPacket

from demo.tour.application import NotSignedIn
from frontends.radius.packets import PACKET_BYTES_MAX, Code, Hop, Type, is_authentic
from tools.nodes.development_layout import LOOPBACK

TIMEOUT_S: Final = 8.0
NO_ANSWER: Final = (
    f"Watchword didn’t answer. Check the secret, and that the application has the IP address {LOOPBACK}. "
    "A new application takes a few seconds to start."
)


async def is_accepted(port: int, secret: str, user: str, code: str) -> bool:
    """Send an Access-Request. Raises NotSignedIn if no authentic answer arrives."""
    request = AuthPacket(secret=secret.encode())
    request[int(Type.USER_NAME)] = [user.encode()]
    request[int(Type.USER_PASSWORD)] = [request.PwCrypt(code)]
    request.add_message_authenticator()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as udp:
        try:
            udp.connect((LOOPBACK, port))
            udp.send(request.RequestPacket())
            answer = await asyncio.wait_for(asyncio.get_running_loop().sock_recv(udp, PACKET_BYTES_MAX), TIMEOUT_S)
        except OSError as error:
            raise NotSignedIn(NO_ANSWER) from error
    if not is_authentic(answer, Hop(request.secret, request.authenticator)):
        raise NotSignedIn(NO_ANSWER)
    return answer[0] == Code.ACCESS_ACCEPT
