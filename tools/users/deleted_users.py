"""`watchword user deleted`, `user restore` and `user forget`."""

from collections import Counter
from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from tools.output import ExitCode, Output
from tools.prompt import ask_to_confirm
from tools.session import Session, command
from tools.times import moment, moment_ms
from tools.users.several_users import UsersArgument, change_each, change_users, is_one
from tools.users.users import users

if TYPE_CHECKING:
    from watchword.internal_client import InternalClient
    from watchword.v1.identities_pb2 import DeletedUser

COLUMNS: Final = ("USER", "DELETED", "BY", "DEVICES", "KEPT UNTIL", "ID")
LOST: Final = {
    "devices": "some devices",
    "recovery_codes": "the recovery codes",
    "bypass": "the bypass code",
    "staff_role": "the console role",
    "bound_account": "the link to the Entra ID account",
    "rules": "the entries in access rules",
}
SKIPPED: Final = {
    "synchronization": "removed by synchronization",
    "replaced": "another user has the name or account, or has enrolled again",
    "several": "deleted more than once; choose one with --id",
}
SinceOption = Annotated[
    str, typer.Option(metavar="TIME", help="Users deleted since then: 2026-11-24T08:00Z, or 1d for a day ago.")
]


def register(_app: typer.Typer) -> None:
    """Do nothing: importing this module adds its commands to `user`."""


@command(users, "deleted", has_table=True, short_names="never")
async def deleted(
    session: Session,
    user: Annotated[str, typer.Argument(metavar="[USER]", help="Only this name.", show_default=False)] = "",
    since: SinceOption = "",
) -> ExitCode:
    """List the deleted users who can be restored.

    With --json: {"users": [{"user_id", "permanent_id", "deleted_ms", "until_ms", "by", "by_synchronization",
    "devices"}]}
    """
    since_ms = moment_ms("since", since)
    async with session.client() as client:
        found = await _list_deleted_users(client, session.output, user, since_ms)
    if session.output.as_json:
        session.output.answer({"users": [_document(each) for each in found]})
    else:
        _print(session.output, found, ("DELETED", "DEVICES", "ID") if user else COLUMNS[:4])
    return ExitCode.OK


@command(users, "restore", has_table=True, short_names="never")
async def restore(
    session: Session,
    user: Annotated[
        list[str] | None,
        typer.Argument(metavar="[USER]…", help="Deleted users; - reads names from standard input.", show_default=False),
    ] = None,
    since: SinceOption = "",
    permanent_id: Annotated[
        str, typer.Option("--id", metavar="ID", help="The permanent ID, if several deleted users had the name.")
    ] = "",
    dry_run: Annotated[bool, typer.Option("--dry-run", help="With --since: only show the preview.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="With --since: do not ask for a confirmation.")] = False,
) -> ExitCode:
    """Restore deleted users with their devices.

    They also get their PIN and permanent ID back, but no session, bypass code or console role. Disabled users stay
    disabled. Synchronized users can sign in once the directory has confirmed their account, which is requested at once.

    --since shows a preview and asks. It skips users who were removed by synchronization.

    Exit codes: 1 if you did not confirm, or if --since had to skip a user for another reason.

    With --json: {"user_id", "restored", "enabled", "awaits_directory", "devices", "lost"}; for several users as
    `watchword user disable`; with --since also "planned" and "skipped", as in `watchword user deleted`, with "why"

    For example: watchword user restore --since 1d
    """
    if bool(user) == bool(since):
        return session.output.wrong_use("give either USER or --since", "`watchword user deleted` lists the users")
    if (permanent_id and not is_one(user or ())) or (dry_run and user):
        return session.output.wrong_use("--id needs exactly one USER, and --dry-run needs --since", "leave it out")
    if user:
        return await change_users(session, user, lambda client, name: _restore_user(client, name, permanent_id), _line)
    return await _restore_since(session, moment_ms("since", since), dry_run=dry_run, yes=yes)


async def _restore_since(session: Session, since_ms: int, *, dry_run: bool, yes: bool) -> ExitCode:
    output = session.output
    async with session.client() as client:
        found = await _list_deleted_users(client, output, "", since_ms)
    names = Counter(each.user_id for each in found if not each.by_synchronization)
    planned = {each.user_id: each for each in found if not _reason_to_skip(each, names)}
    skipped = [_document(each) | {"why": why} for each in found if (why := _reason_to_skip(each, names))]
    if not output.as_json:
        _print(output, [*planned.values()], COLUMNS[:4])
        output.answer({}, *(f"skipping {each['user_id']}: {SKIPPED[each['why']]}" for each in skipped))
    document = {"planned": [*map(_document, planned.values())], "skipped": skipped, "users": [], "failed": []}
    if dry_run or (planned and not ask_to_confirm(f"Restore {len(planned):,} user{'s' * (len(planned) > 1)}?", yes)):
        output.answer(document, "nothing was restored")
        return ExitCode.OK if dry_run else ExitCode.REJECTED
    result = await change_each(
        session, [*planned], lambda client, name: _restore_user(client, name, planned[name].permanent_id), _line
    )
    output.answer(document | {"users": result.done, "failed": result.failed})
    return result.code or (ExitCode.OK if all(each["by_synchronization"] for each in skipped) else ExitCode.REJECTED)


def _reason_to_skip(user: DeletedUser, names: Counter[str]) -> str:
    if user.by_synchronization:
        return "synchronization"
    return "replaced" if user.replaced else "several" if names[user.user_id] > 1 else ""


async def _list_deleted_users(client: InternalClient, output: Output, name: str, since_ms: int) -> list[DeletedUser]:
    found = await client.list_deleted_users(name, since_ms=since_ms)
    if not found and not (await client.get_settings()).deleted_users_days:
        output.note("Deleted users are not kept. To keep them from now on, run:")
        output.note("    watchword settings set deleted_users_days 30")
    return found


def _document(user: DeletedUser) -> dict[str, Any]:
    fields = ("user_id", "permanent_id", "deleted_ms", "until_ms", "by", "by_synchronization", "devices")
    return {name: getattr(user, name) for name in fields}


def _print(output: Output, found: Sequence[DeletedUser], core: tuple[str, ...]) -> None:
    rows = [
        (
            each.user_id,
            moment(each.deleted_ms),
            "synchronization" if each.by_synchronization else each.by,
            str(each.devices),
            moment(each.until_ms),
            each.permanent_id,
        )
        for each in found
    ]
    output.table(COLUMNS, rows, core, empty="no users to restore")


async def _restore_user(client: InternalClient, name: str, permanent_id: str) -> dict[str, Any]:
    answer = await client.restore_user(name, permanent_id=permanent_id)
    document = {"user_id": name, "restored": True, "enabled": answer.enabled}
    return document | {"awaits_directory": answer.awaits_directory, "devices": answer.devices, "lost": [*answer.lost]}


def _line(document: dict[str, Any]) -> str:
    parts = [f"restored {document['user_id']} with {document['devices']} device{'s' * (document['devices'] != 1)}"]
    if not document["enabled"]:
        parts.append("waiting for the directory" if document["awaits_directory"] else "still disabled")
    if document["lost"]:
        parts.append(f"not restored: {', '.join(LOST.get(each, each) for each in document['lost'])}")
    return "; ".join(parts)


@command(users, "forget", short_names="never")
async def forget(session: Session, user: UsersArgument) -> ExitCode:
    """Erase deleted users for good.

    They can no longer be restored, and reports and the audit trail no longer show their names. If the directory adds
    such a user again, the user counts as new, and has no block. Existing backups still contain them.

    With --json: {"user_id", "forgotten"}; for several users as `watchword user disable`
    """

    async def forget_user(client: InternalClient, name: str) -> dict[str, Any]:
        await client.forget_user(name)
        return {"user_id": name, "forgotten": True}

    return await change_users(session, user, forget_user, lambda each: f"erased the name {each['user_id']}")
