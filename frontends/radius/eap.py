"""EAP (RFC 3748) in RADIUS packets (RFC 3579), which IKEv2 gateways such as strongSwan relay from users' devices.

Two methods are supported, and both are converted to an ordinary sign-in:

- EAP-GTC prompts for a text, which is used as the password field. Each further prompt is another EAP-GTC request.
- EAP-MSCHAPv2 is MS-CHAPv2 with an additional round, in which the device confirms the cluster's proof. The cluster is
  then asked again with the first round's request id, so it gives the same decision. A State alone never signs a user
  in.
"""

import os
import time
from dataclasses import replace
from typing import Final

import msgspec

from frontends.radius import ms_chap
from frontends.radius.answers import Accepted, Answer, Challenged, Rejected, state_refused
from frontends.radius.configuration import RadiusClient
from frontends.radius.errors import Discarded
from frontends.radius.packets import VALUE_BYTES_MAX, Attribute, Request, Type, vendor_attributes
from frontends.radius.sign_in import AccessRequests
from frontends.radius.state import Unusable, sealed_state
from frontends.sealing import unseal
from frontends.sign_in.admission import FrontEndAdmission

PURPOSE = b"watchword radius eap 1"
# Codes
REQUEST = 1
RESPONSE = 2
SUCCESS = 3
FAILURE = 4
# Types
IDENTITY = 1
NAK = 3
GTC = 6
MS_CHAP = 26
# Operations of EAP-MSCHAPv2 (draft-kamath-pppext-eap-mschapv2)
CHALLENGE = 1
ANSWER = 2
PROOF = 3
BEFORE_IDENTITY = b"-"  # the State of the request for the name
HEADER_BYTES = 4
RESPONSE_BYTES = 54  # of an EAP-MSCHAPv2 response, before the name
SERVER_NAME: Final = b"watchword"


class Message(msgspec.Struct, frozen=True):
    """An EAP packet. `kind` and `data` are empty in a success or failure."""

    code: int
    ident: int
    kind: int = 0
    data: bytes = b""

    def attributes(self) -> tuple[Attribute, ...]:
        """The packet in EAP-Message attributes."""
        body = bytes([self.kind]) + self.data if self.kind else b""
        packet = bytes([self.code, self.ident]) + (HEADER_BYTES + len(body)).to_bytes(2, "big") + body
        pieces = range(0, len(packet), VALUE_BYTES_MAX)
        return tuple((int(Type.EAP_MESSAGE), packet[at : at + VALUE_BYTES_MAX]) for at in pieces)


class _Step(msgspec.Struct, frozen=True, array_like=True):
    """The last EAP request. `response` and `request_id` are set once the cluster has accepted an EAP-MSCHAPv2."""

    until_s: int
    kind: int
    challenge: bytes = b""
    response: bytes = b""
    request_id: str = ""


def message_of(request: Request) -> Message | None:
    """The EAP packet in a request; None if there is none. Raises Discarded if it is not a response."""
    pieces = [value for kind, value in request.attributes if kind == Type.EAP_MESSAGE]
    packet = b"".join(pieces)
    if not pieces:
        return None
    if len(packet) < HEADER_BYTES:
        return Message(RESPONSE, 0)  # EAP-Start: the gateway has not asked for the name
    if packet[0] != RESPONSE or int.from_bytes(packet[2:4], "big") != len(packet) or len(packet) == HEADER_BYTES:
        raise Discarded("an EAP message is not a response")
    return Message(RESPONSE, packet[1], packet[4], packet[5:])


class EapSignIn:
    """Decides on the requests of all clients, with EAP and without."""

    def __init__(self, sign_in: AccessRequests, state_key: bytes, valid_s: int, prompt: str) -> None:
        self._sign_in = sign_in
        self._state_key = state_key
        self._valid_s = valid_s
        self._prompt = prompt

    async def serves(self) -> bool:
        return await self._sign_in.serves()

    @property
    def held(self) -> int:
        return self._sign_in.held

    @property
    def admission(self) -> FrontEndAdmission:
        return self._sign_in.admission

    def has_begun(self, request: Request, client: RadiusClient) -> bool:
        """Anyone gets the State of the first EAP rounds, so it counts only after the cluster has accepted a code."""
        if (state := request.value(Type.STATE)) is None:
            return False
        if self._sign_in.has_begun(request, client):
            return True
        step = self._unseal_step(state, _state_binding(request, client))
        return isinstance(step, _Step) and bool(step.request_id)

    async def answer(self, request: Request, client: RadiusClient, request_id: str) -> Answer:
        """Answer a request as `AccessRequests.answer` does, unwrapping EAP if it is present."""
        message = message_of(request)
        if message is None:
            return await self._sign_in.answer(request, client, request_id)
        if client.options.password != "relay":  # noqa: S105  # the option's value
            return _with_user_name(await self._answer(request, client, request_id, message), request)
        answer = await self._sign_in.answer(request, client, request_id)
        if not any(kind == Type.EAP_MESSAGE for kind, _ in answer.attributes):
            answer = _wrap_in_eap(answer, message.ident, message.ident)
        return _with_user_name(answer, request)

    async def _answer(self, request: Request, client: RadiusClient, request_id: str, message: Message) -> Answer:
        if client.options.password == "ignored":  # noqa: S105  # the option's value
            # A gateway that passes EAP on has not checked a password itself.
            return Rejected("no_common_eap_method", Message(FAILURE, message.ident).attributes())
        following = (message.ident + 1) % 256
        if not message.kind:
            return Challenged(Message(REQUEST, following, IDENTITY).attributes(), BEFORE_IDENTITY, "eap")
        bound_to = _state_binding(request, client)
        if message.kind == IDENTITY:
            method = MS_CHAP if client.options.password == "passcode" else GTC  # noqa: S105  # the option's value
            return self._begin(method, following, bound_to)
        step = self._unseal_step(request.value(Type.STATE) or b"", bound_to)
        if step is Unusable.TOO_LATE or (isinstance(step, Unusable) and message.kind in {NAK, MS_CHAP}):
            return with_failure(state_refused(step), request)
        match message.kind:
            case 3 if isinstance(step, _Step) and step.kind == MS_CHAP and GTC in message.data:  # NAK
                return self._begin(GTC, following, bound_to)
            case 6:  # GTC
                keeps_state = isinstance(step, Unusable)  # then the State belongs to a prompt of the sign-in
                typed = _replace_eap_messages(
                    request, (_make_password_attribute(request, message.data),), keeps_state=keeps_state
                )
                return _wrap_in_eap(await self._sign_in.answer(typed, client, request_id), following, message.ident)
            case 26 if isinstance(step, _Step) and step.kind == MS_CHAP:
                return await self._ms_chap(request, client, request_id, message, step, bound_to)
            case _:
                return Rejected("no_common_eap_method", Message(FAILURE, message.ident).attributes())

    def _begin(self, method: int, ident: int, bound_to: bytes) -> Challenged:
        challenge = os.urandom(ms_chap.KEY_BYTES)
        if method == GTC:
            data = self._prompt.encode()
        else:
            body = bytes([len(challenge)]) + challenge + SERVER_NAME
            data = bytes([CHALLENGE, ident]) + (HEADER_BYTES + len(body)).to_bytes(2, "big") + body
        state = self._seal_step(_Step(0, method, challenge), bound_to)
        return Challenged(Message(REQUEST, ident, method, data).attributes(), state, "eap")

    async def _ms_chap(  # needs the whole context of a round
        self, request: Request, client: RadiusClient, request_id: str, message: Message, step: _Step, bound_to: bytes
    ) -> Answer:
        confirms = message.data[:1] == bytes([PROOF]) and step.request_id
        response = step.response if confirms else _response_in(message.data)
        hidden = _replace_eap_messages(request, ms_chap.request_attributes(step.challenge, response), keeps_state=False)
        answer = await self._sign_in.answer(hidden, client, step.request_id if confirms else request_id)
        if confirms or not isinstance(answer, Accepted):
            return _wrap_in_eap(answer, message.ident, message.ident)
        proof = dict(vendor_attributes(answer.attributes, ms_chap.MICROSOFT))[ms_chap.SUCCESS]
        ident = (message.ident + 1) % 256
        body = proof[1:] + b" M=OK"
        data = bytes([PROOF, message.data[1]]) + (HEADER_BYTES + len(body)).to_bytes(2, "big") + body
        state = self._seal_step(_Step(0, MS_CHAP, step.challenge, response, request_id), bound_to)
        return Challenged(Message(REQUEST, ident, MS_CHAP, data).attributes(), state, "eap")

    def _seal_step(self, step: _Step, bound_to: bytes) -> bytes:
        text = msgspec.msgpack.encode(msgspec.structs.replace(step, until_s=int(time.time()) + self._valid_s))
        return sealed_state(self._state_key, PURPOSE, text, bound_to)

    def _unseal_step(self, state: bytes, bound_to: bytes) -> _Step | Unusable:
        text = unseal(self._state_key, PURPOSE, state, bound_to)
        if text is None:
            return Unusable.UNRECOGNIZED
        step = msgspec.msgpack.decode(text, type=_Step)
        return step if time.time() < step.until_s else Unusable.TOO_LATE


def with_failure(rejected: Rejected, request: Request) -> Answer:
    """Add an EAP-Failure to a rejection, if the request has an EAP message."""
    message = message_of(request)
    return rejected if message is None else _wrap_in_eap(rejected, message.ident, message.ident)


def _state_binding(request: Request, client: RadiusClient) -> bytes:
    return client.options.name.encode() + b"\0" + (request.value(Type.USER_NAME) or b"")


def _response_in(data: bytes) -> bytes:
    """The MS-CHAP2-Response in an EAP-MSCHAPv2 response. Raises Discarded if it is not complete."""
    if len(data) < RESPONSE_BYTES or data[0] != ANSWER or data[4] != 49:
        raise Discarded("an EAP-MSCHAPv2 response is not complete")
    return data[1:2] + b"\0" + data[5:53]


def _make_password_attribute(request: Request, typed: bytes) -> Attribute:
    return int(Type.USER_PASSWORD), request.hidden(typed)


def _replace_eap_messages(request: Request, attributes: tuple[Attribute, ...], *, keeps_state: bool) -> Request:
    """Replace the request's EAP messages with these attributes."""
    left_out = {Type.EAP_MESSAGE, Type.USER_PASSWORD} | (set() if keeps_state else {Type.STATE})
    kept = tuple(each for each in request.attributes if each[0] not in left_out)
    return replace(request, attributes=(*kept, *attributes))


def _with_user_name(answer: Answer, request: Request) -> Answer:
    """Add the request's User-Name to an acceptance that has none (RFC 3579, section 3)."""
    name = request.value(Type.USER_NAME)
    if not isinstance(answer, Accepted) or not name or any(kind == Type.USER_NAME for kind, _ in answer.attributes):
        return answer
    return replace(answer, attributes=(*answer.attributes, (int(Type.USER_NAME), name)))


def _wrap_in_eap(answer: Answer, following: int, ident: int) -> Answer:
    """Wrap the answer of a sign-in in an EAP message. A prompt becomes another EAP-GTC request."""
    match answer:
        case Accepted():
            return replace(answer, attributes=answer.attributes + Message(SUCCESS, ident).attributes())
        case Rejected():
            return replace(answer, attributes=Message(FAILURE, ident).attributes())
        case Challenged():
            prompt = b" ".join(value for kind, value in answer.attributes if kind == Type.REPLY_MESSAGE)
            return replace(answer, attributes=Message(REQUEST, following, GTC, prompt).attributes())
