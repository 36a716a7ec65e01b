"""Support for commands that change one user or token, several, or a list of them from standard input.

The result for one is a single document, as scripts expect. The result for several is a list. One that cannot be changed
is reported, and does not stop the others.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from tools.completion import user_names
from tools.output import ExitCode, error_document, exit_code_of
from tools.prompt import STANDARD_INPUT, read_lines
from tools.session import Session
from tools.words import name_user
from watchword.errors import InvalidArgument, Unavailable, WatchwordError

if TYPE_CHECKING:
    from watchword.internal_client import InternalClient

UsersArgument = Annotated[
    list[str],
    typer.Argument(
        metavar="USER…",
        help="One or more users; - reads names from standard input.",
        show_default=False,
        autocompletion=user_names,
    ),
]
Change = Callable[["InternalClient", str], Awaitable[dict[str, Any]]]
LineOf = Callable[[dict[str, Any]], str]


@dataclass(frozen=True)
class ListKind:
    """What the entries of a list stand for."""

    noun: str
    written_as: str
    key: str  # of an entry in JSON
    name_in_error: Callable[[WatchwordError, str], None]


def _name_token(error: WatchwordError, token: str) -> None:
    if token not in error.message:
        error.message = f"{token}: {error.message}"


USER_NAMES: Final = ListKind("user", "name", "user_id", name_user)
TOKEN_IDS: Final = ListKind("token", "ID", "token_id", _name_token)
SERIAL_NUMBERS: Final = ListKind("token", "serial number", "serial", _name_token)


def is_one(given: Sequence[str]) -> bool:
    """Whether one user or token was named on the command line."""
    return len(given) == 1 and given[0] != STANDARD_INPUT


async def change_users(session: Session, given: Sequence[str], change: Change, line_of: LineOf) -> ExitCode:
    return await change_all(session, USER_NAMES, given, change, line_of)


async def change_all(
    session: Session, kind: ListKind, given: Sequence[str], change: Change, line_of: LineOf
) -> ExitCode:
    """Change each entry, print the results, and return the exit code of the first error.

    `change` returns the document for one entry. If the cluster stops responding, the remaining ones are skipped.
    """
    if is_one(given):
        (entry,) = given
        async with session.client() as client:
            try:
                document = await change(client, entry)
            except WatchwordError as error:
                if kind is USER_NAMES:
                    name_user(error, entry)
                raise
        session.output.answer(document, line_of(document))
        return ExitCode.OK
    done, failed, code = await change_each(session, entries_in(given, kind), change, line_of, kind)
    if session.output.as_json:
        session.output.answer({f"{kind.noun}s": done, "failed": failed})
    return code


async def change_each(
    session: Session, entries: Sequence[str], change: Change, line_of: LineOf, kind: ListKind = USER_NAMES
) -> tuple[list[dict[str, Any]], list[dict[str, Any]], ExitCode]:
    """Change the entries, and print a line for each. Returns the documents, those of the errors, and the exit code."""
    done: list[dict[str, Any]] = []
    failed: list[dict[str, Any]] = []
    code = ExitCode.OK
    async with session.client() as client:
        for place, entry in enumerate(entries):
            try:
                done.append(await change(client, entry))
            except WatchwordError as error:
                code = code or exit_code_of(error)
                stops = isinstance(error, Unavailable)
                kind.name_in_error(error, entry)
                document, line = error_document(error)
                failed += [{kind.key: unchanged, **document} for unchanged in (entries[place:] if stops else [entry])]
                session.output.note(f"watchword: {line}")
                if stops:
                    untried = len(entries) - place - 1
                    session.output.note(f"{untried} more {kind.noun}s were not tried: repeat the command")
                    break
            else:
                if not session.output.as_json:
                    session.output.answer({}, line_of(done[-1]))
    return done, failed, code


def entries_in(given: Sequence[str], kind: ListKind) -> list[str]:
    """Each entry once, in the order in which they were given. Raises InvalidArgument if there is none."""
    entries: list[str] = []
    for argument in given:
        entries += _read_list(kind) if argument == STANDARD_INPUT else [argument]
    if not entries:
        advice = f"write one {kind.written_as} a line to standard input"
        raise InvalidArgument(f"no {kind.noun} was named", field=kind.key, advice=advice)
    return list(dict.fromkeys(entries))


def _read_list(kind: ListKind) -> list[str]:
    """Read entries from standard input, normalized as in an import."""
    from connectors.imports.tables.cells import plain, plain_name

    lines = [plain(line) for line in read_lines(f"list of {kind.noun}s")]
    return [plain_name(line) for line in lines] if kind is USER_NAMES else lines
