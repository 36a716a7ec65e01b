"""A simulated VPN gateway, which asks the demo's real RADIUS service."""

import asyncio
import socket
from ipaddress import ip_address
from typing import Final

from pyrad.dictionary import Dictionary
from pyrad.packet import AuthPacket

from demo.tour.application import NotSignedIn
from frontends.addresses import parse_network
from frontends.radius.packets import PACKET_BYTES_MAX, Code, Hop, Type, is_authentic
from frontends.site.reading import Tables
from tools.nodes.development_layout import LOOPBACK

TIMEOUT_S: Final = 8.0
NO_ANSWER: Final = (
    f"Watchword didn’t answer. Check the secret, and that the application has the IP address {LOOPBACK}. "
    "A new application takes a few seconds to start."
)


def asks_password(tables: Tables) -> bool:
    """Whether the site's application for this gateway checks the directory password before the code."""
    return any(
        ip_address(LOOPBACK) in parse_network(address, "addresses")
        for each in tables.get("applications", {}).values()
        if each["kind"] == "radius" and each.get("password") == "ldap"
        for address in each.get("addresses", ())
    )


async def is_accepted(port: int, secret: str, user: str, *typed: str) -> bool:
    """Send the first of `typed`, and answer challenges with the others. Raises NotSignedIn if there is no answer."""
    state: list[bytes] = []
    for text in typed:
        answer = await _ask(port, secret, user, text, state)
        if answer[0] != Code.ACCESS_CHALLENGE:
            return answer[0] == Code.ACCESS_ACCEPT
        state = AuthPacket(packet=answer, dict=Dictionary()).get(int(Type.STATE), [])
    return False


async def _ask(port: int, secret: str, user: str, text: str, state: list[bytes]) -> bytes:
    """Send an Access-Request. Raises NotSignedIn if no authentic answer arrives."""
    request = AuthPacket(secret=secret.encode())
    request[int(Type.USER_NAME)] = [user.encode()]
    request[int(Type.USER_PASSWORD)] = [request.PwCrypt(text)]
    request[int(Type.STATE)] = state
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
    return answer
