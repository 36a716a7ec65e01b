"""The wording of text messages in the user's language, from `languages/TAG/texts.toml`."""

from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Final

import msgspec

from connectors.errors import ConfigurationError
from connectors.languages import fallbacks, list_built_in_files
from watchword.text_files import UnusableFile
from watchword.toml_files import toml_of

FILE: Final = "texts.toml"
NAMES: Final = ("code", "application", "minutes")
NAME_CHARACTERS_MAX: Final = 40
UNNAMED: Final = "Watchword"
_INTERNAL_NAMES: Final = frozenset({"", "portal"})  # these mean nothing to a user


class Wording(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The messages of a language. An empty one means that English is used.

    `reply` and `reply_with_pin` are sent if the user may reply. `changed` is sent to a former number.
    """

    code: str = ""
    reply: str = ""
    reply_with_pin: str = ""
    changed: str = ""


def texts_of(kind: str) -> dict[str, str]:
    """Return one kind of message (a field of `Wording`) in each language. Raises ConfigurationError."""
    return {tag: text for tag, file in list_built_in_files(FILE).items() if (text := getattr(_read(file), kind))}


@cache
def _read(file: Path) -> Wording:
    try:
        found = msgspec.convert(toml_of(file.read_bytes()), Wording)
    except (OSError, UnusableFile, msgspec.ValidationError) as error:
        raise ConfigurationError(f"{file}: {error}", advice="compare it with the English one") from error
    for text in (found.code, found.reply, found.reply_with_pin):
        if text and (wrong := wrong_name(text)) is not None:
            raise ConfigurationError(f"{file}: {wrong}", advice="compare it with the English one")
    return found


def wrong_name(text: str) -> str | None:
    """Describe what is wrong with the placeholders in a message. Returns None if they are correct."""
    try:
        filled = text.format_map(dict.fromkeys(NAMES, "482913"))
    except KeyError, ValueError, IndexError, AttributeError:
        return f"only {{{'}, {'.join(NAMES)}}} may appear in braces"
    return None if "482913" in filled and "{code}" in text else "{code} is missing"


def text_of(texts: Mapping[str, str], default: str, language: str, code: str, application: str, minutes: int) -> str:
    """Render the message in the user's language, without its region if necessary, or in the default language."""
    tags = (*fallbacks(language), *fallbacks(default), "en")
    by_tag = {tag.lower(): text for tag, text in texts.items()}
    template = next(by_tag[tag] for tag in tags if tag in by_tag)
    name = UNNAMED if application in _INTERNAL_NAMES else application[:NAME_CHARACTERS_MAX]
    return template.format_map({"code": code, "application": name, "minutes": max(1, minutes)})
