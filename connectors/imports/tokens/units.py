"""Converts the intervals and counters of a list by what their headings say."""

import re
from collections.abc import Mapping
from typing import Final

from connectors.imports.tables.rows import Row

_MINUTES: Final = re.compile(r"(?<![a-z])min", re.IGNORECASE)
_OF_MINUTES: Final = {"1": "60", "1.0": "60", "0.5": "30", "0,5": "30"}
_OF_TIMES: Final = {
    "60000": "60",
    "30000": "30",
    "0:01:00": "60",
    "00:01:00": "60",
    "0:00:30": "30",
    "00:00:30": "30",
}  # or of milliseconds
_LAST_USED: Final = re.compile("last|letzt|derni[eè]r|ultimo|último")
_HEX: Final = re.compile("(?:0x)?[0-9A-Fa-f]{1,16}")
_DECIMAL: Final = re.compile("([0-9]{1,19})(?:[.,]00?)?")
_EIGHT_BYTES: Final = re.compile("(?=[0-9]{16}$)0{8,}[1-9][0-9]+")


def in_our_units(row: Row, headings: Mapping[str, str]) -> Row:
    """The row with its interval in seconds, and the decimal counter of the next code. Raises ValueError."""
    converted = {}
    if interval := row.cells.get("interval"):
        seconds = _OF_MINUTES if _MINUTES.search(headings["interval"]) else _OF_TIMES
        converted["interval"] = seconds.get(interval, interval)
    if counter := row.cells.get("counter"):
        converted["counter"] = _next_counter(counter, headings["counter"].lower())
    return row._replace(cells={**row.cells, **converted})


def _next_counter(cell: str, heading: str) -> str:
    if "hex" in heading or cell.startswith("0x"):
        number = int(cell, 16) if _HEX.fullmatch(cell) else None
    elif _EIGHT_BYTES.fullmatch(cell) and "dec" not in heading:
        raise ValueError("its counter may be in hexadecimal digits: write (hex) or (decimal) behind its heading")
    else:
        number = int(found[1]) if (found := _DECIMAL.fullmatch(cell)) else None
    if number is None:
        raise ValueError("its counter is not a number; write digits only")
    return str(number + bool(_LAST_USED.search(heading)))  # a code that was used must not count again
