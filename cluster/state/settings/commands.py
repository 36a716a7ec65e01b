"""The commands of the settings, with the roles that may propose them."""

from cluster.state.core.commands import Command, Effect, Passkey, allow
from cluster.state.core.records import Role


class SetSettings(Command, frozen=True):
    """Sets all named settings, or none if one is invalid. `values` are pairs of name and value, each name once.

    The first release has only numeric settings. A command with a later setting needs that setting's command version.
    """

    KIND = 50
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.FOR_ACCESS, effect=Effect.NONE)
    values: tuple[tuple[str, int | str], ...]
