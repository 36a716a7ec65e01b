"""The organization's look, which pages and emails share: its name, logo, accent color and help link."""

import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated, Final, Protocol

from msgspec import Meta

from connectors.errors import ConfigurationError
from watchword.colors import CONTRAST_MIN, WHITE, contrast, readable

Accent = Annotated[str, Meta(pattern=r"^(#[0-9A-Fa-f]{6})?\Z")]
HelpUrl = Annotated[str, Meta(pattern=r"^((https://|mailto:|tel:)[!#-;=?-~]{1,500})?\Z")]

DEFAULT_ACCENT: Final = "#0b57a4"
LOGO_BYTES_MAX: Final = 256 << 10
SVG: Final = "image/svg+xml"
_FORMATS: Final = {
    "image/png": re.compile(rb"\x89PNG\r\n\x1a\n"),
    "image/jpeg": re.compile(rb"\xff\xd8\xff"),
    SVG: re.compile(rb"(\xef\xbb\xbf)?\s*(<[?!].{0,4096})?<svg[\s>]", re.DOTALL),
}


class LookOptions(Protocol):
    """The options that the web program and the email connector have in common."""

    @property
    def organisation(self) -> str: ...
    @property
    def contact(self) -> str: ...
    @property
    def logo(self) -> str: ...
    @property
    def logo_has_name(self) -> bool: ...
    @property
    def accent_color(self) -> str: ...
    @property
    def help_url(self) -> str: ...


@dataclass(frozen=True, slots=True)
class Logo:
    """An image. An SVG file may contain scripts, so it must be served in a sandbox and never put into a page's HTML."""

    media_type: str
    data: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class Look:
    """The checked options. White text is readable on `accent`, which is a color such as `#0b57a4`."""

    name: str = ""
    contact: str = ""
    logo: Logo | None = None
    accent: str = DEFAULT_ACCENT
    help_url: str = ""
    logo_has_name: bool = False  # the name is then not repeated beside the logo


def look_of(options: LookOptions, base: Path) -> Look:
    """Check the options and read the logo, whose path is relative to `base`. Raises ConfigurationError."""
    check_accent(options.accent_color)
    logo = _read_logo(base / options.logo) if options.logo else None
    accent = options.accent_color.lower() or DEFAULT_ACCENT
    return Look(options.organisation, options.contact, logo, accent, options.help_url, options.logo_has_name)


def check_accent(color: str) -> None:
    """Raise ConfigurationError if white text is hard to read on this color."""
    if color and (ratio := contrast(color, WHITE)) < CONTRAST_MIN:
        raise ConfigurationError(
            f"accent_color: {color} has a contrast of {int(ratio * 10) / 10}:1 with white text,"
            f" and the minimum is {CONTRAST_MIN}:1",
            advice=f"use a darker color, such as {readable(color, WHITE)}",
        )


def _read_logo(path: Path) -> Logo:
    try:
        with path.open("rb") as file:
            data = file.read(LOGO_BYTES_MAX + 1)
    except OSError as error:
        raise ConfigurationError(f"logo: {path} can't be read ({error.strerror})", advice="check the path") from error
    return logo_of(data)


def logo_of(data: bytes) -> Logo:
    """Recognize an image. Raises ConfigurationError."""
    if len(data) > LOGO_BYTES_MAX:
        raise ConfigurationError("logo: the file is larger than 256 KiB", advice="scale it to a height of 128 pixels")
    for media_type, start in _FORMATS.items():
        if start.match(data):
            return Logo(media_type, data)
    raise ConfigurationError("logo: the file is not a PNG, JPEG or SVG image", advice="convert it to PNG")
