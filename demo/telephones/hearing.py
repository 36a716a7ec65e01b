"""Lets a simulated phone understand which keys a call asks for.

A call plays the built-in prompts sample by sample, and G.711 keeps each sample's sign. So a phone recognizes a prompt
by the signs of a short part of it.
"""

import wave
from array import array
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Final

from connectors.languages import list_built_in_files
from connectors.voice.prompts import DIGITS, FOLDER

# The digit that each prompt names. The others are the instructions without one.
_DIGIT_OF: Final = {digit: digit for digit in DIGITS} | dict.fromkeys(
    ("press-hash", "type-pin", "type-number", "type-number-and-pin"), ""
)
_PART_SAMPLES: Final = 800  # 100 ms
_STEP_SAMPLES: Final = 25
_AUDIBLE: Final = 2_000
_IS_NEGATIVE: Final = bytes(code < 0x80 for code in range(256))  # by a sample's µ-law code


class Ear:
    """Listens to one call. `digit` is None until it has heard an instruction, and empty if that names no digit."""

    def __init__(self) -> None:
        self.digit: str | None = None
        self._signs = b""

    def hear(self, samples: bytes) -> None:
        if self.digit is None:
            self._signs = self._signs[-_PART_SAMPLES:] + samples.translate(_IS_NEGATIVE)
            self.digit = next((digit for signs, digit in _read_prompts().items() if signs in self._signs), None)


@cache
def _read_prompts() -> dict[bytes, str]:
    folders = list_built_in_files(FOLDER).values()
    return {_find_typical_signs(folder, part): digit for folder in folders for part, digit in _DIGIT_OF.items()}


def _find_typical_signs(folder: Path, part: str) -> bytes:
    """The signs of a prompt's first loud part that differs from the words before a digit, which begin alike."""
    samples = _read_samples(folder / f"{part}.wav")
    before_digit = _signs_of(_read_samples(folder / "press.wav"))
    starts = (
        place for place in range(0, len(samples) - _PART_SAMPLES, _STEP_SAMPLES) if abs(samples[place]) > _AUDIBLE
    )
    candidates = (_signs_of(samples[start : start + _PART_SAMPLES]) for start in starts)
    return next(signs for signs in candidates if signs not in before_digit)


def _read_samples(file: Path) -> Sequence[int]:
    with wave.open(str(file)) as sound:
        return array("h", sound.readframes(sound.getnframes()))


def _signs_of(samples: Sequence[int]) -> bytes:
    return bytes(sample < 0 for sample in samples)
