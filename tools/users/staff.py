"""`watchword user role` and `user approve`: console roles, and the approval of staff devices."""

from enum import StrEnum
from typing import TYPE_CHECKING, Annotated, Any

import typer

from tools.output import ExitCode
from tools.prompt import ask_to_confirm, is_interactive
from tools.scopes import GroupsOption, scope_of, warn_of_groups, with_scope
from tools.session import Session, command
from tools.users import token_view
from tools.users.users import UserArgument, users
from watchword.errors import InvalidArgument

if TYPE_CHECKING:
    from watchword.internal_client import InternalClient
    from watchword.v1.accounts_pb2 import Approvals


class StaffRole(StrEnum):
    OPERATOR = "operator"
    HELPDESK = "helpdesk"
    AUDITOR = "auditor"
    NONE = "none"


def register(_app: typer.Typer) -> None:
    """The commands belong to the group `user`, which `tools.users.users` registers."""


@command(users, "role")
async def role(
    session: Session,
    user: UserArgument,
    wanted: Annotated[StaffRole, typer.Argument(metavar="operator|helpdesk|auditor|none", show_default=False)],
    groups: GroupsOption = None,
) -> ExitCode:
    """Assign a console role to a user.

    `none` removes the role. Requires an operator's certificate. The user's devices are listed: confirm with the user
    that all are theirs. Devices that were added with a single proof or by the helpdesk need `watchword user approve`.

    With --json: {"user_id", "role", "scope", "unapproved_tokens"}

    For example: watchword user role anna helpdesk
    """
    from watchword.v1.administration_pb2 import Role

    is_staff = wanted is not StaffRole.NONE
    scope = scope_of(groups)
    async with session.client() as client:
        await warn_of_groups(client, scope, session.output.note)
        await client.set_user_role(user, Role.Value(f"ROLE_{wanted.name if is_staff else 'UNSPECIFIED'}"), scope=scope)
        tokens = (await client.get_user(user)).tokens if is_staff else ()
        waiting = await _list_unapproved_devices(client, user) if tokens else []
    session.output.answer(
        {"user_id": user, "role": wanted.value if is_staff else None, "scope": scope, "unapproved_tokens": waiting},
        f"{user} works in the console as {with_scope(wanted, scope)}"
        if is_staff
        else f"{user} has no role in the console",
        *(
            f"{'needs approval' if each.token_id in waiting else 'device'}: {token_view.description(each)}"
            for each in tokens
        ),
        *(
            [f"check the devices with {user}, then run: {session.command_line('user', 'approve', user)}"]
            if waiting
            else []
        ),
    )
    return ExitCode.OK


async def _list_unapproved_devices(client: InternalClient, user: str) -> list[str]:
    """The ids of the user's devices that need approval."""
    return [token_id for each in await client.list_approvals(user) for token_id in each.token_ids]


@command(users, "approve")
async def approve(
    session: Session,
    user: Annotated[
        str, typer.Argument(metavar="[USER]", help="If omitted, list all pending approvals.", show_default=False)
    ] = "",
    token: Annotated[
        list[str] | None, typer.Option(metavar="TOKEN", help="Approve only this device. May be repeated.")
    ] = None,
    reject: Annotated[bool, typer.Option("--reject", help="Discard the directory's change instead.")] = False,
    yes: Annotated[
        bool, typer.Option("--yes", help="Do not ask for a confirmation. Required without a terminal.")
    ] = False,
) -> ExitCode:
    """Approve a user's devices, or a directory's change.

    The console accepts a device that a single proof or the helpdesk added only after approval. A directory's change of
    a staff member's email address, phones, methods or name waits for it too. This needs an operator's certificate.
    With a user's name, it also approves devices and phone numbers that an access rule refuses
    (docs/rules.md).

    Exit codes: 1 if you did not confirm.

    With --json: {"users": [{"user_id", "tokens", "change", "renamed"}], "decided"}
    """
    if ((token or reject) and not user) or (token and reject):
        raise InvalidArgument("--token and --reject need a user, and exclude each other", advice="name the user")
    async with session.client() as client:
        found = await client.list_approvals(user)
        for approval in found:
            if token or reject:
                approval.token_ids[:] = token or ()
            if token:
                approval.ClearField("change")
        found = [each for each in found if each.token_ids or each.HasField("change")]
        lines = [line for each in found for line in await _lines(client, each)]
        document = {"users": [_document(each) for each in found], "decided": False}
        if not user or not found:
            session.output.answer(document, *lines or ["nothing waits for approval"])
            return ExitCode.OK
        for line in lines if not yes or is_interactive() else ():
            session.output.note(line)
        if not ask_to_confirm("Discard this?" if reject else "Approve this?", yes):
            session.output.answer(document, "nothing was changed")
            return ExitCode.REJECTED
        if found[0].token_ids:
            await client.approve_devices(user, found[0].token_ids)
        if found[0].HasField("change"):
            await client.decide_change(user, found[0].change, approve=not reject)
    session.output.answer(document | {"decided": True}, f"{'discarded' if reject else 'approved'} for {user}")
    return ExitCode.OK


async def _lines(client: InternalClient, waiting: Approvals) -> list[str]:
    tokens = (await client.get_user(waiting.user_id)).tokens
    lines = [f"device {token_view.description(each)}" for each in tokens if each.token_id in waiting.token_ids]
    lines += [f"phone {each}" for each in waiting.token_ids if each.startswith("+")]
    lines += [f"the directory sets {name} to {text or 'nothing'}" for name, text in _values(waiting).items()]
    lines += ["the directory has given this user another name"] if waiting.change.renamed else []
    return [f"{waiting.user_id}: {line}" for line in lines]


def _values(waiting: Approvals) -> dict[str, str]:
    """The fields of a directory's change, with the names of methods in place of their numbers."""
    from watchword.client import name_of
    from watchword.v1.people_pb2 import Method

    values = dict(sorted(waiting.change.values.items()))
    for field in values.keys() & {"method", "allowed"}:
        values[field] = " ".join(name_of(Method, int(each), "METHOD_").lower() for each in values[field].split())
    return values


def _document(waiting: Approvals) -> dict[str, Any]:
    return {
        "user_id": waiting.user_id,
        "tokens": list(waiting.token_ids),
        "change": _values(waiting),
        "renamed": waiting.change.renamed,
    }
