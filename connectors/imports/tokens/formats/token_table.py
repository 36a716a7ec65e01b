"""Reads tables of tokens, as CSV or Excel: from vendors, from other servers, and from `watchword token export`."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import islice
from typing import Final

from connectors.imports.errors import FileRefused, Problem, another_header
from connectors.imports.line_lists import LineList
from connectors.imports.tables.cells import is_total, plain_name, serial_number, undo_formatting
from connectors.imports.tables.column_map import mapping_as_options
from connectors.imports.tables.headings import fold_heading, quote_heading
from connectors.imports.tables.rows import Row
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import UNFINISHED, Table
from connectors.imports.tables.unused_columns import UnusedColumns
from connectors.imports.tokens.checks import NO_COUNTER, without_odd_secrets, without_truncated
from connectors.imports.tokens.formats import yubico
from connectors.imports.tokens.formats.headerless_lists import COMMENT, find_table
from connectors.imports.tokens.formats.privacyidea import WITHOUT_STATES
from connectors.imports.tokens.ignored_cells import IgnoredCells
from connectors.imports.tokens.lost_tokens import LostTokens, Status, is_nobody
from connectors.imports.tokens.mapping import KNOWN, headings_of, map_tokens
from connectors.imports.tokens.mentions import USUAL, find_mentioned_settings, is_sentence, titles_of
from connectors.imports.tokens.model import (
    ALGORITHMS,
    ASK_FOR_ALGORITHM,
    PERIOD_S,
    SETTINGS,
    TYPES,
    UNKNOWN,
    USUAL_SECRET_BYTES,
    FoundToken,
    TokenDefaults,
    TokenFile,
    TokenMapping,
    algorithm_of,
    settings_of,
)
from connectors.imports.tokens.secrets import ENCODED, FORMS, form_of
from connectors.messages import by_place, joined, message_of, worded
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP, TOKEN_TYPE_TOTP, Algorithm, TokenType

TOKENS_MAX: Final = 1_000_000
SAMPLE_ROWS: Final = 1_000
SECRET_CHARACTERS_MIN: Final = 16
SHA1_SECRET_BYTES: Final = 20
LONG_SECRET_BYTES: Final = 32  # LinOTP uses SHA-256 for these, and others SHA-1
# The encoding of secrets that a heading implies. Microsoft Entra ID specifies base32 for "secret key".
_FORM_BY_HEADING: Final = {"hex": "hex", "base32": "base32", "base64": "base64", "secretkey": "base32"}
_TYPE_WORDS: Final = {
    **TYPES,
    **dict.fromkeys(("time", "timebased", "zeitbasiert"), TOKEN_TYPE_TOTP),
    **dict.fromkeys(("hmac", "event", "eventbased", "counter", "counterbased", "ereignisbasiert"), TOKEN_TYPE_HOTP),
}
_NOT_OATH: Final = re.compile(
    r"\b(?:m-?otp|ocra|tan|spass|pw|sms|e?mail|yubi(?:key$|co.?otp)|radius|remote|u2f|fido2?|webauthn|passkey|push|steam"
    r"|securid|rsa|paper|registration|question|certificate|sshkey|daypassword|indexedsecret|4eyes|tiqr|vasco)\b",
    re.IGNORECASE,
)
_MINUTES: Final = {"1": "60", "1.0": "60", "0.5": "30", "0,5": "30"}
_TIMES: Final = {
    "1 min": "60",
    "60000": "60",
    "30000": "30",
    "0:01:00": "60",
    "00:01:00": "60",
    "0:00:30": "30",
    "00:00:30": "30",
}
_NUMBER: Final = re.compile(r"([0-9]{1,19})(?:[.,]00?)?(?: ?(?:s|sec|seconds|digits))?")
_LAST_USED: Final = re.compile("last|letzt|derni[eè]r|ultimo|último")
_DRIFT: Final = re.compile("-?[0-9]{1,5}")
_IN_SECONDS: Final = re.compile(r"\bs\b|se[ck]")
_SURELY_STEPS_MAX: Final = 10  # if no drift in a file is larger, it is not in seconds
_EIGHT_BYTES: Final = re.compile("(?=[0-9]{16}$)0{8,}[1-9][0-9]+")
_WITHOUT_DIGITS: Final = re.compile(r"[A-Z]{16,}=*|otpauth://.*")  # one in 28 short base32 secrets has no digit
_REMARK: Final = re.compile(r"[^\W\d_]{3}.*\s|\s.*[^\W\d_]{3}")
_WORDS: Final = re.compile(r"[^\da-z]*[a-z]\D*")


def recognizes(file: SourceFile) -> bool:
    """Whether a table has a column of secrets. A table of users may have one for other keys, such as door keys."""
    try:
        table = find_table(file, headings_of(TokenMapping()))
    except FileRefused:
        return False
    if "secret" not in table.columns:
        return False
    secrets = [row.cells["secret"] for row in table.first_rows()]
    return not secrets or any(
        len(each) >= SECRET_CHARACTERS_MIN and (table.header_line or not _WORDS.fullmatch(each)) for each in secrets
    )


def read(file: SourceFile, mapping: TokenMapping) -> TokenFile:
    return read_table_of_tokens(find_table(file, headings_of(mapping), mapping.layout), mapping, file.name)


def read_table_of_tokens(table: Table, mapping: TokenMapping, file_name: str = "") -> TokenFile:
    """Read the tokens in a table. Raises FileRefused or Unconfirmed."""
    yubico.check_headings(table)
    table, defaults = map_tokens(table, mapping, file_name)
    cells = _TokenCells(table, defaults, is_algorithm_given=bool(mapping.defaults.algorithm))
    found = read_rows(table, replace(mapping, defaults=defaults), cells.token)
    found.found = without_odd_secrets(without_truncated(found.found, is_unfinished=table.source.is_unfinished))
    found.notes += [
        by_place(
            f"{name} {getattr(defaults, name)} is used, as a title or heading says; to change that, use --{name}",
            on_pages=worded(
                "%(name)s %(value)s is used, as a title or heading says; you can choose another value when you "
                "upload the file",
                name=name,
                value=getattr(defaults, name),
            ),
        )
        for name in SETTINGS
        if getattr(defaults, name) != getattr(mapping.defaults, name)
    ]
    found.notes += cells.notes.texts()
    if not table.header_line and tuple(table.columns[:4]) == ("user", "serial", "secret", "type"):
        found.warnings.append(WITHOUT_STATES)
    if "slot_counter" in table.columns and not defaults.digits:
        found.notes.append(
            by_place(
                "this log does not give the length of the codes, so 6 is used; for 8, add --digits 8",
                on_pages=worded(
                    "this log does not give the length of the codes, so 6 is used; you can choose 8 digits when you "
                    "upload the file"
                ),
            )
        )
    return found


def read_rows(table: Table, mapping: TokenMapping, token_in: Callable[[Row], FoundToken]) -> TokenFile:
    """Read a mapped table, skipping titles and refusing lost tokens. `token_in` raises ValueError for a wrong row."""
    lost = LostTokens(table, mapping.users_sheet)
    unused = UnusedColumns(table)
    ignored = IgnoredCells(table)
    skipped = LineList()
    titles = {line for line, _ in titles_of(table)}
    found: list[FoundToken | Problem] = []
    section: dict[str, tuple[str, str]] = {}  # the settings that the last titles mention, and where
    has_tokens = False
    rows_without_token = 0
    for row in table.rows():
        if len(found) == TOKENS_MAX:
            raise FileRefused(
                worded("the file has more than %(number)s tokens", number=format(TOKENS_MAX, ",")), advice="split it"
            )
        if isinstance(row, Problem):
            found.append(row)
        elif (
            table.header_line
            and len(row.cells["secret"]) < LONG_SECRET_BYTES
            and KNOWN.name(row.cells["secret"]) == "secret"
        ):
            raise another_header(row.line)
        elif is_remark(row) if table.header_line else _is_comment(row, is_first=not has_tokens):
            skipped.add(row.line, worded("skipped, since there is no token"))
            rows_without_token += 1
            if row.line not in titles and not row.all_cells[0].startswith(yubico.LOG_START):
                lost.add_title(row)
                mentioned = find_mentioned_settings(" ".join(row.all_cells))
                section |= {
                    name: (value, worded("the title in line %(line)s", line=row.line))
                    for name, value in mentioned.items()
                }
        else:
            has_tokens = True
            unused.add(row)
            verdict = None if mapping.ignore_remarks else lost.verdict(row)
            if verdict and (verdict.status is Status.UNUSABLE or not row.cells.get("serial")):
                found.append(verdict.refusal(row.line, _read_if_valid(token_in, row)))
                continue
            try:
                token = token_in(row)
                if not mapping.ignore_remarks:
                    _check_mentions(token, row, {**section, **dict(_mentions_in(table, row))}, mapping.defaults)
                ignored.add(row, token)
                found.append(replace(token, user="") if verdict else token)
            except ValueError as error:
                found.append(Problem(row.line, message_of(error)))
    notes = [*table.notes(mapping.users_sheet), *unused.notes(), *ignored.notes(), *skipped.texts(), *lost.notes()]
    warnings = [worded("%(what)s; check the last row", what=UNFINISHED)] if table.source.is_unfinished else []
    return TokenFile(
        table.description,
        found,
        notes,
        warnings,
        mapping_as_options(ignored.without_unstored_columns()),
        rows_without_token=rows_without_token,
    )


def _read_if_valid(token_in: Callable[[Row], FoundToken], row: Row) -> FoundToken | None:
    try:
        return token_in(row)
    except ValueError:
        return None


def _mentions_in(table: Table, row: Row) -> Iterator[tuple[str, tuple[str, str]]]:
    for place in table.unused:
        for name, value in find_mentioned_settings(row.all_cells[place]).items():
            yield name, (value, worded("the column %(heading)s", heading=quote_heading(table.headings[place])))


def _check_mentions(
    token: FoundToken, row: Row, mentions: Mapping[str, tuple[str, str]], defaults: TokenDefaults
) -> None:
    """Raise ValueError if a remark contradicts a setting that the row itself does not provide."""
    for name, (value, where) in mentions.items():
        used = settings_of(token)[name] or (defaults.interval or USUAL[name] if token.period_s == UNKNOWN else value)
        columns = {"type": ("type", "interval"), "interval": ("interval", "interval_or_event")}.get(name, (name,))
        if used != value and not any(map(row.cells.get, columns)):
            raise ValueError(
                by_place(
                    f"{where} mentions {name} {value}, but {used} would be used; add a column {name} or --{name} "
                    f"{value}, or use --ignore-remarks",
                    on_pages=worded(
                        "%(where)s mentions %(name)s %(value)s, but %(used)s would be used; add a column with that "
                        "setting, or choose it when you upload the file",
                        where=where,
                        name=name,
                        value=value,
                        used=used,
                    ),
                )
            )


def _is_comment(row: Row, *, is_first: bool) -> bool:
    """Whether a row of a headerless list is a comment, a title, or (before the first token) unknown headings."""
    first, *others = row.cells.values()
    has_digits = any(map(str.isdecimal, "".join(row.cells.values())))
    return bool(COMMENT.match(first)) or is_sentence([first, *others]) or (is_first and not has_digits)


def is_remark(row: Row) -> bool:
    """Whether a row has only text, such as "Total: 3 tokens". A serial number without a secret is not a remark."""
    filled = [*filter(str.strip, row.all_cells)]
    if not any(map(str.isdecimal, "".join(filled))):
        return not _WITHOUT_DIGITS.fullmatch(row.cells.get("secret", ""))
    if row.cells.get("secret"):
        return is_total(" ".join(filled))
    return is_total(filled[0]) or (len(filled) == 1 and bool(_REMARK.search(filled[0])))


class _TokenCells:
    """Validates the cells of each row, with the help of what the first rows have in common. Raises FileRefused."""

    def __init__(self, table: Table, defaults: TokenDefaults, *, is_algorithm_given: bool) -> None:
        self.notes = LineList()
        self._headings = {name: heading.lower() for name, heading in zip(table.columns, table.headings, strict=True)}
        self._is_last_counter = bool(_LAST_USED.search(self._headings.get("counter", "")))
        self._last_period_s = 0
        rows = [row.cells for row in islice(table.rows(), SAMPLE_ROWS) if isinstance(row, Row)]
        secrets = [cells["secret"] for cells in rows if cells["secret"]]
        implied = next(
            (form for word, form in _FORM_BY_HEADING.items() if word in fold_heading(self._headings["secret"])), ""
        )
        self._form = form_of(secrets, defaults.secrets, in_doubt=implied) if secrets else "base32"
        # If other rows state a setting, a row without it is incomplete.
        stated = SETTINGS if table.header_line else ("type",)
        self._expected = [name for name in stated if any(cells.get(name) for cells in rows)]
        numbers = {cells.get("interval_or_event", "") for cells in rows}
        self._has_counters = any(_NUMBER.fullmatch(each) and not _is_usual_period(each) for each in numbers)
        self._drift_unit = _unit_of_drift(self._headings, [cells.get("drift", "") for cells in rows])
        self._defaults = self._for_short_secrets = defaults
        if is_algorithm_given and any(len(FORMS[self._form](each) or "") >= LONG_SECRET_BYTES for each in secrets):
            self._for_short_secrets = replace(defaults, algorithm="SHA1")  # the option was needed for the long ones

    def token(self, row: Row) -> FoundToken:
        """Return the token in a row, whose period is UNKNOWN if nothing states it. Raises ValueError."""
        secret = self._secret(row.cells["secret"])
        is_yubikey = yubico.is_log(row.cells)
        cells = self._convert_units(yubico.cells_of(row.cells) if is_yubikey else row.cells)
        defaults = self._for_short_secrets if len(secret) == SHA1_SECRET_BYTES else self._defaults
        is_counted = cells.get("counter", "").strip("0") or (cells.get("counter") and self._is_last_counter)
        default_type = "hotp" if is_yubikey else "totp" if cells.get("interval") and not is_counted else defaults.type
        kind, algorithm = _type_and_algorithm(
            cells.get("type", ""), cells.get("algorithm", ""), default_type, defaults.algorithm
        )
        for name in self._expected:
            is_known = cells.get(name) or (default_type if name == "type" else getattr(defaults, name))
            if not is_known and (name != "interval" or kind != TOKEN_TYPE_HOTP):
                raise ValueError(
                    by_place(
                        f"its {name} is missing, unlike that of others; fill it in, or use --{name}",
                        on_pages=worded(
                            "its %(name)s is missing, unlike that of others; fill it in, or choose it when you "
                            "upload the file",
                            name=name,
                        ),
                    )
                )
        number = cells.get("interval_or_event", "")
        counter = cells.get("counter", "")
        if kind is None and counter and not cells.get("interval"):
            raise ValueError(
                by_place(
                    "it has a counter, but no type; use --type hotp or --type totp",
                    on_pages=worded("it has a counter, but no type; choose the type when you upload the file"),
                )
            )
        if kind is None and number and (self._has_counters or not _is_usual_period(number)):
            raise ValueError(
                by_place(
                    "its number may be a counter or an interval; use --type hotp or --type totp, or add a header",
                    on_pages=worded(
                        "its number may be a counter or an interval; choose the type when you upload the file, or "
                        "add a header"
                    ),
                )
            )
        if len(secret) >= LONG_SECRET_BYTES and not (cells.get("algorithm") or defaults.algorithm):
            problem = worded(
                "its secret has %(count)s bytes, so it may be for SHA256 or SHA512, or encrypted", count=len(secret)
            )
            raise ValueError(joined("; ", (problem, ASK_FOR_ALGORITHM)))
        is_timed = kind != TOKEN_TYPE_HOTP
        if not (is_timed or counter or number):
            self.notes.add(row.line, NO_COUNTER)
        interval = cells.get("interval") or number or defaults.interval
        period_s = self._period(interval) if is_timed else 0
        user = cells.get("user", "")
        return FoundToken(
            row.line,
            secret,
            "" if is_nobody(user) else identifier("user", user).replace("''", "'"),  # Entra ID doubles apostrophes
            identifier(worded("serial number"), cells.get("serial", ""), serial_number),
            TOKEN_TYPE_TOTP if is_timed else TOKEN_TYPE_HOTP,
            algorithm,
            integer("digits", cells.get("digits") or defaults.digits or "6"),
            period_s,
            self._counter(counter, is_timed=is_timed)
            if counter
            else integer("counter", (not is_timed and number) or "0"),
            _last_step(cells.get("last_step", "")) if is_timed else None,
            self._drift(cells.get("drift", ""), period_s) if is_timed else 0,
            hardware=True if is_yubikey else None,
        )

    def _secret(self, cell: str) -> bytes:
        if secret := FORMS[self._form](cell):
            return secret
        if not cell:
            raise ValueError(worded("it has no secret"))
        identifier("secret", cell)  # a spreadsheet treats a secret that has only digits as a number
        # The encoding is not guessed for a single row, since a secret with a typo may be valid in another one.
        other = next((form for form, decode in ENCODED.items() if len(decode(cell) or "") in USUAL_SECRET_BYTES), "")
        advice = other and by_place(
            f"; if it is {other}, import with --partial, then again with --secrets {other}",
            on_pages=worded(
                "; if it is %(other)s, import the others, and then upload the file again with that encoding of the "
                "secrets",
                other=other,
            ),
        )
        raise ValueError(
            worded(
                "its secret is not valid %(form)s%(advice)s",
                form="hexadecimal" if self._form == "hex" else self._form,
                advice=advice,
            )
        )

    def _period(self, interval: str) -> int:
        before = self._last_period_s
        self._last_period_s = integer("interval", interval) if interval else UNKNOWN
        if before > 0 and self._last_period_s == before + 1:
            raise ValueError(
                worded("its interval is one more than that above, as if a spreadsheet had filled a series")
            )
        return self._last_period_s

    def _counter(self, cell: str, *, is_timed: bool) -> int:
        """The counter of the next code, since a used one must not count again; or a time-based token's last step."""
        number = integer("counter", cell)
        return number + 1 if self._is_last_counter and not is_timed else number

    def _drift(self, cell: str, period_s: int) -> int:
        """The drift in time steps. It is 0 if its unit is unknown."""
        if not (cell and self._drift_unit):
            return 0
        if not _DRIFT.fullmatch(cell):
            raise ValueError(worded("last_step or drift is not a number"))
        if self._drift_unit == "seconds":
            return round(int(cell) / (period_s if period_s > 0 else PERIOD_S))
        return int(cell)

    def _convert_units(self, cells: Mapping[str, str]) -> Mapping[str, str]:
        """Convert the interval to seconds, and the counter to a decimal number."""
        converted = {
            name: value
            for column in ("type", "algorithm")
            for name, value in find_mentioned_settings(cells.get(column, "")).items()
            if name in ("interval", "digits") and not cells.get(name)
        }
        if interval := cells.get("interval"):
            units = _MINUTES if re.search("(?<![a-z])min", self._headings["interval"]) else _TIMES
            converted["interval"] = units.get(interval, interval)
        if (counter := cells.get("counter")) and (heading := self._headings.get("counter")):
            is_hex = "hex" in heading or counter.startswith("0x")
            if not is_hex and _EIGHT_BYTES.fullmatch(counter) and "dec" not in heading:
                raise ValueError(worded("its counter may be hexadecimal; add (hex) or (decimal) to the heading"))
            is_hex = is_hex and bool(re.fullmatch("(?:0x)?[0-9A-Fa-f]{1,16}", counter))
            converted["counter"] = str(int(counter, 16) if is_hex else integer("counter", counter))
        return {**cells, **converted}


def _last_step(cell: str) -> int | None:
    """Return the last used time step. django-otp writes -1 for a token that was never used."""
    if cell in ("", "-1"):
        return None
    if not re.fullmatch("[0-9]{1,15}", cell):
        raise ValueError(worded("last_step or drift is not a number"))
    return int(cell)


def _unit_of_drift(headings: Mapping[str, str], cells: Sequence[str]) -> str:
    """Return "steps", "seconds", or an empty text if neither the headings nor the values show it."""
    heading = headings.get("drift", "")
    if _IN_SECONDS.search(heading):
        return "seconds"
    are_small = all(_DRIFT.fullmatch(cell) and abs(int(cell)) <= _SURELY_STEPS_MAX for cell in cells if cell)
    return "steps" if "step" in heading or "last_step" in headings or are_small else ""


def _is_usual_period(text: str) -> bool:
    return (found := _NUMBER.fullmatch(text)) is not None and found[1] in ("30", "60")


def type_of(text: str) -> TokenType.ValueType | None:
    return _TYPE_WORDS.get(fold_heading(text).removeprefix("oath")) or TYPES.get(
        find_mentioned_settings(text).get("type", "")
    )


@lru_cache  # the rows of a table have the same words
def _type_and_algorithm(
    kind: str, algorithm: str, default_type: str, default_algorithm: str
) -> tuple[TokenType.ValueType | None, Algorithm.ValueType]:
    """The type is None if nothing states it. Either cell may state both, as in TOTP-SHA256. Raises ValueError."""
    kind, algorithm = (name.rpartition(":")[2] for name in (kind, algorithm))  # PSKC's names are URNs
    stated = find_mentioned_settings(algorithm)
    found = type_of(kind) or type_of(stated.get("type", ""))
    if other := None if found else _NOT_OATH.search(f"{kind} {algorithm}".strip()):
        raise ValueError(worded("its type is %(type)s, not TOTP or HOTP; remove its row", type=other[0].upper()))
    found = found or type_of(default_type)
    if kind and found is None:
        raise ValueError(
            by_place(
                "its type is not TOTP or HOTP; remove its row or, if it is one of these, use --type",
                on_pages=worded(
                    "its type is not TOTP or HOTP; remove its row or, if it is one of these, choose the type when "
                    "you upload the file"
                ),
            )
        )
    name = stated.get("algorithm") or ("" if stated else algorithm) or find_mentioned_settings(kind).get("algorithm")
    if (function := algorithm_of(name or default_algorithm or "sha1")) is None:
        raise ValueError(worded("its algorithm is not one of %(algorithms)s", algorithms=", ".join(ALGORITHMS)))
    return found, function


def identifier(name: str, cell: str, read_cell: Callable[[str], str] = undo_formatting) -> str:
    """Return a username or a serial number. Raises ValueError if a spreadsheet has changed it."""
    try:
        return read_cell(plain_name(cell))
    except ValueError as error:
        raise ValueError(worded("its %(name)s: %(error)s", name=name, error=message_of(error))) from None


@lru_cache
def integer(name: str, cell: str) -> int:
    """Return the number in a cell, which may have a unit. Raises ValueError."""
    found = _NUMBER.fullmatch(find_mentioned_settings(cell).get(name, cell))
    if found is None:
        identifier(name, cell)  # it names what a spreadsheet has done to a number, such as scientific notation
        raise ValueError(
            worded(
                "its %(name)s is not a number; write %(form)s",
                name=name,
                form=worded("seconds, such as 60") if name == "interval" else worded("digits only"),
            )
        )
    return int(found[1])
