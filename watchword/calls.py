"""The base class of the mixins that make up `watchword.client.Client`."""

from collections.abc import AsyncGenerator, Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import TypeVar, cast

import grpc
import grpc.aio
from google.protobuf.message import Message

from watchword import errors, runtime
from watchword.call_stream import SharingChannel
from watchword.failover import FailoverPolicy
from watchword.incarnation import IncarnationMemory
from watchword.shared_name import name_in, target_of
from watchword.v1.administration_pb2_grpc import AdministrationStub
from watchword.v1.api_keys_pb2_grpc import ApiKeysStub
from watchword.v1.app_pb2_grpc import AppStub
from watchword.v1.authentication_pb2_grpc import AuthenticationStub
from watchword.v1.backup_pb2_grpc import BackupStub
from watchword.v1.challenges_pb2_grpc import ChallengesStub
from watchword.v1.cluster_pb2_grpc import ClusterStub
from watchword.v1.console_pb2_grpc import ConsoleStub
from watchword.v1.errands_pb2_grpc import ErrandsStub
from watchword.v1.events_pb2_grpc import EventsStub
from watchword.v1.people_pb2_grpc import PeopleStub
from watchword.v1.phones_pb2_grpc import PhonesStub
from watchword.v1.rules_pb2_grpc import RulesStub
from watchword.v1.self_service_pb2_grpc import SelfServiceStub
from watchword.v1.site_pb2_grpc import SiteStub
from watchword.v1.store_app_pb2_grpc import StoreAppStub

TIMEOUT_S_MAX = 30.0  # the cluster remembers request ids for 60 s, so a retry within this time is safe

# A connection that has been silent for the first time is pinged, and closed unless it answers within the second. That
# ends all its calls and streams, and the next call connects again. Nodes of all releases allow a ping every 5 s.
PING_AFTER_MS = 5_500
PING_TIMEOUT_MS = 3_500

CHANNEL_OPTIONS: tuple[tuple[str, int], ...] = (
    ("grpc.keepalive_time_ms", PING_AFTER_MS),
    ("grpc.keepalive_timeout_ms", 5_000),  # in effect, only for data that TCP does not acknowledge
    ("grpc.http2.ping_timeout_ms", PING_TIMEOUT_MS),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.max_pings_without_data", 0),  # no limit: a client that only listens sends no data
    # gRPC would also ping during a download, to size its window. On a slow link, the answer waits behind the data and
    # misses the timeout. So the window has a fixed size.
    ("grpc.http2.bdp_probe", 0),
    ("grpc.http2.lookahead_bytes", 4 * 1024 * 1024),
    # Retries and waits are the task of `watchword.failover`.
    ("grpc.enable_retries", 0),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.min_reconnect_backoff_ms", 2_000),
    ("grpc.max_reconnect_backoff_ms", 1_000),
    # Otherwise a new channel would share the connection of the one that it replaces.
    ("grpc.use_local_subchannel_pool", 1),
    # Passcodes must not pass through a proxy that happens to be set in the environment.
    ("grpc.enable_http_proxy", 0),
)


# A node compares a new PIN with earlier ones by slow hashes. On a busy node that takes seconds, and after a failover
# the next node would have to start over.
PINS_S_MAX = 5.0

Request = TypeVar("Request", bound=Message)
Response = TypeVar("Response", bound=Message)


def channel_to(endpoint: str, fallback: Sequence[str]) -> tuple[str, tuple[tuple[str, int | str], ...]]:
    """The target and the options of a channel. Also at a `fallback` address, TLS checks the endpoint's name."""
    target, named = target_of(endpoint, fallback)
    return target, (*CHANNEL_OPTIONS, ("grpc.default_authority", named)) if named else CHANNEL_OPTIONS


class Stubs:
    """The services of one endpoint, over one channel that connects when it is first used."""

    def __init__(self, endpoint: str, credentials: grpc.ChannelCredentials, fallback: Sequence[str] = ()) -> None:
        target, options = channel_to(endpoint, fallback)
        self.name, self.fallback = name_in(endpoint), frozenset(fallback)
        runtime.use.add(opened := grpc.aio.secure_channel(target, credentials, options=options))
        self.endpoint, self.channel = endpoint, SharingChannel(opened)
        channel = cast("grpc.aio.Channel", self.channel)
        self.authentication = AuthenticationStub(channel)
        self.administration = AdministrationStub(channel)
        self.cluster = ClusterStub(channel)
        self.events = EventsStub(channel)
        self.backup = BackupStub(channel)
        self.people = PeopleStub(channel)
        self.challenges = ChallengesStub(channel)
        self.errands = ErrandsStub(channel)
        self.phones = PhonesStub(channel)
        self.self_service = SelfServiceStub(channel)
        self.app = AppStub(channel)
        self.store_app = StoreAppStub(channel)
        self.console = ConsoleStub(channel)
        self.rules = RulesStub(channel)
        self.site = SiteStub(channel)
        self.api_keys = ApiKeysStub(channel)


class Calls:
    """The base of the mixins. `Client` sets the attributes and implements the methods."""

    _acting_for: tuple[tuple[str, str | bytes], ...] = ()  # the metadata of a console session or an API key
    _timeout_s: float
    _first: int
    _policy: FailoverPolicy
    _incarnations: IncarnationMemory

    @property
    def _metadata(self) -> tuple[tuple[str, str | bytes], ...]:
        return self._acting_for + self._incarnations.report

    async def _call(
        self,
        method: Callable[[Stubs], "grpc.aio.UnaryUnaryMultiCallable[Request, Response]"],
        request: Request,
        timeout_s: float | None = None,
        attempt_s_max: float | None = None,
    ) -> Response:
        raise NotImplementedError

    def _read_stream(
        self,
        begin: Callable[[Stubs], "grpc.aio.UnaryStreamCall[Request, Response]"],
        open_s: float,
        silence_s: float | None = None,
    ) -> AsyncGenerator[Response, None]:
        raise NotImplementedError

    def _in_turn(self) -> Iterator[tuple[str, Stubs]]:
        """All endpoints with their stubs, in the order in which the next call tries them."""
        raise NotImplementedError

    def _failed(self, stubs: Stubs, error: errors.WatchwordError) -> None:
        """Report a call without a decision, so that the next one may get a new connection."""
        raise NotImplementedError

    def _request_id(self, given: str | None) -> str:
        raise NotImplementedError


@contextmanager
def newer_call() -> Iterator[None]:
    """Report a node that doesn't know the call in the same way as a cluster that doesn't allow it yet."""
    try:
        yield
    except errors.Unexpected as error:
        cause = error.__cause__
        if isinstance(cause, grpc.aio.AioRpcError) and cause.code() is grpc.StatusCode.UNIMPLEMENTED:
            raise errors.FailedPrecondition(
                "a node is too old for this", reason="CLUSTER_VERSION", advice="upgrade all nodes, then try again"
            ) from error
        raise
