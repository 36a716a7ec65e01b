"""The audio of a simulated phone: RTP with G.711, and key presses as telephone events (RFC 3550, 3551, 4733)."""

import asyncio
import math
import secrets
import struct
from collections.abc import Callable, Iterable, Sequence
from typing import Final, cast

from demo.telephones.hearing import Ear

RATE_HZ: Final = 8_000
PACKET_SAMPLES: Final = 160  # 20 ms
PACKET_S: Final = PACKET_SAMPLES / RATE_HZ
PCMU: Final = 0
KEYS: Final = "0123456789*#"
KEY_PACKETS: Final = 5  # 100 ms
KEY_END_PACKETS: Final = 3
VOLUME: Final = 10  # dB below the maximum level
LOUDNESS: Final = 8_000
HEAD_BYTES: Final = 12
PAUSE_PACKETS: Final = 3  # the silence that separates a prompt from the response to a key press
_BIAS: Final = 0x84
_SILENT: Final = b"\xff\xfe\xfd\x7f\x7e\x7d"  # the quietest samples


def ulaw(sample: int) -> int:
    """Encode a 16-bit sample in µ-law (ITU-T G.711)."""
    sign = 0x80 if sample < 0 else 0
    magnitude = min(abs(sample), 32_635) + _BIAS
    exponent = magnitude.bit_length() - 8
    return ~(sign | exponent << 4 | magnitude >> exponent + 3 & 0x0F) & 0xFF


def tone(hz: float, seconds: float) -> bytes:
    turn = 2 * math.pi * hz / RATE_HZ
    return bytes(ulaw(int(LOUDNESS * math.sin(turn * place))) for place in range(int(RATE_HZ * seconds)))


def key_tones(key: str, seconds: float = 0.1) -> bytes:
    """Generate the DTMF signal of a key, from the frequencies of its row and column (ITU-T Q.23)."""
    row, column = divmod("123456789*0#".index(key), 3)
    turns = [2 * math.pi * hz / RATE_HZ for hz in ((697, 770, 852, 941)[row], (1_209, 1_336, 1_477)[column])]
    samples = (LOUDNESS * sum(math.sin(turn * place) for turn in turns) for place in range(int(RATE_HZ * seconds)))
    return bytes(ulaw(int(sample)) for sample in samples)


def silence(seconds: float) -> bytes:
    return bytes([ulaw(0)]) * int(RATE_HZ * seconds)


TRITONE: Final = b"".join(tone(hz, 0.33) for hz in (950, 1_400, 1_800)) + silence(0.5)
# Three alternating low tones are enough to simulate a spoken greeting.
SWITCHBOARD: Final = b"".join(tone(hz, 0.12) for hz in (180, 240, 150) * 4)
RECORDER: Final = SWITCHBOARD + silence(0.3) + tone(1_000, 0.4)  # voicemail that sends no audio after its beep
VOICEMAIL: Final = RECORDER + silence(1)
RINGING_TONE: Final = tone(425, 1) + silence(0.3)
SOUNDS: Final = {"tritone": TRITONE, "voicemail": VOICEMAIL, "recorder": RECORDER, "switchboard": SWITCHBOARD}


class Sound(asyncio.DatagramProtocol):
    """The RTP connection of one call. It sends packets only while there is audio.

    `keys` holds the keys that the caller pressed. `on_answer` receives the delay between a # and the caller's response.
    """

    def __init__(self, events: int = 101, on_answer: Callable[[float], None] = lambda _: None) -> None:
        self._events = events
        self._on_answer = on_answer
        self.keys = ""
        self.ear = Ear()
        self._key_time = -1
        self._pressed_s: float | None = None
        self._silent_packets = 0
        self._sequence = secrets.randbits(16)
        self._time = secrets.randbits(32)
        self._source = secrets.token_bytes(4)
        self._transport: asyncio.DatagramTransport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.DatagramTransport", transport)

    def datagram_received(self, data: bytes, _address: tuple[str | None, int]) -> None:
        if len(data) <= HEAD_BYTES:
            return
        kind = data[1] & 0x7F
        time = int.from_bytes(data[4:8], "big")
        if kind == self._events:
            if time != self._key_time and data[HEAD_BYTES] < len(KEYS):  # each key press spans several packets
                self._key_time = time
                self.keys += KEYS[data[HEAD_BYTES]]
        elif self._pressed_s is not None:
            self._listen(data[HEAD_BYTES:])
        else:
            self.ear.hear(data[HEAD_BYTES:])

    def _listen(self, samples: bytes) -> None:
        """Detect the caller's response to a key press, which is the first audio after a pause, and report its delay."""
        if not samples.translate(None, _SILENT):
            self._silent_packets += 1
        elif self._silent_packets < PAUSE_PACKETS:
            self._silent_packets = 0
        elif self._pressed_s is not None:
            self._on_answer(asyncio.get_running_loop().time() - self._pressed_s)
            self._pressed_s = None

    @property
    def port(self) -> int:
        assert self._transport is not None, "it is connected"
        port: int = self._transport.get_extra_info("sockname")[1]
        return port

    def close(self) -> None:
        if self._transport is not None:
            self._transport.close()
            self._transport = None  # a phone may still be sending audio

    def _send(self, payload: bytes, kind: int, *, begins: bool, to: tuple[str, int]) -> None:
        head = struct.pack(">BBHI", 0x80, kind | (0x80 if begins else 0), self._sequence, self._time)
        self._sequence = self._sequence + 1 & 0xFFFF
        if self._transport is not None:
            self._transport.sendto(head + self._source + payload, to)

    async def play(self, sound: bytes, to: tuple[str, int]) -> None:
        for place in range(0, len(sound), PACKET_SAMPLES):
            self._send(sound[place : place + PACKET_SAMPLES], PCMU, begins=not place, to=to)
            self._advance(PACKET_SAMPLES)
            await asyncio.sleep(PACKET_S)

    def _advance(self, samples: int) -> None:
        self._time = self._time + samples & 0xFFFFFFFF

    async def press(self, key: str, to: tuple[str, int]) -> None:
        if key == "#":
            self._pressed_s = asyncio.get_running_loop().time()
            self._silent_packets = 0
        for place, ends in _key_packets():
            duration = min(place + 1, KEY_PACKETS) * PACKET_SAMPLES
            payload = struct.pack(">BBH", KEYS.index(key), VOLUME | (0x80 if ends else 0), duration)
            self._send(payload, self._events, begins=not place, to=to)
            await asyncio.sleep(PACKET_S)
        self._advance((KEY_PACKETS + KEY_END_PACKETS) * PACKET_SAMPLES)


def _key_packets() -> Iterable[tuple[int, bool]]:
    return ((place, place >= KEY_PACKETS) for place in range(KEY_PACKETS + KEY_END_PACKETS))


def parse_offer(sdp: str) -> tuple[tuple[str, int], int]:
    """Return the caller's RTP address and the payload type of telephone events (default 101) from an SDP offer."""
    host = "127.0.0.1"
    port = 0
    events = 101
    for line in sdp.splitlines():
        if line.startswith("c=IN IP4 "):
            host = line.split()[2]
        elif line.startswith("m=audio "):
            port = int(line.split()[1])
        elif line.startswith("a=rtpmap:") and "telephone-event/8000" in line:
            events = int(line.removeprefix("a=rtpmap:").split()[0])
    return (host, port), events


def answer(host: str, port: int, events: int | None) -> str:
    """Build an SDP answer. `events` is the payload type of telephone events, or None for a trunk without them."""
    of_events = (f"a=rtpmap:{events} telephone-event/{RATE_HZ}", f"a=fmtp:{events} 0-15") if events else ()
    lines: Sequence[str] = (
        "v=0",
        f"o=- 1 1 IN IP4 {host}",
        "s=-",
        f"c=IN IP4 {host}",
        "t=0 0",
        f"m=audio {port} RTP/AVP {PCMU} {events or ''}".rstrip(),
        f"a=rtpmap:{PCMU} PCMU/{RATE_HZ}",
        *of_events,
        "a=sendrecv",
    )
    return "\r\n".join(lines) + "\r\n"
