"""The base class of the mixins that make up `watchword.client.Client`."""

from collections.abc import AsyncGenerator, Callable, Iterator
from typing import cast

import grpc
import grpc.aio
from google.protobuf.message import Message

from watchword import errors
from watchword.call_stream import SharingChannel
from watchword.failover import FailoverPolicy
from watchword.incarnation import IncarnationMemory
from watchword.transport.interface import Channel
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


# A node compares a new PIN with earlier ones by slow hashes. On a busy node that takes seconds, and after a failover
# the next node would have to start over.
PINS_S_MAX = 5.0


class Stubs:
    """The services of one endpoint, over one channel that connects when it is first used."""

    def __init__(self, endpoint: str, transport_channel: Channel) -> None:
        self.endpoint = endpoint
        self.channel = SharingChannel(transport_channel)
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

    async def _call[Request: Message, Response: Message](
        self,
        method: Callable[[Stubs], grpc.aio.UnaryUnaryMultiCallable[Request, Response]],
        request: Request,
        timeout_s: float | None = None,
        attempt_s_max: float | None = None,
    ) -> Response:
        raise NotImplementedError

    def _read_stream[Request: Message, Response: Message](
        self,
        begin: Callable[[Stubs], grpc.aio.UnaryStreamCall[Request, Response]],
        open_s: float,
        silence_s: float | None = None,
    ) -> AsyncGenerator[Response]:
        raise NotImplementedError

    def _endpoints_in_order(self) -> Iterator[tuple[str, Stubs]]:
        """All endpoints with their stubs, in the order in which the next call tries them."""
        raise NotImplementedError

    def _report_failure(self, stubs: Stubs, error: errors.WatchwordError) -> None:
        """Report a call without a decision, so that the next one may get a new connection."""
        raise NotImplementedError

    def _request_id(self, given: str | None) -> str:
        raise NotImplementedError
