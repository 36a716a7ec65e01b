"""Support for commands that change one user or token, several, or a list of them from standard input.

The result for one is a single document, as scripts expect. The result for several is a list. One that cannot be changed
is reported, and does not stop the others. Entries are changed in groups, which share log entries and round trips.
"""

from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from tools.completion import user_names
from tools.output import ExitCode, Output, error_document, exit_code_of
from tools.prompt import STANDARD_INPUT, read_lines
from tools.session import Session
from tools.words import name_user
from watchword.errors import InvalidArgument, Unavailable, WatchwordError
from watchword.plurals import counted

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
GROUP_SIZE: Final = 16  # sign-ins share the cluster's queue with these calls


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


@dataclass
class ListResult:
    """The JSON documents of the changed entries and of the others, and the errors in the order of their entries.

    `unknown` has the entries that were in progress when the cluster stopped responding. They may have been changed.
    """

    done: list[dict[str, Any]] = field(default_factory=list)
    failed: list[dict[str, Any]] = field(default_factory=list)
    errors: list[WatchwordError] = field(default_factory=list)
    unknown: list[str] = field(default_factory=list)

    @property
    def code(self) -> ExitCode:
        return exit_code_of(self.errors[0]) if self.errors else ExitCode.OK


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
    result = await change_each(session, entries_in(given, kind), change, line_of, kind)
    if session.output.as_json:
        session.output.answer({f"{kind.noun}s": result.done, "failed": result.failed})
    return result.code


async def change_each(
    session: Session,
    entries: Sequence[str],
    change: Change,
    line_of: LineOf | None,
    kind: ListKind = USER_NAMES,
    *,
    owner_of: Callable[[str], str] = str,
    stops_at_error: bool = False,
) -> ListResult:
    """Change the entries, and print a line for each, in their order. After an outage, no further change begins.

    Each answer starts the next change, since a node would hold back the last calls of a fixed group to collect more.
    Entries with the same owner are changed one after the other. The first entry is changed alone, so a cluster that is
    down from the start leaves only that one in doubt.
    """
    import asyncio

    output = session.output
    result = ListResult()
    last_error = None
    waiting = deque(entries)
    running: dict[str, tuple[str, asyncio.Future[dict[str, Any]]]] = {}  # by owner, oldest first
    running_max = 1
    async with session.client() as client:
        try:
            while waiting or running:
                while waiting and len(running) < running_max and owner_of(waiting[0]) not in running:
                    entry = waiting.popleft()
                    running[owner_of(entry)] = entry, asyncio.ensure_future(change(client, entry))
                entry, answer = running.pop(next(iter(running)))
                try:
                    result.done.append(await answer)
                except WatchwordError as error:
                    if stops_at_error or isinstance(error, Unavailable):
                        last_error, _ = error_document(error)
                        waiting.clear()
                    _note_error(output, result, kind, entry, error)
                else:
                    if line_of is not None and not output.as_json:
                        output.answer({}, line_of(result.done[-1]))
                running_max = GROUP_SIZE
        finally:
            for _, answer in running.values():
                answer.cancel()
    if last_error is not None:
        _note_stop(output, result, kind, entries, last_error)
    return result


def _note_error(output: Output, result: ListResult, kind: ListKind, entry: str, error: WatchwordError) -> None:
    is_unknown = isinstance(error, Unavailable)
    kind.name_in_error(error, entry)
    document, line = error_document(error)
    result.errors.append(error)
    result.failed.append({kind.key: entry, **document, "outcome": "unknown" if is_unknown else "refused"})
    if not (is_unknown and result.unknown):  # one line explains an outage
        output.note(f"watchword: {line}")
    if is_unknown:
        result.unknown.append(entry)


def _note_stop(
    output: Output, result: ListResult, kind: ListKind, entries: Sequence[str], error: dict[str, Any]
) -> None:
    untried = entries[len(result.done) + len(result.failed) :]
    result.failed += [{kind.key: entry, **error, "outcome": "not_tried"} for entry in untried]
    if result.unknown:
        output.note(f"the outcome is unknown for: {', '.join(result.unknown)}")
    if untried:
        output.note(f"not tried: {counted(len(untried), f'more {kind.noun}')}; repeat the command")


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
