"""A real gRPC server with mutual TLS on the loopback address, for the tests of the services."""

from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable, MutableMapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

import structlog
from google.rpc import status_pb2
from google.rpc.error_details_pb2 import BadRequest, ErrorInfo, PreconditionFailure, ResourceInfo, RetryInfo
from grpc import aio
from structlog.typing import FilteringBoundLogger

from cluster.services.audit.event_source import EventBatch, Wanted
from cluster.services.audit.events import EventsService
from cluster.services.core.gate import INCARNATION_KEY, Gate
from cluster.services.core.health import Health
from cluster.services.core.node_interfaces import ApiKeys
from cluster.services.errors import DETAILS_KEY
from cluster.services.server import HEALTH_NAMES, PhoneServicers, build_server, server_credentials
from cluster.services.staff.console_sessions import ConsoleSessions
from cluster.state.core.records import Role
from tests.support.services.certificates import CLUSTER_ID, Authority, Leaf, client_uri
from watchword.v1 import (
    administration_pb2_grpc,
    api_keys_pb2_grpc,
    app_pb2_grpc,
    authentication_pb2_grpc,
    backup_pb2_grpc,
    challenges_pb2_grpc,
    cluster_pb2_grpc,
    console_pb2_grpc,
    errands_pb2_grpc,
    events_pb2_grpc,
    people_pb2_grpc,
    phones_pb2_grpc,
    rules_pb2_grpc,
    self_service_pb2_grpc,
    site_pb2_grpc,
    store_app_pb2_grpc,
)

INCARNATION = f"2-{'2c' * 16}"
DETAILS = (BadRequest, ErrorInfo, PreconditionFailure, ResourceInfo, RetryInfo)


class NoEvents:
    """An empty audit trail."""

    async def read(self, _wanted: Wanted, *, limit: int, follow: bool) -> AsyncGenerator[EventBatch]:
        yield EventBatch()

    async def names(self, _pseudonyms: frozenset[str]) -> dict[str, str]:
        return {}


def no_phones() -> PhoneServicers:
    return PhoneServicers(
        challenges_pb2_grpc.ChallengesServicer(),
        errands_pb2_grpc.ErrandsServicer(),
        phones_pb2_grpc.PhonesServicer(),
        app_pb2_grpc.AppServicer(),
        store_app_pb2_grpc.StoreAppServicer(),
    )


@dataclass(frozen=True, slots=True)
class Services:
    """The servicers of a test. The defaults of the generated code answer UNIMPLEMENTED."""

    authentication: authentication_pb2_grpc.AuthenticationServicer
    administration: administration_pb2_grpc.AdministrationServicer
    cluster: cluster_pb2_grpc.ClusterServicer
    backup: backup_pb2_grpc.BackupServicer = field(default_factory=backup_pb2_grpc.BackupServicer)
    events: events_pb2_grpc.EventsServicer = field(default_factory=lambda: EventsService(NoEvents(), str))
    people: people_pb2_grpc.PeopleServicer = field(default_factory=people_pb2_grpc.PeopleServicer)
    phones: PhoneServicers = field(default_factory=no_phones)
    self_service: self_service_pb2_grpc.SelfServiceServicer = field(
        default_factory=self_service_pb2_grpc.SelfServiceServicer
    )
    console: console_pb2_grpc.ConsoleServicer = field(default_factory=console_pb2_grpc.ConsoleServicer)
    rules: rules_pb2_grpc.RulesServicer = field(default_factory=rules_pb2_grpc.RulesServicer)
    site: site_pb2_grpc.SiteServicer = field(default_factory=site_pb2_grpc.SiteServicer)
    api_keys: api_keys_pb2_grpc.ApiKeysServicer = field(default_factory=api_keys_pb2_grpc.ApiKeysServicer)


class RunningServer:
    """The server's address, and a channel for each client's name."""

    def __init__(self, authority: Authority, address: str, log: list[MutableMapping[str, Any]]) -> None:
        self.authority = authority
        self.address = address
        self.log = log
        self._leaves: dict[str, Leaf] = {}
        self._channels: list[aio.Channel] = []

    def channel(self, name: str, *more_options: tuple[str, int]) -> aio.Channel:
        """A channel for the client of this name. Its certificate is issued at the first use."""
        if name not in self._leaves:
            self._leaves[name] = self.authority.leaf(client_uri(name))
        return self.channel_of(self._leaves[name], *more_options)

    def channel_of(self, leaf: Leaf | None, *more_options: tuple[str, int]) -> aio.Channel:
        # By default, channels with equal credentials share a connection, also between tests.
        options = [("grpc.use_local_subchannel_pool", 1), *more_options]
        channel = aio.secure_channel(self.address, self.authority.channel_credentials(leaf), options=options)
        self._channels.append(channel)
        return channel

    async def close(self) -> None:
        for channel in self._channels:
            await channel.close()


@asynccontextmanager
async def run_server(
    authority: Authority,
    roles_of: Callable[[str], frozenset[Role]],
    services: Callable[[Gate, FilteringBoundLogger], Services],
    is_revoked: Callable[[str], bool] = lambda _identity: False,
    is_current: Callable[[], bool] = lambda: True,
    sessions: ConsoleSessions | None = None,
    api_keys: ApiKeys | None = None,
    wide_intake: bool = False,
) -> AsyncIterator[RunningServer]:
    log: list[MutableMapping[str, Any]] = []
    logger: FilteringBoundLogger = structlog.wrap_logger(None, processors=[_collect(log)])
    gate = Gate(
        cluster_id=CLUSTER_ID,
        roles_of=roles_of,
        is_revoked=is_revoked,
        is_current=is_current,
        sessions=sessions,
        api_keys=api_keys,
        incarnation=INCARNATION,
        log=logger,
    )
    made = services(gate, logger)
    grpc_server = build_server(
        gate=gate,
        authentication=made.authentication,
        administration=made.administration,
        cluster=made.cluster,
        events=made.events,
        backup=made.backup,
        people=made.people,
        phones=made.phones,
        self_service=made.self_service,
        console=made.console,
        site=made.site,
        api_keys=made.api_keys,
        rules=made.rules,
        health_servicer=Health(HEALTH_NAMES),
        wide_intake=wide_intake,
    )
    port = grpc_server.add_secure_port("127.0.0.1:0", server_credentials(authority.server_identity()))
    await grpc_server.start()
    server = RunningServer(authority, f"127.0.0.1:{port}", log)
    try:
        yield server
    finally:
        await server.close()
        await grpc_server.stop(0)


def _collect(log: list[MutableMapping[str, Any]]) -> Callable[..., Any]:
    def keep(_logger: object, _method: str, event: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
        log.append(dict(event))
        raise structlog.DropEvent

    return keep


def told_incarnation(metadata: Iterable[tuple[str, str | bytes]] | None) -> list[str | bytes]:
    return [value for key, value in metadata or () if key == INCARNATION_KEY]


def details_of(error: aio.AioRpcError) -> dict[str, Any]:
    """The google.rpc details of an error, by type name."""
    metadata: Iterable[tuple[str, str | bytes]] = error.trailing_metadata() or ()
    packed = [value for key, value in metadata if key == DETAILS_KEY]
    assert len(packed) == 1, f"no details with {error.code()}: {error.details()}"
    status = status_pb2.Status.FromString(packed[0])
    assert status.code == error.code().value[0]
    assert status.message == error.details()
    found = {}
    for detail in status.details:
        for kind in DETAILS:
            if detail.Is(kind.DESCRIPTOR):
                message = kind()
                detail.Unpack(message)
                found[kind.__name__] = message
    assert len(found) == len(status.details)
    assert found["ErrorInfo"].domain == "watchword"
    assert found["ErrorInfo"].metadata["next"]
    return found


def reason_of(error: aio.AioRpcError) -> str:
    reason: str = details_of(error)["ErrorInfo"].reason
    return reason


def field_of(error: aio.AioRpcError) -> str:
    violations = details_of(error)["BadRequest"].field_violations
    assert len(violations) == 1
    field: str = violations[0].field
    return field
