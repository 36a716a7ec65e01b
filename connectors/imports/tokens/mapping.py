"""Decides which column of a table holds which field of a token.

A column is used if the operator names it or if its heading is known. One that is recognized only by its contents is
proposed. The headings are in `vocabulary/token_headings.toml`.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Final

from connectors.imports.errors import FileRefused
from connectors.imports.tables.column_map import ColumnMap
from connectors.imports.tables.headings import Headings, names_other_party, quote_heading
from connectors.imports.tables.table import Table
from connectors.imports.tokens.lost_tokens import EMPTY_CELLS
from connectors.imports.tokens.mentions import proposed_settings, with_accepted
from connectors.imports.tokens.model import TokenDefaults, TokenMapping
from connectors.imports.tokens.secrets import FORMS, SEED, base32
from connectors.imports.vocabulary import TOKEN_HEADINGS, USER_HEADINGS, make_token_heading_matcher
from connectors.messages import worded


def _headings_of(name: str, words: Sequence[str]) -> list[str]:
    words = [*words, *(USER_HEADINGS["columns"]["user"] if name == "user" else ())]
    prefixed = [f"{prefix} {word}" for prefix in ("token", "otp") for word in (name, *words)]
    return [*words, *prefixed, *(f"{word} token" for word in words if name == "serial")]


COLUMNS: Final[Mapping[str, Sequence[str]]] = {
    **{name: _headings_of(name, words) for name, words in TOKEN_HEADINGS["columns"].items()},
    "last_step": ("last_t",),  # this and the drift are in `watchword token export`, and in django-otp's table
    "drift": (),
    "interval_or_event": ("interval_or_counter",),  # multiOTP
}
KNOWN: Final = Headings(COLUMNS)

# What all values of a column must look like for it to be proposed.
_VALUES: Final = {
    name: re.compile(pattern, re.IGNORECASE)
    for name, pattern in {
        "interval": r"(?:30|60)(?:[.,]0)?(?: ?s(?:ec|ek|econds)?\.?)?",
        "digits": "[68]",
        "algorithm": r"(?:hmac-?)?(?:sha-?(?:1|2|224|256|384|512)|md5)|256|512",
        "type": "(?:oath-?)?[ht]otp|hmac|(?:event|time|counter)(?:[- ]?based)?|(?:ereignis|zeit)basiert",
        "user": r"\S+@\S+|[^\W\d_][\w-]*\.[\w.-]*[^\W\d_][\w.-]*",
        "counter": r"\d{1,10}|0{8}[0-9a-f]{8}",
        "serial": r"(?=.*\d)(?!\d{1,4}[-./]\d\d?[-./]\d{2,4}(?:T.*)?$)[\w./:+-]{1,64}",
    }.items()
}
# Numbers can be anything, so these fields also need a word in the heading.
_HINTS: Final = {name: make_token_heading_matcher(name) for name in ("interval", "digits", "counter", "serial")}
_EXCLUDED: Final = {
    "counter": make_token_heading_matcher("not_counter"),
    "user": make_token_heading_matcher("former", "not_holder"),
    "serial": make_token_heading_matcher("former"),
}
_says_encrypted = make_token_heading_matcher("encrypted")
_says_plain = make_token_heading_matcher("not_encrypted")


def headings_of(mapping: TokenMapping) -> Headings:
    return Headings(COLUMNS, ("secret",), mapping.columns)


def map_tokens(table: Table, mapping: TokenMapping, file_name: str) -> tuple[Table, TokenDefaults]:
    """Return the mapped table, and the defaults including accepted proposals. Raises FileRefused and Unconfirmed."""
    found = ColumnMap(table, headings_of(mapping))
    if "secret" not in mapping.columns:
        _find_secrets(found)
    for name in () if mapping.ignore_columns else _VALUES:
        _find(found, name, has_header=bool(table.header_line))
    for proposal in proposed_settings(table, found.columns, file_name, mapping.defaults):
        found.propose_other(proposal)
    table, accepted = found.finish(mapping.answers)
    return table, with_accepted(mapping.defaults, accepted)


def _find_secrets(found: ColumnMap) -> None:
    """Propose the only column of secrets, if no heading is known. Some vendors write each secret in two encodings."""
    known = found.places("secret")
    distinct: dict[tuple[bytes | None, ...], int] = {}
    for place in (known or found.list_unused_columns()) if len(known) != 1 else ():
        values = [re.sub("[ :-]", "", value) for value in found.values[place]]
        if len({*values}) == len(values) > 0 and all(map(SEED.fullmatch, values)):
            distinct.setdefault(tuple(FORMS["hex"](value) or base32(value) for value in values), place)
    if len(distinct) == 1:
        choose = found.use if known else found.propose if any(found.columns) else found.suggest
        choose("secret", *distinct.values())
    for heading in (found.headings[place] for place in found.places("secret")):
        if _says_encrypted(heading) and not _says_plain(heading):
            raise FileRefused(
                worded("the secrets below %(heading)s seem to be encrypted", heading=quote_heading(heading)),
                advice=f"ask the vendor for PSKC; if they are plain, add --column secret={quote_heading(heading)}",
            )


def _find(found: ColumnMap, name: str, *, has_header: bool) -> None:
    """Propose the column for a field if one stands out. If it is less clear, the operator must decide."""
    if found.places(name) or (name in ("interval", "counter") and found.places("interval_or_event")):
        return
    fitting = fitting_columns(found, name)
    misspelled = [
        place
        for field, place in found.find_misspelled_headings()
        if field == name and not _is_excluded(found, name, place)
    ]
    clear = [place for place in fitting if place in misspelled or has_hint(found, name, place)]
    if len(clear) == 1:
        # A list without a header has no heading that the operator could confirm.
        (found.propose if has_header else found.use)(name, clear[0])
    elif unclear := clear or misspelled or (fitting if name in ("interval", "digits") else []):
        # Of two counters, the lower one is older, and would let used codes be accepted again.
        highest = max(
            unclear, key=lambda place: max(((len(value), value) for value in found.values[place]), default=())
        )
        found.require_decision(name, highest if name == "counter" else unclear[0])


def has_hint(found: ColumnMap, name: str, place: int) -> bool:
    """Whether a column's heading, or a unit in its values, speaks for a field."""
    has_unit = name == "interval" and any("s" in value.lower() for value in found.values[place])
    return name not in _HINTS or _HINTS[name](found.headings[place]) or has_unit


def fitting_columns(found: ColumnMap, name: str) -> list[int]:
    """Return the unused columns whose values could all belong to a field."""

    def fits(place: int) -> bool:
        values = [value for value in found.values[place] if value.lower() not in EMPTY_CELLS]
        is_repeated = name in ("user", "serial") and 3 * len({*values}) < 2 * len(values)
        return bool(values) and not is_repeated and all(map(_VALUES[name].fullmatch, values))

    return [place for place in found.list_unused_columns() if fits(place) and not _is_excluded(found, name, place)]


def _is_excluded(found: ColumnMap, name: str, place: int) -> bool:
    heading = found.headings[place]
    return name in _EXCLUDED and (_EXCLUDED[name](heading) or (name == "user" and names_other_party(heading)))
