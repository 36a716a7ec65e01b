"""Decides which column of a table holds which field of a user.

A column is used if the operator names it or if its heading identifies it. One that is recognized only by its contents
is proposed. The headings are in `vocabulary/user_headings.toml`.
"""

import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from phonenumbers import COUNTRY_CODE_TO_REGION_CODE as REGIONS

from connectors.imports.errors import FileRefused
from connectors.imports.proposals import NO_ANSWERS, Answers, Proposal
from connectors.imports.tables.column_map import ColumnMap
from connectors.imports.tables.headings import Headings, fold_heading, names_other_party, quote_heading
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import DETECTED, Layout, Table, read_table
from connectors.imports.users.decisions import Decisions
from connectors.imports.users.fields import FIELDS, LOCAL_GROUPS, STATUS_COLUMNS, STATUSES
from connectors.imports.users.phones import is_mobile, without_label
from connectors.imports.vocabulary import USER_HEADINGS, user_words
from connectors.messages import worded
from connectors.phones import e164

_NUMBER_WORDS: Final = ("", " number", " nummer", " no", " nr")
COLUMNS: Final[Mapping[str, Sequence[str]]] = {
    **USER_HEADINGS["columns"],
    "phone": [heading + word for heading in USER_HEADINGS["columns"]["phone"] for word in _NUMBER_WORDS],
}
_KNOWN: Final = Headings(COLUMNS)
_FALLBACKS: Final = Headings(USER_HEADINGS["fallbacks"])
_names_field: Final = {"phone": user_words("phone", "mobile"), "mail": user_words("mail")}
_names_contact, _names_login, _names_relative = map(user_words, ("contact", "login", "relative"))
_names_mobile, _names_private, _names_work = map(user_words, ("mobile", "private", "work"))
_names_status, _names_lock, _names_other_status = map(user_words, ("status", "lock", "other_status"))

_USERNAME: Final = re.compile(r"(?=.*[^\W\d_])[\w.@\\-]+")
_ADDRESS: Final = re.compile(r"(?:.*[{;,\s])?(?:SMTP|smtp):.*|[^\s@]+@[^\s@]+\.\w+", re.DOTALL)
_DIGITS: Final = re.compile(r"[+(]?\d[\d ()/.-]{5,18}\d")
_NATIONAL: Final = re.compile(r"0[1-9]\d{0,4}(?:[ /-]\d{2,}){1,4}")
_FLAG: Final = re.compile(r"[01]|[^\W\d]{1,6}")
_COUNTRY: Final = re.compile(r"@[\w.-]+\.([a-z]{2})(?![\w.-])|\+([1-9][\d ()-]{3})", re.IGNORECASE | re.ASCII)
_WORLDWIDE_DOMAINS: Final = frozenset({"AI", "CC", "CO", "EU", "FM", "IO", "ME", "TV"})
_VOTES_MIN: Final = 2 / 3
_TAG: Final = re.compile(r"[a-z]{2}(?:[-_][A-Za-z]{2})?")
_NUMBER_DIGITS_MIN: Final = 9
_RELATIVE_COLUMNS: Final = 3  # a relative's name may be followed by the relationship and a phone number


@dataclass(frozen=True, slots=True)
class UserMapping:
    """What the operator says about a file of users: the options of `user import`."""

    columns: Mapping[str, str] = field(default_factory=dict)  # headings by field
    ignore_columns: bool = False
    country: str = ""  # of phone numbers without a country code
    welcome: bool = False
    layout: Layout = DETECTED
    disable_leavers: bool = False
    decisions: Decisions = field(default_factory=Decisions)

    @property
    def headings(self) -> Headings:
        named = {name: heading for name, heading in self.columns.items() if name != "mail" or not self.mail_is_user}
        return Headings(COLUMNS, ("user",), named)

    @property
    def mail_is_user(self) -> bool:
        """Whether the operator has named one column for both fields."""
        return "mail" in self.columns and fold_heading(self.columns["mail"]) == fold_heading(
            self.columns.get("user", "")
        )


@dataclass(frozen=True, slots=True)
class UserTable:
    """A table whose columns are mapped. `mail_is_user`: the usernames are also the email addresses."""

    table: Table
    mapping: UserMapping
    mail_is_user: bool

    @property
    def is_our_export(self) -> bool:
        return (
            [*filter(None, self.table.headings)]
            in (
                [*FIELDS, LOCAL_GROUPS],
                [*FIELDS],  # Stored by 0.8.0
                [*FIELDS[: FIELDS.index("display_name")]],  # Stored by 0.2.0
            )
        )


def read_users(file: SourceFile, mapping: UserMapping, answers: Answers = NO_ANSWERS) -> UserTable:
    """Find the table in a file and map its columns. Raises FileRefused and Unconfirmed."""
    return map_users(read_table(file, mapping.headings, mapping.layout), mapping, answers)


def map_users(table: Table, mapping: UserMapping, answers: Answers = NO_ANSWERS) -> UserTable:
    """Map the columns of a table. Raises FileRefused and Unconfirmed."""
    found = ColumnMap(table, mapping.headings)
    _check_shape(table, found)
    _find_user(found, mapping)
    user = next(iter(found.places("user")), None)
    heading = "" if user is None else found.headings[user]
    by_heading = mapping.mail_is_user or _names_field["mail"](heading) or _KNOWN.name(heading) == "mail"
    as_mail = Proposal(
        worded("the usernames below %(heading)s seem to be email addresses", heading=quote_heading(heading)),
        "column",
        f"mail={heading}",
    )
    if not mapping.ignore_columns:
        country = mapping.country or likely_country(table)
        _find_contact(found, "phone", lambda place: _holds_phones(found, place, mapping.country, country))
        if found.places("mail") or not by_heading:
            _find_contact(found, "mail", lambda place: _holds_for_most(_ADDRESS.fullmatch, found.values[place]))
        _find_status(found)
        _find_language(found)
        _find_display_name(found)
        for name, place in found.find_misspelled_headings():
            values = found.values[place]
            if (
                values
                and name not in (*_names_field, "display_name")
                and (name != "language" or all(map(_TAG.fullmatch, values)))
            ):
                found.require_decision(name, place)
        # Names below a known heading, such as user principal names, may only look like email addresses.
        is_unknown = user is not None and not (by_heading or _KNOWN.name(heading) or found.places("mail"))
        if user is not None and is_unknown and _holds_for_most(_ADDRESS.fullmatch, found.values[user]):
            found.propose_other(as_mail)
    table, accepted = found.finish(answers)
    return UserTable(table, mapping, "mail" not in table.columns and (by_heading or as_mail in accepted))


def likely_country(table: Table) -> str:
    """Return the country of most email addresses and international phone numbers in the first rows, or ""."""
    votes = Counter[str]()
    for domain, number in _COUNTRY.findall("\n".join(cell for _, cells in table.source.head for cell in cells)):
        if number:
            digits = "".join(filter(str.isdigit, number))
            votes.update(REGIONS[code][0] for size in (1, 2, 3) if (code := int(digits[:size])) in REGIONS)
        elif (country := domain.upper()) not in _WORLDWIDE_DOMAINS:
            votes["GB" if country == "UK" else country] += 1
    country, count = next(iter(votes.most_common(1)), ("", 0))
    return country if count >= _VOTES_MIN * votes.total() else ""


def _holds_for_most(test: Callable[[str], object], values: Sequence[str]) -> bool:
    return 2 * sum(bool(test(value)) for value in values) > len(values)


def _check_shape(table: Table, found: ColumnMap) -> None:
    """Raise FileRefused if the table is transposed, or if a spreadsheet has appended a column to its last heading."""
    for place in found.places("user") if len(table.columns) > 1 else ():
        if sum(map(bool, _KNOWN.columns(found.values[place]))) > 1:
            raise FileRefused(
                worded("the first column has headings"),
                advice=worded("transpose the table, so that each user has a row"),
            )
    last, semicolon, _ = table.headings[-1].partition(";")
    if semicolon and table.source.separator == "," and not table.columns[-1] and _KNOWN.name(last):
        raise FileRefused(
            worded(
                "a semicolon follows the heading %(heading)s, and commas separate the others",
                heading=quote_heading(last),
            ),
            advice=worded("a spreadsheet had the table in one column; delete the column that was added beside it"),
        )


def _find_user(found: ColumnMap, mapping: UserMapping) -> None:
    """Use a heading such as "Login ID" if it is the only candidate. Otherwise, suggest the likeliest column."""

    def holds_usernames(place: int) -> bool:
        values = found.values[place]
        return len({*values}) == len(values) > rows / 2 and 3 * sum(
            map(bool, map(_USERNAME.fullmatch, values))
        ) > 2 * len(values)

    def holds_ids(place: int) -> bool:
        """Whether the column has the numbers of records, as "User ID" often does."""
        is_id = fold_heading(found.headings[place]).endswith(("userid", "uid"))
        return is_id and _holds_for_most(re.compile(r"\d").search, found.values[place])

    if "user" in mapping.columns:
        return
    rows = max(map(len, found.values))
    known = found.places("user")
    others = [place for place in found.list_unused_columns() if _FALLBACKS.name(found.headings[place]) == "user"]
    if not mapping.ignore_columns and not known and len(others) == 1:
        if holds_usernames(others[0]) and not holds_ids(others[0]):
            found.use("user", others[0])
    elif not mapping.ignore_columns and known and all(map(holds_ids, known)):
        for place in filter(holds_usernames, others):
            found.columns[place] = "user"  # so that the operator has to choose
    candidates = [place for place in range(len(found.columns)) if holds_usernames(place) and not holds_ids(place)]
    candidates = [
        place for place in candidates if found.headings[place] and not names_other_party(found.headings[place])
    ]
    logins = [place for place in candidates if found.columns[place] == "user" or _names_login(found.headings[place])]
    addresses = [place for place in candidates if _holds_for_most(_ADDRESS.fullmatch, found.values[place])]
    likely = [place for place in logins if place not in addresses] or logins or addresses
    if likely and len(found.places("user")) != 1:
        found.suggest("user", likely[0])


def _find_contact(found: ColumnMap, name: str, fits: Callable[[int], bool]) -> None:
    """Choose the column of phone numbers or email addresses: by a known heading, by a word in it, or by proposal."""
    heading = found.headings.__getitem__
    places = found.places(name)
    if not places:
        fitting = [
            place for place in found.list_unused_columns() if not names_other_party(heading(place)) and fits(place)
        ]
        fitting = [place for place in fitting if not _KNOWN.name(heading(place))]
        places = [place for place in fitting if not _names_private(heading(place))]
        places = [place for place in places if _names_field[name](heading(place))] or places
        if fitting and not places and name == "phone":
            found.require_decision(name, fitting[0])
    relatives = [place for place in found.list_unused_columns() if _names_relative(heading(place))]
    preferences: tuple[Callable[[int], bool], ...] = (
        lambda place: not any(0 < place - relative <= _RELATIVE_COLUMNS for relative in relatives),
        lambda place: name == "phone" and _names_mobile(heading(place)),
        lambda place: not _names_private(heading(place)),
        lambda place: _names_work(heading(place)),
    )
    for is_preferred in preferences:
        places = [*filter(is_preferred, places)] or places
    if len(places) == 1:
        is_by_heading = found.columns[places[0]] == name or _names_field[name](heading(places[0]))
        (found.use if is_by_heading else found.propose)(name, places[0])
    elif places and not found.places(name):
        found.require_decision(name, places[0])


def _holds_phones(found: ColumnMap, place: int, country: str, likely: str) -> bool:
    """`country` is the operator's. In a country that is only `likely`, landlines look too much like other numbers."""
    heading = found.headings[place]
    values = [*map(without_label, found.values[place])]
    if 3 * len({*values}) < len(values):
        return False  # one number for many users, such as a switchboard's
    if (_names_field["phone"](heading) or _names_contact(heading)) and _holds_for_most(_DIGITS.fullmatch, values):
        return True
    if fold_heading(heading) in ("number", "nummer", "numero", "numéro", "número") and _holds_for_most(
        _NATIONAL.fullmatch, values
    ):
        return True
    if likely != country and _holds_for_most(lambda value: is_mobile(e164(value, likely)), values):
        return True
    return _holds_for_most(lambda value: _is_number(value, country), values)


def _is_number(value: str, country: str) -> bool:
    """Whether this is a phone number, possibly without the + or 0 that a spreadsheet has removed."""
    if not value.isdecimal() or value.startswith("0"):
        return e164(value, country) is not None
    return len(value) >= _NUMBER_DIGITS_MIN and any(e164(text, country) for text in (f"+{value}", f"0{value}", value))


def _find_status(found: ColumnMap) -> None:
    """Only a heading that is known as a whole decides who may sign in. For any other, the operator must say so."""
    if any(map(found.places, STATUS_COLUMNS)):
        return
    unused = [place for place in found.list_unused_columns() if not _names_other_status(found.headings[place])]
    statuses = [place for place in unused if any(value.lower() in STATUSES for value in found.values[place])]
    if known := [place for place in statuses if _FALLBACKS.name(found.headings[place]) == "enabled"]:
        for place in known:
            found.columns[place] = "enabled"
        return
    for place in unused:
        heading = found.headings[place]
        values = found.values[place]
        if names_other_party(heading):
            continue
        if place in statuses and _names_status(heading):
            found.propose("enabled", place)
            return
        if values and _names_lock(heading) and all(map(_FLAG.fullmatch, values)):
            found.propose("disabled", place)
            return


def _find_language(found: ColumnMap) -> None:
    for place in found.list_unused_columns():
        values = found.values[place]
        is_known = _FALLBACKS.name(found.headings[place]) == "language"
        if is_known and values and all(map(_TAG.fullmatch, values)) and not found.places("language"):
            found.use("language", place)


def _find_display_name(found: ColumnMap) -> None:
    """Entra ID's template has the attribute's name in brackets. "Name" alone may be the last name."""
    for place in found.list_unused_columns():
        heading = found.headings[place]
        is_marked = "[displayname]" in heading.casefold() and not names_other_party(heading)
        if (is_marked or _FALLBACKS.name(heading) == "display_name") and not found.places("display_name"):
            found.use("display_name", place)
