"""OATH tokens from files of any format, with a serial number, a user, or both."""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass, field, fields, replace
from functools import lru_cache
from operator import attrgetter
from typing import Final

from connectors.exponents import EXACT_DIGITS_MAX
from connectors.imports.errors import Problem
from connectors.imports.problem_list import LineList, lines_in_words
from watchword.names import normalised_name
from watchword.v1.administration_pb2 import (
    ALGORITHM_SHA1,
    ALGORITHM_SHA256,
    ALGORITHM_SHA512,
    TOKEN_TYPE_HOTP,
    TOKEN_TYPE_TOTP,
    Algorithm,
    TokenType,
)

TYPES: Final = {"totp": TOKEN_TYPE_TOTP, "hotp": TOKEN_TYPE_HOTP}
ALGORITHMS: Final = {"sha1": ALGORITHM_SHA1, "sha256": ALGORITHM_SHA256, "sha512": ALGORITHM_SHA512}
_ALGORITHM_NAMES: Final = {number: name.upper() for name, number in ALGORITHMS.items()}
DIGITS: Final = (6, 8)
PERIODS_S: Final = range(15, 301)
PERIOD_S: Final = 30
UNKNOWN: Final = -1  # a period that the file doesn't say
SECRET_BYTES: Final = range(10, 129)
COUNTERS: Final = range(2**63)
ENCODED_TWICE: Final = (
    "seems to be a text in base32 that a database has written in hexadecimal digits; export it as text"
)
_BASE32_TEXT: Final = re.compile(rb"[A-Z2-7]{16,}=*")
USUAL_SECRET_BYTES: Final = frozenset({10, 16, 20, 32, 64})
SHA2_SECRET_BYTES: Final = (32, 64)
NO_COUNTER: Final = (
    "no counter is given, so 0 is taken; tokens that were in use need `watchword token resync`, "
    "or their old codes are accepted instead of new ones"
)
HIGHER_COUNTER: Final = "has a higher counter than is taken, so that used codes would be accepted, and new ones not"
SERIAL: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:/-]{0,63}")


@dataclass(frozen=True, slots=True)
class Given:
    """What an operator says of the tokens in a file, as far as the file doesn't say it. Empty: nothing."""

    type: str = ""
    interval: str = ""
    digits: str = ""
    algorithm: str = ""
    secrets: str = ""  # one of secrets.FORMS


NOTHING_GIVEN: Final = Given()


@dataclass(frozen=True, slots=True)
class FoundToken:
    """A token in a file. `line`: its line or, in XML, its number. `user` and `serial` may be empty.

    `remarks`: texts that people wrote about it, in files that are no tables. `user_line`: where the list of users
    names its user, if that list does.
    """

    line: int
    secret: bytes = field(repr=False)
    user: str = ""
    serial: str = ""
    type: TokenType.ValueType = TOKEN_TYPE_TOTP
    algorithm: Algorithm.ValueType = ALGORITHM_SHA1
    digits: int = 6
    period_s: int = 30
    counter: int = 0
    # Only of time-based tokens that were used before.
    last_step: int | None = None
    drift_steps: int = 0
    remarks: tuple[str, ...] = field(default=(), compare=False, repr=False)
    user_line: int = field(default=0, compare=False, repr=False)


def good(found: Iterable[FoundToken | Problem]) -> list[FoundToken]:
    return [each for each in found if isinstance(each, FoundToken)]


def settings_of(token: FoundToken) -> dict[str, str]:
    """Which codes a token makes, as options say it. Its interval is empty if it has none."""
    is_timed = token.type == TOKEN_TYPE_TOTP
    return {
        "type": "totp" if is_timed else "hotp",
        "interval": str(token.period_s) if is_timed and token.period_s != UNKNOWN else "",
        "digits": str(token.digits),
        "algorithm": _ALGORITHM_NAMES[token.algorithm],
    }


def is_behind(token: FoundToken, counter: int) -> bool:
    """Whether another source has a higher counter for a token."""
    return token.type == TOKEN_TYPE_HOTP and counter > token.counter


@lru_cache
def algorithm_of(text: str) -> "Algorithm.ValueType | None":
    """The hash function in a text such as SHA-256 or HmacSHA256; None if there is none."""
    return ALGORITHMS.get(re.sub(r"[^a-z0-9]", "", text.lower()).removeprefix("hmac"))


def with_periods(
    found: Iterable[FoundToken | Problem], given: str, doubts: list[str]
) -> Iterator[FoundToken | Problem]:
    """The same rows, with a period for each time-based token: as the operator says (`given`), or the usual one.

    `doubts` gets what the operator should check.
    """
    is_usual = False
    for each in found:
        if isinstance(each, Problem) or each.period_s != UNKNOWN:
            yield each
        else:
            is_usual = not given
            yield replace(each, period_s=int(given or PERIOD_S))
    if is_usual:
        doubts.append(
            f"tokens without a time interval: {PERIOD_S} s is taken, and some makers' tokens have 60 s; if these do, "
            "say --interval 60. If their codes change at each press of a button, say --type hotp"
        )


def without_domain(name: str, domain: str) -> str:
    """`anna` for `anna@DOMAIN` and `DOMAIN\\anna`. Other domains stay, since they have other people."""
    before, _, short = name.rpartition("\\")
    if before.casefold() == domain.casefold():
        return short
    short, _, behind = name.rpartition("@")
    return short if short and behind.casefold() == domain.casefold() else name


def overruled(found: Iterable[FoundToken | Problem], given: Given) -> list[str]:
    """Where the file says something else than the operator, and counts."""
    options = {name: value.casefold() for name, value in asdict(given).items() if value and name != "secrets"}
    lines = LineList()
    for each in found if options else ():
        for name, value in settings_of(each).items() if isinstance(each, FoundToken) else ():
            if value and options.get(name, value.casefold()) != value.casefold():
                lines.add(each.line, f"the file says {name} {value}, so --{name} is not for these tokens")
    return lines.texts()


def without_damage(rows: Sequence[FoundToken | Problem], *, is_unfinished: bool) -> Iterator[FoundToken | Problem]:
    """The rows of a list, with a Problem in place of each token whose secret seems cut, or has something behind it."""
    sizes = {len(each.secret) for each in rows if isinstance(each, FoundToken)}
    for each in without_cut(rows, is_unfinished=is_unfinished):
        size = len(each.secret) if isinstance(each, FoundToken) else 0
        if size and size not in USUAL_SECRET_BYTES and sizes & USUAL_SECRET_BYTES:
            yield Problem(
                each.line,
                f"its secret has {size} bytes, unlike others: a part is missing or too much; if it is right, "
                "import this token by itself",
            )
        else:
            yield each


def without_cut(rows: Sequence[FoundToken | Problem], *, is_unfinished: bool) -> Iterator[FoundToken | Problem]:
    """The same rows, with a Problem in place of the last one if its secret is shorter than others.

    `is_unfinished`: the last line has no end.
    """
    yield from rows[:-1]
    last, longest = rows[-1:], max((len(each.secret) for each in rows if isinstance(each, FoundToken)), default=0)
    for each in last:
        if is_unfinished and isinstance(each, FoundToken) and len(each.secret) < longest:
            what = "the last line has no end, and a shorter secret than others: the file is cut"
            yield Problem(each.line, f"{what}; if it is complete, end it with a line break")
        else:
            yield each


_without_line: Final = attrgetter(*(each.name for each in fields(FoundToken) if each.name != "line"))


def without_repetitions(found: Iterable[FoundToken | Problem], doubts: list[str]) -> Iterator[FoundToken | Problem]:
    """The same rows without those that say the same again. `doubts` gets their lines."""
    seen: set[tuple[object, ...]] = set()
    again = []
    for each in found:
        if isinstance(each, FoundToken):
            contents = _without_line(each)
            if contents in seen:
                again.append(each.line)
                continue
            seen.add(contents)
        yield each
    if again:
        doubts.append(f"left out, since another line says the same: {lines_in_words(again)}")


def without_contradictions(found: Iterable[FoundToken | Problem]) -> Iterator[FoundToken | Problem]:
    """The same rows, with a Problem in place of each token that can't be told from another one.

    Nobody knows which of two tokens has a serial number that stands twice, so both are refused. A row that is there
    twice, word for word, is no contradiction.
    """
    rows = list(found)
    tokens = [each for each in rows if isinstance(each, FoundToken) and each.serial]
    are_rounded = _are_rounded([token.serial for token in tokens])
    same_serial = _shared(tokens, _number_of, lambda token: (token.secret, normalised_name(token.user)))
    same_secret = _shared(tokens, lambda token: token.secret, _number_of)
    for each in rows:
        if isinstance(each, Problem) or not each.serial:
            yield each
        elif are_rounded and len(each.serial) > EXACT_DIGITS_MAX:
            yield Problem(each.line, "a spreadsheet has rounded its serial number; ask for the list again")
        elif lines := same_serial.get(_number_of(each)):
            yield Problem(
                each.line,
                f"several tokens have this serial number: {lines_in_words(lines)}; keep the right line only, "
                "which is the last one if the token was programmed again",
            )
        elif lines := same_secret.get(each.secret):
            yield Problem(
                each.line, f"several tokens have this secret: {lines_in_words(lines)}; ask for the right list"
            )
        else:
            yield each


def _are_rounded(serials: Iterable[str]) -> bool:
    """Whether all long numbers, of which there are several, have only zeros where spreadsheets have no digits."""
    long = [serial[EXACT_DIGITS_MAX:] for serial in serials if serial.isdecimal() and len(serial) > EXACT_DIGITS_MAX]
    return len(long) > 1 and not any(rest.strip("0") for rest in long)


def _number_of(token: FoundToken) -> str:
    return token.serial.upper()


def _shared(
    tokens: Iterable[FoundToken], key: Callable[[FoundToken], object], contents: Callable[[FoundToken], object]
) -> dict[object, list[int]]:
    """The lines of tokens with the same key and different contents, by this key."""
    first: dict[object, FoundToken] = {}
    again: defaultdict[object, list[FoundToken]] = defaultdict(list)
    for token in tokens:
        if first.setdefault(key(token), token) is not token:
            again[key(token)].append(token)
    return {
        shared: sorted({first[shared].line, *(token.line for token in others)})
        for shared, others in again.items()
        if any(contents(token) != contents(first[shared]) for token in others)
    }


def is_encoded_twice(secret: bytes) -> bool:
    """Random bytes never look like this."""
    return bool(_BASE32_TEXT.fullmatch(secret))
