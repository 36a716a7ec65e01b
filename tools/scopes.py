"""The option --groups, which limits a helpdesk, for the commands that grant roles."""

from collections.abc import Sequence
from typing import Annotated

import typer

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


def with_scope(roles: str, scope: Sequence[str]) -> str:
    return f"{roles} for {'; '.join(scope)}" if scope else roles
