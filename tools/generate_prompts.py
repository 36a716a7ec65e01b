"""Makes the audio files of calls from `languages/TAG/calls/words.toml`: `python -m tools.generate_prompts [TAG ...]`.

It needs `pico2wave` and `sox` (Debian: libttspico-utils from non-free, and sox). The same words give the same files.
`languages/README.md` names the voices and their license.
"""

import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

import tomli

from connectors.languages import list_built_in_files
from connectors.voice.prompts import FOLDER, RATE_HZ

VOICES: Final = {"en": "en-US", "de": "de-DE", "fr": "fr-FR", "es": "es-ES", "it": "it-IT"}
SPEED_PERCENT: Final = {"en-US": 90}  # the English voice runs words together at its normal speed
# No other effects: trimming and filtering made French harder to understand.
EFFECTS: Final = ("gain", "-3", "rate", str(RATE_HZ))


def record(words: str, voice: str, file: Path) -> None:
    with tempfile.TemporaryDirectory() as folder:
        spoken = Path(folder) / "spoken.wav"
        text = f'<speed level="{SPEED_PERCENT[voice]}">{words}</speed>' if voice in SPEED_PERCENT else words
        subprocess.run(["pico2wave", "--lang", voice, "--wave", spoken, text], check=True)  # noqa: S603, S607 - on PATH
        subprocess.run(["sox", "--no-dither", spoken, file, *EFFECTS], check=True)  # noqa: S603, S607 - on PATH


def main(tags: list[str]) -> None:
    folders = list_built_in_files(FOLDER)
    for tag in tags or folders:
        if tag not in VOICES or tag not in folders:
            sys.exit(f"{tag}: needs languages/{tag}/calls/words.toml, and one of Pico's languages: {', '.join(VOICES)}")
        for part, words in tomli.loads((folders[tag] / "words.toml").read_text(encoding="utf-8")).items():
            record(words, VOICES[tag], folders[tag] / f"{part}.wav")


if __name__ == "__main__":
    try:
        main(sys.argv[1:])
    except FileNotFoundError as error:
        sys.exit(f"{error.filename} is missing (Debian: apt-get install libttspico-utils sox)")
