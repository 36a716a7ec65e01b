"""The interfaces through which the services use their node. They know neither Raft nor disks nor sockets."""

from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final, NamedTuple, Protocol

from grpc import aio

from cluster.state.apply import State
from cluster.state.core.results import Result
from cluster.state.sessions.records import Session
from watchword.v1.cluster_pb2 import GetStatusResponse


class UnavailableCause(StrEnum):
    """The reason why a command got no result."""

    # There is no leader, or no majority is reachable. The command may still be applied.
    NO_QUORUM = "no quorum"
    # The deadline passed before the result arrived. The command may still be applied.
    DEADLINE = "deadline"
    # The node is stopping, or its storage failed.
    STOPPED = "stopped"
    # The node encountered a command of a newer release, or its state has diverged. It must not serve requests.
    OUT_OF_SERVICE = "out of service"
    # The node is new or was offline, and would get the result much later than the others. The command was not accepted.
    CATCHING_UP = "catching up"


@dataclass(unsafe_hash=True)
class Unavailable(Exception):
    """No result arrived in time, and the outcome is unknown. A retry with the same request id is safe.

    `ReplicatedState.submit` passes it as a value.
    """

    cause: UnavailableCause


class QueueFull(Exception):
    """The queue of commands is full. The command was not accepted."""


class ReplicatedState(Protocol):
    """Gives access to the replicated state, and proposes changes to it."""

    @property
    def state(self) -> State:
        """The state after the last applied entry. Don't keep it across an await: installing a snapshot replaces it."""
        ...

    async def propose(self, command: bytes, timeout_s: float, client: str = "") -> Result:
        """Have the cluster apply a packed command, and return this node's own result.

        The call returns or raises within `timeout_s`. When it returns, `state` includes the command. The command may be
        applied even if this call raises Unavailable or is canceled. It counts toward the share of `client`.

        Raises:
            QueueFull, Unavailable
        """
        ...

    def submit(
        self, command: bytes, timeout_s: float, answer: Callable[[Result | Unavailable], None], client: str = ""
    ) -> None:
        """As `propose`, without a task: calls `answer` once within `timeout_s`, after this method has returned.

        Commands that are applied together are answered in one turn of the event loop. If this method raises, `answer`
        is not called.

        Raises:
            QueueFull, Unavailable
        """
        ...


class Membership(Protocol):
    """What the node knows about itself and the leader."""

    def leader(self) -> str | None:
        """The leader's member id; None if there is no quorum."""
        ...

    def kek_id(self) -> str:
        """The id of the key-encryption key in use."""
        ...

    def kek_text(self) -> str:
        """The key-encryption key in the form of a key file. It is a secret."""
        ...

    def member_id(self) -> str:
        """This node's member id."""
        ...

    def accept_clock(self) -> bool:
        """Trust the node's wall clock again. Returns whether it had been marked as unreliable."""
        ...


class StatusSource(Protocol):
    def cluster_status(self) -> GetStatusResponse:
        """Return the cluster's status as this node currently sees it. It needs no quorum."""
        ...


SESSION_KEY: Final = "watchword-session-bin"
UNATTENDED_KEY: Final = "watchword-unattended"


class StaffSession(NamedTuple):
    """The console session that a call carried, and the identity of its user."""

    identity: str
    key: bytes
    session: Session
    has_recent_passkey: bool = False


class Sessions(Protocol):
    """The console sessions of staff; see `staff.console_sessions`."""

    async def limit(self, identity: str, response: object) -> None:
        """Remove from a response what this staff member may not see."""
        ...

    def enter(self, secret: bytes) -> StaffSession:
        """Look up the session with this secret. Raises CallError (FAILED_PRECONDITION)."""
        ...

    def note_use(self, entered: StaffSession, client: str) -> None: ...


class ApiKeys(Protocol):
    """The keys of the HTTP API; see `api_keys.api_keys`."""

    def identity_of(self, key: str, address: str) -> str:
        """Return the identity of a key that is used from this IP address. Raises CallError."""
        ...

    async def catch_up(self, context: aio.ServicerContext[Any, Any]) -> None:
        """Wait until this node knows of every revocation that was acknowledged before the call."""
        ...
