"""Parses and formats times and durations for the command line."""

import time
from collections.abc import Callable
from datetime import UTC, datetime

from connectors.durations import MILLISECONDS, milliseconds_in
from watchword.errors import InvalidArgument


def now_ms() -> int:
    """This machine's time in milliseconds since 1970."""
    return time.time_ns() // 1_000_000


def moment(at_ms: int) -> str:
    """Milliseconds since 1970 as date and time in UTC; empty for 0, which stands for never."""
    return datetime.fromtimestamp(at_ms / 1000, UTC).strftime("%Y-%m-%d %H:%M:%SZ") if at_ms else ""


def duration(milliseconds: int | None) -> str:
    """Format a duration in the largest unit that gives at least 2: 45 s, 12 min, 3 h, 2 d."""
    if milliseconds is None:
        return ""
    seconds = milliseconds // 1000
    for unit in ("d", "h", "min"):
        size = MILLISECONDS[unit] // 1000
        if seconds >= 2 * size:
            return f"{seconds // size} {unit}"
    return f"{seconds} s"


def seconds_option(option: str, least: float, most: float, *, whole: bool = True) -> Callable[[object], float]:
    """Return a parser for a duration option of `least` to `most` seconds. Fractions are refused if `whole`.

    The parser raises InvalidArgument for any other value.
    """

    def seconds(value: object) -> float:
        try:
            found = milliseconds_in(str(value), "s") / 1000
        except ValueError:
            raise InvalidArgument(
                f"{option} must be a duration",
                field=option,
                advice="write it as 90s, 15m or 1h, or as a number of seconds",
            ) from None
        if not least <= found <= most or (whole and found != int(found)):
            whole_only = ", in whole seconds" if whole else ""
            raise InvalidArgument(
                f"{option} must be {as_written(round(least * 1000))} to {as_written(round(most * 1000))}{whole_only}",
                field=option,
                advice="choose another",
            )
        return int(found) if whole else found

    return seconds


def as_written(milliseconds: int) -> str:
    """Format a duration exactly, as an operator would write it: 15m, 7d, 250ms."""
    units = (unit for unit in ("d", "h", "m", "s") if milliseconds and milliseconds % MILLISECONDS[unit] == 0)
    unit = next(units, "ms")
    return f"{milliseconds // MILLISECONDS[unit]}{unit}" if milliseconds else "0"


def moment_ms(option: str, text: str, *, zone: bool = False) -> int:
    """Parse a time option into milliseconds since 1970, or 0 if `text` is empty.

    The time is in ISO 8601, or is a duration: `1h` means an hour ago. A time without a time zone is in UTC. With
    `zone`, a time zone is required and durations are refused.

    Raises:
        InvalidArgument: `text` is neither.
    """
    if not text:
        return 0
    if not zone:
        try:
            ago_ms = milliseconds_in(text) if text.strip()[-1:].isalpha() else None
        except ValueError:
            ago_ms = None
        if ago_ms is not None:
            return max(0, now_ms() - int(ago_ms))
    try:
        found = datetime.fromisoformat(text.strip().replace(" UTC", "Z"))  # as journalctl writes it
    except ValueError:
        found = None
    if found is None or (zone and found.tzinfo is None):
        examples = "2026-03-01T02:30:00Z or 2026-03-01T02:30:00+01:00" if zone else "2026-11-24T08:00Z or 1h (ago)"
        raise InvalidArgument(
            f"--{option} must be a date and time{' with its time zone' if zone else ''}",
            field=option,
            advice=f"write it as {examples}",
        )
    return max(0, round((found if found.tzinfo else found.replace(tzinfo=UTC)).timestamp() * 1000))
