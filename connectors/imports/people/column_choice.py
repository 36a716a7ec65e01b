"""Finds columns that seem to be better for names and phone numbers than those that are used."""

import re
from collections.abc import Collection, Sequence
from typing import Final

import phonenumbers

from connectors.imports.people.columns import COLUMNS, is_our_export
from connectors.imports.tables.code_pages import country_in
from connectors.imports.tables.heading_groups import groups_of
from connectors.imports.tables.heading_words import HARMLESS_HEADING, NAME_HEADING
from connectors.imports.tables.headings import OF_KIN, OF_OTHERS, Headings, quoted
from connectors.imports.tables.table import Table
from connectors.phones import e164

PRIVATE: Final = re.compile(r"priv|home|personal|domic|casa|thuis|自宅|个人|個人|家庭|住宅|자택|บ้าน", re.IGNORECASE)
LOGIN: Final = re.compile(r"(?=.*[^\W\d_])[\w.@\\-]+")
NEAR: Final = 3  # columns: another person's name, what that person is, and a number
_OF_NO_PERSON: Final = re.compile(r"fax|phone|tel|mobil|handy|mail", re.IGNORECASE)
_MOBILE: Final = (phonenumbers.PhoneNumberType.MOBILE, phonenumbers.PhoneNumberType.FIXED_LINE_OR_MOBILE)


def doubts_about_columns(table: Table, named: Collection[str], country: str) -> list[str]:
    """What a person should check. `named`: the columns that the person has chosen already."""
    rows = table.first_rows()
    cells = [[value for row in rows if (value := row.all_cells[place].strip())] for place in range(len(table.columns))]
    used = {name: place for place, name in enumerate(table.columns) if name and name not in named}
    unused = [
        place for place, name in enumerate(table.columns) if not name and not OF_OTHERS.search(table.headings[place])
    ]
    found = []
    if "user" in used and 2 * sum(" " in cell for cell in cells[used["user"]]) > len(rows):
        logins = [place for place in unused if _are_logins(table.headings[place], cells[place], len(rows))]
        found += _advice(table, "user", used["user"], logins, "full names", "what people may type to sign in")
        if not logins and not is_our_export(table):
            found.append(
                f"user: {quoted(table.headings[used['user']])} has full names; do people type these to sign in?"
            )
    numbers = [cell for cell in cells[used["phone"]] if e164(cell, country)] if "phone" in used else []
    if numbers and not are_mobile(numbers, country):
        mobile = [
            place
            for place in unused
            if not PRIVATE.search(table.headings[place])
            and are_mobile(cells[place], country)
            and len({*cells[place]}) == len(cells[place])
        ]
        found += _advice(table, "phone", used["phone"], mobile, "landlines", "mobile numbers")
    if "mail" in used and _are_others(table, used["mail"]):
        heading = quoted(table.headings[used["mail"]])
        found.append(f"mail: the addresses below {heading} are shared; if they are other people's, delete that column")
    return found + [doubt for name in ("phone", "mail") if name in used and (doubt := _whose(table, name, used[name]))]


def _are_others(table: Table, place: int) -> bool:
    """Whether a column that was chosen by its cells has the same few addresses for all people."""
    cells = [cell for row in table.first_rows() if (cell := row.cells["mail"])]
    is_chosen = not any(Headings(COLUMNS).columns([table.headings[place]]))
    return is_chosen and 3 * len({*cells}) <= 2 * len(cells) > 0


def _whose(table: Table, name: str, place: int) -> str:
    """A question if the columns around a number or an address may make it another person's; "" otherwise."""
    headings, user = table.headings, table.columns.index("user")
    groups = groups_of(table.source.head, table.header_line, len(headings))
    has_another = Headings(COLUMNS).columns(headings).count(name) > 1
    before = [heading for heading in headings[max(user + 1, place - NEAR) : place] if not _OF_NO_PERSON.search(heading)]
    other = next(filter((OF_OTHERS if has_another else OF_KIN).search, before), "")
    if has_another and not other:  # a person's own numbers mostly stand side by side
        first = Headings(COLUMNS).columns(headings).index(name)
        between = (
            at for at in range(first + 1, place) if not (table.columns[at] or HARMLESS_HEADING.search(headings[at]))
        )
        other = next((headings[at] for at in between if headings[at] and not _OF_NO_PERSON.search(headings[at])), "")
    if has_another and groups[place] not in ("", groups[user], headings[place]):
        where = f"below {quoted(groups[place])}"
    elif other and groups[place] in ("", groups[user]):
        where = f"behind {quoted(other)}"
    else:
        return ""
    how = f"choose another with --column {name}=HEADING{'' if has_another else ', or delete it'}"
    return f"{name}: {quoted(headings[place])} is {where}; if it is not people's own, {how}"


def _advice(table: Table, name: str, place: int, better: Sequence[int], has: str, others: str) -> list[str]:
    if not better:
        return []
    here, there = quoted(table.headings[place]), quoted(table.headings[better[0]])
    return [f"{name}: {here} has {has}, and {there} {others}; to use these, say --column {name}={there}"]


def _are_logins(heading: str, cells: Sequence[str], rows: int) -> bool:
    """Whether each row has another one."""
    return (
        not NAME_HEADING.search(heading)
        and len(cells) == len({*cells}) == rows > 1
        and all(map(LOGIN.fullmatch, cells))
    )


def are_mobile(cells: Sequence[str], country: str) -> bool:
    """Whether most are mobile numbers."""
    numbers = [number for cell in cells if (number := e164(cell, country))]
    kinds = [phonenumbers.number_type(phonenumbers.parse(number.partition("x")[0])) for number in numbers]
    return 2 * sum(kind in _MOBILE for kind in kinds) > len(cells)


def country_of(table: Table) -> str:
    """The country of the addresses, and of the numbers with a `+`; "" if it isn't certain."""
    return country_in("\n".join(cell for row in table.first_rows() for cell in row.all_cells).encode())
