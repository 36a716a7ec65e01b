"""Locates the built-in emails, text messages and voice prompts of each language, in `languages/TAG/`."""

from pathlib import Path
from typing import Annotated, Final

from msgspec import Meta

from cluster.state.users.fields import LANGUAGE_CHARACTERS_MAX, LANGUAGE_TAG
from connectors.language_names import tag_of

# The type of a language in a configuration file.
Language = Annotated[str, Meta(pattern=f"^{LANGUAGE_TAG}$", max_length=LANGUAGE_CHARACTERS_MAX)]
LANGUAGES: Final = Path(__file__).resolve().parent.parent / "languages"
_SAME: Final = {
    "no": ("nb",),
    "nb": ("no",),
    "nn": ("no", "nb"),
    "zh-hans": ("zh-cn",),
    "zh-hant": ("zh-tw",),
    **dict.fromkeys(("zh-cn", "zh-sg"), ("zh-hans",)),
    **dict.fromkeys(("zh-tw", "zh-hk", "zh-mo"), ("zh-hant",)),
}


def list_built_in_files(name: str) -> dict[str, Path]:
    """Return the path of `languages/TAG/NAME` for each language that has it."""
    return {path.parent.name.lower(): path for path in sorted(LANGUAGES.glob(f"*/{name}"))}


def fallbacks(language: str) -> list[str]:
    """Return the tags to try for a language: the tag and its shorter forms (RFC 4647, section 3.4), with synonyms.

    A name such as `German` is followed by its tag.
    """
    parts = language.lower().split("-") if language else []
    shorter = ("-".join(parts[:length]) for length in range(len(parts), 0, -1))
    return [each for tag in shorter for each in dict.fromkeys((tag, tag_of(tag), *_SAME.get(tag_of(tag), ())))]
