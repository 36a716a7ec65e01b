"""Ends a user's connections at a gateway, with a Disconnect-Request (RFC 5176) that has only the user's name."""

import asyncio
import hmac
import secrets
import time
from collections.abc import Iterable
from functools import partial
from typing import Final

from connectors.outgoing import ServerFailed, problem_of
from frontends.addresses import Address
from frontends.disconnects import ANSWER_S, ENDED, NO_ANSWER, NOTHING_OPEN, REFUSED, DisconnectQueue, Outcome, Sender
from frontends.errors import NoDecision
from frontends.radius import packets
from frontends.radius.answers import Accepted, Answer, Rejected
from frontends.radius.configuration import RadiusClient
from frontends.radius.eap import with_failure
from frontends.radius.packets import HEADER_BYTES, NO_AUTHENTICATOR, Code, Hop, Request, Type
from frontends.radius.upstream_servers import exchange
from frontends.sign_in.cluster import await_until, until_upgraded
from watchword.v1.disconnects_pb2 import Disconnect

SESSION_NOT_FOUND: Final = 503
RECORD_S: Final = 1.0  # at least, even if a phone has used up the request's time
_WORST_FIRST: Final = (NO_ANSWER, REFUSED, ENDED, NOTHING_OPEN)


async def recorded(cluster: DisconnectQueue, accepted: Accepted, request: Request, client: RadiusClient) -> Answer:
    """Tell the cluster the name and the gateway before the user is let in. Raises NoDecision."""
    options, now_s = client.options, asyncio.get_running_loop().time()
    recording = cluster.record_signed_in(
        accepted.user, options.name, request.value(Type.USER_NAME) or b"", request.source
    )
    deadline = now_s + RECORD_S
    if options.on_unavailable != "accept":
        deadline = max(deadline, (request.arrived or now_s) + options.timeout_s)
    try:
        with until_upgraded():
            if not await await_until(deadline, recording):
                return with_failure(Rejected("no_longer_valid"), request)
    except NoDecision:
        if options.on_unavailable != "accept":
            raise
    return accepted


def senders_of(clients: Iterable[RadiusClient]) -> dict[str, Sender]:
    return {each.options.name: partial(_disconnect, each) for each in clients if each.disconnect_servers}


async def _disconnect(client: RadiusClient, disconnect: Disconnect) -> Outcome:
    """Ask the gateways at which the user has signed in. If one isn't listed, as behind a proxy, ask all that are."""
    servers = client.disconnect_servers
    if {each.host.packed for each in servers}.issuperset(disconnect.places):
        servers = tuple(each for each in servers if each.host.packed in disconnect.places) or servers
    outcomes = await asyncio.gather(*(_ask(each, client.secret, disconnect.name) for each in servers))
    return min(outcomes, key=lambda each: _WORST_FIRST.index(each[0]))


async def _ask(server: Address, secret: bytes, name: bytes) -> Outcome:
    data = disconnect_request(secrets.randbelow(256), name, int(time.time()), secret)

    def is_authentic(reply: bytes) -> bool:
        is_answer = reply[0] in {Code.DISCONNECT_ACK, Code.DISCONNECT_NAK} and reply[1] == data[1]
        return is_answer and packets.is_authentic(reply, Hop(secret, data[4:HEADER_BYTES]))

    try:
        reply = await exchange(server, data, is_authentic, ANSWER_S)
    except (OSError, ServerFailed) as error:
        return NO_ANSWER, f"{server}: {problem_of(error)}"
    if reply[0] == Code.DISCONNECT_ACK:
        return ENDED, ""
    attributes = dict(packets.attributes_of(reply[HEADER_BYTES:]))
    # Some gateways give no cause, such as strongSwan.
    cause = int.from_bytes(attributes.get(Type.ERROR_CAUSE, b"")[:4], "big") or SESSION_NOT_FOUND
    return (NOTHING_OPEN, "") if cause == SESSION_NOT_FOUND else (REFUSED, f"{server}: Error-Cause {cause}")


def disconnect_request(identifier: int, name: bytes, now_s: int, secret: bytes) -> bytes:
    """The Message-Authenticator is computed first, while it and the packet's authenticator are zeros (section 3.4)."""
    attributes = ((Type.USER_NAME, name), (Type.EVENT_TIMESTAMP, now_s.to_bytes(4, "big")))

    def packet(proof: bytes) -> bytes:
        signed = ((Type.MESSAGE_AUTHENTICATOR, proof), *attributes)
        return packets.accounting_packet(Code.DISCONNECT_REQUEST, identifier, signed, Hop(secret, NO_AUTHENTICATOR))

    draft = packet(NO_AUTHENTICATOR)
    return packet(hmac.digest(secret, draft[:4] + NO_AUTHENTICATOR + draft[HEADER_BYTES:], "md5"))
