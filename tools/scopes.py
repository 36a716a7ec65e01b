"""The options of the commands that grant roles: --groups limits a helpdesk, and --application a program."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from enum import StrEnum
from typing import TYPE_CHECKING, Annotated

import typer

if TYPE_CHECKING:
    from watchword.client import Client
    from watchword.v1.administration_pb2 import Role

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
ApplicationOption = Annotated[
    str | None,
    typer.Option(
        help="Instead of a role: sign users in to this program, which `application add --program` has added.",
        metavar="NAME",
        show_default=False,
    ),
]


def roles_of(names: Sequence[StrEnum] | None, application: str | None) -> list[Role.ValueType]:
    """Raises InvalidArgument unless exactly one of the two options is given."""
    from watchword.errors import InvalidArgument
    from watchword.v1.administration_pb2 import ROLE_PROGRAM, Role

    if bool(names) == (application is not None):
        advice = "give either --role, or --application for a program"
        raise InvalidArgument("a credential has either roles or an application", field="roles", advice=advice)
    return [Role.Value(f"ROLE_{each.name}") for each in names] if names else [ROLE_PROGRAM]


def scope_of(groups: list[str] | None) -> list[str]:
    """Empty names are kept for the cluster to refuse: an unset shell variable must not grant an unlimited role."""
    return [name.strip() for each in groups or () for name in each.split(";")]


async def warn_of_groups(client: Client, groups: Sequence[str], note: Callable[[str], None]) -> None:
    """Call it before the change. A group that exists nowhere is no error, since a script may create it later."""
    from watchword.errors import InvalidArgument

    with suppress(InvalidArgument):  # the change is refused too, with the reason
        for warning in await client.check_groups(groups) if groups else ():
            note(f"warning: {warning.text}")


def with_scope(roles: str, scope: Sequence[str]) -> str:
    return f"{roles} for {'; '.join(scope)}" if scope else roles
