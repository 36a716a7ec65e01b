"""Validates a helpdesk's scope in a request."""

from collections.abc import Collection, Sequence

from cluster.services.core import fields
from cluster.services.errors import invalid
from cluster.services.rules import group_checks
from cluster.state.apply import State
from cluster.state.core.names import SOURCED_GROUPS_BYTES_MAX
from cluster.state.core.records import Role
from cluster.state.rules.group_uses import Use
from cluster.state.staff import scopes


def scope_in(state: State, groups: Sequence[str], roles: Collection[Role | None]) -> tuple[str, ...]:
    """The groups, sorted and without repetitions. Raises CallError."""
    scope = tuple(sorted({fields.shown_text("scope", each.strip(), SOURCED_GROUPS_BYTES_MAX) for each in groups}))
    if problem := scopes.problem_of(scope, roles, state.identity.command_version):
        raise invalid("scope", problem)
    group_checks.check_groups(state, Use.SCOPES, scope)
    return scope
