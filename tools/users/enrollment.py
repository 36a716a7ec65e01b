"""`watchword user enroll`, `lost`, `release` and `confirm-phones`: a first device, and a lost or changed phone."""

from typing import TYPE_CHECKING, Annotated, Any

import typer

from tools.output import ExitCode
from tools.prompt import ask_to_confirm, is_interactive
from tools.session import Session, command
from tools.times import moment
from tools.users import token_view
from tools.users.several_users import UsersArgument, change_users
from tools.users.user_view import NO_PHONES, phone_delay_advice, phone_delay_lines
from tools.users.users import UserArgument, users
from watchword.errors import InvalidArgument

if TYPE_CHECKING:
    from collections.abc import Iterator

    from watchword.client import Client
    from watchword.v1.administration_pb2 import GetUserResponse

PHONES = {"phone": "phone", "backup-phone": "backup_phone"}  # the fields, by the word for --keep


def register(_app: typer.Typer) -> None:
    """The commands belong to the group `user`, which `tools.users.users` registers."""


@command(users, "enroll")
async def enroll(
    session: Session,
    user: UsersArgument,
    show: Annotated[bool, typer.Option("--show", help="Print the link instead of sending it. Not for staff.")] = False,
    portal: Annotated[
        str, typer.Option(metavar="URL", help="With --show: the portal's URL. Default: the first of passkey_origins.")
    ] = "",
) -> ExitCode:
    """Send users a new link to the portal by email.

    This is for users who have no working method, for example after a lost phone. Users who lack only a required PIN
    get a link with which they can choose one, and do nothing else. A helpdesk can't send a link to itself or to staff.
    Anyone who has a link can enroll in that user's place, so hand over a link from --show in person.

    With --json: {"user_id", "mailed"}, and with --show also "url" and "until_ms"; for several users as `watchword user
    disable`
    """

    async def mail_link(client: Client, name: str) -> dict[str, Any]:
        await client.send_enrolment(name)
        return {"user_id": name, "mailed": True}

    async def show_link(client: Client, name: str) -> dict[str, Any]:
        base = portal or await _portal_of(client)
        link = await client.show_link(name)
        url = f"{base.rstrip('/')}/enrol?t={link.secret}"
        return {"user_id": name, "mailed": False, "url": url, "until_ms": link.until_ms}

    def line(each: dict[str, Any]) -> str:
        if each["mailed"]:
            return f"a setup link will be emailed to {each['user_id']}"
        return f"the link for {each['user_id']} expires {moment(each['until_ms'])}:\n{each['url']}"

    return await change_users(session, user, show_link if show else mail_link, line)


command(users, "enrol", hidden=True)(enroll)  # the name in earlier releases


async def _portal_of(client: Client) -> str:
    settings = await client.get_settings()
    if not settings.passkey_domain:
        raise InvalidArgument("the cluster does not know the portal's URL", field="portal", advice="add --portal URL")
    return next(iter(settings.passkey_origins.split()), f"https://{settings.passkey_domain}")


@command(users, "lost")
async def lost(
    session: Session,
    user: UserArgument,
    keep: Annotated[
        list[str] | None,
        typer.Option(
            metavar="TOKEN|phone|backup-phone|NUMBER", help="A device or number that is safe. May be repeated."
        ),
    ] = None,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for a confirmation at a terminal.")] = False,
) -> ExitCode:
    """Revoke everything on a user's lost or stolen phone.

    This deletes the user's authenticator apps, passkeys, recovery codes and bypass, and ends the user's sessions, links
    and activation codes. The user's phone numbers get no calls or text messages until `watchword user release`,
    whatever the directory says. Hardware tokens stay. A token that may be either an app or hardware is disabled, until
    `watchword token enable`. Neither `watchword token restore` nor an import brings a deleted device back.

    No new link is sent, since the phone may give access to the user's mailbox. Secure that first, then run `watchword
    user enroll USER`.

    Exit codes: 1 if you did not confirm.

    With --json: {"user_id", "lost", "deleted_tokens", "disabled_tokens", "barred_phones"}
    """
    from watchword.v1.administration_pb2 import TOKEN_STATE_DISABLED

    kept = {PHONES.get(each, each) for each in keep or ()}
    async with session.client() as client:
        found = await client.get_user(user)
        if not yes and is_interactive():
            for line in _describe_losses(found, kept):
                session.output.note(line)
            if not ask_to_confirm(f"Revoke these, and the sessions, recovery codes and bypass of {user}?", yes=False):
                session.output.answer({"user_id": user, "lost": False}, "nothing was changed")
                return ExitCode.REJECTED
        await client.report_lost(user, keep=kept)
        after = await client.get_user(user)
    left = {each.token_id for each in after.tokens}
    deleted = [each for each in found.tokens if each.token_id not in left]
    disabled = [each for each in after.tokens if each.state == TOKEN_STATE_DISABLED]
    working = [each for each in after.tokens if each.state != TOKEN_STATE_DISABLED]
    barred = list(after.user.barred_phones)
    session.output.answer(
        {
            "user_id": user,
            "lost": True,
            "deleted_tokens": [each.token_id for each in deleted],
            "disabled_tokens": [each.token_id for each in disabled],
            "barred_phones": barred,
        },
        f"revoked the sessions, links, recovery codes and bypass of {user}",
        *(f"deleted: {token_view.description(each)}" for each in deleted),
        *(f"disabled until `watchword token enable`: {token_view.description(each)}" for each in disabled),
        *(f"kept: {token_view.description(each)}" for each in working),
        *(f"barred until `watchword user release`: {number}" for number in barred),
        *(
            []
            if working
            else [f"when the mailbox is safe, send a new link: {session.command_line('user', 'enroll', user)}"]
        ),
    )
    return ExitCode.OK


def _describe_losses(found: GetUserResponse, kept: set[str]) -> Iterator[str]:
    """Yield a line for each device and number that a reported loss would end."""
    for token in found.tokens:
        if token.token_id not in kept and not token.hardware:
            fate = "disabled, since it may be an app" if token_view.is_hardware(token) is None else "deleted"
            yield f"to be {fate}: {token_view.description(token)}"
    numbers = {field: getattr(found.user.person, field) for field in PHONES.values()}
    kept_numbers = {numbers.get(name, name) for name in kept}
    for number in dict.fromkeys((*found.user.phone_delay.phones, *numbers.values())):
        if number and number not in kept_numbers:
            yield f"to be barred: {number}"


@command(users, "release")
async def release(
    session: Session,
    user: UsersArgument,
    number: Annotated[
        list[str] | None,
        typer.Option("--number", metavar="NUMBER", help="Release only this number. May be repeated. Default: all."),
    ] = None,
) -> ExitCode:
    """Allow calls and text messages to barred numbers again.

    Run this when the user's phone has been found, or when the carrier has moved the number to a new SIM card.

    With --json: {"user_id", "released_phones", "barred_phones"}; for several users as `watchword user disable`
    """

    async def release_one(client: Client, name: str) -> dict[str, Any]:
        before = (await client.get_user(name)).user
        await client.release_phones(name, phones=number or ())
        after = (await client.get_user(name)).user
        for line in phone_delay_advice(session, after):
            session.output.note(line)  # a former number gets codes again
        released = [phone for phone in before.barred_phones if phone not in after.barred_phones]
        return {"user_id": name, "released_phones": released, "barred_phones": list(after.barred_phones)}

    def describe_release(document: dict[str, Any]) -> str:
        lines = [f"released: {phone}" for phone in document["released_phones"]]
        lines += [f"still barred: {phone}" for phone in document["barred_phones"]]
        if not document["barred_phones"]:
            lines.append(f"no phone number of {document['user_id']} is barred")
        return "\n".join(lines)

    return await change_users(session, user, release_one, describe_release)


@command(users, "confirm-phones")
async def confirm_phones(
    session: Session,
    user: UserArgument,
    numbers: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NUMBER…]",
            help=f"The new phone and backup phone, or the word {NO_PHONES}. Required without a terminal.",
            show_default=False,
        ),
    ] = None,
) -> ExitCode:
    """Confirm a directory's change of phone numbers.

    If a directory changes or removes a number, the former one stays in use for a day. This ends the delay, and the
    numbers go on following the directory. If a former number is dropped, the user's sessions and open codes end too.

    Anyone who has the user's password may be able to change the number in the directory, so verify the user's identity
    first.

    Exit codes: 1 if you did not confirm.

    With --json: {"user_id", "phones", "confirmed"}
    """
    from watchword.account_calls import phones_of

    if not numbers and not is_interactive():
        raise InvalidArgument(
            "there is no terminal on which to show the numbers",
            field="phones",
            advice=f"add the new numbers from `watchword user show`, or the word {NO_PHONES} if all were removed",
        )
    async with session.client() as client:
        found = (await client.get_user(user)).user
        phones = [number for number in numbers if number != NO_PHONES] if numbers else phones_of(found)
        document = {"user_id": user, "phones": phones, "confirmed": True}
        listed = ", ".join(phones) or "no phone number"
        if not numbers and not found.HasField("phone_delay"):
            session.output.answer(document, f"no change is delayed; {user} has {listed}")
            return ExitCode.OK
        if not numbers:
            for line in (*phone_delay_lines(found), f"after the change: {listed}"):
                session.output.note(line)
            if not ask_to_confirm(f"Confirm this change for {user}?", yes=False):
                session.output.answer(document | {"confirmed": False}, "nothing was changed")
                return ExitCode.REJECTED
        await client.confirm_phones(user, phones)
    barred = [number for number in phones if number.partition("x")[0] in found.barred_phones]
    session.output.answer(
        document,
        f"confirmed: {user} has {listed}",
        *(f"barred until `watchword user release`: {number}" for number in barred),
    )
    return ExitCode.OK
