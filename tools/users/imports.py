"""`watchword user import` and `watchword connector imports`, and the options that all imports share."""

from dataclasses import asdict
from functools import partial as with_arguments
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from tools.connectors import ConfigOption, connectors, run_until_stopped
from tools.output import ExitCode
from tools.session import Session, command
from tools.users.phones import known_country
from tools.users.users import users

if TYPE_CHECKING:
    from collections.abc import Collection

    from connectors.imports.plan import Outcome
    from connectors.imports.tables.source import SourceFile
    from connectors.imports.users.import_run import UserImport
    from connectors.imports.users.mapping import UserTable
    from tools.users.import_dialog import ImportDialog
    from tools.users.import_preview import ReplacedValues
    from watchword.client import Client

TIMEOUT_S = 30.0
NAMES_BYTES_MAX = 32 * 1024 * 1024

FileArgument = Annotated[Path, typer.Argument(metavar="FILE", show_default=False)]
ColumnOption = Annotated[
    list[str],
    typer.Option(
        "--column", help="The file's heading for a column, such as user=Login. May be repeated.", metavar="NAME=HEADING"
    ),
]
IgnoreOption = Annotated[
    bool, typer.Option("--ignore-columns", help="Use only the columns that are named or have a known heading.")
]
EncodingOption = Annotated[
    str,
    typer.Option(
        "--encoding",
        help="The encoding of a text file without a byte-order mark, such as cp1252. Default: UTF-8.",
        show_default=False,
    ),
]
SeparatorOption = Annotated[
    str,
    typer.Option(
        "--separator",
        help="The separator: comma, semicolon, tab, pipe, space or a character. Default: detected.",
        show_default=False,
    ),
]
HeaderOption = Annotated[
    int,
    typer.Option("--header-line", help="The line number of the header. Default: detected.", show_default=False),
]
SheetOption = Annotated[
    str,
    typer.Option(
        "--sheet", help="The sheet to import, if an Excel file has several tables.", metavar="NAME", show_default=False
    ),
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
    typer.Option("--welcome", help="Send new users a welcome email, and a PIN to users who need one and have none."),
]
LeaversOption = Annotated[
    bool, typer.Option("--disable-leavers", help="Disable users who have left, by their status, remark or exit date.")
]
ValueOption = Annotated[
    list[str],
    typer.Option(
        "--value",
        help="The meaning of a word in the file, such as enabled:Leave=no. May be repeated.",
        metavar="NAME:WORD=VALUE",
    ),
]
SkipOption = Annotated[list[str], typer.Option("--skip-lines", help="Skip these rows, such as 5,7-9.", metavar="LINES")]
DisableOption = Annotated[
    list[str], typer.Option("--disable-lines", help="Disable the users in these rows.", metavar="LINES")
]
YesOption = Annotated[
    bool, typer.Option("--yes", help="Do not ask to confirm the plan. This accepts no proposed column.")
]
ReviveOption = Annotated[
    bool, typer.Option("--revive", help="Bring back what staff have ended, but only in the rows with the given NAMEs.")
]
RevivedArgument = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="[NAME…]",
        help="After --revive: users, serial numbers of tokens, or @FILE for a file with one on each line.",
        show_default=False,
    ),
]
PartialOption = Annotated[bool, typer.Option("--partial", help="Import the correct rows even if others are wrong.")]


def register(_app: typer.Typer) -> None:
    """Add commands to the groups of other modules."""
    command(users, "import", has_table=True)(import_users)
    command(connectors, "imports")(connector)


def named_columns(session: Session, given: list[str], known: Collection[str]) -> dict[str, str]:
    """Parse `user=Login` as {"user": "Login"}. Raises InvalidArgument for an unknown column."""
    from watchword.errors import InvalidArgument

    found = dict(each.partition("=")[::2] for each in given)
    unknown = [name for name, heading in found.items() if name not in known or not heading]
    if unknown:
        raise InvalidArgument(
            f"--column {unknown[0]}: there is no such column", advice=f"write NAME=HEADING; names: {', '.join(known)}"
        )
    for name, heading in found.items():
        if any(option.startswith(f"{name}=") and option != f"{name}={heading}" for option in given):
            session.output.note(f"warning: --column {name} is given several times, and only {heading} is read")
    return found


def read_revived_names(given: list[str] | None, *, revive: bool) -> list[str]:
    """The names after --revive, including those in each @FILE. Raises InvalidArgument."""
    from connectors.imports.tables.source import SourceFile
    from watchword.errors import InvalidArgument

    if given and not revive:
        raise InvalidArgument(f"unexpected argument {given[0]!r}", advice="import one file; names follow --revive")
    names = []
    for word in given or ():
        if word.startswith("@"):
            with SourceFile(Path(word.removeprefix("@"))) as source:
                names += [line.strip() for line in source.text(NAMES_BYTES_MAX).splitlines()]
        else:
            names.append(word)
    return [name for name in names if name]


async def import_users(
    session: Session,
    file: FileArgument,
    names: RevivedArgument = None,
    column: ColumnOption = [],  # noqa: B006  # typer's way
    ignore_columns: IgnoreOption = False,
    country: CountryOption = "",
    welcome: WelcomeOption = False,
    value: ValueOption = [],  # noqa: B006  # typer's way
    skip_lines: SkipOption = [],  # noqa: B006  # typer's way
    disable_lines: DisableOption = [],  # noqa: B006  # typer's way
    disable_leavers: LeaversOption = False,
    revive: ReviveOption = False,
    encoding: EncodingOption = "",
    separator: SeparatorOption = "",
    header_line: HeaderOption = 0,
    sheet: SheetOption = "",
    dry_run: CheckOption = False,
    partial: PartialOption = False,
    yes: YesOption = False,
) -> ExitCode:
    """Add and change users from a CSV or Excel file.

    All rows are checked before anything is changed, and each error names its line. In a terminal, the import shows a
    plan and asks you to confirm it. --dry-run shows how each row was read, and the values that it would replace. To
    resume an interrupted import, repeat the command. FILE may be /dev/stdin. docs/import.md describes the file.

    An import enables no user whom others have disabled or deleted, and gives back no group, phone number or other value
    that they have taken from a user. A warning names each such row. `--revive anna ben` overrides that for these users.

    Exit codes: 1 if a row is wrong, if --revive has no names, or if a proposed column or the plan was not confirmed.
    Nothing was changed then, unless --partial was given, or the cluster refused the row only while importing.

    With --json: {"rows", "wrong", "done", "problems": [{"line", "what"}], "file", "doubts", "plan", "withheld":
    [{"line", "name", "why", "command"}]}, and after --dry-run "people": [{"line", "user", "change", …}] and
    "replaced": [{"line", "user", "field", "old", "new"}]
    """
    from connectors.imports.tables.table import Layout
    from connectors.imports.users.decisions import Decisions
    from connectors.imports.users.mapping import COLUMNS, UserMapping, read_users
    from tools.users.import_dialog import ImportDialog
    from tools.users.standard_input import open_source

    columns = named_columns(session, column, COLUMNS)
    country = country and known_country(country)
    layout = Layout(separator, header_line, sheet)
    decisions = Decisions.from_options(value, skip_lines, disable_lines)
    mapping = UserMapping(columns, ignore_columns, country, welcome, layout, disable_leavers, decisions)
    options = {"column": column, "country": country, **asdict(layout), "ignore-columns": ignore_columns}
    options |= {"welcome": welcome, "disable-leavers": disable_leavers, "value": value, "skip-lines": skip_lines}
    options |= {"disable-lines": disable_lines, "encoding": encoding, "partial": partial, "dry-run": dry_run}
    revived = read_revived_names(names, revive=revive)
    options |= {"revive": names if revived else revive, "yes": yes}
    with ImportDialog(session, "user", file, options) as dialog, open_source(file, encoding) as source:
        async with session.client(timeout_s=TIMEOUT_S) as client:
            found = await dialog.settle(with_arguments(read_users, source, mapping))
            code = await _check_or_import(session, client, dialog, source, found, revived)
    if not country:
        _suggest_country(dialog, found)
    return code


async def _check_or_import(
    session: Session, client: Client, dialog: ImportDialog, source: SourceFile, found: UserTable, revived: list[str]
) -> ExitCode:
    from connectors.imports.users.import_run import UserImport
    from tools.users.import_preview import ReplacedValues, UserPreview
    from tools.users.standard_input import place_for_progress

    preview = UserPreview(dialog, found)
    replaced = ReplacedValues(dialog, is_dry_run=dialog.is_dry_run)
    work = UserImport(source, found, dialog.report, dialog.progress, revive=revived, on_old_values=replaced.add)
    if dialog.is_dry_run:
        outcome = await work.check(client, show=lambda row, planned: preview.add(row, planned.effect))
        preview.flush()
        replaced.print()
        work.plan.notes += preview.notes
    elif dialog.lacks_revived_names:
        outcome = await work.check(client)
    else:
        with place_for_progress(dialog.file) as place:
            outcome = await _change_users(session, work, client, place, dialog, replaced, partial=dialog.is_partial)
    previews = {"people": preview.documents, "replaced": replaced.documents}
    return dialog.finish(outcome, work.plan, found.table.description, previews)


def _suggest_country(dialog: ImportDialog, users: UserTable) -> None:
    """If some phone numbers lack their country, name the one that the rest of the file has."""
    from connectors.imports.users.mapping import likely_country

    needs_country = any("--country" in problem.what for problem in dialog.problems)
    if needs_country and (likely := likely_country(users.table)):
        again = dialog.command({"country": likely})
        dialog.output.note(f"other numbers and addresses belong to {likely}; if all do, run: {again}")


async def _change_users(
    session: Session,
    work: UserImport,
    client: Client,
    file: Path,
    dialog: ImportDialog,
    replaced: ReplacedValues,
    *,
    partial: bool,
) -> Outcome:
    """Import the file, or the rest of it after an interruption."""
    import asyncio

    from connectors.imports.users.checkpoint import Checkpoint

    cluster = sha256(session.profile().ca_file.read_bytes()).hexdigest()
    checkpoint = Checkpoint.load_or_create(file, work.identity(cluster, partial=partial))
    work.is_approved = dialog.approves(is_resumed=bool(checkpoint.line))
    confirm = with_arguments(dialog.confirm, print_details=replaced.print)
    try:
        outcome = await work.run(client, checkpoint, None, partial=partial, confirm=confirm)
    except asyncio.CancelledError:
        dialog.note("stopped; repeat the command to resume the import")
        raise
    checkpoint.remove()
    return outcome


async def connector(_session: Session, config: ConfigOption) -> ExitCode:
    """Import each file that appears in a folder, until SIGTERM.

    You can run it on several machines: one works at a time, and another takes over if it fails. The profile
    needs the role connector, and for tokens the role operator too. docs/import.md has the steps.

    Exit codes: 2 if the configuration is wrong.

    For example: watchword connector imports --config /etc/watchword/imports.toml
    """
    from connectors.imports.drop_folder.configuration import load_configuration
    from connectors.imports.drop_folder.watching import watch

    configuration = load_configuration(config)
    return await run_until_stopped(configuration.options.log_level, lambda log: watch(configuration, log))
