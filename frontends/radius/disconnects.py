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
from frontends.disconnects import (
    ANSWER_S,
    ENDED,
    NO_ANSWER,
    NOT_FOUND,
    PARTLY_ENDED,
    REFUSED,
    DisconnectQueue,
    Outcome,
    Sender,
)
from frontends.errors import NoDecision
from frontends.radius import packets
from frontends.radius.answers import Accepted, Answer, Rejected
from frontends.radius.configuration import RadiusClient
from frontends.radius.eap import with_failure
from frontends.radius.packets import HEADER_BYTES, NO_AUTHENTICATOR, Code, Hop, Request, Type
from frontends.radius.relay import hides_name
from frontends.radius.upstream_servers import exchange
from frontends.sign_in.cluster import await_until
from watchword.v1.disconnects_pb2 import Disconnect

SESSION_NOT_FOUND: Final = 503
RECORD_S: Final = 1.0  # at least, even if a phone has used up the request's time
_WORST_FIRST: Final = (NO_ANSWER, REFUSED, ENDED, NOT_FOUND)


async def record_before_accepting(
    cluster: DisconnectQueue, accepted: Accepted, request: Request, client: RadiusClient
) -> Answer:
    """Tell the cluster the name and the gateway before the user is let in. Raises NoDecision."""
    options = client.options
    now_s = asyncio.get_running_loop().time()
    deadline = now_s + RECORD_S
    if options.on_unavailable != "accept":
        deadline = max(deadline, (request.arrived or now_s) + options.timeout_s)
    try:
        for name in _names_of(accepted, request):
            recording = cluster.record_signed_in(accepted.user, options.name, name, request.source)
            if not await await_until(deadline, recording):
                return with_failure(Rejected("no_longer_valid"), request)
    except NoDecision:
        if options.on_unavailable != "accept":
            raise
    return accepted


def _names_of(accepted: Accepted, request: Request) -> list[bytes]:
    """A gateway knows a session by the name in its request, or by the one in the Access-Accept.

    Nobody has checked the outer name of a tunnel such as PEAP. It may be `anonymous`, or even another user's.
    """
    returned = [value for kind, value in accepted.attributes if kind == Type.USER_NAME][:1]
    typed = [] if hides_name(request) else [request.value(Type.USER_NAME) or b""]
    return [*dict.fromkeys(filter(None, typed + returned))]


def senders_of(clients: Iterable[RadiusClient]) -> dict[str, Sender]:
    return {each.options.name: partial(_disconnect, each) for each in clients if each.disconnect_servers}


async def _disconnect(client: RadiusClient, disconnect: Disconnect) -> Outcome:
    """Ask the gateways at which the user has signed in. If one is unknown, as behind a proxy, ask them all."""
    listed = {each.host.packed for each in client.disconnect_servers}
    places = set(disconnect.places)
    is_known = places and places <= listed and not disconnect.is_incomplete
    # A new sign-in through a proxy may be at any gateway, so then only the known ones are asked.
    asked = places if is_known or not listed.issuperset(disconnect.spared) else listed.difference(disconnect.spared)
    servers = [each for each in client.disconnect_servers if each.host.packed in asked]
    if not servers:
        return REFUSED, "no gateway can be asked without ending a later sign-in with this name"
    outcomes = await asyncio.gather(*(_ask(each, client.secret, disconnect.name) for each in servers))
    worst = min(outcomes, key=lambda each: _WORST_FIRST.index(each[0]))
    # An unknown address may be a proxy in front of the listed gateways, or a gateway that nobody has listed.
    is_confirmed = all(result == ENDED for result, _ in outcomes) and places <= listed & asked
    return (PARTLY_ENDED, "") if worst[0] == ENDED and not is_confirmed else worst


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
    return (NOT_FOUND, "") if cause == SESSION_NOT_FOUND else (REFUSED, f"{server}: Error-Cause {cause}")


def disconnect_request(identifier: int, name: bytes, now_s: int, secret: bytes) -> bytes:
    """The Message-Authenticator is computed first, while it and the packet's authenticator are zeros (section 3.4)."""
    attributes = ((Type.USER_NAME, name), (Type.EVENT_TIMESTAMP, now_s.to_bytes(4, "big")))

    def packet(proof: bytes) -> bytes:
        signed = ((Type.MESSAGE_AUTHENTICATOR, proof), *attributes)
        return packets.accounting_packet(Code.DISCONNECT_REQUEST, identifier, signed, Hop(secret, NO_AUTHENTICATOR))

    draft = packet(NO_AUTHENTICATOR)
    return packet(hmac.digest(secret, draft[:4] + NO_AUTHENTICATOR + draft[HEADER_BYTES:], "md5"))
