"""Reads tables of tokens: of makers, of other servers, and of `watchword token export`."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import islice
from typing import Final, NamedTuple

from connectors.imports.errors import FileRefused, Problem, another_header
from connectors.imports.tables.cells import is_total, plain_name, serial_number, unformatted
from connectors.imports.tables.headings import Headings, folded
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table
from connectors.imports.tokens.columns import COLUMNS
from connectors.imports.tokens.fates import Fate, is_nobody
from connectors.imports.tokens.found import (
    ALGORITHMS,
    ENCODED_TWICE,
    TYPES,
    UNKNOWN,
    USUAL_SECRET_BYTES,
    FoundToken,
    Given,
    algorithm_of,
    is_encoded_twice,
    settings_of,
)
from connectors.imports.tokens.headerless import COMMENT, serial_of_yubikey
from connectors.imports.tokens.hints import is_sentence, known_by_columns, said_in
from connectors.imports.tokens.remarks import refusal
from connectors.imports.tokens.review import Review
from connectors.imports.tokens.secrets import ENCODED, FORMS, base32, form_of
from connectors.imports.tokens.units import in_our_units
from connectors.imports.tokens.uris import SCHEME, token_in_uri
from watchword.v1.administration_pb2 import TOKEN_TYPE_TOTP, Algorithm, TokenType

NEEDED: Final = ("secret",)
# What a heading says of the secrets below it. Microsoft Entra ID wants base 32 under "secret key".
HEADINGS: Final = {"hex": "hex", "base32": "base32", "base64": "base64", "secretkey": "base32"}
SECRETS_JUDGED: Final = 1_000
SAID: Final = ("type", "interval", "digits", "algorithm")
SHA1_SECRET_BYTES: Final = 20
LONG_SECRET_BYTES: Final = 32  # LinOTP takes SHA-256 for them, others SHA-1
USUAL_PERIODS: Final = ("30", "60")
_FORM_NAMES: Final = {"hex": "hexadecimal", "base32": "base 32", "base64": "base 64", "text": "text"}
_LAST_STEP: Final = re.compile(r"(?:[0-9]{1,15})?")
_SERIAL: Final = re.compile(r"(?:[HT]OTP|OATH)[0-9A-F]{8}")  # the name in privacyIDEA's URIs
_DRIFT: Final = re.compile(r"-?[0-9]{1,5}")
# Kinds of tokens that make no OATH codes.
_OTHER_TYPE: Final = re.compile(
    r"\b(?:m-?otp|ocra|tan|spass|pw|sms|e?mail|yubi(?:key$|co.?otp)|radius|remote|u2f|fido2?|webauthn|passkey|push|steam"
    r"|securid|rsa|paper|registration|question|certificate|sshkey|daypassword|indexedsecret|4eyes|tiqr|vasco)\b",
    re.IGNORECASE,
)
TOKENS_MAX: Final = 1_000_000

_TYPE_WORDS: Final = {
    **TYPES,
    **dict.fromkeys(("time", "timebased", "zeitbasiert"), TYPES["totp"]),
    **dict.fromkeys(("hmac", "event", "eventbased", "counter", "counterbased", "ereignisbasiert"), TYPES["hotp"]),
}
_LETTERS_ONLY: Final = re.compile(rf"[A-Z]{{16,}}=*|{SCHEME}://.*")  # one short secret in 28 has no digit
_REMARK: Final = re.compile(r"[^\W\d_]{3}.*\s|\s.*[^\W\d_]{3}")
_NUMBER: Final = re.compile(r"(\d{1,19})(?:[.,]00?)?(?: ?(?:s|sec|seconds|digits))?")
_HEADING_CHARACTERS_MAX: Final = 32  # for speed: most secrets are longer
_KNOWN: Final = Headings(COLUMNS)
_COUNTERS: Final = ("counter", "interval_or_event", "slot_counter")
_COUNTER_DIGITS_MAX: Final = 7  # of a YubiKey


class _Usual(NamedTuple):
    """What the first rows of a list have in common.

    `form`: of their secrets. `said`: what is known of other tokens, so that one without it lacks something.
    `has_counters`: whether numbers that could be intervals or counters are no intervals.
    """

    form: str
    said: Sequence[str]
    has_counters: bool
    has_long_secrets: bool


def tokens_in_table(
    table: Table, given: Given, above: Mapping[str, str], review: Review
) -> Iterator[FoundToken | Problem]:
    """The tokens in a table. `above`: what its title says of their codes. Raises FileRefused."""
    usual = _usual_in(table, given, review)
    for_all = replace(given, **{name: value for name, value in above.items() if not getattr(given, name)})
    # The operator was asked for the algorithm because of the long secrets. LinOTP, for one, goes by the length.
    for_short = replace(for_all, algorithm=above.get("algorithm", "SHA1" if given.algorithm else ""))

    headings = dict(zip(table.columns, table.headings, strict=True))
    last_period_s = 0

    def read(row: Row) -> FoundToken:
        nonlocal last_period_s
        row = in_our_units(row, headings)
        said = review.codes_of(row)
        is_short = usual.has_long_secrets and len(FORMS[usual.form](row.cells["secret"]) or "") == SHA1_SECRET_BYTES
        known = _completed(for_short if is_short else for_all, said, row.cells)
        _check_complete(row.cells, usual.said, known)
        token = _token(row, usual, known)
        is_counted, last_period_s = token.period_s == last_period_s + 1, token.period_s
        if is_counted and token.period_s > 1:
            raise ValueError("its interval is one more than that above, as if a spreadsheet had counted on; correct it")
        review.compare(token, said)
        if token.type != TOKEN_TYPE_TOTP and not any(map(row.cells.get, _COUNTERS)):
            review.lacks_counter(row)
        return token

    return tokens_in_rows(table, review, read)


def tokens_in_rows(table: Table, review: Review, read: Callable[[Row], FoundToken]) -> Iterator[FoundToken | Problem]:
    """`read`: the token in a row; it raises ValueError with the problem. Raises FileRefused."""
    is_first = True
    for number, row in enumerate(table.rows()):
        if number == TOKENS_MAX:
            raise FileRefused(f"the file has more than {TOKENS_MAX:,} tokens", advice="split it")
        if isinstance(row, Problem):
            yield row
        elif table.header_line and _is_header(row):
            raise another_header(row.line)
        elif is_remark(row) if table.header_line else _is_above(row, is_first=is_first):
            review.leave_out(row)
        else:
            is_first = False
            verdict = review.verdict(row)
            if verdict and (verdict.fate is Fate.OUT_OF_USE or not row.cells.get("serial")):
                yield refusal(row.line, verdict.where)
                continue
            try:
                token = read(row)
            except ValueError as error:
                yield Problem(row.line, str(error))
            else:
                review.compare_counter(row, token)
                yield replace(token, user="") if verdict else token


def _is_header(row: Row) -> bool:
    return len(row.cells["secret"]) < _HEADING_CHARACTERS_MAX and _KNOWN.columns([row.cells["secret"]]) == ("secret",)


def token_of_uri(row: Row, given: Given, services: set[str]) -> FoundToken:
    """Of a row whose secret is an `otpauth://` URI. Raises ValueError.

    The row's user counts more than the URI's. Its other cells complete the URI, and must not contradict it.
    """
    cells = row.cells
    said = {name: str(_number(name, cell)) for name in ("interval", "digits") if (cell := cells.get(name))}
    if cell := cells.get("algorithm"):
        said |= {"algorithm": said_in(cell).get("algorithm", cell)}
    if kind := _type_of(cells.get("type", "")):  # password managers write "login" there
        said |= {"type": "totp" if kind == TOKEN_TYPE_TOTP else "hotp"}
    uri = cells["secret"]
    if cells.get("user") and base32(uri) and not FORMS["hex"](uri):  # password managers keep what was typed in
        uri = f"{SCHEME}://totp/-?secret={uri.replace(' ', '')}"
    token = token_in_uri(row.line, uri, _with(given, tuple(said.items())), services)
    for name, taken in settings_of(token).items():
        if taken not in ("", said.get(name, taken)):
            raise ValueError(f"its URI says {name} {taken}, and the column beside it something else; correct one")
    if token.type != TOKEN_TYPE_TOTP:  # the URI has the counter of the first day
        token = replace(token, counter=max(token.counter, _number("counter", cells.get("counter") or "0")))
    serial = _unformatted("serial number", row.cells.get("serial", ""), serial_number)
    if "serial" not in cells and cells.get("user", token.user) != token.user and _SERIAL.fullmatch(token.user):
        serial = token.user
    is_in_stock = is_nobody(cells["user"]) if "user" in cells else token.user == serial
    user = "" if is_in_stock else _unformatted("user", cells.get("user") or token.user)
    return replace(token, user=user, serial=serial)


def _completed(for_all: Given, said: Mapping[str, str], cells: Mapping[str, str]) -> Given:
    """What is said of this token and, for the rest, of all. A token with an interval is of type TOTP."""
    is_timed = cells.get("interval") or ("interval" in said and "type" not in said)
    if is_timed and not cells.get("counter", "").strip("0"):
        said = {**said, "type": "totp"}
    return _with(for_all, tuple(said.items())) if said else for_all


@lru_cache
def _with(given: Given, said: tuple[tuple[str, str], ...]) -> Given:
    return replace(given, **dict(said))


def _usual_in(table: Table, given: Given, review: Review) -> _Usual:
    """Raises FileRefused."""
    judged = [row for row in islice(table.rows(), SECRETS_JUDGED) if isinstance(row, Row)]
    secrets = [secret for row in judged if (secret := row.cells["secret"])]
    heading = folded(table.headings[table.columns.index("secret")])
    named = next((form for word, form in HEADINGS.items() if word in heading), "")
    form = form_of(secrets, given.secrets, in_doubt=named) if secrets else "base32"
    said = [
        name for name in SAID if (table.header_line or name == "type") and any(row.cells.get(name) for row in judged)
    ]
    if "interval_or_event" not in table.columns:
        said += {name for row in judged for name in review.codes_beside(row)} - known_by_columns(table)
    moving = {row.cells.get("interval_or_event", "") for row in judged} - {""}
    has_counters = any(_NUMBER.fullmatch(each) and not _is_usual_period(each) for each in moving)
    return _Usual(form, said, has_counters, any(len(FORMS[form](each) or "") >= LONG_SECRET_BYTES for each in secrets))


def _is_usual_period(text: str) -> bool:
    return str(_number("interval", text)) in USUAL_PERIODS


def _check_complete(cells: Mapping[str, str], said: Sequence[str], given: Given) -> None:
    """Raises ValueError if the list has something for other tokens that this one lacks. `said`: its names."""
    for name in said:
        if cells.get(name) or getattr(given, name):
            continue
        if name != "interval" or TYPES["hotp"] not in (_type_of(cells.get("type", "")), _type_of(given.type)):
            raise ValueError(f"nothing says its {name}, unlike that of others: fill it in, or say --{name}")


def _type_of(text: str) -> "TokenType.ValueType | None":
    return _TYPE_WORDS.get(folded(text).removeprefix("oath")) or TYPES.get(said_in(text).get("type", ""))


def _is_above(row: Row, *, is_first: bool) -> bool:
    """Whether a row of a list without a header is a comment or a title. A serial number alone is neither.

    `is_first`: no token is above it. Then it may also have headings that aren't known, which have no digits.
    """
    first, *others = row.cells.values()
    has_digits = any(map(str.isdecimal, "".join(row.cells.values())))
    return bool(COMMENT.match(first)) or is_sentence([first, *others]) or (is_first and not has_digits)


def is_remark(row: Row) -> bool:
    """Whether a row has only a text, such as "Total: 3 tokens" or "Regards, Anna". A serial number alone is none."""
    filled = [*filter(str.strip, row.all_cells)]
    if not any(map(str.isdecimal, "".join(filled))):
        return not _LETTERS_ONLY.fullmatch(row.cells.get("secret", ""))
    if row.cells.get("secret"):
        return is_total(" ".join(filled))
    return is_total(filled[0]) or (len(filled) == 1 and bool(_REMARK.search(filled[0])))


def _token(row: Row, usual: _Usual, given: Given) -> FoundToken:
    """The token in a row; its period is UNKNOWN if nothing says it. Raises ValueError with the problem."""
    cells = row.cells
    secret = FORMS[usual.form](cells["secret"])
    if not cells["secret"]:
        raise ValueError("it has no secret")
    if not secret:
        _unformatted("secret", cells["secret"])  # a seed that has digits only looks like a number
        raise ValueError(f"its secret is not valid {_FORM_NAMES[usual.form]}{_other_form(cells['secret'])}")
    if is_yubikey := "slot_use" in cells or "slot_counter" in cells:
        cells = _of_yubikey(cells)
    named = "hotp" if is_yubikey else given.type
    kind, algorithm = _kind_and_algorithm(cells.get("type", ""), cells.get("algorithm", ""), named, given.algorithm)
    moving, counter = cells.get("interval_or_event", ""), cells.get("counter", "")
    if kind is None:
        if counter and not cells.get("interval"):
            raise ValueError("it has a counter, and nothing says its type: say --type hotp or --type totp")
        if moving and (usual.has_counters or not _is_usual_period(moving)):
            raise ValueError(
                "its number may be a counter, and nothing says its type: say --type hotp or --type totp or, if that "
                "number is neither a counter nor an interval, write a heading above each column"
            )
        kind = TOKEN_TYPE_TOTP
    if len(secret) >= LONG_SECRET_BYTES and not (cells.get("algorithm") or given.algorithm):
        if is_encoded_twice(secret):
            raise ValueError(f"its secret {ENCODED_TWICE}, or else say --algorithm")
        raise ValueError(
            f"its secret has {len(secret)} bytes, so it may be for SHA256 or SHA512, or encrypted: "
            "ask its maker, and say --algorithm"
        )
    is_timed = kind == TOKEN_TYPE_TOTP
    interval = cells.get("interval") or (moving if is_timed else "") or given.interval
    last_step, drift = cells.get("last_step", ""), cells.get("drift") or "0"
    if "last_step" not in cells:
        drift = "0"  # elsewhere, it may be seconds
    if (last_step or drift != "0") and not (_LAST_STEP.fullmatch(last_step) and _DRIFT.fullmatch(drift)):
        raise ValueError("last_step or drift is not a number")
    return FoundToken(
        row.line,
        secret,
        ""
        if is_nobody(cells.get("user", ""))
        else _unformatted("user", cells.get("user", "")).replace("''", "'"),  # for Entra
        _unformatted("serial number", cells.get("serial", ""), serial_number),
        kind,
        algorithm,
        _number("digits", cells.get("digits") or given.digits or "6"),
        (_number("interval", interval) if interval else UNKNOWN) if is_timed else 0,
        _number("counter", counter or (not is_timed and moving) or "0"),
        int(last_step) if last_step and is_timed else None,
        int(drift),
    )


def _other_form(secret: str) -> str:
    """Advice for lists from several makers. It is not guessed: a secret with a typing error could have another form."""
    forms = (form for form, decode in ENCODED.items() if len(decode(secret) or "") in USUAL_SECRET_BYTES)
    form = next(forms, "")
    return form and f", unlike others; if it is {form}, import with --partial, then again with --secrets {form}"


def _of_yubikey(cells: Mapping[str, str]) -> Mapping[str, str]:
    """The cells of a log of Yubico's program, with those that other lists have. Raises ValueError."""
    counter = cells.get("slot_counter", cells.get("counter")) or ""
    counter = counter.removesuffix(".0").removesuffix(",0")
    if cells.get("slot_use", "OATH-HOTP") != "OATH-HOTP" or not 0 < len(counter) <= _COUNTER_DIGITS_MAX:
        how = (
            "program it with OATH-HOTP"
            if counter or "slot_use" in cells
            else "if it does, write its counter into the third cell"
        )
        raise ValueError(f"this slot of the YubiKey makes no OATH codes; {how}")
    serial = cells.get("serial") or serial_of_yubikey(cells.get("public_id", ""))
    if not serial:
        raise ValueError("this form of Yubico's log has no serial numbers: write that of the key into the fourth cell")
    return {**cells, "serial": serial, "counter": counter}


@lru_cache  # a list has the same words in each row
def _kind_and_algorithm(
    kind: str, algorithm: str, given_kind: str, given_algorithm: str
) -> "tuple[TokenType.ValueType | None, Algorithm.ValueType]":
    """The type is None if nothing says it. Some lists have it in the column of the algorithm. Raises ValueError."""
    kind, algorithm = (name.rpartition(":")[2] for name in (kind, algorithm))  # as in PSKC
    said = said_in(algorithm)
    found = _type_of(kind) or _type_of(said.get("type", ""))
    if other := None if found else _OTHER_TYPE.search(f"{kind} {algorithm}".strip()):
        raise ValueError(f"its type is {other[0].upper()}, and not one of {', '.join(TYPES)}: remove its row")
    found = found or _type_of(given_kind)
    if kind and found is None:
        raise ValueError(f"its type is not one of {', '.join(TYPES)}: remove its row or, if it is one, say --type")
    function = algorithm_of(said.get("algorithm") or ("" if said else algorithm) or given_algorithm or "sha1")
    if function is None:
        raise ValueError(f"its algorithm is not one of {', '.join(ALGORITHMS)}")
    return found, function


def _unformatted(name: str, text: str, read: Callable[[str], str] = unformatted) -> str:
    """Raises ValueError if a spreadsheet has changed the number."""
    try:
        return read(plain_name(text))
    except ValueError as error:
        raise ValueError(f"its {name}: {error}") from None


@lru_cache
def _number(name: str, text: str) -> int:
    text = said_in(text).get(name, text)  # as in "60 seg"
    found = _NUMBER.fullmatch(text)
    if found is None or not text.isascii():
        raise ValueError(
            f"its {name} is not a number"
            + ("; write seconds, such as 60" if name == "interval" else "; write digits only")
        )
    return int(found[1])
