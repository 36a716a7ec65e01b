"""`watchword token import`: tokens from makers' files, other servers, authenticators and other clusters."""

from contextlib import contextmanager
from dataclasses import asdict, replace
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from tools.kek_source import KekOption, required_keys
from tools.output import ExitCode
from tools.people.imports import (
    TIMEOUT_S,
    CheckOption,
    ColumnOption,
    EncodingOption,
    FileArgument,
    HeaderOption,
    IgnoreOption,
    PartialOption,
    RowNotes,
    SeparatorOption,
    SheetOption,
    YesOption,
    answer,
    named_columns,
    option_words,
    outcome_document,
)
from tools.people.token_exports import is_sealed, sealed_lines
from tools.people.tokens import Algorithm, Type, tokens
from tools.prompt import read_secret
from tools.session import Session, command

if TYPE_CHECKING:
    from collections.abc import Generator, Mapping

    from connectors.imports.people.import_run import Outcome
    from connectors.imports.tokens.assignments import Assignments
    from connectors.imports.tokens.files import Opening, TokenFile
    from connectors.imports.tokens.found import FoundToken

COLUMNS = ("LINE", "SERIAL", "USER", "TYPE", "ALGORITHM", "DIGITS", "PERIOD", "COUNTER", "CHANGE")
CORE = ("LINE", "SERIAL", "USER", "TYPE", "PERIOD", "CHANGE")


class Secrets(StrEnum):
    HEX = "hex"
    BASE32 = "base32"
    BASE64 = "base64"
    TEXT = "text"


UsersOption = Annotated[
    Path | None,
    typer.Option(
        "--users",
        help="The users of the tokens: a file with SERIAL,USER in each line.",
        metavar="FILE",
        show_default=False,
    ),
]
TypeOption = Annotated[
    Type | None, typer.Option("--type", help="Of tokens whose file does not say it: totp.", show_default=False)
]
IntervalOption = Annotated[
    int | None,
    typer.Option(
        help="How many seconds a code lasts, if the file does not say it: 30.",
        metavar="SECONDS",
        min=15,
        max=300,
        show_default=False,
    ),
]
DigitsOption = Annotated[
    int | None,
    typer.Option(
        help="The length of a code, if the file does not say it: 6.",
        metavar="6|8",
        min=6,
        max=8,
        show_default=False,
    ),
]
AlgorithmOption = Annotated[
    Algorithm | None,
    typer.Option(
        help="The hash function, if the file does not say it: SHA1.", case_sensitive=False, show_default=False
    ),
]
SecretsOption = Annotated[
    Secrets | None, typer.Option(help="How the list writes its secrets. Otherwise it is found out.", show_default=False)
]
KeyOption = Annotated[
    Path | None,
    typer.Option(
        help="A file with the key of an encrypted PSKC file, in hexadecimal digits.", metavar="FILE", show_default=False
    ),
]
PasswordOption = Annotated[
    bool,
    typer.Option("--password", help="Ask for the password of an encrypted PSKC file, or read it from standard input."),
]

RemarksOption = Annotated[
    bool, typer.Option("--ignore-remarks", help="Take no notice of remarks: that a token is lost, or lasts 60 s.")
]
DomainOption = Annotated[
    str,
    typer.Option(
        "--without-domain", help="Take this domain or realm off the users' names.", metavar="DOMAIN", show_default=False
    ),
]


def register(_app: typer.Typer) -> None:
    """Adds a command to the group of another module."""
    command(tokens, "import", has_table=True)(import_tokens)


async def import_tokens(
    session: Session,
    file: FileArgument,
    users_file: UsersOption = None,
    type_: TypeOption = None,
    interval: IntervalOption = None,
    digits: DigitsOption = None,
    algorithm: AlgorithmOption = None,
    secrets: SecretsOption = None,
    column: ColumnOption = [],  # noqa: B006  # typer's way
    ignore_columns: IgnoreOption = False,
    ignore_remarks: RemarksOption = False,
    domain: DomainOption = "",
    encoding: EncodingOption = "",
    separator: SeparatorOption = "",
    header_line: HeaderOption = 0,
    sheet: SheetOption = "",
    key: KeyOption = None,
    password: PasswordOption = False,
    kek: KekOption = None,
    dry_run: CheckOption = False,
    partial: PartialOption = False,
    yes: YesOption = False,
) -> ExitCode:
    """Add tokens from a file, to users or for later.

    The file is a maker's (PSKC, a list of serial numbers and secrets), a list of otpauth:// URIs, or what `watchword
    token export` wrote (with --kek). Tokens without a user are kept for `watchword token assign`. All tokens are
    checked before any is added. A token that is there already only gets a serial number or user that it lacks.
    --dry-run shows what each row was understood as. docs/tokens.md describes the files. Delete the file afterwards: it
    holds secrets.

    Exit codes: 1 if a token is wrong, or if you did not confirm. Nothing was changed then, unless --partial was given,
    or the cluster refused the token only during the import.

    With --json: {"rows", "wrong", "done", "problems": [{"line", "what"}], "file", "doubts"}, and after --dry-run
    "tokens": [{"line", "serial", "user", "type", "algorithm", "digits", "period", "counter", "change"}]
    """
    from connectors.imports.tables.table import Layout
    from connectors.imports.tokens.columns import COLUMNS as KNOWN
    from connectors.imports.tokens.files import Opening
    from connectors.imports.tokens.found import Given

    opening = Opening(
        named_columns(column, KNOWN),
        None if key is None else key_in(key),
        read_secret("password") if password else "",
        ignore_columns,
        Layout(separator, header_line, sheet),
        Given(type_ or "", str(interval or ""), str(digits or ""), algorithm or "", secrets or ""),
        ignore_remarks=ignore_remarks,
    )
    assigned = _assignments(session, file, users_file, encoding, opening, partial=partial)
    opening = replace(opening, users_sheet=assigned.sheet)
    options = {"users": users_file, "encoding": encoding, "key": key, "password": password, "kek": kek}
    options |= {"dry-run": dry_run, "partial": partial, "yes": yes}
    options |= {"ignore-remarks": ignore_remarks, "without-domain": domain}
    with _finished_command(session, file, opening, options):
        found = tokens_of(session, file, encoding, opening, kek)
    outcome, document = await _add(session, file, found, assigned, domain, partial=partial, dry_run=dry_run, yes=yes)
    return answer(session.output, outcome, document, dry_run=dry_run, partial=partial)


def _assignments(
    session: Session, file: Path, users_file: Path | None, encoding: str, opening: "Opening", *, partial: bool
) -> "Assignments":
    """Read the list of users, and print what a person should know of it."""
    from connectors.imports.tables.source import SourceFile
    from connectors.imports.tokens.assignments import Assignments, assignments_in, layout_of_users

    if users_file is None:
        return Assignments()
    with SourceFile(file) as source, SourceFile(users_file, encoding) as users:
        layout = layout_of_users(source, opening.layout)
        assigned = assignments_in(users, layout, partial=partial, has_tokens=file.samefile(users_file))
    for line in assigned.doubts:
        session.output.note(line)
    return assigned


@contextmanager
def _finished_command(
    session: Session, file: Path, opening: "Opening", options: "Mapping[str, object]"
) -> "Generator[None]":
    """Ends the error about columns that a person must choose with this command and the columns, to copy."""
    from connectors.imports.errors import ColumnsNeeded

    try:
        yield
    except ColumnsNeeded as error:
        if error.columns:
            columns = [f"{name}={heading}" for name, heading in {**opening.columns, **error.columns}.items()]
            words = option_words({**asdict(opening.given), **asdict(opening.layout), **options, "column": columns})
            finished = session.command_line("token", "import", str(file), *words)
            error.advice = f"if that is wrong, say --ignore-columns; if that is right, run: {finished}"
        raise


async def _add(
    session: Session,
    file: Path,
    found: "TokenFile",
    assigned: "Assignments",
    domain: str,
    *,
    partial: bool,
    dry_run: bool,
    yes: bool,
) -> tuple["Outcome", dict[str, Any]]:
    """Add the tokens, and print what is found out meanwhile. Returns the document for --json, too."""
    from connectors.imports.tokens.import_run import import_tokens as run
    from tools.people.understood import ShownRows
    from tools.progress import Progress

    for line in ([found.description] if dry_run else []) + found.doubts:
        session.output.note(f"{file.name}: {line}")
    questions = [f"{file.name}, {question}" for question in found.questions] + [*assigned.questions]
    with RowNotes(session.output) as notes, Progress(file.name) as shown:
        rows = ShownRows(session.output, shown, COLUMNS, CORE)
        unassigned = 0

        def show(token: "FoundToken", change: str) -> None:
            nonlocal unassigned
            unassigned += change == "added" and not token.user
            if dry_run:
                document = understood(token, change)
                rows.add_row(["" if value is None else str(value) for value in document.values()], document)

        def confirm() -> bool:
            shown.clear()
            return notes.confirm(questions + assigned.findings(file.name), yes=yes)

        async with session.client(timeout_s=TIMEOUT_S) as client:
            outcome = await run(
                client,
                found.found,
                assigned,
                notes.add,
                lambda step, done, of: shown.part(done, of, step),
                partial=partial,
                domain=domain,
                dry_run=dry_run,
                show=show,
                confirm=confirm,
            )
        rows.print_waiting()
        notes.tell(questions + assigned.findings(file.name))
    if unassigned and not (outcome.wrong and not partial):
        listed = "" if dry_run else f": {session.command_line('token', 'list', '--unassigned')}"
        session.output.note(f"{unassigned:,} tokens have no user yet{listed}")
    document = outcome_document(outcome, notes.problems) | {
        "file": found.description,
        "doubts": [*found.doubts, *assigned.doubts, *assigned.findings(file.name), *questions],
    }
    return outcome, document | ({"tokens": rows.documents} if dry_run else {})


def tokens_of(session: Session, file: Path, encoding: str, opening: "Opening", kek: list[Path] | None) -> "TokenFile":
    """Raises WatchwordError."""
    from connectors.imports.tables.source import SourceFile
    from connectors.imports.tokens.files import read_exported_tokens, read_tokens

    if is_sealed(file):
        keys = required_keys(session, kek)
        return read_exported_tokens(lambda: sealed_lines(file, keys), opening)
    with SourceFile(file, encoding) as source:
        return read_tokens(source, opening)


def understood(token: "FoundToken", change: str) -> dict[str, Any]:
    """A token as it was understood, without its secret."""
    from connectors.imports.tokens.found import ALGORITHMS, TYPES

    is_timed = token.type == TYPES["totp"]
    return {
        "line": token.line,
        "serial": token.serial or None,
        "user": token.user or None,
        "type": "totp" if is_timed else "hotp",
        "algorithm": next(name.upper() for name, number in ALGORITHMS.items() if number == token.algorithm),
        "digits": token.digits,
        "period": token.period_s if is_timed else None,
        "counter": None if is_timed else token.counter,
        "change": change,
    }


def key_in(path: Path) -> bytes:
    """The key that a file holds in hexadecimal digits. Raises InvalidArgument."""
    from connectors.imports.tables.source import SourceFile
    from watchword.errors import InvalidArgument

    with SourceFile(path) as source:
        text = source.contents(1024).decode(source.encoding, "replace")
    try:
        return bytes.fromhex(text)
    except ValueError:
        raise InvalidArgument(
            f"--key {path}: the file has more than hexadecimal digits", advice="write only the key to it"
        ) from None
