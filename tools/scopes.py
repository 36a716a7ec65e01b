"""The option --groups, which limits a helpdesk, for the commands that grant roles."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Annotated

import typer

if TYPE_CHECKING:
    from watchword.client import Client

GroupsOption = Annotated[
    list[str] | None,
    typer.Option(
        "--groups",
        help="Let a helpdesk change only the members of these groups, such as directory:Berlin or local:Contractors. "
        "Separate groups with semicolons, or repeat the option.",
        metavar="GROUPS",
        show_default=False,
    ),
]


def scope_of(groups: list[str] | None) -> list[str]:
    """Empty names are kept for the cluster to refuse: an unset shell variable must not grant an unlimited role."""
    return [name.strip() for each in groups or () for name in each.split(";")]


async def warn_of_groups(client: "Client", groups: Sequence[str], note: Callable[[str], None]) -> None:
    """Call it before the change. A group that exists nowhere is no error, since a script may create it later."""
    from watchword.errors import InvalidArgument

    with suppress(InvalidArgument):  # the change is refused too, with the reason
        for each in await client.check_groups(groups) if groups else ():
            note(f"warning: {each.text}")


def with_scope(roles: str, scope: Sequence[str]) -> str:
    return f"{roles} for {'; '.join(scope)}" if scope else roles
