"""What the client needs of a transport: a channel for the generated stubs, and the cause of a failed call."""

from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, Final, Protocol

from grpc.aio import AioRpcError

from watchword.credentials import Credentials

# A connection that has been silent for the first time is pinged, and closed unless it answers within the second. That
# ends all its calls and streams, and the next call connects again. Nodes of all releases allow a ping every 5 s.
PING_AFTER_MS: Final = 5_500
PING_TIMEOUT_MS: Final = 3_500

# After a timeout for a node's silence, an event loop that was blocked gets this long to read what has arrived.
CATCH_UP_S: Final = 0.1

# The time for an attempt to connect, and the pauses after failed attempts.
CONNECT_MS: Final = 2_000
BACKOFF_MS_FIRST: Final = 100
BACKOFF_MS_MAX: Final = 1_000

# A node may send this much on a stream before the caller reads it.
STREAM_WINDOW_BYTES: Final = 4 * 1024 * 1024


class Channel(Protocol):
    """The calls to one endpoint, from one event loop. The channel connects when it is first used.

    The first three methods are those of `grpc.aio.Channel`. Of the calls that they begin, the client may use `await`,
    `async for`, `read`, `write`, `done_writing`, `initial_metadata`, `trailing_metadata`, `done` and `cancel`.
    """

    def unary_unary(self, path: str, **options: Any) -> Any: ...

    def unary_stream(self, path: str, **options: Any) -> Any: ...

    def stream_stream(self, path: str, **options: Any) -> Any: ...

    def needs_replacement(self) -> bool:
        """Whether only a new channel can reach the endpoint, because DNS has begun or ceased to fail."""

    async def close(self) -> None:
        """Close the channel, which cancels the calls in progress."""


class Transport(Protocol):
    """The class of a channel."""

    def __call__(self, endpoint: str, credentials: Credentials) -> Channel: ...


class Cause(Enum):
    """Why a call has failed on this side of the connection."""

    OTHER = auto()
    NO_ADDRESS = auto()
    CONNECTION_REFUSED = auto()
    CLOSED_AT_ONCE = auto()  # before the TLS handshake had ended
    STREAM_REFUSED = auto()  # the connection has too many calls in progress
    CERTIFICATE_EXPIRED = auto()
    CERTIFICATE_NOT_YET_VALID = auto()
    CERTIFICATE_NOT_TRUSTED = auto()


@dataclass(frozen=True, slots=True)
class Failure:
    """What a transport knows about a failed call. `not_sent`: it never had a connection, or its stream was refused."""

    cause: Cause = Cause.OTHER
    not_sent: bool = False


class CallFailed(AioRpcError):
    """An error that states its cause. For the plain errors of the C core, it must be read from their wording."""

    failure = Failure()
