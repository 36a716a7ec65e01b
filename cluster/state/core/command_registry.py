"""What a program can apply: its command version, and a row for each kind of command.

A state holds a vocabulary, so that a test can run programs of two versions side by side.
"""

from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

import msgspec

from cluster.state.core.codec import Envelope
from cluster.state.core.commands import NOT_ADMINISTRATIVE, USER_FIELDS, Barrier, Command, Passkey
from cluster.state.core.context import Context
from cluster.state.core.records import Role
from cluster.state.core.results import Result
from cluster.state.core.store import Transaction

Handler = Callable[[Transaction, Any, Context], Result]


class CommandHandler(NamedTuple):
    """One kind of command, and the function that applies it."""

    command: type[Command]
    handler: Handler

    @property
    def roles(self) -> frozenset[Role]:
        return self.command.ACCESS.roles

    @property
    def proposer(self) -> str:
        return self.command.ACCESS.proposer


COMMAND_HANDLERS: dict[
    int, CommandHandler
] = {}  # of this program, by kind; `handles` fills it while the features are imported


def check_declaration(command: type[Command]) -> None:
    """Raise TypeError unless the command says who may use it, and against whom."""
    name = command.__name__
    if not {"KIND", "ACCESS"} <= vars(command).keys():
        raise TypeError(f"{name} must declare its own KIND and ACCESS")
    access = command.ACCESS
    names_users = not USER_FIELDS.isdisjoint(command.__struct_fields__)
    if access.effect is None:
        if names_users or access.console or access.key or Role.HELPDESK in access.roles:
            raise TypeError(f"{name} must declare what it does to users; add `effect=` to its ACCESS")
    elif access.effect not in NOT_ADMINISTRATIVE and not names_users:
        raise TypeError(f"{name} must name the user whom it changes in one of {sorted(USER_FIELDS)}")
    if access.console and not isinstance(access.passkey, Passkey):
        raise TypeError(f"{name} must declare when the console needs a passkey; add `passkey=` to its ACCESS")


def handles[H: Handler](*commands: type[Command]) -> Callable[[H], H]:
    """Register a function as the handler of these commands. It returns a Result, or raises Refused."""

    def register(handler: H) -> H:
        for command in commands:
            check_declaration(command)
            assert command.KIND not in COMMAND_HANDLERS, f"{command.__name__} has the number of another command"
            COMMAND_HANDLERS[command.KIND] = CommandHandler(command, handler)
        return handler

    return register


class CommandRegistry:
    """The commands of one version. `rows` has every kind except the barrier, which needs no handler or role."""

    __slots__ = ("_decoders", "rows", "version")

    def __init__(self, version: int, rows: Iterable[CommandHandler]) -> None:
        self.version = version
        self.rows: dict[int, CommandHandler] = {row.command.KIND: row for row in rows}
        commands: list[type[Command]] = [Barrier, *(row.command for row in self.rows.values())]
        self._decoders = {int(command.KIND): msgspec.msgpack.Decoder(command) for command in commands}

    def decode(self, envelope: Envelope) -> Command | None:
        """The command in an envelope, or None for an unknown kind or contents that are not of that kind."""
        decoder = self._decoders.get(envelope.kind)
        if decoder is None:
            return None
        try:
            return decoder.decode(envelope.contents)
        except msgspec.DecodeError, UnicodeDecodeError:
            return None

    def with_wrapped_handlers(self, watch: Callable[[Handler], Handler]) -> CommandRegistry:
        """The same vocabulary, with `watch` around each handler."""
        return CommandRegistry(self.version, (row._replace(handler=watch(row.handler)) for row in self.rows.values()))

    def with_next_version(self, command: type[Command], handler: Handler) -> CommandRegistry:
        """Return the vocabulary of a later program, whose next version adds this one command."""
        assert command.KIND not in self.rows, "kinds are never used anew"
        assert self.version + 1 == command.SINCE, "it comes with the next version"
        return CommandRegistry(self.version + 1, (*self.rows.values(), CommandHandler(command, handler)))
