"""`watchword mail …` and `watchword connector mail`."""

import json
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from tools.connectors import ConfigOption, InsteadOfSiteOption, connectors, missing_library, run_until_stopped
from tools.output import ExitCode
from tools.session import Session, command, group
from tools.site.local import options_file
from tools.times import moment

if TYPE_CHECKING:
    from connectors.mail.configuration import Configuration
    from watchword.v1.people_pb2 import Mail

SHOWN_MAX = 100
RETRIED_MAX = 1_000  # the number of emails that one call retries
COLUMNS = ("MAIL", "KIND", "USER", "TO", "WRITTEN", "TRIES", "NEXT", "LAST ERROR")
CORE = ("MAIL", "KIND", "USER", "TRIES", "LAST ERROR")

mail = group("mail", "Preview, test and retry email to users.")


class Template(StrEnum):
    NEW_USER = "new-user"
    ENROLMENT = "enrolment"
    UPDATED_USER = "updated-user"
    INITIAL_PIN = "initial-pin"
    CHOOSE_PIN = "choose-pin"
    CONFIRMATION = "confirmation"
    LOCKED_OUT = "locked-out"


TemplateOption = Annotated[Template, typer.Option("--template", help="The type of email.")]
LanguageOption = Annotated[
    str,
    typer.Option(
        "--language",
        help="A language tag such as de or pt-BR. Default: the configured language.",
        metavar="TAG",
        show_default=False,
    ),
]


def register(app: typer.Typer) -> None:
    app.add_typer(mail)


def load(session: Session, path: Path) -> Configuration | ExitCode:
    """The configuration, or an exit code if a library is not installed."""
    try:
        from connectors.mail.configuration import load_configuration
    except ModuleNotFoundError as error:
        return missing_library(session, error)
    return load_configuration(path)


def show_notices(session: Session, configuration: Configuration) -> None:
    for notice in configuration.notices:
        session.output.note(notice)


@command(connectors, "mail")
async def connector(session: Session, config: ConfigOption) -> ExitCode:
    """Send email to users.

    Runs until SIGTERM, and sends initial PINs, setup links and change notifications. You can run it on several
    machines: one instance is active, and another takes over if it fails. The profile needs the mailer role: watchword
    client add mail --role mailer. docs/examples/mail.toml is an example.
    """
    configuration = load(session, config)
    if isinstance(configuration, ExitCode):
        return configuration
    from connectors.mail.running import run

    return await run_until_stopped(configuration.options.log_level, lambda log: run(configuration, log))


@command(mail, "preview")
async def preview(
    session: Session,
    config: InsteadOfSiteOption = None,
    template: TemplateOption = Template.NEW_USER,
    language: LanguageOption = "",
    html: Annotated[bool, typer.Option("--html", help="Print the HTML.")] = False,
) -> ExitCode:
    """Print an email with sample values.

    With --json: {"subject", "text", "html", "notices"}
    """
    async with options_file(session, config, "mail") as file:
        configuration = load(session, file)
        if isinstance(configuration, ExitCode):
            return configuration
        show_notices(session, configuration)
        text = configuration.sample(template.value, language)
    lines = text.html.splitlines() if html else [f"Subject: {text.subject}", "", *text.plain.splitlines()]
    document = {"subject": text.subject, "text": text.plain, "html": text.html, "notices": [*configuration.notices]}
    session.output.answer(document, *lines)
    return ExitCode.OK


@command(mail, "test")
async def send_test(
    session: Session,
    address: Annotated[
        str, typer.Argument(metavar="ADDRESS", help="The recipient's email address.", show_default=False)
    ],
    config: InsteadOfSiteOption = None,
    template: TemplateOption = Template.NEW_USER,
    language: LanguageOption = "",
) -> ExitCode:
    """Send a test email with sample values.

    Exit codes: 1 if the server rejects the message; 3 if it does not respond, or accepts no email from this machine.

    With --json: {"result", "error"}; "result" is accepted, later, never or unknown
    """
    async with options_file(session, config, "mail") as file:
        configuration = load(session, file)
        if isinstance(configuration, ExitCode):
            return configuration
        from connectors.mail.refusals import SEE_TEST, explain_refusal
        from connectors.mail.trial import send_sample

        show_notices(session, configuration)
        delivery = await send_sample(configuration, address, template.value, language, session.output.note)
    accepted = delivery.fate.value == "accepted"
    why = explain_refusal(delivery.why).removesuffix(f": {SEE_TEST}")
    line = "the email server accepted it" if accepted else f"the email server did not accept it: {why}"
    session.output.answer({"result": delivery.fate.value, "error": delivery.why or None}, line)
    return ExitCode.OK if accepted else ExitCode.REJECTED


@command(mail, "status", has_table=True)
async def status(
    session: Session,
    lease: Annotated[
        str, typer.Option(help="The lease name in the connector's configuration.", metavar="NAME")
    ] = "mail",
) -> ExitCode:
    """Show queued and failed email.

    Exit codes: 1 if a message has failed, or if the email server accepts none.

    With --json: {"waiting", "failed", "server_error", "server_error_since_ms", "mails": [{"mail_id", "kind", "user_id",
    "to", "created_ms", "attempts", "next_ms", "failed", "error"}]}, with at most 100 queued and 100 failed messages
    """
    async with session.client() as client:
        waiting = await client.list_mail(page_size=SHOWN_MAX)
        failed = await client.list_mail(page_size=SHOWN_MAX, failed=True)
        remembered = await client.get_connector(lease)
    memory = json.loads(remembered.memory) if remembered and remembered.memory else {}
    trouble = memory.get("trouble", "")
    since_ms = remembered.updated_ms if remembered and trouble else None
    mails = [*failed.mails, *waiting.mails]
    if session.output.as_json:
        counts = {"waiting": waiting.waiting, "failed": waiting.failed}
        server = {"server_error": trouble or None, "server_error_since_ms": since_ms}
        session.output.answer({**counts, **server, "mails": [mail_document(each) for each in mails]})
    else:
        session.output.answer({}, f"{waiting.waiting} waiting, {waiting.failed} failed")
        if trouble:
            session.output.answer({}, f"since {moment(since_ms or 0)}: {trouble}")
        if memory.get("is_holding") and waiting.waiting:
            session.output.answer(
                {}, "Invitations have used their share of the daily limit, and continue within a day."
            )
        if mails:
            session.output.table(COLUMNS, [mail_row(mail_document(each)) for each in mails], CORE)
    return ExitCode.REJECTED if trouble or waiting.failed else ExitCode.OK


@command(mail, "retry")
async def retry(
    session: Session,
    mail_id: Annotated[
        str, typer.Argument(metavar="[MAIL]", help="The ID shown by `mail status`. Default: all failed messages.")
    ] = "",
) -> ExitCode:
    """Retry failed or queued email now.

    With --json: {"mail_id"}, which is null when all messages are retried
    """
    async with session.client() as client:
        listed = await client.list_mail(page_size=1, failed=True)
        failed = 1 if mail_id else listed.failed
        for _ in range(0, failed, RETRIED_MAX):
            await client.retry_mail(mail_id)
    line = f"{mail_id} will be sent next" if mail_id else "all failed messages will be sent next"
    if not failed:
        line = f"no message has failed; {listed.waiting} waiting. To try one of these now: watchword mail retry MAIL"
    session.output.answer({"mail_id": mail_id or None}, line)
    return ExitCode.OK


def mail_document(mail: Mail) -> dict[str, Any]:
    """Describe an email for --json. Times are milliseconds since 1970, or null."""
    from watchword.client import name_of
    from watchword.v1.people_pb2 import MailKind

    return {
        "mail_id": mail.mail_id,
        "kind": name_of(MailKind, mail.kind, "MAIL_KIND_").lower().replace("_", "-"),
        "user_id": mail.user_id,
        "to": mail.to,
        "created_ms": mail.created_ms,
        "attempts": mail.attempts,
        "next_ms": mail.next_ms or None,
        "failed": mail.failed,
        "error": mail.error or None,
    }


def mail_row(mail: dict[str, Any]) -> tuple[str, ...]:
    from connectors.mail.refusals import explain_refusal

    following = "never" if mail["failed"] else moment(mail["next_ms"] or 0) or "now"
    what = (mail["mail_id"], mail["kind"], mail["user_id"], mail["to"], moment(mail["created_ms"]))
    return *what, str(mail["attempts"]), following, explain_refusal(mail["error"] or "")
