"""Reads the logs of the YubiKey Personalization Tool. Their columns are listed in `headerless_lists`."""

from collections.abc import Mapping
from typing import Final

from connectors.imports.errors import FileRefused
from connectors.imports.tables.headings import fold_heading
from connectors.imports.tables.table import Table
from connectors.messages import worded

LOG_START: Final = "LOGGING START"
_COUNTER_DIGITS_MAX: Final = 7
_MODHEX: Final = str.maketrans("cbdefghijklnrtuv", "0123456789abcdef")
_VENDOR_CHARACTERS: Final = 4  # at the beginning of a key's identifier


def not_oath() -> FileRefused:
    return FileRefused(
        worded("these are Yubico OTP keys, not OATH tokens"), advice=worded("program them with OATH-HOTP")
    )


def check_headings(table: Table) -> None:
    """Raise FileRefused if a table has the private identities that only Yubico OTP uses."""
    if any("privateid" in fold_heading(heading) for heading in table.headings):
        raise not_oath()


def is_log(cells: Mapping[str, str]) -> bool:
    return "slot_use" in cells or "slot_counter" in cells


def cells_of(cells: Mapping[str, str]) -> Mapping[str, str]:
    """Add the serial number and the counter to a row of a log. Raises ValueError."""
    counter = (cells.get("slot_counter", cells.get("counter")) or "").removesuffix(".0").removesuffix(",0")
    if cells.get("slot_use", "OATH-HOTP") != "OATH-HOTP" or not 0 < len(counter) <= _COUNTER_DIGITS_MAX:
        is_other = counter or "slot_use" in cells
        how = (
            worded("program it with OATH-HOTP")
            if is_other
            else worded("if it does, write its counter into the third cell")
        )
        raise ValueError(worded("this slot of the YubiKey generates no OATH codes; %(how)s", how=how))
    serial = cells.get("serial") or _serial_in(cells.get("public_id", ""))
    if not serial:
        raise ValueError(
            worded("this form of Yubico's log has no serial numbers; write the key's into the fourth cell")
        )
    return {**cells, "serial": serial, "counter": counter}


def _serial_in(identifier: str) -> str:
    """Return the serial number in the identifier that a YubiKey types, which the log has in modhex."""
    number = identifier if identifier.isdecimal() else identifier[_VENDOR_CHARACTERS:].translate(_MODHEX)
    return number.lstrip("0") if number.isdecimal() else identifier
