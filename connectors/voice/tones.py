"""Detects in a call's audio what SIP does not signal: a tri-tone, the beep of a voicemail, and silence.

A tri-tone (special information tone, ITU-T E.180) precedes "the number you have dialed …": 950, 1400 and 1800 Hz in
turn, each for 330 ms. North American networks use tones within 40 Hz of these. A beep is any other single tone. Dialed
digits are two tones at once, and speech is never a pure tone for long.

Time is counted in samples, so it doesn't matter when the audio arrives, or when this process reads it.
"""

import math
import re
import struct
from functools import cache
from typing import Final

import audioop

RATE_HZ: Final = 8_000
SAMPLE_BYTES: Final = 2
FRAME: Final = 400  # samples: 50 ms
FRAME_BYTES: Final = FRAME * SAMPLE_BYTES
FRAMES_A_SECOND: Final = RATE_HZ // FRAME
QUIET: Final = 200  # of 32768: the mean amplitude of silence
TONE_HZ: Final = (380, 2_100)
PURE: Final = 0.6  # the minimum share of the energy that lies in the tone

_TRITONE_HZ: Final = {"a": 950, "b": 1_400, "c": 1_800}
_TRITONE_OFF_HZ: Final = 75
_STEP_HZ: Final = 4  # the spacing of the reference waves
_AMPLITUDE: Final = 16_000
_SIGNS: Final = b"+" * 128 + b"-" * 128  # by a sample's upper byte
# Each frame is classified by a letter: a, b, c for the tri-tone's parts; t for another tone; s for other sounds; . for
# silence; ? for audio that this process lost. Packets that the network lost count as silence.
_TRITONE: Final = re.compile(
    r"([a?][.s]{0,2}){3,}([b?][.s]{0,2}){3,}(c[.s]{0,2}){3}|(a[.s]{0,2}){3,}(b[.s]{0,2}){3,}\?"
)
_BEEP: Final = re.compile(r"([.s?]|^)(a{4}|b{4}|c{4}|t{4})")  # nothing need follow: some mailboxes send no silence
_KEPT: Final = 5 * FRAMES_A_SECOND
_LOST_MAX: Final = 6  # as many frames as two tones need


def letter_of(frame: bytes) -> str:
    """Classify one frame by a letter."""
    loudness = audioop.rms(frame, SAMPLE_BYTES)
    if loudness < QUIET:
        return "."
    hz = _frequency(frame)
    if hz is None or not TONE_HZ[0] < hz < TONE_HZ[1] or power_at(frame, hz) < PURE * loudness**2:
        return "s"
    return next((letter for letter, of in _TRITONE_HZ.items() if abs(hz - of) <= _TRITONE_OFF_HZ), "t")


def _frequency(frame: bytes) -> float | None:
    """Estimate the frequency from the upward zero crossings."""
    signs = frame[1::SAMPLE_BYTES].translate(_SIGNS)
    periods = signs.count(b"-+") - 1
    return periods * RATE_HZ / (signs.rfind(b"-+") - signs.find(b"-+")) if periods > 0 else None


def power_at(frame: bytes, hz: float) -> float:
    """Compute the energy at one frequency, by correlating the frame with a sine and a cosine."""
    waves = _waves(round(hz / _STEP_HZ), len(frame) // SAMPLE_BYTES)
    return sum((audioop.findfactor(frame, wave) * _AMPLITUDE) ** 2 / 2 for wave in waves)


@cache  # there are TONE_HZ / _STEP_HZ of them
def _waves(step: int, samples: int) -> tuple[bytes, bytes]:
    turns = [2 * math.pi * step * _STEP_HZ * place / RATE_HZ for place in range(samples)]
    sine, cosine = ([int(_AMPLITUDE * of(turn)) for turn in turns] for of in (math.sin, math.cos))
    return struct.pack(f"<{samples}h", *sine), struct.pack(f"<{samples}h", *cosine)


class Ear:
    """Detects tones in a call's audio (16 bits, 8 kHz). Once `tritone` or `beep` is set, it stays set."""

    def __init__(self) -> None:
        self.tritone = self.beep = False
        self._rest = b""
        self._letters = ""

    def feed(self, sound: bytes, lost_bytes: int = 0) -> bool:
        """Analyze more audio, and return whether it has anything but silence. `lost_bytes` were dropped just before it.

        One part of a tri-tone sounds like a beep, so lost audio must not be treated as silence.
        """
        if lost_bytes:
            self._rest = b""
            self._letters += "?" * min(_LOST_MAX, -(-lost_bytes // FRAME_BYTES))
        sound = self._rest + sound
        end = len(sound) // FRAME_BYTES * FRAME_BYTES
        letters = "".join(letter_of(sound[place : place + FRAME_BYTES]) for place in range(0, end, FRAME_BYTES))
        self._rest = sound[end:]
        if letters:
            self._letters = (self._letters + letters)[-_KEPT:]
            self.tritone = self.tritone or _TRITONE.search(self._letters) is not None
            self.beep = self.beep or _BEEP.search(self._letters) is not None
        return letters.strip(".") != ""
