"""Support for commands that change one user, several users, or a list of users from standard input.

The result for one user is a single document, as scripts expect. The result for several is a list. A user who cannot be
changed is reported, and does not stop the others.
"""

from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Annotated, Any

import typer

from tools.completion import user_names
from tools.output import ExitCode, error_document, exit_code_of
from tools.prompt import STANDARD_INPUT, read_lines
from tools.session import Session
from tools.words import name_user
from watchword.errors import InvalidArgument, Unavailable, WatchwordError

if TYPE_CHECKING:
    from watchword.client import Client

UsersArgument = Annotated[
    list[str],
    typer.Argument(
        metavar="USER…",
        help="One or more users; - reads names from standard input.",
        show_default=False,
        autocompletion=user_names,
    ),
]
Change = Callable[["Client", str], Awaitable[dict[str, Any]]]


def is_one(given: Sequence[str]) -> bool:
    """Whether one user was named on the command line."""
    return len(given) == 1 and given[0] != STANDARD_INPUT


async def change_users(
    session: Session, given: Sequence[str], change: Change, line_of: Callable[[dict[str, Any]], str]
) -> ExitCode:
    """Change each user, print the results, and return the exit code of the first error.

    `change` returns the document for one user. If the cluster stops responding, the remaining users are skipped.
    """
    if is_one(given):
        (user,) = given
        async with session.client() as client:
            try:
                document = await change(client, user)
            except WatchwordError as error:
                name_user(error, user)
                raise
        session.output.answer(document, line_of(document))
        return ExitCode.OK
    users = list(_names(given))
    if not users:
        raise InvalidArgument("no user was named", field="user_id", advice="write one name a line to standard input")
    done, failed, code = await change_each(session, users, change, line_of)
    if session.output.as_json:
        session.output.answer({"users": done, "failed": failed})
    return code


async def change_each(
    session: Session, users: Sequence[str], change: Change, line_of: Callable[[dict[str, Any]], str]
) -> tuple[list[dict[str, Any]], list[dict[str, Any]], ExitCode]:
    """Change these users, and print a line for each. Returns the documents, those of the errors, and the exit code."""
    done: list[dict[str, Any]] = []
    failed: list[dict[str, Any]] = []
    code = ExitCode.OK
    async with session.client() as client:
        for place, user in enumerate(users):
            try:
                done.append(await change(client, user))
            except WatchwordError as error:
                code = code or exit_code_of(error)
                stops = isinstance(error, Unavailable)
                name_user(error, user)
                document, line = error_document(error)
                failed += [{"user_id": each, **document} for each in (users[place:] if stops else [user])]
                session.output.note(f"watchword: {line}")
                if stops:
                    session.output.note(f"{len(users) - place - 1} more users were not tried: repeat the command")
                    break
            else:
                if not session.output.as_json:
                    session.output.answer({}, line_of(done[-1]))
    return done, failed, code


def _listed() -> list[str]:
    """Read names from standard input, normalized as in a user import."""
    from connectors.imports.tables.cells import plain, plain_name

    return [plain_name(plain(line)) for line in read_lines("list of users")]


def _names(given: Sequence[str]) -> Iterator[str]:
    """Each name once, in the order in which they were given."""
    seen: set[str] = set()
    for each in given:
        for name in _listed() if each == STANDARD_INPUT else (each,):
            if name not in seen:
                seen.add(name)
                yield name
