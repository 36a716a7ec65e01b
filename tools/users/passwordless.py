"""`watchword user local` and `watchword token link`: who may sign in without a directory password."""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from tools.connectors import InsteadOfSiteOption
from tools.output import ExitCode
from tools.session import Session, command
from tools.users.tokens import TokenArgument, tokens
from tools.users.users import UserArgument, users
from watchword.errors import FailedPrecondition

if TYPE_CHECKING:
    from watchword.internal_client import InternalClient


def register(_app: typer.Typer) -> None:
    """The commands belong to the groups `user` and `token`, which their own modules register."""


@command(users, "local")
async def local(
    session: Session,
    user: UserArgument,
    remove: Annotated[bool, typer.Option("--remove", help="Remove the mark.")] = False,
    config: InsteadOfSiteOption = None,
) -> ExitCode:
    """Mark a user who has no directory account.

    A local user signs in with a passkey, or with a PIN and code. The user is never synchronized, and gets no
    directory's groups. A user who was disabled only because of a disabled account is enabled again. The command asks
    the directories first, so run it on a machine with the service `directory`.

    Exit codes: 1 if an account has this name, even a disabled one.

    With --json: {"user_id", "local"}

    For example: watchword user local contractor
    """
    async with session.client() as client:
        if not remove:
            await _check_directories(session, client, user, config)
        await client.set_local(user, local=not remove)
    session.output.answer({"user_id": user, "local": not remove}, f"{user} is {'not ' * remove}a local user")
    return ExitCode.OK


async def _check_directories(session: Session, client: InternalClient, user: str, config: Path | None) -> None:
    """Raises WatchwordError unless each synchronized directory answers that no account has the user's name."""
    from connectors.directory.configuration import load_configuration
    from connectors.directory.explaining import has_account
    from frontends.site.reading import parse_site_file
    from frontends.site.services import directories_in
    from tools.site.local import options_file
    from watchword.v1.identities_pb2 import STANDING_UNMATCHED

    found = (await client.get_user(user)).user
    tables = {} if config else directories_in(parse_site_file((await client.get_site()).file))
    programs = [""] if config else [name for name, table in tables.items() if table.get("items")]
    if not programs and (tables or found.standing == STANDING_UNMATCHED):
        advice = "add --config with the file of a directory connector"
        raise FailedPrecondition("the site file synchronizes no directory that could be asked", advice=advice)
    for program in programs:
        async with options_file(session, config, "directory", program) as file:
            if await has_account(load_configuration(file), found.user_id):
                advice = f"`watchword directory why {user}` shows whether it is synchronized"
                raise FailedPrecondition(f"the directory has an account named {user}", advice=advice)


@command(tokens, "link")
async def link(session: Session, token_id: TokenArgument) -> ExitCode:
    """Let a passkey replace the directory password.

    A passkey is linked to its user's account when it is first used together with the password. Use this command for a
    user who has no password to type, after checking that the passkey is theirs. It needs an operator's certificate.

    With --json: {"token_id", "linked"}
    """
    async with session.client() as client:
        await client.link_passkey(token_id)
    session.output.answer({"token_id": token_id, "linked": True}, f"linked {token_id} to its user's directory account")
    return ExitCode.OK
