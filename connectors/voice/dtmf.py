"""Detects and generates keys as tones in the audio (in-band DTMF, ITU-T Q.23).

A key is two tones at once, one for its row and one for its column. The detector is strict, because speech that is taken
for # would accept a sign-in.
"""

import math
import struct
from functools import cache
from typing import Final

import audioop

from connectors.voice.tones import QUIET, RATE_HZ, SAMPLE_BYTES, power_at

ROWS_HZ: Final = (697, 770, 852, 941)
COLUMNS_HZ: Final = (1_209, 1_336, 1_477)
KEYS: Final = "123456789*0#"
BLOCK_BYTES: Final = 104 * SAMPLE_BYTES  # 13 ms: long enough to tell neighboring rows apart
PRESSED_BLOCKS: Final = 3  # in a row; a tone of 52 ms always fills them
RELEASED_BLOCKS: Final = 4  # one lost packet does not split a key into two
PURE: Final = 0.8  # the smallest share of the energy that lies in the two tones
TWIST: Final = 10  # the highest ratio between the energies of the two tones
TONE_SAMPLES: Final = RATE_HZ // 10  # of a key that we press, and of the pause after it
AMPLITUDE: Final = 7_000


def key_of(block: bytes) -> str:
    """The key whose tones fill this block, or an empty string."""
    loudness = audioop.rms(block, SAMPLE_BYTES)
    if loudness < QUIET:
        return ""
    high, column = max((power_at(block, hz), place) for place, hz in enumerate(COLUMNS_HZ))
    low, row = max((power_at(block, hz), place) for place, hz in enumerate(ROWS_HZ))
    if low + high < PURE * loudness**2 or max(low, high) > TWIST * min(low, high):
        return ""
    return KEYS[row * len(COLUMNS_HZ) + column]


class Keys:
    """The keys of one call. Some gateways signal a key and also leave its tones in the audio; it counts once."""

    def __init__(self) -> None:
        self._rest = b""
        self._recent: list[str] = []  # the keys of the last blocks
        self._held = ""
        self._last_tone = ""
        self._is_signaled = False

    def feed(self, sound: bytes) -> str:
        """Return the keys that begin in this audio (16 bits, 8 kHz). Tones don't count once a key was signaled."""
        if self._is_signaled:
            return ""
        sound = self._rest + sound
        end = len(sound) // BLOCK_BYTES * BLOCK_BYTES
        self._rest = sound[end:]
        pressed = ""
        for place in range(0, end, BLOCK_BYTES):
            key = key_of(sound[place : place + BLOCK_BYTES])
            self._recent = [*self._recent, key][-max(PRESSED_BLOCKS, RELEASED_BLOCKS) :]
            if self._held not in self._recent[-RELEASED_BLOCKS:]:
                self._held = ""
            if key and not self._held and self._recent[-PRESSED_BLOCKS:] == [key] * PRESSED_BLOCKS:
                self._held = self._last_tone = key
                pressed += key
        return pressed

    def is_new_signal(self, key: str) -> bool:
        """Note a key that came by RFC 4733 or SIP INFO. Returns False if its tones have just been counted."""
        is_repeated = not self._is_signaled and key == self._last_tone
        self._is_signaled = True
        return not is_repeated


def tones_of(keys: str) -> bytes:
    """The audio for these keys, each followed by a pause."""
    return b"".join(_tone_of(key) + bytes(TONE_SAMPLES * SAMPLE_BYTES) for key in keys)


@cache
def _tone_of(key: str) -> bytes:
    row, column = divmod(KEYS.index(key), len(COLUMNS_HZ))
    turns = [2 * math.pi * hz / RATE_HZ for hz in (ROWS_HZ[row], COLUMNS_HZ[column])]
    samples = (int(AMPLITUDE * sum(math.sin(turn * place) for turn in turns)) for place in range(TONE_SAMPLES))
    return struct.pack(f"<{TONE_SAMPLES}h", *samples)
