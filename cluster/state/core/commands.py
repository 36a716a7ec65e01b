"""The base of all commands: the changes of the replicated state, as they are stored in the log.

Apply must give the same result on every node, so it draws nothing at random. The services draw random bytes, or hash a
PIN, before they propose a command, and send the result with it as `generated` (see codec.pack). `generated` is not part
of the request's digest, because a retry has other random bytes.

Each feature has its commands in its own `commands` module. `cluster.state.handlers` says how to add one.
"""

from typing import ClassVar, Final, NamedTuple

from cluster.state.core.records import COMMAND_VERSION_FIRST, Record, Role

VERSION: Final = 8  # the highest command version that this program knows


class Access(NamedTuple):
    """Who may propose a command or make a call. Both the services' gate and apply check it."""

    roles: frozenset[Role]
    console: bool  # whether staff with these roles may also do it in the console, without a certificate
    proposer: str  # if not empty, any identity whose path in the cluster has this prefix is also allowed
    passkey: bool = False  # the console needs a session that a passkey opened within `staff.records.PROOF_MS`


def allow(*roles: Role, console: bool = False, proposer: str = "", passkey: bool = False) -> Access:
    """Declare who has access. What outlasts a stolen session is allowed in the console only with `passkey`."""
    return Access(frozenset(roles), console, proposer, passkey)


class Command(Record, frozen=True):
    """The base of all commands. Each command declares its own KIND and ACCESS."""

    KIND: ClassVar[int]  # its number in the log, which is never reused; new commands have numbers from 128 on
    SINCE: ClassVar[int] = COMMAND_VERSION_FIRST  # the command version of the release that introduced it
    ACCESS: ClassVar[Access]
    COST: ClassVar[int] = 1  # the time to apply it, in code verifications (about 15 µs); limits groups and entries


class Barrier(Command, frozen=True):
    """Changes nothing. Once a barrier is applied, so is everything that was acknowledged before it was proposed."""

    KIND = 0
