"""`watchword token import`: tokens from vendors' files, other servers, authenticator apps and other clusters."""

from dataclasses import asdict, replace
from enum import StrEnum
from functools import partial as with_arguments
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from tools.kek_source import KekOption, required_keys
from tools.output import ExitCode
from tools.prompt import read_secret
from tools.session import Session, command
from tools.users.imports import (
    TIMEOUT_S,
    CheckOption,
    ColumnOption,
    EncodingOption,
    FileArgument,
    HeaderOption,
    IgnoreOption,
    PartialOption,
    RevivedArgument,
    ReviveOption,
    SeparatorOption,
    SheetOption,
    YesOption,
    named_columns,
    read_revived_names,
)
from tools.users.token_exports import is_sealed, sealed_lines
from tools.users.tokens import Algorithm, Type, tokens
from watchword.plurals import counted

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from connectors.imports.plan import Outcome
    from connectors.imports.proposals import Answers
    from connectors.imports.tokens.assignments import Assignments
    from connectors.imports.tokens.model import TokenFile, TokenMapping
    from tools.users.import_dialog import ImportDialog


class Secrets(StrEnum):
    HEX = "hex"
    BASE32 = "base32"
    BASE64 = "base64"
    TEXT = "text"


class Kind(StrEnum):
    HARDWARE = "hardware"
    APP = "app"


UsersOption = Annotated[
    Path | None,
    typer.Option(
        "--users",
        help="A table that assigns the tokens to users, with SERIAL,USER in each row.",
        metavar="FILE",
        show_default=False,
    ),
]
TypeOption = Annotated[
    Type | None,
    typer.Option("--type", help="The type, if the file does not state it. Default: totp.", show_default=False),
]
IntervalOption = Annotated[
    int | None,
    typer.Option(
        help="The time step, if the file does not state it. Default: 30.",
        metavar="SECONDS",
        min=15,
        max=300,
        show_default=False,
    ),
]
DigitsOption = Annotated[
    int | None,
    typer.Option(
        help="The length of a code, if the file does not state it. Default: 6.",
        metavar="6|8",
        min=6,
        max=8,
        show_default=False,
    ),
]
AlgorithmOption = Annotated[
    Algorithm | None,
    typer.Option(
        help="The hash function, if the file does not state it. Default: SHA1.",
        case_sensitive=False,
        show_default=False,
    ),
]
SecretsOption = Annotated[
    Secrets | None, typer.Option(help="The encoding of the secrets in a table. Default: detected.", show_default=False)
]
KindOption = Annotated[
    Kind | None,
    typer.Option(
        help="What the tokens with a serial number are, if the file does not state it. Default: unknown.",
        show_default=False,
    ),
]
KeyOption = Annotated[
    Path | None,
    typer.Option(
        help="A file with the key of privacyIDEA's export, or of an encrypted PSKC file (in hexadecimal digits).",
        metavar="FILE",
        show_default=False,
    ),
]
PasswordOption = Annotated[
    bool,
    typer.Option("--password", help="Ask for the password of an encrypted PSKC file, or read it from standard input."),
]

RemarksOption = Annotated[
    bool,
    typer.Option(
        "--ignore-remarks", help="Import tokens even if a remark marks them as lost, or mentions other settings."
    ),
]
DomainOption = Annotated[
    str,
    typer.Option(
        "--without-domain", help="Remove this domain or realm from usernames.", metavar="DOMAIN", show_default=False
    ),
]
CreateOption = Annotated[bool, typer.Option("--create-users", help="Add the tokens' users if they don't exist yet.")]


def register(_app: typer.Typer) -> None:
    """Add a command to the group of another module."""
    command(tokens, "import", has_table=True)(import_tokens)


async def import_tokens(
    session: Session,
    file: FileArgument,
    names: RevivedArgument = None,
    users_file: UsersOption = None,
    create_users: CreateOption = False,
    type_: TypeOption = None,
    interval: IntervalOption = None,
    digits: DigitsOption = None,
    algorithm: AlgorithmOption = None,
    secrets: SecretsOption = None,
    kind: KindOption = None,
    column: ColumnOption = [],  # noqa: B006  # typer's way
    ignore_columns: IgnoreOption = False,
    ignore_remarks: RemarksOption = False,
    revive: ReviveOption = False,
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
    """Import assigned or unassigned tokens from a file.

    The file can be a vendor's (PSKC or a table), a list of otpauth:// URIs, an export of privacyIDEA (with --key),
    Keycloak or Watchword (with --kek), or a file or folder of multiOTP or google-authenticator: see docs/tokens.md. All
    tokens are checked before any is added. In a terminal, the import shows a plan and asks you to confirm it. --dry-run
    shows how each row was read. Delete the file afterwards, since it holds secrets.

    Rows whose token staff have deleted, disabled or unassigned are skipped and named, unless --revive has their serial
    numbers or users. Stored tokens that the file marks as revoked or lost are disabled.

    Exit codes: 1 if a token is wrong, all rows are skipped, --revive has no names, or a proposal or the plan was not
    confirmed. Nothing was changed then, unless --partial was given, or the cluster refused a token only later.

    With --json: {"rows", "wrong", "done", "problems": [{"line", "what"}], "file", "doubts", "plan", "withheld":
    [{"line", "name", "why", "command"}]}, and after --dry-run "tokens": [{"line", "serial", "user", "type",
    "algorithm", "digits", "period", "counter", "change"}]
    """
    from connectors.imports.tables.table import Layout
    from connectors.imports.tokens.mapping import COLUMNS
    from connectors.imports.tokens.model import TokenDefaults, TokenMapping
    from tools.users.import_dialog import ImportDialog

    layout = Layout(separator, header_line, sheet)
    defaults = TokenDefaults(*(str(value or "") for value in (type_, interval, digits, algorithm, secrets, kind)))
    columns = named_columns(session, column, COLUMNS)
    unlock = key_in(key) if key else None
    phrase = read_secret("password") if password else ""
    mapping = TokenMapping(columns, unlock, phrase, ignore_columns, layout, defaults, ignore_remarks=ignore_remarks)
    options = {**asdict(defaults), **asdict(layout), "users": users_file, "encoding": encoding, "key": key, "kek": kek}
    options |= {"password": password, "dry-run": dry_run, "partial": partial, "yes": yes, "without-domain": domain}
    options |= {"ignore-remarks": ignore_remarks, "ignore-columns": ignore_columns, "column": column}
    revived = read_revived_names(names, revive=revive)
    options |= {"create-users": create_users, "revive": names if revived else revive}
    with ImportDialog(session, "token", file, options) as dialog:
        read = with_arguments(_read_files, session, dialog, users_file, encoding, mapping, kek)
        return await _check_or_import(session, dialog, read, domain, revived, create_users=create_users)


async def _read_files(
    session: Session,
    dialog: ImportDialog,
    users_file: Path | None,
    encoding: str,
    mapping: TokenMapping,
    kek: list[Path] | None,
) -> tuple[TokenFile, Assignments]:
    read_users = with_arguments(_assignments, dialog.file, users_file, encoding, mapping, partial=dialog.is_partial)
    assigned = await dialog.settle(read_users)
    read = _reader(session, dialog.file, encoding, replace(mapping, users_sheet=assigned.sheet), kek)
    return await dialog.settle(read), assigned


async def _check_or_import(
    session: Session,
    dialog: ImportDialog,
    read: Callable[[], Awaitable[tuple[TokenFile, Assignments]]],
    domain: str,
    revived: list[str],
    *,
    create_users: bool,
) -> ExitCode:
    from connectors.imports.tokens.import_run import TokenImport
    from tools.users.import_preview import TokenPreview

    preview = TokenPreview(dialog)
    async with session.client(timeout_s=TIMEOUT_S) as client:
        found, assigned = await read()
        work = TokenImport(
            found, assigned, dialog.report, dialog.progress, domain, create_users=create_users, revive=revived
        )
        if dialog.is_dry_run:
            outcome = await work.check(client, preview.add)
            preview.flush()
        elif dialog.lacks_revived_names:
            outcome = await work.check(client)
        else:
            outcome = await work.run(client, partial=dialog.is_partial, confirm=dialog.confirm, show=preview.count)
    code = dialog.finish(outcome, work.plan, found.description, {"tokens": preview.documents})
    _note_unassigned(session, outcome, preview.unassigned, dry_run=dialog.is_dry_run, partial=dialog.is_partial)
    return code


def _note_unassigned(session: Session, outcome: Outcome, count: int, *, dry_run: bool, partial: bool) -> None:
    """Say how many tokens have no user, if the import has added any or would add them."""
    adds_tokens = outcome.done or (dry_run and (partial or not outcome.wrong))
    if adds_tokens and count:
        listed = "" if dry_run else f": {session.command_line('token', 'list', '--unassigned')}"
        session.output.note(f"{counted(count, 'token has', 'tokens have')} no user yet{listed}")


def _assignments(
    file: Path, users_file: Path | None, encoding: str, mapping: TokenMapping, answers: Answers, *, partial: bool
) -> Assignments:
    from connectors.imports.tables.source import SourceFile
    from connectors.imports.tokens.assignments import Assignments, assignments_in, layout_of_users

    if users_file is None:
        return Assignments()
    with SourceFile(file) as source, SourceFile(users_file, encoding) as users:
        layout = layout_of_users(source, mapping.layout)
        return assignments_in(users, layout, answers, partial=partial, has_tokens=file.samefile(users_file))


def _reader(
    session: Session, file: Path, encoding: str, mapping: TokenMapping, kek: list[Path] | None
) -> Callable[[Answers], TokenFile]:
    from connectors.imports.tables.source import SourceFile
    from connectors.imports.tokens.reading import read_exported_tokens, read_folder, read_tokens

    def read(answers: Answers) -> TokenFile:
        with SourceFile(file, encoding) as source:
            return read_tokens(source, replace(mapping, answers=answers))

    if file.is_dir():
        return lambda _: read_folder(file, mapping)
    if not is_sealed(file):
        return read
    keys = required_keys(session, kek)
    return lambda answers: read_exported_tokens(lambda: sealed_lines(file, keys), replace(mapping, answers=answers))


def key_in(path: Path) -> bytes:
    """Read the key of an encrypted file. Raises InvalidArgument."""
    from connectors.imports.tables.source import SourceFile
    from connectors.imports.tokens.model import NO_KEY, key_of
    from watchword.errors import InvalidArgument

    with SourceFile(path) as source:
        text = source.text(1024)
    key = key_of(text)
    if key is None:
        raise InvalidArgument(f"--key {path}: {NO_KEY}", advice="write only the key to it")
    return key
