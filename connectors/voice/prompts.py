"""Finds the voice prompts: the operator's custom ones first, then the built-in ones in `languages/TAG/calls/`.

A greeting is made of parts, so that an operator can replace one of them, such as `hello`.
"""

import wave
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Final

from connectors.errors import ConfigurationError
from connectors.languages import fallbacks, list_built_in_files
from watchword.v1 import errands_pb2 as errands

FOLDER: Final = "calls"
SOUNDS: Final = frozenset({".wav", ".mp3", ".ogg", ".m4a", ".flac"})  # only the first can be played
SECONDS_MAX: Final = 60
RATE_HZ: Final = 8_000
DIGITS: Final = tuple("123456789")
PARTS: Final = frozenset(
    {
        "hello",
        "press-hash",
        "type-pin",
        "press",
        "then-hash",
        "then-pin",
        "type-number",
        "type-number-and-pin",
        "fraud",
        "report-fraud",
        "again",
        "verified",
        "refused",
        "blocked",
        "failed",
        *DIGITS,
    }
)


class Prompts:
    """All voice prompts. The operator's folder `own` has `LANGUAGE/PART.wav` and `applications/NAME/LANGUAGE/PART.wav`.

    Raises ConfigurationError if a file in it has an unknown name or an unsupported format.
    """

    def __init__(self, own: Path | None, language: str) -> None:
        self._language = language.lower()
        self._built_in = _sounds_in(list_built_in_files(FOLDER))
        self._own = _languages_in(own) if own else {}
        applications = _folders_in(own / "applications") if own else []
        self._applications = {each.name.casefold(): _languages_in(each) for each in applications}

    def find(self, part: str, language: str, application: str) -> str:
        """Find the file of a part. The languages are tried in order: `de-CH`, `de`, the connector's, English."""
        wanted = (*fallbacks(language), *fallbacks(self._language), "en")
        places = (self._applications.get(application.casefold(), {}), self._own, self._built_in)
        for tag in wanted:
            if tag not in self._built_in and not any(tag in place for place in places):
                continue
            for place in places:
                if (file := place.get(tag, {}).get(part)) is not None:
                    return str(file)
        raise AssertionError(f"English lacks {part}")

    def greeting(self, job: errands.Errand) -> tuple[str, ...]:
        """Return the greeting: who is calling, what to press to sign in, and what to press to report fraud."""
        return self.files(("hello", *list_instruction_parts(job), "fraud"), job)

    def files(self, parts: Iterable[str], job: errands.Errand) -> tuple[str, ...]:
        return tuple(self.find(part, job.language, job.application) for part in parts)


def list_instruction_parts(job: errands.Errand) -> Sequence[str]:
    """The parts that say what to type."""
    match job.expected:
        case errands.EXPECTED_DIGIT:
            return "press", job.digit, "then-pin" if job.pin else "then-hash"
        case errands.EXPECTED_NUMBER:
            return ("type-number-and-pin" if job.pin else "type-number",)
        case _:
            return ("type-pin" if job.pin else "press-hash",)


def seconds_of(files: Iterable[str]) -> float:
    """Return the total duration of these audio files."""
    total = 0.0
    for file in files:
        with wave.open(file) as sound:
            total += sound.getnframes() / sound.getframerate()
    return total


def _folders_in(place: Path) -> list[Path]:
    return sorted(each for each in place.iterdir() if each.is_dir()) if place.is_dir() else []


def _languages_in(place: Path) -> dict[str, dict[str, Path]]:
    """Find the audio files of each language. Raises ConfigurationError."""
    if not place.is_dir():
        raise ConfigurationError(f"prompts: there is no folder {place}", advice="make it, or remove the option")
    return _sounds_in({each.name.lower(): each for each in _folders_in(place) if each.name != "applications"})


def _sounds_in(folders: Mapping[str, Path]) -> dict[str, dict[str, Path]]:
    return {
        tag: {file.stem: _check_prompt_file(file) for file in folder.iterdir() if file.suffix.lower() in SOUNDS}
        for tag, folder in folders.items()
    }


def _check_prompt_file(file: Path) -> Path:
    if file.stem not in PARTS:
        raise ConfigurationError(f"prompts: {file} has no known name", advice=f"use one of {', '.join(sorted(PARTS))}")
    try:
        with wave.open(str(file)) as sound:
            form = (sound.getnchannels(), sound.getsampwidth(), sound.getframerate())
            seconds = sound.getnframes() / RATE_HZ
    except (OSError, EOFError, wave.Error) as error:
        form = (0, 0, 0)
        seconds = 0.0
        problem = str(error)
    else:
        problem = "it has another form"
    if form != (1, 2, RATE_HZ):
        advice = f"convert it: sox {file.name} -r 8000 -c 1 -b 16 new.wav"
        raise ConfigurationError(f"prompts: {file} can't be played ({problem})", advice=advice)
    if seconds > SECONDS_MAX:
        raise ConfigurationError(f"prompts: {file} lasts {seconds:.0f} s; the limit is {SECONDS_MAX} s")
    return file
