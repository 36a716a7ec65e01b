"""`watchword verify`: one sign-in."""

import asyncio
import secrets
from contextlib import nullcontext, suppress
from typing import TYPE_CHECKING, Annotated

import typer

from tools.completion import application_names, user_names
from tools.output import ExitCode
from tools.prompt import secret_argument
from tools.session import EndpointOption, Session, command
from tools.times import seconds_option
from tools.users.detail_options import method_option
from watchword import errors
from watchword.methods import APP, BY_PHONE

if TYPE_CHECKING:
    from watchword.access import AccessContext
    from watchword.challenge import Challenge
    from watchword.verification import Verification

APPLICATION = "watchword verify"


TIMEOUT_S_MAX = 30.0

UserArgument = Annotated[
    str, typer.Argument(help="The user's name.", metavar="USER", show_default=False, autocompletion=user_names)
]
ApplicationOption = Annotated[
    str,
    typer.Option(
        help="The application whose permitted groups and rules apply. Required once any application has some.",
        metavar="NAME",
        show_default=False,
        autocompletion=application_names,
    ),
]
PasscodeArgument = Annotated[
    str | None,
    typer.Argument(
        help="If omitted or -, it is read from standard input, which keeps it out of the process list.",
        metavar="[PASSCODE]",
        show_default=False,
    ),
]


def register(app: typer.Typer) -> None:
    command(app, "verify", is_decision=True)(verify)


async def verify(
    session: Session,
    user: UserArgument,
    passcode: PasscodeArgument = None,
    by: Annotated[
        str | None, method_option("--by", "Sign in by text message, phone call or the Watchword app.", BY_PHONE)
    ] = None,
    application: ApplicationOption = "",
    endpoint: EndpointOption = None,
    request_id: Annotated[
        str | None,
        typer.Option(
            help="Retry a sign-in that got no response. Requests with the same ID count only once.",
            metavar="ID",
            show_default=False,
        ),
    ] = None,
    timeout_s: Annotated[
        float,
        typer.Option(
            "--timeout",
            help="How long to wait for a response, at most 30s. Default: 10s.",
            metavar="DURATION",
            parser=seconds_option("--timeout", 0.001, TIMEOUT_S_MAX, whole=False),
            show_default=False,
        ),
    ] = 10.0,
) -> ExitCode:
    """Check a passcode, as a front end does.

    With --by text, a code is sent to the user's phone, and the command prompts for it. With --by call or app, the
    command prints what the user must press or enter on the phone.

    In a script, run: watchword verify -- "$user" - with the passcode on standard input. This prevents a user name from
    being parsed as an option.

    Exit codes: 0 only if the passcode is accepted; 1 only if it is rejected; 2 for a usage error, and for this help; 3
    if the cluster does not respond; 4 for an unexpected error.

    With --json: {"decision", "reason", "token_id"}, and "advice": "CHANGE_PIN" if the PIN must be changed; "decision"
    is ACCEPT or REJECT; "reason" is ACCEPTED, PIN_DUE, or why it was rejected, such as WRONG (docs/troubleshooting.md);
    "token_id" may also be a word, such as recovery-code; if the profile's roles may not see reasons, "reason" is null,
    and after a rejection "token_id" too
    """
    from watchword.access import AccessContext

    access = AccessContext(application) if application else None
    try:
        if by is not None:
            return await verify_by(session, user, by, endpoint, access)
        code = secret_argument(passcode, "passcode")
        request_id = secrets.token_hex(16) if request_id is None else request_id
        async with session.client(endpoint=endpoint, timeout_s=timeout_s) as client:
            verification = await client.verify(
                user, code, application=APPLICATION, access=access, request_id=request_id
            )
    except errors.Unavailable as error:
        if error.not_sent or by is not None:
            raise
        again = f"the sign-in may have counted: repeat it within a minute with --request-id {request_id}"
        error.advice = f"{error.advice}; {again}" if error.advice else again
        raise
    except (errors.NotFound, errors.AlreadyExists, errors.FailedPrecondition) as error:
        # Without this line the command would exit with 1, which is for rejections.
        raise errors.Unexpected(error.message, advice=error.advice, reason=error.reason) from error
    print_decision(session, verification)
    return ExitCode.OK if verification.accepted else ExitCode.REJECTED


async def verify_by(
    session: Session, user: str, by: str, endpoint: str | None, access: AccessContext | None
) -> ExitCode:
    """Sign in by text message, phone call or app, as a front end does after the first factor."""
    async with session.client(endpoint=endpoint) as client:
        challenge = await client.begin(
            user, secrets.token_bytes(16), method=by, shows_number=True, application=APPLICATION, access=access
        )
        if challenge.decision == "CHALLENGE":
            or_answer = ": type it, or answer the text with it and press Enter here" if challenge.reply else ""
            session.output.note(f"a code was texted to {challenge.where}{or_answer}")
            code = ""
            with suppress(errors.InvalidArgument) if challenge.reply else nullcontext():
                code = await asyncio.to_thread(secret_argument, None, "code")
            if code:
                verification = await client.verify(user, code, application=APPLICATION, access=access)
                print_decision(session, verification)
                return ExitCode.OK if verification.accepted else ExitCode.REJECTED
            challenge = await client.await_(challenge.challenge_id)
        while challenge.decision == "PENDING":
            session.output.note(instruction(challenge))
            challenge = await client.await_(challenge.challenge_id, attempt=challenge.attempt)
    reason = challenge.reason.lower().replace("_", " ")
    session.output.answer(
        {"decision": challenge.decision, "reason": challenge.reason or None, "token_id": challenge.token_id or None},
        f"{challenge.decision} ({reason})" if reason and not challenge.accepted else challenge.decision,
    )
    _explain_unknown_application(session, challenge.reason)
    if not challenge.accepted and (others := ", ".join(challenge.others).lower().replace("_", " ")):
        session.output.note(f"possible instead: {others}")
    return ExitCode.OK if challenge.accepted else ExitCode.REJECTED


def instruction(challenge: Challenge) -> str:
    """What the user has to do."""
    if challenge.method == APP:
        where = f" on {challenge.where}" if challenge.where else ""
        return f"open the app{where} and {f'enter {challenge.number}' if challenge.number else 'approve'}"
    if challenge.number:
        return f"calling {challenge.where}: press {challenge.number} and # there"
    return f"calling {challenge.where}: answer, and follow the instructions"


def print_decision(session: Session, verification: Verification) -> None:
    reason = verification.reason.lower().replace("_", " ")
    due = verification.accepted and verification.advice == "CHANGE_PIN"
    session.output.answer(
        {
            "decision": verification.decision,
            "reason": verification.reason or None,
            "token_id": verification.token_id or None,
            **({"advice": verification.advice} if due else {}),
        },
        f"{verification.decision} ({reason})" if reason and not verification.accepted else verification.decision,
    )
    if due:
        session.output.note("the user must change the PIN")
    _explain_unknown_application(session, verification.reason)


def _explain_unknown_application(session: Session, reason: str) -> None:
    if reason == "UNKNOWN_APPLICATION":
        session.output.note("some applications are restricted, so name one of the site's with --application")
