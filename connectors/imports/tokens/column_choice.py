"""Finds out what the columns of a list of tokens are for if their headings aren't known: by their values.

A clear choice is made, and said. Others are asked for, all at once.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from difflib import get_close_matches
from functools import partial
from typing import Final

from connectors.imports.errors import ColumnsNeeded
from connectors.imports.tables.dates import dates_in
from connectors.imports.tables.headings import LIKE_CHARACTERS_MIN, LIKENESS_MIN, folded, quoted
from connectors.imports.tables.table import Table
from connectors.imports.tokens.columns import COLUMNS
from connectors.imports.tokens.fates import EMPTY_CELLS
from connectors.imports.tokens.secrets import FORMS, SEED, base32

# What all values of a column look like.
VALUES: Final[Mapping[str, re.Pattern[str]]] = {
    "interval": re.compile(r"(?:30|60)(?:[.,]0)?(?: ?s(?:ec|ek|econds)?\.?)?", re.IGNORECASE),
    "digits": re.compile("[68]"),
    "algorithm": re.compile(r"(?:hmac-?)?(?:sha-?(?:1|2|224|256|384|512)|md5)|256|512", re.IGNORECASE),
    "type": re.compile(
        "(?:oath-?)?[ht]otp|hmac|(?:event|time|counter)(?:[- ]?based)?|(?:ereignis|zeit)basiert", re.IGNORECASE
    ),
    "user": re.compile(r"\S+@\S+|[^\W\d_][\w-]*\.[\w.-]*[^\W\d_][\w.-]*"),
    "counter": re.compile(r"\d{1,10}|0{8}[0-9A-Fa-f]{8}"),  # also as eight bytes
    "serial": re.compile(r"(?=.*\d)[\w./:+-]{1,64}"),
}
_ASKED: Final = frozenset({"interval", "digits", "algorithm", "type"})  # others may be about anything
# Headings that leave no doubt, together with such values.
HEADINGS: Final[Mapping[str, re.Pattern[str]]] = {
    "interval": re.compile(
        r"interv|second|sek|\(s\)|time.?(?:step|window)|period|okres|perio|dur[ée]e|durata|duraci|dauer|wechsel|takt|cycle"
        r"|zyklus|refresh|change|период",
        re.IGNORECASE,
    ),
    "digits": re.compile(
        r"digit|length|längd?e?\b|ziffer|stelle|chiffre|cifr|cijfer|cyfr|siffr|číslic|numer[oi] di|code|otp|format"
        r"|longueur|longitud|lunghezza|длина",
        re.IGNORECASE,
    ),
    "algorithm": re.compile(""),
    "type": re.compile(""),
    "user": re.compile(""),
    "counter": re.compile(
        r"count|event|press|zähl|druck|teller|räkn|tæller|teller|compt|conta|licznik|čítač|počít|moving|laskuri"
        r"|счётчик|счетчик|лічильник|sayaç|számláló|contor|brojač|μετρητ|カウンタ|计数|計數|카운터",
        re.IGNORECASE,
    ),
    "serial": re.compile(r"serial|s[ée]rie|matricola|token.?(?:id|no|nr|num)|\bs/?n\b|序列号|シリアル", re.IGNORECASE),
}
_COUNTER: Final = re.compile(r"([0-9]{1,10})(?:[.,]0)?")
FORMER: Final = re.compile(
    r"\b(?:old|alte?r?|ex|oude?)(?![^\W_])|former|previous|prior|replaces|bisher|ehemal|vorbesitz|vorher|früher|ancien|précéd"
    r"|vecchio|precedente|anterior|antig[ou]|vorige|poprzedni|předchoz|tidigare|tidligere|forrige|edellinen|entinen|előző"
    r"|önceki|eski\b|предыдущ|прежн|前の|旧",
    re.IGNORECASE,
)
NO_COUNTER: Final = re.compile(
    r"ac+ount|count(?:ry|y)|discount|conta[ckbt]|compte\b|fail|fehl|max|window|fenster", re.IGNORECASE
)
_LIFETIME: Final = re.compile(r"life|warrant|garant|month|monat|mois|battery|batterie|lebens", re.IGNORECASE)
_OF_NO_USER: Final = re.compile(
    r"\b(?:by|von|par|por|da|door|last|new|neu)\b|creat|modif|admin|contact|kontakt|maker|vendor|manager|supervis|boss|assist"
    r"|emergency|vorgesetzt|leiter|chef|jefe|backup|deputy|vertret|respons",
    re.IGNORECASE,
)


def with_found_columns(table: Table, *, are_ignored: bool) -> tuple[Table, dict[str, str]]:
    """The table with names for columns that leave no doubt, and the headings of these by their names.

    `are_ignored`: the operator wants only columns with known headings. Raises ColumnsNeeded.
    """
    if are_ignored or not any(table.headings):
        return table, {}
    columns = [*table.columns]
    found: dict[str, str] = {}
    asked: dict[str, str] = {}
    for name in VALUES:
        places = [*places_for(name, table)]
        meant = [place for place in range(len(columns)) if _is_like(name, place, table)]
        clear = [place for place in places if place in meant or _is_clear(name, place, table)]
        if len(clear) == 1:
            columns[clear[0]] = name
            found[name] = quoted(table.headings[clear[0]])
        elif unclear := clear or meant or (places if name in _ASKED else []):
            best = max(unclear, key=partial(_highest, table)) if name == "counter" else unclear[0]
            asked[name] = " ".join(table.headings[best].split())
    if asked:
        what = ", ".join(f"the column {quoted(heading)} may be meant for {name}" for name, heading in asked.items())
        how = " ".join(f"--column {name}={quoted(heading)}" for name, heading in asked.items())
        raise ColumnsNeeded(
            what, advice=f"say {how}, or leave out unknown columns with --ignore-columns", columns=asked
        )
    return replace(table, columns=columns), found


def _highest(table: Table, place: int) -> int:
    """Of two counters, the lower one is that of an earlier day. With it, used codes would be accepted again."""
    return max((counter_in(row.all_cells[place]) for row in table.first_rows()), default=0)


def counter_in(cell: str) -> int:
    """0 if it is none."""
    found = _COUNTER.fullmatch(cell.strip())
    return int(found[1]) if found else 0


def _is_like(name: str, place: int, table: Table) -> bool:
    """Whether a heading is almost a known one."""
    heading = folded(table.headings[place])
    if name == "counter" and NO_COUNTER.search(heading):
        return False
    if table.columns[place] or name in table.columns or len(heading) < LIKE_CHARACTERS_MIN:
        return False
    return bool(get_close_matches(heading, map(folded, (name, *COLUMNS[name])), 1, LIKENESS_MIN))


def _is_clear(name: str, place: int, table: Table) -> bool:
    heading = table.headings[place]
    if name != "interval":
        return bool(HEADINGS[name].search(heading))
    if _LIFETIME.search(heading):  # perhaps in months
        return False
    return bool(HEADINGS[name].search(heading)) or any(
        "s" in row.all_cells[place].lower() for row in table.first_rows()
    )


def only_place_for(name: str, table: Table) -> int | None:
    """The place of the column that can only be meant for this, in a list that certainly has one."""
    places = [*places_for(name, table)]
    found = [place for place in places if _is_clear(name, place, table)] if name != "user" else []
    return (found or places)[0] if len(found or places) == 1 else None


def places_for(name: str, table: Table) -> Iterator[int]:
    """The unused columns whose values look like this."""
    known = {name, "interval_or_event"} if name in ("interval", "counter") else {name}
    if not known.isdisjoint(table.columns):
        return
    rows = table.first_rows()
    for place, heading in enumerate(table.headings):
        if table.columns[place] or not heading or (name == "counter" and NO_COUNTER.search(heading)):
            continue
        values = [cell for row in rows if (cell := row.all_cells[place].strip()).lower() not in EMPTY_CELLS]
        if not values or not all(map(VALUES[name].fullmatch, values)):
            continue
        is_repeated = 3 * len({*values}) < 2 * len(values)
        if name in ("user", "serial") and (is_repeated or FORMER.search(heading)):
            continue
        if not (_OF_NO_USER.search(heading) if name == "user" else name == "serial" and any(map(dates_in, values))):
            yield place


def heading_of_secrets(table: Table) -> str:
    """The heading of the only column whose values are all seeds, and others; "" if there is none.

    Some makers write each seed in two forms.
    """
    rows = table.first_rows()
    found: dict[tuple[bytes | None, ...], str] = {}
    for place, heading in enumerate(table.headings):
        values = [re.sub("[ :-]", "", cell) for row in rows if (cell := row.all_cells[place].strip())]
        if heading and len({*values}) == len(values) > 0 and all(map(SEED.fullmatch, values)):
            found.setdefault(tuple(FORMS["hex"](each) or base32(each) for each in values), heading)
    return next(iter(found.values())) if len(found) == 1 else ""
