"""Normalizes user names, and defines the characters that names and other text may contain."""

import unicodedata
from typing import Final

# Joiners, which names and emoji use, and the tag characters within emoji of flags.
_ALLOWED: Final = frozenset({"\u200c", "\u200d", *map(chr, range(0xE0020, 0xE0080))})
# The Unicode categories of control and format characters, unpaired surrogates, and line and paragraph separators.
_INVISIBLE: Final = frozenset({"Cc", "Cf", "Cs", "Zl", "Zp"})


def normalised_name(name: str) -> str:
    """Return the name case-folded and in NFC. Normalizing it again changes nothing (Unicode 3.13, D145)."""
    if name.isascii():
        return name.lower()
    folded = unicodedata.normalize("NFD", unicodedata.normalize("NFD", name).casefold())
    return unicodedata.normalize("NFC", folded)


def is_visible(text: str) -> bool:
    """Whether all characters are visible: none is a control character, and none hides or reorders others."""
    return text.isprintable() or all(
        character in _ALLOWED or unicodedata.category(character) not in _INVISIBLE for character in text
    )


def bare_name(name: str) -> str:
    r"""Return `alice` for `CORP\Alice`, `alice@corp.example` and `uid=alice,dc=example`. It never identifies a user."""
    value = name.partition(",")[0].rpartition("=")[2]  # of the first part of a distinguished name
    without_domain = value.replace("/", "\\").rpartition("\\")[2].partition("@")[0]
    return normalised_name(without_domain.strip())


def stored_name(name: str) -> str:
    """The user ID that staff mean by a name. That of a program's user, such as `APP:shop:Ann`, keeps its case."""
    return name if name.startswith("APP:") else normalised_name(name)


def with_token_mark(name: str, token_id: str) -> str:
    """Add the beginning of a token's ID, by which a user matches an authenticator app with the portal."""
    return f"{name} ({token_id[:4]})"
