"""Simulated telephones behind a SIP server on loopback (RFC 3261, over UDP). It accepts every call and registration."""

import asyncio
import secrets
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from itertools import chain
from typing import Final, cast

from demo.telephones.behavior import Behavior, behavior_of
from demo.telephones.handset import Handset
from demo.telephones.sound import (
    PACKET_S,
    RATE_HZ,
    RINGING_TONE,
    SOUNDS,
    Sound,
    answer,
    key_tones,
    parse_offer,
    silence,
)

RINGS_S: Final = 0.5
LISTENS_S: Final = 1.0  # the delay between answering and pressing a key
HEARS_S: Final = 8.0  # for an instruction; a phone understands only the built-in ones
RESEND_S: Final = 0.5
RESENDS: Final = 7
_COPIED: Final = ("via", "from", "to", "call-id", "cseq", "record-route")
_SHORT: Final = {"v": "via", "f": "from", "t": "to", "i": "call-id", "m": "contact", "l": "content-length"}
_REASONS: Final = {
    100: "Trying",
    180: "Ringing",
    183: "Session Progress",
    200: "OK",
    404: "Not Found",
    486: "Busy Here",
    487: "Terminated",
}

Address = tuple[str, int]


@dataclass(frozen=True, slots=True)
class Request:
    method: str
    uri: str
    headers: list[tuple[str, str]]
    body: str

    def get(self, name: str) -> str:
        return next((value for key, value in self.headers if key == name), "")

    @property
    def number(self) -> str:
        return self.uri.partition("sip:")[2].partition("@")[0]


def parse(data: bytes) -> Request | None:
    """Parse a SIP request. Returns None for a response or anything else."""
    head, _, body = data.decode(errors="replace").partition("\r\n\r\n")
    first, *lines = head.split("\r\n")
    words = first.split(" ")
    if len(words) != 3 or words[2] != "SIP/2.0":
        return None
    headers = []
    for line in lines:
        name, _, value = line.partition(":")
        name = name.strip().lower()
        headers.append((_SHORT.get(name, name), value.strip()))
    return Request(words[0], words[1], headers, body)


@dataclass(eq=False)
class Call:
    """One call, from its INVITE to its end."""

    invitation: Request
    caller: Address
    behaviour: Behavior
    tag: str = field(default_factory=lambda: secrets.token_hex(4))
    last_answer: bytes = b""
    is_refused: bool = False
    acknowledged: asyncio.Event = field(default_factory=asyncio.Event)
    sound: Sound | None = None
    work: asyncio.Task[None] | None = None

    def end(self) -> None:
        if self.sound is not None:
            self.sound.close()
        if self.work is not None:
            self.work.cancel()


class Telephones(asyncio.DatagramProtocol):
    """A SIP server that calls `on_call` with the caller ID, number and behavior for each call.

    `on_hash` is called with a phone's number just before that phone presses #.
    """

    def __init__(
        self,
        host: str,
        on_call: Callable[[str, str, Behavior], None] = lambda *_: None,
        behaviour: Callable[[str], Behavior] = behavior_of,
        on_hash: Callable[[str], None] = lambda _: None,
    ) -> None:
        self._host = host
        self._on_call = on_call
        self._behavior = behaviour
        self._on_hash = on_hash
        self._calls: dict[str, Call] = {}
        self.handset = Handset()
        self.answers_s: list[float] = []  # the delay between each # and the caller's response
        self._transport: asyncio.DatagramTransport | None = None

    @classmethod
    @asynccontextmanager
    async def open(
        cls,
        host: str,
        port: int = 0,
        on_call: Callable[[str, str, Behavior], None] = lambda *_: None,
        behaviour: Callable[[str], Behavior] = behavior_of,
        on_hash: Callable[[str], None] = lambda _: None,
    ) -> AsyncIterator[Telephones]:
        loop = asyncio.get_running_loop()
        _, telephones = await loop.create_datagram_endpoint(
            lambda: cls(host, on_call, behaviour, on_hash), (host, port)
        )
        try:
            yield telephones
        finally:
            telephones.close()
            await asyncio.sleep(0)  # let the event loop close the sockets

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.DatagramTransport", transport)

    @property
    def port(self) -> int:
        assert self._transport is not None, "it is open"
        port: int = self._transport.get_extra_info("sockname")[1]
        return port

    @property
    def active(self) -> int:
        return len(self._calls)

    def close(self) -> None:
        for call in self._calls.values():
            call.end()
        self._calls.clear()
        if self._transport is not None:
            self._transport.close()

    def _send(self, data: bytes, to: Address) -> None:
        if self._transport is not None:
            self._transport.sendto(data, to)

    def datagram_received(self, data: bytes, address: Address) -> None:
        request = parse(data)
        if request is None:
            return
        call = self._calls.get(request.get("call-id"))
        match request.method:
            case "INVITE" if call is not None:  # a retransmission
                if call.last_answer:
                    self._send(call.last_answer, address)
            case "INVITE":
                call = Call(request, address, self._behavior(request.number))
                self._calls[request.get("call-id")] = call
                self._on_call(caller_of(request), request.number, call.behaviour)
                call.work = asyncio.create_task(self._live(call))
            case "ACK" if call is not None:
                call.acknowledged.set()
                if call.is_refused:
                    self._forget(call)
            case "CANCEL" if call is not None:
                self._send(self._response(request, 200, call.tag), address)
                self._reply(call, 487)
            case "BYE" if call is not None:
                self._send(self._response(request, 200, call.tag), address)
                self._forget(call)
            case "ACK":
                pass
            case _:
                self._send(self._response(request, 200, secrets.token_hex(4)), address)

    def _forget(self, call: Call) -> None:
        self._calls.pop(call.invitation.get("call-id"), None)
        call.end()

    async def _live(self, call: Call) -> None:
        """Simulate a call: ring, answer, press keys and hang up, as the behavior specifies."""
        behaviour = call.behaviour
        await asyncio.sleep(behaviour.late_s)
        self._reply(call, 100)
        to, events = parse_offer(call.invitation.body)
        if behaviour.is_early:
            sound = await self._open_sound(call, 183, events)
            await sound.play(SOUNDS[behaviour.sound], to)
        if behaviour.ringing_tone:
            sound = await self._open_sound(call, 183, events)
            await sound.play(RINGING_TONE, to)
        if behaviour.rings_first:
            self._reply(call, 180)
        if behaviour.refusal:
            self._reply(call, behaviour.refusal)
            return
        self._reply(call, 180)
        if behaviour.by_hand:
            await self._follow_handset(call, to, events)
        if not behaviour.answers:
            return
        await asyncio.sleep(RINGS_S)
        sound = await self._open_sound(call, 200, events)
        if behaviour.extension:
            # A switchboard ignores keys during its greeting. That ends by the clock, as a busy machine stretches audio.
            greeting_s = len(SOUNDS.get(behaviour.sound, b"")) / RATE_HZ
            asyncio.get_running_loop().call_later(greeting_s, setattr, sound, "keys", "")
        await self._resend_until_acknowledged(call)
        if behaviour.sound:
            await sound.play(SOUNDS[behaviour.sound], to)
        if behaviour.extension:
            await _wait_for_keys(sound, behaviour.extension)
        if behaviour.keys:
            await asyncio.sleep(LISTENS_S)
        digit = await _wait_for_digit(sound) if behaviour.listens else ""
        for key in chain(digit, behaviour.keys):
            if key == "#":
                self._on_hash(call.invitation.number)
            await (sound.play(key_tones(key) + silence(0.1), to) if behaviour.in_band else sound.press(key, to))
            await asyncio.sleep(LISTENS_S if key == "#" else RINGS_S / 5)
        if behaviour.hangs_up_s is not None:
            await asyncio.sleep(behaviour.hangs_up_s)
            self._hang_up(call)

    async def _follow_handset(self, call: Call, to: Address, events: int) -> None:
        """Do what the person does, until either side hangs up."""
        with self.handset.call(caller_of(call.invitation)) as actions:
            key = await actions.get()
            if key is None:
                self._reply(call, 486)
                return
            sound = await self._open_sound(call, 200, events)
            await self._resend_until_acknowledged(call)
            await asyncio.sleep(LISTENS_S)
            self.handset.digit = await _wait_for_digit(sound)
            while key is not None:
                if key:
                    await sound.press(key, to)
                    await asyncio.sleep(RINGS_S / 5)
                key = await actions.get()
            self._hang_up(call)

    def _hang_up(self, call: Call) -> None:
        self._send(self._bye(call), call.caller)
        self._calls.pop(call.invitation.get("call-id"), None)
        if call.sound is not None:
            call.sound.close()

    async def _open_sound(self, call: Call, status: int, events: int) -> Sound:
        """Open the call's RTP socket if necessary, and reply with an SDP answer that contains its address."""
        if call.sound is None:
            _, call.sound = await asyncio.get_running_loop().create_datagram_endpoint(
                lambda: Sound(events, self.answers_s.append), (self._host, 0)
            )
        self._reply(call, status, answer(self._host, call.sound.port, None if call.behaviour.in_band else events))
        return call.sound

    async def _resend_until_acknowledged(self, call: Call) -> None:
        """Retransmit the last response until it is acknowledged, at most RESENDS times."""
        for _ in range(RESENDS):
            with suppress(TimeoutError):
                await asyncio.wait_for(call.acknowledged.wait(), RESEND_S)
                return
            self._send(call.last_answer, call.caller)

    def _reply(self, call: Call, status: int, body: str = "") -> None:
        call.is_refused = status >= 300
        call.last_answer = self._response(call.invitation, status, call.tag, body, call.behaviour.cause)
        self._send(call.last_answer, call.caller)

    def _response(self, request: Request, status: int, tag: str, body: str = "", cause: int = 0) -> bytes:
        lines = [f"SIP/2.0 {status} {_REASONS.get(status, 'Refused')}"]
        if cause and status >= 400:
            lines.append(f"Reason: Q.850;cause={cause}")
        for name, value in request.headers:
            if name in _COPIED:
                has_tag = name != "to" or ";tag=" in value or status == 100
                lines.append(f"{name.title()}: {value}" + ("" if has_tag else f";tag={tag}"))
        if request.method == "REGISTER":
            lines += [f"Contact: {request.get('contact')}", "Expires: 300"]
        else:
            lines.append(f"Contact: <sip:{self._host}:{self.port}>")
        return _message(lines, body)

    def _bye(self, call: Call) -> bytes:
        """Build the BYE request that ends the call. The From and To headers of the INVITE are swapped."""
        first = call.invitation
        uri = first.get("contact").partition("<")[2].partition(">")[0] or first.get("contact")
        branch = f"z9hG4bK{secrets.token_hex(8)}"
        lines = [
            f"BYE {uri} SIP/2.0",
            f"Via: SIP/2.0/UDP {self._host}:{self.port};branch={branch};rport",
            "Max-Forwards: 70",
            f"From: {first.get('to')};tag={call.tag}",
            f"To: {first.get('from')}",
            f"Call-ID: {first.get('call-id')}",
            "CSeq: 1 BYE",
        ]
        return _message(lines, "")


async def _wait_for_keys(sound: Sound, keys: str) -> None:
    while sound.keys != keys:  # noqa: ASYNC110 - packets arrive 50 times per second anyway
        await asyncio.sleep(PACKET_S)


async def _wait_for_digit(sound: Sound) -> str:
    """The digit that the call asks for; empty if it asks for none."""
    with suppress(TimeoutError):
        async with asyncio.timeout(HEARS_S):
            while sound.ear.digit is None:  # noqa: ASYNC110 - the ear sets no event
                await asyncio.sleep(PACKET_S)
    return sound.ear.digit or ""


def _message(lines: list[str], body: str) -> bytes:
    if body:
        lines.append("Content-Type: application/sdp")
    lines.append(f"Content-Length: {len(body)}")
    return ("\r\n".join(lines) + "\r\n\r\n" + body).encode()


def caller_of(request: Request) -> str:
    """Return the caller ID that a phone would display."""
    shown = request.get("p-asserted-identity") or request.get("from")
    return shown.partition("sip:")[2].partition("@")[0]
