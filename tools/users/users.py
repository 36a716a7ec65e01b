"""`watchword user …` and `watchword unlock`."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from enum import StrEnum
from typing import TYPE_CHECKING, Annotated, Any

import typer

from cluster.state.core.owned_names import is_owned
from tools.completion import user_names
from tools.output import ExitCode
from tools.prompt import ask_to_confirm, is_interactive
from tools.session import Session, command, group
from tools.users import token_view
from tools.users.detail_options import (
    AllowOption,
    BackupPhoneOption,
    DisplayNameOption,
    GroupOption,
    LanguageOption,
    MailOption,
    MethodOption,
    NotifyOption,
    PhoneOption,
    PinModeOption,
    details_of,
)
from tools.users.detail_view import details_document
from tools.users.several_users import UsersArgument, change_users
from tools.users.user_view import (
    ATTEMPT_COLUMNS,
    ATTEMPT_CORE,
    COLUMNS,
    CONTACT_FIELDS,
    CORE,
    attempt_document,
    attempt_row,
    confirming_words,
    detail_lines,
    groups_of,
    phone_delay_advice,
    phone_delay_document,
    user_document,
    user_row,
)
from tools.words import bare_name
from watchword.errors import InvalidArgument, NotFound, WatchwordError
from watchword.names import normalised_name

if TYPE_CHECKING:
    from watchword.internal_client import InternalClient
    from watchword.v1 import administration_pb2 as administration
    from watchword.v1.people_pb2 import Person, Presence

UserArgument = Annotated[str, typer.Argument(metavar="USER", show_default=False, autocompletion=user_names)]

PAGE_SIZE_MAX = 1_000

users = group("user", "Add, show, change and disable users.")


class State(StrEnum):
    ENABLED = "enabled"
    DISABLED = "disabled"


def register(app: typer.Typer) -> None:
    app.add_typer(users)
    command(app, "unlock")(unlock)
    command(users, "unlock")(unlock)


@command(users, "add", short_names="never")
async def add(
    session: Session,
    user: UserArgument,
    display_name: DisplayNameOption = None,
    phone: PhoneOption = None,
    backup_phone: BackupPhoneOption = None,
    mail: MailOption = None,
    language: LanguageOption = None,
    group: GroupOption = None,
    method: MethodOption = None,
    allow: AllowOption = None,
    pin_mode: PinModeOption = None,
    notify: NotifyOption = None,
    welcome: Annotated[
        bool,
        typer.Option(
            "--welcome", help="Send a welcome email with a link to the portal, or with a PIN if one is needed."
        ),
    ] = False,
) -> ExitCode:
    """Add a user.

    The user can sign in after you add a token: `watchword token add USER`. With --welcome, users without a
    phone number get a link to the portal, where they enroll their own device (docs/portal.md).

    With --json: the user as described in docs/command-line.md, and "doubts" if there are warnings about a value
    """
    from watchword.v1.people_pb2 import PRESENCE_NEW

    texts = {"phone": phone, "backup_phone": backup_phone, "mail": mail, "language": language, "group": group}
    person, notes = details_of(texts | {"display_name": display_name}, method, allow, pin_mode, notify)
    async with session.client() as client:
        if person.ListFields() or welcome:
            await put_user(client, user, person, PRESENCE_NEW, welcome=welcome)
            added = (await client.get_user(user)).user
        else:
            added = await client.add_user(user)
        notes += await _namesakes(client, user)
    if not (user.isascii() and user.isalnum()) and not is_owned(user):
        from connectors.typed_values import username_warning

        notes += filter(None, [username_warning(user)])
    following = session.command_line("token", "add", added.user_id)
    steps = ["a welcome email will be sent"] if welcome else ["next:", f"  {following}"]
    return _answer(session, user_document(added), notes, f"added {added.user_id}; {steps[0]}", *steps[1:])


async def _namesakes(client: InternalClient, user: str) -> list[str]:
    """Return a warning if a user exists with the same name but without the domain."""
    if (name := bare_name(user)) != user and not is_owned(user):
        with suppress(WatchwordError):
            if other := (await client.get_user(name)).user.user_id:
                return [f"there is also a user {other}; if that is the same person, delete the new one"]
    return []


@command(users, "set")
async def set_(
    session: Session,
    user: UserArgument,
    display_name: DisplayNameOption = None,
    phone: PhoneOption = None,
    backup_phone: BackupPhoneOption = None,
    mail: MailOption = None,
    language: LanguageOption = None,
    group: GroupOption = None,
    method: MethodOption = None,
    allow: AllowOption = None,
    pin_mode: PinModeOption = None,
    notify: NotifyOption = None,
    follow_directory: Annotated[
        bool, typer.Option("--follow-directory", help="Discard local overrides and use the directory's values.")
    ] = False,
) -> ExitCode:
    """Change a user's phone, email address or other details.

    An empty value ("") clears a field. If the user is managed by a directory, a value set here overrides the
    directory's until you use --follow-directory. Repeating a phone number that the directory has just changed doesn't
    put it into effect: `watchword user confirm-phones` does.

    With --json: {"phone", "backup_phone", "mail", "language", "group", "display_name", "method", "allowed",
    "pin_mode", "notify", "source"}, "doubts" if there are warnings about a value, and "phone_delay" as in `watchword
    user show` if a delay remains
    """
    from watchword.v1.people_pb2 import PRESENCE_EXISTING

    texts = {"phone": phone, "backup_phone": backup_phone, "mail": mail, "language": language, "group": group}
    person, notes = details_of(texts | {"display_name": display_name}, method, allow, pin_mode, notify)
    if not person.ListFields() and not follow_directory:
        raise InvalidArgument("there is nothing to change", advice="add an option; --help lists them")
    async with session.client() as client:
        before = (await client.get_user(user)).user if phone or backup_phone else None
        await put_user(client, user, person, PRESENCE_EXISTING, follow_source=follow_directory)
        found = (await client.get_user(user)).user
    if not (user.isascii() and user.isalnum()):
        from connectors.typed_values import username_warning

        notes += filter(None, [username_warning(user)])
    document = details_document(found.person, found.source)
    now = f"; further methods are now: {', '.join(document['allowed']) or 'none'}" if allow else ""
    if before is None or not found.HasField("phone_delay"):
        return _answer(session, document, notes, f"changed {user}{now}")
    document["phone_delay"] = phone_delay_document(found)
    is_changed = (before.person, before.source) != (found.person, found.source)
    result = f"changed {user}{now}" if is_changed else f"{user} has these values already"
    return _answer(session, document, notes, result, *phone_delay_advice(session, found))


def _answer(session: Session, document: Mapping[str, Any], notes: Sequence[str], *lines: str) -> ExitCode:
    for note in notes:
        session.output.note(note)
    session.output.answer({**document, "doubts": notes} if notes else document, *lines)
    return ExitCode.OK


async def put_user(
    client: InternalClient,
    user: str,
    person: Person,
    presence: Presence.ValueType,
    *,
    follow_source: bool = False,
    welcome: bool = False,
) -> None:
    """Add or update one user, and raise the cluster's error if it refuses."""
    from watchword.v1.people_pb2 import PersonChange

    change = PersonChange(user_id=user, presence=presence, person=person, follow_source=follow_source, welcome=welcome)
    (refusal,) = await client.put_people([change])
    if refusal is not None:
        raise refusal


@command(users, "show", has_table=True, short_names="accept")
async def show(session: Session, user: UserArgument) -> ExitCode:
    """Show a user's details, tokens and recent sign-ins.

    With --json: an object that docs/command-line.md describes; "phone_delay" is null, or {"phones", "until_ms"} with
    the numbers that are in use until a directory's change takes effect
    """
    from watchword.v1 import settings_pb2

    async with session.client() as client:
        found = await client.get_user(user)
        is_required = (await client.get_settings()).oath_pin == settings_pb2.OATH_PIN_REQUIRED and not is_owned(user)
        summary = [] if session.output.as_json else await _problem_lines(client, user)
    document = user_document(found.user)
    document["groups"] = groups_of(found.user)
    document["phone_delay"] = phone_delay_document(found.user)
    document["tokens"] = [token_view.token_document(token) for token in found.tokens]
    document["attempts"] = [attempt_document(attempt) for attempt in found.attempts]
    if session.output.as_json:
        session.output.answer(document)
        return ExitCode.OK
    session.output.answer({}, *summary)
    session.output.table(COLUMNS, [user_row(found.user)], CORE)
    missing = [f"no PIN, which this cluster requires: `watchword user enroll {user}` emails a link to choose one"]
    session.output.answer(
        {}, *(missing if is_required and not found.user.HasField("pin") else []), *detail_lines(found.user), ""
    )
    rows = [token_view.token_row(token) for token in found.tokens]
    session.output.table(token_view.COLUMNS, rows, token_view.CORE, empty="no tokens")
    session.output.answer({}, "")
    attempts = [attempt_row(attempt) for attempt in document["attempts"]]
    session.output.table(ATTEMPT_COLUMNS, attempts, ATTEMPT_CORE, empty="no sign-ins")
    return ExitCode.OK


async def _problem_lines(client: InternalClient, user: str) -> list[str]:
    """Return the console's text on the user's sign-in problems and disconnects; nothing if the cluster can't say."""
    import shlex
    import textwrap
    from datetime import UTC, datetime

    from frontends.console.clock import Clock
    from frontends.console.sign_in_problems import text_of, title_of
    from frontends.console.words import disconnect_text
    from watchword.v1.console_pb2 import REMEDY_CONFIRM_PHONES, REMEDY_RESYNC_TOKEN, REMEDY_UNBLOCK, REMEDY_UNLOCK

    try:
        explained = await client.explain_person(user)
    except WatchwordError:
        return []
    problems = explained.hindrances
    now = datetime.now(UTC).astimezone()
    clock = Clock(now.tzinfo or UTC, now)
    commands = {REMEDY_UNLOCK: "unlock", REMEDY_UNBLOCK: "unblock"}
    devices = {token.token_id: token.name or token.serial for token in explained.tokens}
    lines = [] if problems else ["No sign-in problems found."]
    for problem in problems:
        title, text = (
            say(problem, clock, devices.get(problem.token_id) or "a device").striptags() for say in (title_of, text_of)
        )
        verbs = [commands[remedy] for remedy in problem.remedies if remedy in commands]
        lines += [title[:1].upper() + title[1:], *(f"  {line}" for line in textwrap.wrap(text, 78))]
        lines += [f"  To end this now, run: watchword user {verb} {shlex.quote(user)}" for verb in verbs]
        if REMEDY_RESYNC_TOKEN in problem.remedies and problem.token_id:
            lines.append(f"  To resync it, run: watchword token resync {problem.token_id} CODE1 CODE2")
        if REMEDY_CONFIRM_PHONES in problem.remedies:
            lines.append("  To confirm the change now, run:")
            lines.append(f"    watchword {shlex.join(confirming_words(explained.user))}")
    lines += ["", "Disconnects"] * bool(explained.disconnects)
    for receipt in (each for each in explained.disconnects if not each.is_unused):
        text = f"{', '.join(receipt.applications)}: {disconnect_text(receipt)}"
        lines += textwrap.wrap(text, 80, initial_indent="  ", subsequent_indent="    ")
    if unused := sum(len(each.applications) for each in explained.disconnects if each.is_unused):
        lines.append(f"  Applications without a recent sign-in: {unused}")
    return [*lines, ""]


@command(users, "list", has_table=True)
async def list_(
    session: Session,
    prefix: Annotated[str, typer.Option(help="Only users whose names begin with this text.", metavar="TEXT")] = "",
    search: Annotated[
        str,
        typer.Option(
            help="Only users with this text in their name, email address or phone number, as in the console.",
            metavar="TEXT",
        ),
    ] = "",
    application: Annotated[str, typer.Option(help="This program's own users, not the site's.", metavar="NAME")] = "",
    state: Annotated[State | None, typer.Option(help="Only users in this state.", show_default=False)] = None,
    locked: Annotated[
        bool | None,
        typer.Option("--locked/--not-locked", help="Only users who are locked out, or are not.", show_default=False),
    ] = None,
    limit: Annotated[
        int, typer.Option(help="The number of users on a page.", min=1, max=PAGE_SIZE_MAX, metavar="N")
    ] = 100,
    page: Annotated[
        str,
        typer.Option(
            help="Continue from the page token printed with the previous page.", metavar="PAGE", show_default=False
        ),
    ] = "",
    all_: Annotated[bool, typer.Option("--all", help="Show all pages.")] = False,
) -> ExitCode:
    """List users by name, one page at a time.

    --wide also shows their display names, phone numbers and email addresses.

    With --json: {"users": [USER], "next_page": PAGE or null}; docs/command-line.md describes USER
    """
    from watchword.v1.administration_pb2 import UserState

    if search and application:
        return session.output.wrong_use("--search and --application cannot be combined", "use --prefix instead")
    wanted = UserState.Value(f"USER_STATE_{state.name}" if state else "USER_STATE_UNSPECIFIED")
    found: list[administration.User] = []
    async with session.client() as client:
        # A node scans only part of its users per call, so a page may be short or even empty.
        while True:
            missing = PAGE_SIZE_MAX if all_ else limit - len(found)
            if search:
                matches, page = await _search(client, search, missing, page)
                found += (
                    each
                    for each in matches
                    if each.user_id.startswith(normalised_name(prefix))
                    and (state is None or each.state == wanted)
                    and locked in (None, each.lockout.locked)
                )
            else:
                answer = await client.list_users(
                    page_size=missing,
                    page_token=page,
                    prefix=prefix,
                    state=wanted,
                    locked=locked,
                    application=application,
                )
                found.extend(answer.users)
                page = answer.next_page_token
            if not page or (len(found) >= limit and not all_):
                break
    _print_users(session, found, page)
    return ExitCode.OK


def _print_users(session: Session, found: Sequence[administration.User], next_page: str) -> None:
    if session.output.as_json:
        session.output.answer({"users": [user_document(user) for user in found], "next_page": next_page or None})
        return
    known = [
        field for field in CONTACT_FIELDS if session.output.wide and any(getattr(user.person, field) for user in found)
    ]
    rows = [(*user_row(user), *(getattr(user.person, field) for field in known)) for user in found]
    session.output.table(
        (*COLUMNS, *(field.upper().replace("_", " ") for field in known)), rows, CORE, empty="no users"
    )
    if next_page:
        session.output.note(f"there are more users: --page {next_page}, or --all")


async def _search(client: InternalClient, text: str, limit: int, page: str) -> tuple[list[administration.User], str]:
    """Return one page of the console's search, and the token of the next."""
    from watchword.v1.console_pb2 import FindPeopleRequest

    answer = await client.find_people(FindPeopleRequest(text=text, page_size=limit, page_token=page))
    found = []
    for person in answer.people:
        with suppress(NotFound):  # deleted in the meantime
            found.append((await client.get_user(person.user_id)).user)
    return found, answer.next_page_token


@command(users, "disable")
async def disable(session: Session, user: UsersArgument) -> ExitCode:
    """Stop users from signing in; their tokens are kept.

    They are also disconnected at the applications that are set up for it. `watchword user show` has the results.

    With --json: {"user_id", "state"}; for several users {"users": [{"user_id", "state"}], "failed": [{"user_id",
    "error", "message", "advice", "outcome"}]}

    For example: watchword user disable - < leavers.txt
    """

    async def disable_user(client: InternalClient, name: str) -> dict[str, Any]:
        await client.disable_user(name)
        return {"user_id": name, "state": "disabled"}

    return await change_users(session, user, disable_user, lambda each: f"disabled {each['user_id']}")


@command(users, "enable")
async def enable(session: Session, user: UsersArgument) -> ExitCode:
    """Let disabled users sign in again.

    With --json: {"user_id", "state"}; for several users as `watchword user disable`
    """

    async def enable_user(client: InternalClient, name: str) -> dict[str, Any]:
        await client.enable_user(name)
        return {"user_id": name, "state": "enabled"}

    return await change_users(session, user, enable_user, lambda each: f"enabled {each['user_id']}")


@command(users, "delete")
async def delete(
    session: Session,
    user: UserArgument,
    yes: Annotated[
        bool, typer.Option("--yes", help="Do not ask for a confirmation. Required without a terminal.")
    ] = False,
) -> ExitCode:
    """Delete a user.

    `watchword user restore` undoes this for deleted_users_days days. Hardware tokens with a serial number stay in the
    cluster, and can be assigned to another user. A user who is still in the directory is added again, without devices.
    To keep such a user out, disable the user instead.

    Exit codes: 1 if you did not confirm.

    With --json: {"user_id", "deleted"}
    """
    if not yes and is_interactive():
        async with session.client() as client:
            await client.get_user(user)  # report an unknown user before asking
    if not ask_to_confirm(f"Delete {user}?", yes):
        session.output.answer({"user_id": user, "deleted": False}, "nothing was deleted")
        return ExitCode.REJECTED
    async with session.client() as client:
        await client.delete_user(user)
    session.output.answer({"user_id": user, "deleted": True}, f"deleted {user}")
    return ExitCode.OK


async def unlock(session: Session, user: UsersArgument) -> ExitCode:
    """Unlock users and reset their failed sign-in count.

    It is not an error if a user is not locked out.

    With --json: {"user_id", "locked"}; for several users as `watchword user disable`
    """

    async def unlock_user(client: InternalClient, name: str) -> dict[str, Any]:
        await client.unlock_user(name)
        return {"user_id": name, "locked": False}

    return await change_users(session, user, unlock_user, lambda each: f"unlocked {each['user_id']}")
