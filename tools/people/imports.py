"""`watchword user import` and `connector imports`: people from files, and both people and tokens from a folder."""

from contextlib import contextmanager
from dataclasses import asdict, replace
from hashlib import sha256
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Annotated, Any, Self

import typer

from tools.connectors import ConfigOption, connectors, until_stopped
from tools.output import ExitCode, is_terminal
from tools.people.phones import known_country
from tools.people.users import users
from tools.prompt import confirmed, is_interactive
from tools.session import Session, command

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping, Sequence

    from connectors.imports.errors import Problem
    from connectors.imports.people.import_run import Outcome, PeopleImport
    from connectors.imports.people.reading import Reading
    from connectors.imports.tables.source import SourceFile
    from tools.output import Output
    from tools.progress import Progress
    from watchword.client import Client

TIMEOUT_S = 30.0

FileArgument = Annotated[Path, typer.Argument(metavar="FILE", show_default=False)]
ColumnOption = Annotated[
    list[str],
    typer.Option(
        "--column", help="The file's heading for a column, such as user=Login. May be repeated.", metavar="NAME=HEADER"
    ),
]
IgnoreOption = Annotated[
    bool, typer.Option("--ignore-columns", help="Ignore columns with unknown headings, whatever is in them.")
]
EncodingOption = Annotated[
    str,
    typer.Option("--encoding", help="Of a text file, such as cp1252. Otherwise it is found out.", show_default=False),
]
SeparatorOption = Annotated[
    str,
    typer.Option(
        "--separator",
        help="Between cells: comma, semicolon, tab, pipe or a character. Otherwise it is found out.",
        show_default=False,
    ),
]
HeaderOption = Annotated[
    int,
    typer.Option(
        "--header-line", help="The number of the line with the headings. Otherwise it is found out.", show_default=False
    ),
]
SheetOption = Annotated[
    str, typer.Option("--sheet", help="Of an Excel file with several tables.", metavar="NAME", show_default=False)
]
CheckOption = Annotated[bool, typer.Option("--dry-run", help="Check every row, and change nothing.")]
CountryOption = Annotated[
    str,
    typer.Option(
        "--country",
        help="The country of phone numbers without a country code, such as DE.",
        metavar="CC",
        show_default=False,
    ),
]
WelcomeOption = Annotated[
    bool,
    typer.Option("--welcome", help="Send new users their first mail, and a PIN to users who need one and have none."),
]
LeaversOption = Annotated[
    bool, typer.Option("--disable-leavers", help="Disable the people who seem to have left, as the notes say.")
]
ValueOption = Annotated[
    list[str],
    typer.Option(
        "--value",
        help="What a word of the file means, such as enabled:Leave=no. May be repeated.",
        metavar="NAME:WORD=VALUE",
    ),
]
SkipOption = Annotated[
    list[str], typer.Option("--skip-lines", help="Leave out these rows, such as 5,7-9.", metavar="LINES")
]
DisableOption = Annotated[
    list[str], typer.Option("--disable-lines", help="Disable the people in these rows.", metavar="LINES")
]
YesOption = Annotated[bool, typer.Option("--yes", help="Do not ask about doubtful rows. Only a terminal is asked.")]
PartialOption = Annotated[bool, typer.Option("--partial", help="Import the correct rows even if others are wrong.")]


def register(_app: typer.Typer) -> None:
    """Adds commands to the groups of other modules."""
    command(users, "import", has_table=True)(import_users)
    command(connectors, "imports")(connector)


def named_columns(given: list[str], known: "Collection[str]") -> dict[str, str]:
    """`user=Login` as {"user": "Login"}. Raises InvalidArgument for an unknown column."""
    from watchword.errors import InvalidArgument

    found = dict(each.partition("=")[::2] for each in given)
    unknown = [name for name, header in found.items() if name not in known or not header]
    if unknown:
        raise InvalidArgument(
            f"--column {unknown[0]}: there is no such column", advice=f"write NAME=HEADER; names: {', '.join(known)}"
        )
    return found


def option_words(options: "Mapping[str, object]") -> "Iterator[str]":
    """As they are typed. Options that were not given are left out."""
    for name, value in options.items():
        for each in value if isinstance(value, list) else [value]:
            if each:
                yield f"--{name.replace('_', '-')}"
                if each is not True:
                    yield str(each)


async def import_users(
    session: Session,
    file: FileArgument,
    column: ColumnOption = [],  # noqa: B006  # typer's way
    ignore_columns: IgnoreOption = False,
    country: CountryOption = "",
    welcome: WelcomeOption = False,
    value: ValueOption = [],  # noqa: B006  # typer's way
    skip_lines: SkipOption = [],  # noqa: B006  # typer's way
    disable_lines: DisableOption = [],  # noqa: B006  # typer's way
    disable_leavers: LeaversOption = False,
    encoding: EncodingOption = "",
    separator: SeparatorOption = "",
    header_line: HeaderOption = 0,
    sheet: SheetOption = "",
    dry_run: CheckOption = False,
    partial: PartialOption = False,
    yes: YesOption = False,
) -> ExitCode:
    """Add and change users from a table: a CSV or Excel file.

    All rows are checked before anything is changed, and each error names its line. --dry-run shows what each row was
    understood as. An interrupted import is continued by the same command. docs/import.md describes the file.

    Exit codes: 1 if a row is wrong, or if you did not confirm. Nothing was changed then, unless --partial was given, or
    the cluster refused the row only during the import.

    With --json: {"rows", "wrong", "done", "problems": [{"line", "what"}], "file", "doubts"}, and after --dry-run
    "people": [{"line", "user", "change", …}]
    """
    from connectors.imports.people.column_choice import country_of
    from connectors.imports.people.columns import ALL_COLUMNS
    from connectors.imports.people.decisions import Decisions
    from connectors.imports.people.import_run import PeopleImport
    from connectors.imports.people.reading import Reading
    from connectors.imports.tables.source import SourceFile
    from connectors.imports.tables.table import Layout
    from tools.people.understood import UnderstoodRows
    from tools.progress import Progress

    columns, country = named_columns(column, ALL_COLUMNS), country and known_country(country)
    decisions = Decisions.of(value, skip_lines, disable_lines)
    layout = Layout(separator, header_line, sheet)
    reading = Reading(columns, ignore_columns, country, welcome, layout, disable_leavers, decisions)
    others = {"value": value, "skip-lines": skip_lines, "disable-lines": disable_lines, "encoding": encoding}
    with (
        SourceFile(file, encoding, reading.country) as source,
        _finished_command(session, source, reading, {**others, "partial": partial, "dry-run": dry_run}) as written,
        RowNotes(session.output) as notes,
        Progress(file.name) as shown,
    ):
        work = PeopleImport(source, reading, notes.add, lambda step, done: shown.part(done, source.size_bytes, step))
        table = work.table
        for line in ([table.description] if dry_run else []) + table.doubts_about_form:
            session.output.note(f"{file.name}: {line}")
        understood = UnderstoodRows(session.output, shown, table, reading)
        async with session.client(timeout_s=TIMEOUT_S) as client:
            if dry_run:
                outcome = await work.check(client, show=understood.add)
                understood.print_waiting()
            else:
                outcome = await _change_users(session, work, client, file, shown, notes, partial=partial, yes=yes)
    notes.tell(work.notes + understood.notes + work.doubts)
    if not country and any("--country" in each.what for each in notes.problems) and (there := country_of(table)):
        again = written(replace(reading, country=there))
        session.output.note(f"other numbers and addresses are of {there}; if all are, run: {again}")
    doubts = table.doubts_about_form + work.notes + understood.notes + work.doubts
    document = outcome_document(outcome, notes.problems) | {"file": table.description, "doubts": doubts}
    rows = {"people": understood.documents} if dry_run else {}
    return answer(session.output, outcome, document | rows, dry_run=dry_run, partial=partial)


@contextmanager
def _finished_command(
    session: Session, file: "SourceFile", reading: "Reading", others: "Mapping[str, Sequence[str] | bool]"
) -> "Generator[Callable[[Reading], str]]":
    """A function that writes this command for another reading. `others`: the options that it doesn't change.

    The error about columns that a person must choose ends with such a command.
    """
    from connectors.imports.errors import ColumnsNeeded, EncodingUnclear
    from connectors.imports.people.proposal import proposed

    def written(reading: "Reading") -> str:
        options = {
            "column": [f"{name}={heading}" for name, heading in reading.columns.items()],
            "country": reading.country,
            **asdict(reading.layout),
            "ignore-columns": reading.ignore_others,
            "welcome": reading.welcome,
            "disable-leavers": reading.disable_leavers,
            **others,
        }
        return session.command_line("user", "import", str(file.path), *option_words(options))

    try:
        yield written
    except ColumnsNeeded as error:
        if error.columns:
            otherwise = "if that is wrong, say --ignore-columns; " * ("--ignore-columns" in error.advice)
            guess = (
                "that is right"
                if otherwise or "user" not in error.columns
                else f'people sign in with "{error.columns["user"]}"'
            )
            proposal = proposed(file, reading, error)
            if proposal.country != reading.country:
                guess += f", and numbers without a + are of {proposal.country}"
            error.advice = f"{otherwise}if {guess}, run: {written(proposal)}"
        raise
    except EncodingUnclear as error:
        if not reading.country:
            error.advice = f"say where it was written with --country, {error.advice}"
        raise


async def _change_users(
    session: Session,
    work: "PeopleImport",
    client: "Client",
    file: Path,
    shown: "Progress",
    notes: "RowNotes",
    *,
    partial: bool,
    yes: bool,
) -> "Outcome":
    """Import the file, or what an interrupted import has left of it."""
    import asyncio

    from connectors.imports.people.checkpoint import Checkpoint

    def confirm() -> bool:
        shown.clear()
        notes.tell(work.notes)
        return notes.confirm(work.doubts, yes=yes)

    cluster = sha256(session.profile().ca_file.read_bytes()).hexdigest()
    checkpoint = Checkpoint.beside(file, work.identity(cluster, partial=partial))
    try:
        outcome = await work.run(client, checkpoint, None, partial=partial, confirm=confirm)
    except asyncio.CancelledError:
        shown.clear()
        session.output.note("stopped; the same command continues the import")
        raise
    checkpoint.remove()
    return outcome


class RowNotes:
    """Prints what is wrong or doubtful in rows: each text once, with its lines."""

    def __init__(self, output: "Output") -> None:
        from connectors.imports.problem_list import LineList

        self._output = output
        self._lines = LineList()
        self._told: set[str] = set()
        self.problems: list[Problem] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.tell()

    def add(self, problem: "Problem") -> None:
        self.problems.append(problem)
        self._lines.add(problem.line, problem.what)

    def tell(self, doubts: "Iterable[str]" = ()) -> None:
        """Print the problems and doubts that were not printed yet."""
        for line in (*self._lines.texts(), *doubts):
            if line not in self._told:
                self._told.add(line)
                self._output.note(line)

    def confirm(self, doubts: "Sequence[str]", *, yes: bool) -> bool:
        """Print the doubts, and ask whether to go on. Programs are not asked."""
        self.tell(doubts)
        is_asked = doubts and not self._output.as_json and is_interactive() and is_terminal()
        return not is_asked or confirmed("Import these rows as they are?", yes)


async def connector(_session: Session, config: ConfigOption) -> ExitCode:
    """Import each file that appears in a folder, until SIGTERM.

    Run it on several machines if you like: one at a time works, and another takes over if that one fails. The profile
    needs the role connector, and for tokens the role operator too. docs/import.md describes the configuration.

    Exit codes: 2 if the configuration is wrong.

    For example: watchword connector imports --config /etc/watchword/imports.toml
    """
    from connectors.imports.configuration import load_configuration
    from connectors.imports.watching import watch

    configuration = load_configuration(config)
    return await until_stopped(configuration.options.log_level, lambda log: watch(configuration, log))


def outcome_document(outcome: "Outcome", problems: list["Problem"]) -> dict[str, Any]:
    wrong = [{"line": problem.line, "what": problem.what} for problem in problems]
    return {"rows": outcome.rows, "wrong": outcome.wrong, "done": outcome.done, "problems": wrong}


def answer(output: "Output", outcome: "Outcome", document: dict[str, Any], *, dry_run: bool, partial: bool) -> ExitCode:
    output.answer(document, _outcome_line(outcome, dry_run=dry_run, partial=partial))
    is_complete = outcome.done == outcome.rows or (dry_run and not outcome.wrong)
    return ExitCode.OK if is_complete else ExitCode.REJECTED


def _outcome_line(outcome: "Outcome", *, dry_run: bool, partial: bool) -> str:
    if dry_run:
        return f"{outcome.rows:,} rows, {outcome.wrong:,} of them wrong; nothing was changed"
    if outcome.wrong and not outcome.done:
        others = "; --partial imports the others" if outcome.wrong < outcome.rows and not partial else ""
        return f"nothing was changed: {outcome.wrong:,} of {outcome.rows:,} rows are wrong{others}"
    if outcome.rows and not outcome.done:
        return "nothing was changed"
    return f"{outcome.done:,} of {outcome.rows:,} rows are in the cluster"
