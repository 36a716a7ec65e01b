"""The calls that a node refuses while it holds sign-ins. Administration and `status` keep working.

The hold is no part of the replicated state's rules: a sign-in that has reached the log is decided as usual.
"""

from collections.abc import Callable
from typing import Final

from cluster.services.errors import CallError, ErrorKind
from cluster.services.roles import ALLOWED
from cluster.state.core.commands import Command, Effect

# Returns the error that sign-ins get now, or None if they may go on.
type Hold = Callable[[], ErrorKind | None]

_SERVICES: Final = ("Authentication", "Challenges", "SelfService", "App", "StoreApp")
_FURTHER: Final = ("Console/SignIn", "Phones/ReportFraud", "Site/CheckServiceAccount")
_EXCEPT: Final = ("Challenges/TakeDisconnects",)  # it only takes access away
HELD_METHODS: Final = frozenset(
    method
    for method in ALLOWED
    if (name := method.removeprefix("/watchword.v1.")) not in _EXCEPT
    if name in _FURTHER or name.partition("/")[0] in _SERVICES
)


def no_hold() -> None:
    return None


def refuse_held_call(hold: Hold, method: str) -> None:
    """Raises CallError (UNAVAILABLE) for a call of a sign-in during a hold."""
    if method in HELD_METHODS and (kind := hold()):
        raise CallError(kind)


def refuse_held_command(hold: Hold, command: Command) -> None:
    """Raises the same for a user's own command, since its stream or its call may have begun before the hold."""
    if command.effect is Effect.OWN_USE and (kind := hold()):
        raise CallError(kind)
