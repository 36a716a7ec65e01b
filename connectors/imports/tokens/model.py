"""An OATH token as it was read from a file of any format, and what the operator says about that file."""

import re
import time
from base64 import urlsafe_b64decode
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Final

from connectors.imports.errors import Problem
from connectors.imports.proposals import Answers
from connectors.imports.tables.table import DETECTED, Layout
from connectors.messages import by_place, worded
from watchword.v1.administration_pb2 import (
    ALGORITHM_SHA1,
    ALGORITHM_SHA256,
    ALGORITHM_SHA512,
    TOKEN_TYPE_HOTP,
    TOKEN_TYPE_TOTP,
    Algorithm,
    TokenType,
)
from watchword.v1.codes_pb2 import PinHash

TYPES: Final = {"totp": TOKEN_TYPE_TOTP, "hotp": TOKEN_TYPE_HOTP}
KINDS: Final = {"hardware": True, "app": False}  # the values of `FoundToken.hardware`
ALGORITHMS: Final = {"sha1": ALGORITHM_SHA1, "sha256": ALGORITHM_SHA256, "sha512": ALGORITHM_SHA512}
_ALGORITHM_NAMES: Final = {number: name.upper() for name, number in ALGORITHMS.items()}
SETTINGS: Final = ("type", "interval", "digits", "algorithm")  # what determines a token's codes, besides its secret
DIGITS: Final = (6, 8)
PERIOD_S: Final = 30
UNKNOWN: Final = -1  # a period that the file does not state
USUAL_SECRET_BYTES: Final = frozenset({10, 16, 20, 32, 64})
SHA2_SECRET_BYTES: Final = (32, 64)
NO_KEY: Final = "the file must contain only hexadecimal digits, or the key that privacyIDEA printed"
_CLOCK_AHEAD_MAX_S: Final = 24 * 3600
_BASE64_KEY: Final = re.compile(r"[A-Za-z0-9_-]{43}=")

ASK_FOR_ALGORITHM: Final = by_place(
    "ask the vendor, and use --algorithm",
    on_pages=worded("ask the vendor, and choose the algorithm when you upload the file"),
)


@dataclass(frozen=True, slots=True)
class TokenDefaults:
    """The operator's values for tokens whose file does not state them. An empty value means that none was given."""

    type: str = ""
    interval: str = ""
    digits: str = ""
    algorithm: str = ""
    secrets: str = ""  # a key of secrets.FORMS
    kind: str = ""  # a key of KINDS


NO_DEFAULTS: Final = TokenDefaults()


@dataclass(frozen=True, slots=True)
class TokenMapping:
    """What the operator says about a file of tokens: the options of `token import`, and the answers to proposals."""

    columns: Mapping[str, str] = field(default_factory=dict)  # headings by field
    key: bytes | None = field(default=None, repr=False)  # of an encrypted PSKC file, or of privacyIDEA's export
    password: str = field(default="", repr=False)
    ignore_columns: bool = False
    layout: Layout = DETECTED
    defaults: TokenDefaults = NO_DEFAULTS
    users_sheet: str = ""  # the sheet of the same workbook that assigns tokens to users
    ignore_remarks: bool = False
    answers: Answers = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class FoundToken:
    """A token in a file. `line` is its line or, in XML, its position. It may lack a user or a serial number."""

    line: int
    secret: bytes = field(repr=False)
    user: str = ""
    serial: str = ""
    type: TokenType.ValueType = TOKEN_TYPE_TOTP
    algorithm: Algorithm.ValueType = ALGORITHM_SHA1
    digits: int = 6
    period_s: int = PERIOD_S
    counter: int = 0
    last_step: int | None = None  # this and the drift are known only for TOTP tokens that were in use
    drift_steps: int = 0
    remarks: tuple[str, ...] = field(default=(), compare=False, repr=False)  # in formats other than tables
    user_line: int = field(default=0, compare=False, repr=False)  # if its user comes from the list of users
    pending: bool = False  # its user has not confirmed the enrollment yet
    pin: PinHash | str | None = field(default=None, compare=False, repr=False)  # as a hash, or as its digits
    used_s: float = field(default=0, compare=False, repr=False)  # the Unix time of its last use, if that is known
    hardware: bool | None = None  # whether a token with a serial number is hardware or an app, if that is known


@dataclass(frozen=True, slots=True)
class RevokedRow(Problem):
    """A row that marks its token as no longer valid. It is no error if the cluster has that token to disable."""

    token: FoundToken


@dataclass(frozen=True, slots=True)
class FoundPhone:
    """The phone number to which another server sends a user's codes, in E.164 format."""

    line: int
    user: str
    number: str = field(repr=False)
    pin: PinHash | None = field(default=None, repr=False)


@dataclass(frozen=True, slots=True)
class LeftBehind:
    """An entry in another server's export that is not imported, and is not an error.

    `why` completes "not imported, ". `token` is set if the entry is a token that no longer works on that server.
    """

    line: int
    why: str
    token: FoundToken | None = None


@dataclass(slots=True)
class TokenFile:
    """The tokens in a file. `description`, `mapping`, `notes` and `warnings` tell the operator how it was read."""

    description: str
    found: list[FoundToken | Problem]
    notes: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    mapping: str = ""
    phones: list[FoundPhone] = field(default_factory=list)
    left_behind: list[LeftBehind] = field(default_factory=list)
    labels: dict[int, str] = field(default_factory=dict)  # what identifies an entry, if its "line" is only a position
    rows_without_token: int = 0  # such as titles and remarks


def has_step_as_counter(token: FoundToken) -> bool:
    """Whether a time-based token's counter can be its last time step, as most servers keep it. A Unix time can't."""
    period_s = token.period_s if token.period_s > 0 else PERIOD_S
    return token.type == TOKEN_TYPE_TOTP and 0 < token.counter <= (time.time() + _CLOCK_AHEAD_MAX_S) // period_s


def key_of(text: str) -> bytes | None:
    """Decode the key of an encrypted file: hexadecimal digits, or the URL-safe base64 that privacyIDEA prints."""
    try:
        return urlsafe_b64decode(text.strip()) if _BASE64_KEY.fullmatch(text.strip()) else bytes.fromhex(text)
    except ValueError:
        return None


def printable(label: str, characters_max: int = 64) -> str:
    """Make text from a file safe to show in a terminal."""
    return "".join(each if each.isprintable() else "?" for each in label[:characters_max])


def valid(found: Iterable[FoundToken | Problem]) -> list[FoundToken]:
    return [each for each in found if isinstance(each, FoundToken)]


def settings_of(token: FoundToken) -> dict[str, str]:
    """Return a token's settings as options would give them. The interval is empty if the token has none."""
    is_timed = token.type == TOKEN_TYPE_TOTP
    return {
        "type": "totp" if is_timed else "hotp",
        "interval": str(token.period_s) if is_timed and token.period_s != UNKNOWN else "",
        "digits": str(token.digits),
        "algorithm": _ALGORITHM_NAMES[token.algorithm],
    }


@lru_cache
def algorithm_of(text: str) -> Algorithm.ValueType | None:
    """Return the hash function that a text such as SHA-256 or HmacSHA256 names, or None."""
    return ALGORITHMS.get(re.sub(r"[^a-z0-9]", "", text.lower()).removeprefix("hmac"))
