"""`watchword user identity` and `watchword user unbind`: a user's permanent ID and Entra ID account."""

import typer

from tools.output import ExitCode
from tools.session import Session, command
from tools.users.users import UserArgument, users


def register(_app: typer.Typer) -> None:
    """The commands belong to the group `user`, which `tools.users.users` registers."""


@command(users, "identity", short_names="accept")
async def identity(session: Session, user: UserArgument) -> ExitCode:
    """Show the permanent ID and the Entra ID account.

    OpenID Connect clients can get the permanent ID as `sub`. The account, entra:TENANT_ID/OBJECT_ID, is bound to the
    user at the first sign-in through Entra ID.

    With --json: {"user_id", "permanent_id", "account", "bound_ms"}; all but the first may be null

    For example: watchword user identity anna@example.org
    """
    async with session.client() as client:
        found = await client.get_identity(user)
    session.output.answer(
        {
            "user_id": user,
            "permanent_id": found.permanent_id or None,
            "account": found.account or None,
            "bound_ms": found.bound_ms or None,
        },
        f"Permanent ID: {found.permanent_id or 'none until all nodes are upgraded'}",
        f"Bound account: {found.account or 'none'}",
    )
    return ExitCode.OK


@command(users, "unbind")
async def unbind(session: Session, user: UserArgument) -> ExitCode:
    """Release a user's Entra ID account.

    Use this when the same person has a new account in Entra ID: the next sign-in binds that one. If the name now
    belongs to another person, delete the user instead. Only an operator's certificate may do this.

    With --json: {"user_id"}

    For example: watchword user unbind anna@example.org
    """
    async with session.client() as client:
        await client.release_account(user)
    session.output.answer({"user_id": user}, f"{user} is not bound to an account; the next sign-in binds one")
    return ExitCode.OK
