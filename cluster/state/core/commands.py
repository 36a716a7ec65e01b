"""The base of all commands: the changes of the replicated state, as they are stored in the log.

Apply must give the same result on every node, so it draws nothing at random. The services draw random bytes, or hash a
PIN, before they propose a command, and send the result with it as `generated` (see codec.pack). `generated` is not part
of the request's digest, because a retry has other random bytes.

Each feature has its commands in its own `commands` module. `cluster.state.handlers` says how to add one.
"""

from enum import Enum, auto
from typing import ClassVar, Final, NamedTuple

from cluster.state.core.records import COMMAND_VERSION_FIRST, Record, Role

VERSION: Final = 16  # the highest command version that this program knows
VERSION_SERVED_MIN: Final = VERSION - 1  # the previous release's; below it, a node replicates but signs nobody in
# The fields with which a command names the users whom it affects.
USER_FIELDS: Final = frozenset({"user_id", "former_user_id", "token_id", "serial"})


class Effect(Enum):
    """What a command does to the users whom it names. `staff.protection` derives from it who is off limits."""

    NONE = auto()  # it changes no user's account
    OWN_USE = auto()  # the user signs in or uses self-service, which is open to all users
    ACCOUNT = auto()  # administration, which no helpdesk or API key may use against staff
    ENABLING = auto()  # as ACCOUNT, and no connector may either, because it undoes an operator's decision
    DELETION = auto()  # as ACCOUNT, and no operator in the console may either
    FACTORS = auto()  # as ACCOUNT, and against staff it needs an operator's certificate


NOT_ADMINISTRATIVE: Final = (Effect.NONE, Effect.OWN_USE)


class Passkey(Enum):
    """When staff need a console session that a passkey has opened within `staff.records.PROOF_MS`."""

    NEVER = auto()  # it changes nothing that rules, groups or settings grant
    FOR_ACCESS = auto()  # if `staff.access_changes` finds that it has changed some of that
    ALWAYS = auto()


class Access(NamedTuple):
    """Who may propose a command or make a call. Both the services' gate and apply check it."""

    roles: frozenset[Role]
    console: bool  # whether staff with these roles may also do it in the console, without a certificate
    proposer: str  # if not empty, any identity whose path in the cluster has this prefix is also allowed
    passkey: Passkey | None = None  # every command of the console declares it
    key: bool = False  # whether an API key with one of these roles may propose the command
    effect: Effect | None = None  # `command_registry.check_declaration` says which commands need it
    owned: bool = False  # whether staff may use it on the users that programs own: see `owned.isolation`


def allow(
    *roles: Role,
    console: bool = False,
    proposer: str = "",
    passkey: Passkey | None = None,
    key: bool = False,
    effect: Effect | None = None,
    owned: bool = False,
) -> Access:
    """Declare who has access. In the console, whatever outlasts a stolen session needs a passkey."""
    return Access(frozenset(roles), console, proposer, passkey, key, effect, owned)


class Command(Record, frozen=True):
    """The base of all commands. Each command declares its own KIND and ACCESS."""

    KIND: ClassVar[int]  # its number in the log, which is never reused; new commands have numbers from 128 on
    SINCE: ClassVar[int] = COMMAND_VERSION_FIRST  # the command version of the release that introduced it
    ACCESS: ClassVar[Access]
    COST: ClassVar[int] = 1  # the time to apply it, in code verifications (about 15 µs); limits groups and entries

    @property
    def effect(self) -> Effect | None:
        """The declared effect. A command overrides this if some of its values have a stronger one."""
        return self.ACCESS.effect


class Barrier(Command, frozen=True):
    """Changes nothing. Once a barrier is applied, so is everything that was acknowledged before it was proposed."""

    KIND = 0
