"""Reads tokens from a file, and recognises its format."""

import re
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import Final

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.problem_list import LineList, lines_in_words
from connectors.imports.tables.cells import plain
from connectors.imports.tables.headings import Headings, quoted
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import FOUND_OUT, Layout, Table, read_table, table_in_lines
from connectors.imports.tables.workbooks import Workbook
from connectors.imports.tokens import freeipa, rcdevs, xml_text
from connectors.imports.tokens.column_choice import heading_of_secrets, with_found_columns
from connectors.imports.tokens.column_doubts import check_not_encrypted, notes_on_columns, questions_on_columns
from connectors.imports.tokens.columns import COLUMNS, is_heading
from connectors.imports.tokens.doubts import notes_on, notes_on_uris, questions_on, questions_on_xml
from connectors.imports.tokens.found import (
    NOTHING_GIVEN,
    FoundToken,
    Given,
    good,
    overruled,
    with_periods,
    without_contradictions,
    without_cut,
    without_damage,
    without_repetitions,
)
from connectors.imports.tokens.hints import FILE_NAME, contradictions, said_above, said_in
from connectors.imports.tokens.key_containers import FILE_BYTES_MAX, tokens_in_container
from connectors.imports.tokens.lists import NEEDED, SAID, token_of_uri, tokens_in_rows, tokens_in_table
from connectors.imports.tokens.pam_oath import LINE, tokens_in_users
from connectors.imports.tokens.remarks import by_remarks
from connectors.imports.tokens.review import Review
from connectors.imports.tokens.spaced import table_of_tokens
from connectors.imports.tokens.uris import MIGRATION, SCANNED, SCHEME, ends_in_secret, tokens_in_uris

URIS: Final = (f"{SCHEME}:", f"{MIGRATION}:")
HEAD_BYTES: Final = 64
SECRET_CHARACTERS_MIN: Final = 16
HEAD_LINES: Final = 20
ENTRIES_LINES: Final = 100  # comments and the folder of the tokens come first
USERS_OF_URIS: Final = "the names in the URIs are taken for users; if a column has these, say --column user=HEADING"
USUAL: Final = {"type": "totp", "digits": "6", "algorithm": "SHA1", "interval": ""}
_WORDS: Final = re.compile(r"[^\da-z]*[a-z]\D*")  # beside people's numbers, below headings that aren't known
_WEB_PAGE: Final = re.compile(rb"<(?:!doctype\s+)?(?:html|table)\b", re.IGNORECASE)  # some programs call it .xls
_OF_PAM: Final = ('" TOTP_AUTH', '" HOTP_COUNTER')
# Other files with tokens, by their beginning in lower case: what they are, and what to do.
OTHERS: Final = (
    (
        "# ===== safeword|dn: scc",
        "SafeWord records",
        "ask the maker for PSKC, or for a list of serial numbers and seeds",
    ),
    ("scc[a-z]+ ?=", "a .dat file of SafeNet's eToken PASS", "ask the maker for PSKC, or for its XML file"),
    ("-----begin pgp", "encrypted with PGP", "decrypt it first: gpg --decrypt"),
    (r"[\[{]\s*(?:$|[\[{\"])", "JSON", "make otpauth:// URIs of it, or a CSV file with serial, secret, interval"),
)


@dataclass(frozen=True, slots=True)
class Opening:
    """How to read a token file.

    `columns`, `ignore_others`, `layout`: of a table. `given`: what the file doesn't say. `key` or `password`: of an
    encrypted key container. `users_sheet`: the sheet of the same workbook that says who has which token.
    `ignore_remarks`: tokens that the file calls lost or returned are to work, too.
    """

    columns: Mapping[str, str] = field(default_factory=dict)
    key: bytes | None = field(default=None, repr=False)
    password: str = field(default="", repr=False)
    ignore_others: bool = False
    layout: Layout = FOUND_OUT
    given: Given = NOTHING_GIVEN
    users_sheet: str = ""
    ignore_remarks: bool = False


@dataclass(slots=True)
class TokenFile:
    """The tokens in a file. `description`: what was understood. `doubts`: what the operator should check.

    `questions`: what an operator at a terminal is asked about before the import.
    """

    description: str
    found: list[FoundToken | Problem]
    doubts: list[str] = field(default_factory=list)
    questions: list[str] = field(default_factory=list)


def read_tokens(file: SourceFile, opening: Opening) -> TokenFile:
    """Raises FileRefused."""
    if _is_xml(file):
        return _with_name(_of_xml(file, opening), file.name)
    if not file.is_zip:
        file.find_encoding_by(is_heading)  # a wrong letter in a name can only keep its user from being found
        if tokens := _of_lines(file, opening):
            return _with_name(tokens, file.name)
    elif _has_uris_in_cells(file):
        return _of_uris_in_table(file, opening)
    table = _table_in(file, opening)
    tokens = _of_table(table, opening, file.name)
    tokens.found = list(without_damage(tokens.found, is_unfinished=table.is_unfinished))
    return tokens


def _with_name(tokens: TokenFile, name: str) -> TokenFile:
    """With a question if the name of a file that is no list speaks of other codes."""
    said, lines = said_in(name.rpartition(".")[0] or name), LineList()
    for each in tokens.found:
        for what in contradictions(said, each) if isinstance(each, FoundToken) else ():
            lines.add(each.line, f"{FILE_NAME} {what}")
    tokens.questions += lines.texts()
    return tokens


def _of_xml(file: SourceFile, opening: Opening) -> TokenFile:
    if _WEB_PAGE.search(file.view().read(HEAD_BYTES)):
        raise FileRefused(f"{file.name} is a web page", advice="open it in Excel, and save it as .xlsx")
    data = file.contents(FILE_BYTES_MAX)
    asked: list[str] = []
    keys = tokens_in_container(data, key=opening.key, password=opening.password, given=opening.given, ask=asked.append)
    tokens = _token_file("XML", keys, opening, [])
    tokens.questions += asked + questions_on_xml(good(tokens.found), has_algorithm=bool(opening.given.algorithm))
    return tokens


def _of_lines(file: SourceFile, opening: Opening) -> TokenFile | None:
    """The tokens in a text file; None if it may be an ordinary table."""
    if _has_uris(file):
        services: set[str] = set()
        rows = list(tokens_in_uris(file.lines(), opening.given, services))
        may_be_cut = ends_in_secret(deque(file.lines(), 1)[0])
        is_unfinished = may_be_cut and not file.has_last_end
        notes = [*notes_on_uris(good(rows), services, may_be_cut=may_be_cut)]
        return _reviewed("otpauth:// URIs", without_cut(rows, is_unfinished=is_unfinished), opening, notes)
    if _has_uris_in_cells(file):
        return _of_uris_in_table(file, opening)
    if _is_of_pam_oath(file):
        with_pins: list[int] = []
        rows = list(tokens_in_users(file.lines(), opening.given, with_pins))
        pins = [f"PINs of pam_oath aren't imported: {lines_in_words(with_pins)}"] if with_pins else []
        return _reviewed("users.oath of pam_oath", rows, opening, pins)
    if _is_of_freeipa(file):
        return _token_file("LDIF of FreeIPA", freeipa.tokens_in_entries(file.lines()), opening, [])
    if _is_of_google_pam(file):
        raise FileRefused(
            f"{file.name} is one person's file of Google Authenticator for PAM",
            advice="write a list with the headings user and secret; the secret is its first line",
        )
    if other := _other(_start(file.lines())):
        raise FileRefused(f"{file.name} is {other[0]}", advice=other[1])
    if _is_inventory(file):
        table = read_table(file, rcdevs.HEADINGS, opening.layout)
        review = Review(table, file.name, ignore_remarks=opening.ignore_remarks)
        found = tokens_in_rows(table, review, lambda row: rcdevs.token_in_inventory(row, opening.given))
        return _list_file(table, found, review, opening, [])
    return None


def _of_uris_in_table(file: SourceFile, opening: Opening) -> TokenFile:
    """The tokens of a table with a header, and with a URI in each row. Raises FileRefused."""
    known = {name: COLUMNS[name] for name in ("user", "serial", "counter", *SAID)}
    # Password managers write "login" into each row, which must not be taken for the header.
    layout = replace(opening.layout, header_line=opening.layout.header_line or 1)
    places: set[int] = set()
    with suppress(FileRefused):
        table = read_table(file, Headings(known, (), opening.columns, ignore_others=True), layout)
        places = {place for row in table.first_rows() for place, cell in enumerate(row.all_cells) if SCHEME in cell}
    if len(places) != 1 or any(SCHEME in heading for heading in table.headings):
        raise FileRefused(
            f"{file.name} has {SCHEME}:// URIs, and something else on their lines",
            advice="save them in a file of their own, one a line, or write user or serial above the other columns",
        )
    table = replace(table, columns=["secret" if place in places else name for place, name in enumerate(table.columns)])
    review = Review(table, file.name, ignore_remarks=opening.ignore_remarks)
    services: set[str] = set()
    found = [*tokens_in_rows(table, review, lambda row: token_of_uri(row, opening.given, services))]
    notes = [USERS_OF_URIS] * ("user" not in table.columns and bool(table.unused))
    return _list_file(table, found, review, opening, [*notes, *notes_on_uris(good(found), services)])


def read_exported_tokens(lines: Callable[[], Iterable[str]], opening: Opening) -> TokenFile:
    """The tokens in the decrypted lines of `watchword token export`."""
    return _of_table(table_in_lines(lines, _headings(opening), opening.layout), opening)


def _table_in(file: SourceFile, opening: Opening) -> Table:
    """If no heading of the secrets is known, their column is found by its values. Raises FileRefused."""
    layout = opening.layout
    try:
        return table_of_tokens(file, _headings(opening), layout)
    except FileRefused:
        if "secret" in opening.columns:
            raise
        try:
            others = {name: words for name, words in COLUMNS.items() if name not in NEEDED}
            table = read_table(file, Headings(others, (), opening.columns, ignore_others=True), layout)
        except FileRefused:
            table = None
        if table is None or not (heading := heading_of_secrets(table)):
            raise
    headings = Headings(COLUMNS, NEEDED, {**opening.columns, "secret": heading}, ignore_others=True)
    return table_of_tokens(file, headings, layout)


def _of_table(table: Table, opening: Opening, name: str = "") -> TokenFile:
    """`name`: the file's, which may say what its list doesn't."""
    table, taken = with_found_columns(table, are_ignored=opening.ignore_others)
    secrets = table.headings[table.columns.index("secret")]
    if "secret" not in opening.columns:
        check_not_encrypted(secrets)
    if secrets and "secret" not in opening.columns and not any(_headings(opening).columns([secrets])):
        taken["secret"] = quoted(secrets)
    review = Review(table, name, opening.users_sheet, ignore_remarks=opening.ignore_remarks)
    above = said_above(table, name)
    notes = [f"{each}: taken from the column {heading}" for each, heading in taken.items()]
    notes += [
        f"{each} {value}, as {where} says; if that is wrong, say --{each}"
        for each, (value, where) in above.items()
        if value != USUAL[each] and not getattr(opening.given, each)
    ]
    notes += notes_on_columns(table)
    # YubiKeys often have 8, and a title may say so in words that aren't known.
    may_have_more = "slot_counter" in table.columns or (above and "digits" not in (*above, *table.columns))
    if may_have_more and not opening.given.digits:
        notes.append("codes of 6 digits are taken, unless a row says more; if the tokens make 8, say --digits 8")
    tokens = tokens_in_table(table, opening.given, {each: value for each, (value, _) in above.items()}, review)
    found = _list_file(table, tokens, review, opening, notes)
    found.questions += questions_on_columns(table, taken)
    return found


def _list_file(
    table: Table, tokens: Iterable[FoundToken | Problem], review: Review, opening: Opening, notes: list[str]
) -> TokenFile:
    found = _token_file(table.description, tokens, opening, table.doubts_about_form + notes)
    found.doubts += review.notes()
    found.questions += review.questions()
    return found


def _token_file(
    description: str, tokens: Iterable[FoundToken | Problem], opening: Opening, doubts: list[str]
) -> TokenFile:
    tokens = without_repetitions(with_periods(tokens, opening.given.interval, doubts), doubts)
    return _reviewed(description, list(without_contradictions(tokens)), opening, doubts)


def _reviewed(
    description: str, tokens: Iterable[FoundToken | Problem], opening: Opening, doubts: list[str]
) -> TokenFile:
    remarked = LineList()
    found = list(tokens if opening.ignore_remarks else by_remarks(tokens, remarked))
    notes = [*doubts, *notes_on(good(found)), *overruled(found, opening.given)]
    return TokenFile(description, found, notes, remarked.texts() + questions_on(good(found)))


def _headings(opening: Opening) -> Headings:
    # What misspelt headings are meant for is found out with their values.
    return Headings(COLUMNS, NEEDED, opening.columns, ignore_others=True)


def _is_xml(file: SourceFile) -> bool:
    head = file.view().read(xml_text.HEAD_BYTES)
    return xml_text.is_xml(head) and f"<{SCHEME}:".encode() not in head


def _other(start: str) -> tuple[str, str] | None:
    """What another file is, by its beginning, and what to do."""
    return next(((what, advice) for form, what, advice in OTHERS if re.match(form, start)), None)


def _has_uris(file: SourceFile) -> bool:
    start = _start(line for line in file.lines() if not line.startswith("#"))
    return start.removeprefix(SCANNED.lower()).removeprefix("<").startswith(URIS)


def _has_uris_in_cells(file: SourceFile) -> bool:
    if file.is_zip:
        book = Workbook(file)
        lines = (" ".join(cells) for name in book.names[:1] for _, cells in book.rows(name))
        return any(f"{SCHEME}://" in line for line in islice(lines, HEAD_LINES)) and not _has_secrets(file)
    return any(f"{SCHEME}://" in line for line in islice(file.lines(), HEAD_LINES))


def _is_of_google_pam(file: SourceFile) -> bool:
    return any(line.startswith(_OF_PAM) for line in islice(file.lines(), HEAD_LINES))


def _is_of_pam_oath(file: SourceFile) -> bool:
    lines = (line for line in islice(file.lines(), HEAD_LINES) if line.strip() and not line.startswith("#"))
    return LINE.fullmatch(next(lines, "").strip()) is not None


def _is_of_freeipa(file: SourceFile) -> bool:
    return any(line.lower().startswith(freeipa.MARK) for line in islice(file.lines(), ENTRIES_LINES))


def _is_inventory(file: SourceFile) -> bool:
    return any(rcdevs.MARK in line for line in islice(file.lines(), HEAD_LINES))


def _start(lines: Iterator[str]) -> str:
    """The beginning of the first line that isn't empty."""
    return next(filter(None, (plain(line).lower() for line in islice(lines, HEAD_LINES))), "")


def holds_tokens(file: SourceFile) -> bool:
    """Whether a file has tokens, not people. Raises FileRefused."""
    if _is_xml(file) or _has_uris_in_cells(file):
        return True
    if not file.is_zip and (
        _has_uris(file)
        or _is_of_pam_oath(file)
        or _is_of_freeipa(file)
        or _is_of_google_pam(file)
        or _other(_start(file.lines()))
        or _is_inventory(file)
    ):
        return True
    return _has_secrets(file)


def _has_secrets(file: SourceFile) -> bool:
    """Whether a table has a column for them."""
    headings = Headings(COLUMNS, NEEDED, ignore_others=True)
    try:
        table = table_of_tokens(file, headings, FOUND_OUT)
    except FileRefused:
        return False
    # People may have a column for keys of another kind, such as those of doors.
    rows = table.first_rows()
    secrets = [row.cells["secret"] for row in rows if table.header_line or not _WORDS.fullmatch(row.cells["secret"])]
    return not rows or any(len(secret) >= SECRET_CHARACTERS_MIN for secret in secrets)
