"""Reads durations as people write them, on the command line and in the console."""

import re
from typing import Final

MILLISECONDS: Final = {"ms": 1, "s": 1_000, "m": 60_000, "min": 60_000, "h": 3_600_000, "d": 86_400_000}
_DURATION: Final = re.compile(r"([0-9]{1,18}(?:\.[0-9]{1,9})?) ?(ms|s|min|m|h|d|)", re.ASCII)


def milliseconds_in(text: str, unit: str = "ms") -> int | float:
    """Parse a duration such as `15m` or `1.5 s`. A bare number is in `unit`. Raises ValueError."""
    match = _DURATION.fullmatch(text.strip())
    if match is None:
        raise ValueError("not a duration")
    number = float(match[1]) if "." in match[1] else int(match[1])
    return number * MILLISECONDS[match[2] or unit]
