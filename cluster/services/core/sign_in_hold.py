"""The calls that a node refuses while it holds sign-ins. It answers only staff, nodes, agents and alerts.

Its data is outdated, so a program might enroll a user who has already enrolled, or use a credential that was revoked.
The hold is no part of the replicated state's rules: a sign-in that has reached the log is decided as usual.
"""

from collections.abc import Callable
from typing import Final

from cluster.services.errors import CallError, ErrorKind
from cluster.services.roles import ALLOWED, FOR_ANY_CERTIFICATE
from cluster.state.core.commands import Command
from cluster.state.core.names import KEY
from cluster.state.core.records import Role

# Returns the error that sign-ins get now, or None if they may go on.
type Hold = Callable[[], ErrorKind | None]
type RolesOf = Callable[[str], frozenset[Role]]

_ANSWERED_ROLES: Final = frozenset({Role.OPERATOR, Role.HELPDESK, Role.AUDITOR, Role.AGENT, Role.ALERTS})
_NODES: Final = ("node/", "join/")
# With these, any client finds out which node serves. Each call on the stream is checked by itself.
_FOR_ALL: Final = FOR_ANY_CERTIFICATE | {"/watchword.v1.Cluster/GetStatus", "/watchword.v1.Calls/Stream"}


def no_hold() -> None:
    return None


def refuse_held_call(hold: Hold, method: str, caller: str, roles_of: RolesOf) -> None:
    """Raises CallError (UNAVAILABLE) for a call that a hold refuses. `caller` is the identity that acts."""
    if method in _FOR_ALL or (kind := hold()) is None:
        return
    if not _is_answered(caller, ALLOWED.get(method, frozenset()), roles_of):
        raise CallError(kind)


def refuse_held_command(hold: Hold, command: Command, caller: str, roles_of: RolesOf) -> None:
    """Raises the same for a command, since its stream or its call may have begun before the hold."""
    if (kind := hold()) is None:
        return
    if not _is_answered(caller, command.ACCESS.roles, roles_of):
        raise CallError(kind)


def _is_answered(caller: str, permitting: frozenset[Role], roles_of: RolesOf) -> bool:
    """Whether the caller acts in a role that is answered. An API key belongs to a program, whatever its role."""
    path = caller.split("/", 3)[-1]
    if path.startswith(_NODES):
        return True
    return not path.startswith(KEY) and not _ANSWERED_ROLES.isdisjoint(permitting & roles_of(caller))
