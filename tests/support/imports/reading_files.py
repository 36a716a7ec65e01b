"""Reads files of users and tokens for tests."""

import io
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from openpyxl import Workbook

from connectors.imports.errors import Problem, Skipped
from connectors.imports.proposals import Answers, Proposal, Unconfirmed
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import table_in_lines
from connectors.imports.tokens.assignments import Assigner, Assignments
from connectors.imports.tokens.import_run import TokenImport
from connectors.imports.tokens.model import FoundToken, TokenFile, TokenMapping
from connectors.imports.tokens.reading import read_tokens
from connectors.imports.users.mapping import UserMapping, UserTable, map_users
from connectors.imports.users.rows import UserRow, UserRows
from watchword.v1.people_pb2 import PersonChange

PLAIN = UserMapping()


def accepting[T](read: Callable[[Answers], T]) -> T:
    """Read as an operator does who accepts every proposal."""
    answers: dict[Proposal, bool] = {}
    while True:
        try:
            return read(answers)
        except Unconfirmed as error:
            answers |= dict.fromkeys(error.proposals, True)


def mapped(text: str, mapping: UserMapping = PLAIN, answers: Answers | None = None) -> UserTable:
    table = table_in_lines(lambda: io.StringIO(text, newline=""), mapping.headings, mapping.layout)
    return map_users(table, mapping, answers or {})


def read(text: str, mapping: UserMapping = PLAIN) -> list[UserRow | Problem | Skipped]:
    return list(UserRows(accepting(lambda answers: mapped(text, mapping, answers))))


def only(text: str, mapping: UserMapping = PLAIN) -> PersonChange:
    (found,) = read(text, mapping)
    assert isinstance(found, UserRow), found
    return found.change


def tokens_accepting(file: SourceFile, mapping: TokenMapping) -> TokenFile:
    return accepting(lambda answers: read_tokens(file, replace(mapping, answers=answers)))


def checked(token: FoundToken, users: Assignments) -> FoundToken | Problem:
    return TokenImport(TokenFile("", [token]), users, print).rows[0]


def user_of(users: Assignments, serial: str, user: str = "") -> str:
    assigned = Assigner(users).assign(FoundToken(1, bytes(20), user, serial))
    if isinstance(assigned, Problem):
        raise ValueError(assigned.what)  # noqa: TRY004 - as for a doubtful serial number
    return assigned.user


def saved(path: Path, lines: list[str], **sheets: list[str]) -> SourceFile:
    """Write a text file or, with further sheets, a workbook."""
    path.write_text("\n".join(lines) + "\n")
    if sheets:
        book = Workbook()
        for name, rows in {"Tokens": lines, **sheets}.items():
            sheet = book.create_sheet(name)
            for row in rows:
                sheet.append(row.split(";"))
        book.save(path)
    return SourceFile(path)
