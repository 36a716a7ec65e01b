"""`watchword token …`: the authenticators of users."""

import re
from contextlib import suppress
from enum import StrEnum
from typing import TYPE_CHECKING, Annotated, Any

import typer

from tools.completion import user_names
from tools.output import ExitCode, is_terminal
from tools.prompt import STANDARD_INPUT, secret_argument
from tools.session import Session, command, group
from tools.times import moment, seconds_option
from tools.users.several_users import SERIAL_NUMBERS, TOKEN_IDS, change_all
from tools.users.token_view import COLUMNS, CORE, token_document, token_row
from tools.users.typed_secret import typed_secret
from tools.users.users import UserArgument
from watchword.errors import InvalidArgument, NotFound

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Sequence

    from watchword.client import Client
    from watchword.v1 import administration_pb2 as administration

TokenArgument = Annotated[str, typer.Argument(metavar="TOKEN_ID", show_default=False)]
SerialArgument = Annotated[
    str, typer.Argument(metavar="SERIAL", help="The serial number on the token.", show_default=False)
]
CodeArgument = Annotated[
    str, typer.Argument(metavar="CODE", help="- reads the code from standard input.", show_default=False)
]

ReviveOption = Annotated[
    bool, typer.Option("--revive", help="Add a token even if its secret was reported lost or deleted for good.")
]

tokens = group("token", "Manage authenticator apps and hardware tokens.")


class Type(StrEnum):
    TOTP = "totp"
    HOTP = "hotp"


class Algorithm(StrEnum):
    SHA1 = "SHA1"
    SHA256 = "SHA256"
    SHA512 = "SHA512"


def register(app: typer.Typer) -> None:
    app.add_typer(tokens)


@command(tokens, "add")
async def add(
    session: Session,
    user: UserArgument,
    type_: Annotated[Type, typer.Option("--type", help="Time-based (totp) or counter-based (hotp).")] = Type.TOTP,
    secret: Annotated[
        str | None,
        typer.Option(
            help=(
                "The token's existing secret, in base32 or hexadecimal; - reads it from standard input. Case, spaces"
                " and padding are ignored. Default: the cluster generates a secret."
            ),
            metavar="BASE32",
            show_default=False,
        ),
    ] = None,
    algorithm: Annotated[
        Algorithm,
        typer.Option(help="The hash function. Many authenticator apps support only SHA1.", case_sensitive=False),
    ] = Algorithm.SHA1,
    digits: Annotated[int, typer.Option(help="The length of a code.", metavar="6|8")] = 6,
    period: Annotated[
        int | None,
        typer.Option(
            help="How long a code is shown (totp): 15 to 300 seconds, 30 by default.",
            metavar="DURATION",
            parser=seconds_option("--period", 1, 86_400),
        ),
    ] = None,
    counter: Annotated[
        int | None,
        typer.Option(help="The counter of the next code (hotp), 0 by default.", metavar="N", min=0, max=2**63 - 1),
    ] = None,
    pending: Annotated[
        bool, typer.Option("--pending", help="Keep the token inactive until `watchword token confirm`.")
    ] = False,
    revive: ReviveOption = False,
) -> ExitCode:
    """Add a token to a user and print its QR code.

    Scan the QR code with an authenticator app. If the output is not a terminal, the otpauth:// URI is printed instead.
    Both contain the secret, which is shown only once.

    With --json: {"token_id", "uri"}, and "doubts" if there are warnings about the secret

    For example: watchword token add alice
    """
    from watchword.v1 import administration_pb2 as administration

    check_options(type_, digits, period, counter)
    raw = None
    doubts = list[str]()
    if secret is not None:
        text = secret_argument(secret, "secret")
        raw, doubts = typed_secret(text, is_sha1=algorithm is Algorithm.SHA1, is_one_line=secret == STANDARD_INPUT)
    async with session.client() as client:
        added = await client.add_token(
            user,
            administration.TokenType.Value(f"TOKEN_TYPE_{type_.name}"),
            secret=raw,
            algorithm=administration.Algorithm.Value(f"ALGORITHM_{algorithm.name}"),
            digits=digits,
            period=period or 0,
            counter=counter,
            pending=pending,
            revive=revive,
        )
    show_added(session, added, user, doubts, pending=pending)
    return ExitCode.OK


def show_added(
    session: Session, added: administration.AddTokenResponse, user: str, doubts: list[str], *, pending: bool
) -> None:
    next_words = ("token", "confirm", added.token_id, "CODE") if pending else ("verify", user)
    following = session.command_line(*next_words)
    if is_terminal() and not session.output.as_json:
        print_qr_code(added.uri, added.token_id, following)
    else:
        document = {"token_id": added.token_id, "uri": added.uri, **({"doubts": doubts} if doubts else {})}
        session.output.answer(document, f"token {added.token_id}", added.uri)
        session.output.note("the URI holds the secret, and is shown only now")
        if pending:
            session.output.note(f"the token accepts no code until: {following}")
    for doubt in doubts:
        session.output.note(doubt)


def check_options(type_: Type, digits: int, period: int | None, counter: int | None) -> None:
    """Check the options of a token. Raises InvalidArgument if they do not fit its type."""
    if digits not in (6, 8):
        raise InvalidArgument("--digits must be 6 or 8", field="digits")
    if period is not None and type_ is Type.HOTP:
        raise InvalidArgument("--period needs --type totp", field="period")
    if counter is not None and type_ is Type.TOTP:
        raise InvalidArgument("--counter needs --type hotp", field="counter")


def print_qr_code(uri: str, token_id: str, following: str) -> None:
    """Print the QR code on a terminal, with the secret and the next step beside it."""
    from urllib.parse import parse_qs, urlsplit

    from tools.users.qr_code import print_screen

    secret = parse_qs(urlsplit(uri).query).get("secret", [""])[0]
    groups = [secret[place : place + 4] for place in range(0, len(secret), 4)]
    text = [
        "Scan this code with the phone's authenticator app, or type the secret:",
        "",
        *(" ".join(groups[place : place + 4]) for place in range(0, len(groups), 4)),
        "",
        "Both are shown only now.",
        "",
        f"Token {token_id}",
        "",
        "Then try a code:",
        following,
    ]
    print_screen(uri, text)


@command(tokens, "confirm")
async def confirm(session: Session, token_id: TokenArgument, code: CodeArgument) -> ExitCode:
    """Activate a pending token with a code that it shows.

    With --json: {"token_id", "state"}
    """
    value = secret_argument(code, "code")
    async with session.client() as client:
        await client.confirm_token(token_id, value)
    session.output.answer({"token_id": token_id, "state": "active"}, f"confirmed {token_id}")
    return ExitCode.OK


@command(tokens, "list", has_table=True, short_names="accept")
async def list_(
    session: Session,
    user: Annotated[str, typer.Argument(metavar="[USER]", show_default=False, autocompletion=user_names)] = "",
    unassigned: Annotated[bool, typer.Option("--unassigned", help="List the unassigned tokens.")] = False,
    serial: Annotated[
        str, typer.Option(help="Show the token with this serial number, and its user.", metavar="SERIAL")
    ] = "",
) -> ExitCode:
    """List a user's tokens, or unassigned tokens.

    With --json: {"tokens": [{"token_id", "type", "state", "algorithm", "digits", "period", "counter", "drift_steps",
    "last_used_ms", "created_ms", "serial", "user_id", "name"}]}

    For example: watchword token list --unassigned
    """
    if bool(user) + unassigned + bool(serial) != 1:
        raise InvalidArgument(
            "it is not clear which tokens to list", field="user_id", advice="give USER, --unassigned or --serial SERIAL"
        )
    async with session.client() as client:
        if unassigned:
            found: Sequence[administration.Token] = [token async for token in all_unassigned(client)]
        else:
            found = [await client.find_token(serial_of(serial))] if serial else await client.list_tokens(user)
    if session.output.as_json:
        session.output.answer({"tokens": [token_document(token) for token in found]})
    else:
        session.output.table(COLUMNS, [token_row(token) for token in found], CORE, empty="no tokens")
    return ExitCode.OK


def serial_of(text: str) -> str:
    """Normalize a serial number. Raises InvalidArgument if a spreadsheet has rounded it."""
    from connectors.typed_values import typed_serial

    if re.fullmatch(r"\d[.,]\d+E\+\d+", text):
        raise InvalidArgument(
            "a spreadsheet has shortened this serial number", field="serial", advice="type the one on the token"
        )
    return typed_serial(text)


async def all_unassigned(client: Client) -> AsyncIterator[administration.Token]:
    page = ""
    while True:
        answer = await client.list_unassigned_tokens(page_size=1_000, page_token=page)
        for token in answer.tokens:
            yield token
        page = answer.next_page_token
        if not page:
            return


@command(tokens, "assign")
async def assign(session: Session, serial: SerialArgument, user: UserArgument) -> ExitCode:
    """Assign an unassigned token to a user.

    `watchword token import` adds such tokens, and `watchword token list --unassigned` lists them. With the helpdesk
    role, you cannot assign a token to yourself or to an operator.

    With --json: {"token_id", "serial", "user_id", "state"}

    For example: watchword token assign 2600900000401 alice
    """
    number = serial_of(serial)
    async with session.client() as client:
        try:
            token = await client.assign_token(number, user)
        except NotFound as error:
            if sum(map(str.isdecimal, user)) > sum(map(str.isdecimal, number)):
                error.advice = "SERIAL comes first, and then USER"
            raise
    document = token_document(token)
    session.output.answer(
        {name: document[name] for name in ("token_id", "serial", "user_id", "state")},
        f"{document['user_id']} has token {document['serial']} now",
    )
    if document["state"] == "disabled":
        session.output.note(f"the token is disabled: {session.command_line('token', 'enable', token.token_id)}")
    return ExitCode.OK


@command(tokens, "unassign")
async def unassign(
    session: Session,
    serial: Annotated[
        list[str],
        typer.Argument(metavar="SERIAL…", help="Serial numbers; - reads them from standard input.", show_default=False),
    ],
) -> ExitCode:
    """Unassign tokens from their users.

    The tokens stay in the cluster, and can be assigned to other users.

    With --json: {"token_id", "serial", "unassigned"}; for several tokens {"tokens": […], "failed": [{"serial",
    "error", …}]}
    """

    async def unassign_one(client: Client, typed_serial: str) -> dict[str, Any]:
        token = await client.unassign_token(serial_of(typed_serial))
        return {"token_id": token.token_id, "serial": token.serial, "unassigned": True}

    def line_of(document: dict[str, Any]) -> str:
        return f"token {document['serial']} is now unassigned"

    return await change_all(session, SERIAL_NUMBERS, serial, unassign_one, line_of)


@command(tokens, "resync")
async def resync(
    session: Session,
    token_id: TokenArgument,
    code1: Annotated[
        str, typer.Argument(metavar="CODE1", help="- reads the code from standard input.", show_default=False)
    ],
    code2: Annotated[
        str, typer.Argument(metavar="CODE2", help="The code that follows CODE1; - reads it too.", show_default=False)
    ],
) -> ExitCode:
    """Resynchronize a token whose codes are rejected.

    Use this when the token's clock or counter has drifted. It needs two consecutive codes. The serial number can
    replace the ID.

    With --json: {"token_id", "resynchronised"}
    """
    first = secret_argument(code1, "first code")
    second = secret_argument(code2, "second code")
    async with session.client() as client:
        with suppress(NotFound, InvalidArgument):  # then it is no serial number
            token_id = (await client.find_token(serial_of(token_id))).token_id
        locked_until_ms = await client.resync_token(token_id, first, second)
    session.output.answer({"token_id": token_id, "resynchronised": True}, f"resynchronised {token_id}")
    if locked_until_ms:
        session.output.note(
            f"its user is still locked out until {moment(locked_until_ms)}: run `watchword user unlock USER`"
        )
    return ExitCode.OK


@command(tokens, "disable")
async def disable(session: Session, token_id: TokenArgument) -> ExitCode:
    """Disable a token, so that its codes are rejected.

    With --json: {"token_id", "state"}
    """
    async with session.client() as client:
        await client.disable_token(token_id)
    session.output.answer({"token_id": token_id, "state": "disabled"}, f"disabled {token_id}")
    return ExitCode.OK


@command(tokens, "enable")
async def enable(session: Session, token_id: TokenArgument) -> ExitCode:
    """Enable a disabled token.

    With --json: {"token_id", "state"}
    """
    async with session.client() as client:
        await client.enable_token(token_id)
    session.output.answer({"token_id": token_id, "state": "active"}, f"enabled {token_id}")
    return ExitCode.OK


@command(tokens, "delete")
async def delete(
    session: Session,
    token_id: Annotated[
        list[str],
        typer.Argument(metavar="TOKEN_ID…", help="Tokens; - reads IDs from standard input.", show_default=False),
    ],
    final: Annotated[
        bool,
        typer.Option("--final", help="Keep nothing, as for a lost or stolen device. It also erases a deleted token."),
    ] = False,
) -> ExitCode:
    """Delete tokens.

    With the setting keep_deleted_tokens, `watchword token restore` undoes this for deleted_users_days days.

    With --json: {"token_id", "deleted", "restorable_until_ms"}; for several tokens {"tokens": […], "failed":
    [{"token_id", "error", …}]}
    """

    async def delete_one(client: Client, deleted_id: str) -> dict[str, Any]:
        answer = await client.delete_token(deleted_id, final=final)
        return {"token_id": deleted_id, "deleted": True, "restorable_until_ms": answer.restorable_until_ms or None}

    return await change_all(session, TOKEN_IDS, token_id, delete_one, _deletion_line)


def _deletion_line(document: dict[str, Any]) -> str:
    line = f"deleted {document['token_id']}"
    until_ms = document["restorable_until_ms"]
    return f"{line}; it can be restored until {moment(until_ms)}" if until_ms else line
