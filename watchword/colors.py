"""The contrast of colors such as `#0b57a4`. Nodes and front ends both check an organization's accent color with it."""

from typing import Final

WHITE: Final = "#ffffff"
BLACK: Final = "#000000"
CONTRAST_MIN: Final = 4.5  # for text, by WCAG 2.2 level AA


def contrast(one: str, other: str) -> float:
    """Return the contrast ratio of two colors as WCAG defines it, from 1 to 21."""
    darker, lighter = sorted((_luminance(one), _luminance(other)))
    return (lighter + 0.05) / (darker + 0.05)


def mixed(color: str, other: str, percent: int) -> str:
    """Blend this percentage of `other` into `color`."""
    pairs = zip(bytes.fromhex(color[1:]), bytes.fromhex(other[1:]), strict=True)
    return "#" + bytes(round(own + (theirs - own) * percent / 100) for own, theirs in pairs).hex()


def readable(color: str, background: str, ratio: float = CONTRAST_MIN) -> str:
    """Darken or lighten a color just enough to have this contrast with the background."""
    end = max((BLACK, WHITE), key=lambda extreme: contrast(extreme, background))
    shades = (mixed(color, end, percent) for percent in range(100))
    return next((shade for shade in shades if contrast(shade, background) >= ratio), end)


def _luminance(color: str) -> float:
    red, green, blue = map(_to_linear_light, bytes.fromhex(color[1:]))
    return float(0.2126 * red + 0.7152 * green + 0.0722 * blue)


def _to_linear_light(channel: int) -> float:
    """Convert an sRGB channel from 0 to 255 into its share of full brightness, as WCAG defines it."""
    value = channel / 255
    return value / 12.92 if value <= 0.04045 else float(((value + 0.055) / 1.055) ** 2.4)
