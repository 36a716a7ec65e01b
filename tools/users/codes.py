"""`watchword pin …`, `watchword token recovery`, `watchword user activate` and `watchword bypass`."""

from contextlib import suppress
from typing import TYPE_CHECKING, Annotated, Any

import typer

from tools.output import ExitCode, is_terminal
from tools.prompt import is_interactive, read_secret
from tools.session import Session, command, group
from tools.times import moment, seconds_option
from tools.users.several_users import UsersArgument, change_users, is_one
from tools.users.tokens import tokens
from tools.users.users import UserArgument, users
from watchword.errors import InvalidArgument, WatchwordError

if TYPE_CHECKING:
    from watchword.internal_client import InternalClient

pins = group("pin", "Set the PINs that users enter before their code.")


def register(app: typer.Typer) -> None:
    app.add_typer(pins)
    command(app, "bypass")(bypass)


@command(pins, "set")
async def set_(
    session: Session,
    user: UserArgument,
    must_change: Annotated[
        bool, typer.Option("--must-change", help="Ask the user to choose another PIN at the next sign-in.")
    ] = False,
) -> ExitCode:
    """Set a user's PIN.

    On a terminal, the command prompts twice without echo. Otherwise it reads standard input. The PIN cannot be passed
    as an argument, since other users could see it in the process list.

    Exit codes: 1 if the user had this PIN before; 2 if it breaks a PIN rule of docs/settings.md.

    With --json: {"user_id", "must_change"}
    """
    pin = read_secret("PIN")
    if is_interactive() and read_secret("PIN again") != pin:
        raise InvalidArgument("the two PINs are not the same", field="pin", advice="nothing was changed: try again")
    async with session.client() as client:
        await client.set_pin(user, pin, must_change=must_change)
    session.output.answer({"user_id": user, "must_change": must_change}, f"set the PIN of {user}")
    return ExitCode.OK


@command(tokens, "recovery")
async def recovery(session: Session, user: UserArgument) -> ExitCode:
    """Generate ten recovery codes for a user.

    Each can be used once instead of a code from a token. The user's previous recovery codes become invalid. The codes
    are shown only once: print them, or have the user write them down.

    With --json: {"user_id", "codes": [CODE]}
    """
    async with session.client() as client:
        codes = list(await client.issue_recovery_codes(user))
    session.output.answer({"user_id": user, "codes": codes}, *codes)
    session.output.note("each code is valid once, after the PIN if one is required; they are shown only now")
    session.output.note("any earlier recovery codes of this user are invalid now")
    return ExitCode.OK


@command(users, "activate")
async def activate(
    session: Session,
    user: UserArgument,
    store_app: Annotated[
        bool, typer.Option("--store-app", help="Activate privacyIDEA Authenticator instead; see docs/app.md.")
    ] = False,
) -> ExitCode:
    """Print an activation code for the Watchword app.

    The user scans the QR code with a phone, or enters the code at the app's URL. The code is valid once, for ten
    minutes. The user can then approve sign-ins in the app (docs/app.md).

    With --json: {"user_id", "code", "uri", "until_ms"}
    """
    async with session.client() as client:
        issued = await client.issue_activation(user)
    uri = issued.store_app_uri if store_app else issued.uri
    until = f"It works once, until {moment(issued.until_ms)}."
    if is_terminal() and not session.output.as_json:
        from tools.users.qr_code import print_screen

        address = issued.uri.partition("#")[0]
        following = session.command_line("verify", user, "--by", "app")
        text = ["Scan this code with the phone's camera, or open", address, "and type:", "", issued.code, "", until]
        if store_app:
            text = ["Scan this code in the app.", "", until]
        print_screen(uri, [*text, "", "Then try a sign-in:", following])
        return ExitCode.OK
    document = {"user_id": user, "code": issued.code, "uri": uri, "until_ms": issued.until_ms}
    session.output.answer(document, issued.code, uri)
    session.output.note(until)
    return ExitCode.OK


async def bypass(
    session: Session,
    user: UsersArgument,
    reason: Annotated[
        str,
        typer.Option(
            help="The reason, for the audit trail. Give a ticket number, not names.",
            metavar="TEXT",
            show_default=False,
        ),
    ],
    seconds: Annotated[
        int,
        typer.Option(
            "--for",
            "--seconds",
            help="How long it is valid: 15m, 1h, 1d, or a number of seconds. Default: 5m.",
            metavar="DURATION",
            parser=seconds_option("--for", 10, 86_400),
            show_default=False,
        ),
    ] = 300,
    without_code: Annotated[
        bool,
        typer.Option("--without-code", help="Also apply the bypass at gateways that cannot prompt for a code."),
    ] = False,
) -> ExitCode:
    """Issue a bypass code to a user who has no working phone.

    The code signs the user in once, and is entered instead of a token's code, after the PIN if one is required. A new
    bypass replaces the previous one. Disabled users cannot get one. With the helpdesk role, you cannot issue one to
    yourself or to an operator.

    With --without-code, the next sign-in at a gateway that calls users and can't prompt for a code needs only the
    password. Anyone who knows the password can use it, so keep the duration short. If PINs are required, this option
    needs the operator role.

    With --json: {"user_id", "passcode", "expires_ms"}; for several users {"users": [{"user_id", "passcode",
    "expires_ms"}], "failed": [{"user_id", "error", "message", "advice", "outcome"}]}

    For example: watchword bypass alice --for 15m --reason "ticket 4711"
    """
    expires_ms = 0

    async def issue_for_user(client: InternalClient, name: str) -> dict[str, Any]:
        nonlocal expires_ms
        with suppress(WatchwordError):  # issuing it reports the same error
            if is_one(user) and (await client.explain_person(name, with_bypass=True)).bypass.useless:
                session.output.note("warning: no application would take this bypass now: see `watchword rules explain`")
        found = await client.issue_bypass(name, reason, seconds=seconds, without_code=without_code)
        expires_ms = found.expires_ms
        if found.refused_at:
            places = ", ".join(
                "every application without a rule of its own" if each == "*" else each for each in found.refused_at
            )
            session.output.note(f"warning: an access rule refuses this bypass for: {places}")
        return {"user_id": name, "passcode": found.passcode, "expires_ms": found.expires_ms}

    def line_of(document: dict[str, Any]) -> str:
        passcode = str(document["passcode"])
        return passcode if is_one(user) else f"{document['user_id']}\t{passcode}"

    code = await change_users(session, user, issue_for_user, line_of)
    if expires_ms:
        session.output.note(f"valid once, until {moment(expires_ms)}; shown only now")
    return code
