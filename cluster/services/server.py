"""The gRPC server of a node: its services, health and reflection, behind the gate and mutual TLS."""

from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple, cast

import grpc
from grpc import aio
from grpc_health.v1 import health, health_pb2_grpc
from grpc_reflection.v1alpha import reflection

from cluster.services import limits
from cluster.services.core.call_streams import CallsService
from cluster.services.core.gate import Gate, Handler
from cluster.services.core.intake import TAKERS, Takers
from cluster.services.core.open_calls import OpenCalls
from cluster.services.core.streams import Streams
from watchword.v1 import (
    administration_pb2,
    administration_pb2_grpc,
    api_keys_pb2,
    api_keys_pb2_grpc,
    app_pb2,
    app_pb2_grpc,
    authentication_pb2,
    authentication_pb2_grpc,
    backup_pb2,
    backup_pb2_grpc,
    calls_pb2,
    calls_pb2_grpc,
    challenges_pb2,
    challenges_pb2_grpc,
    cluster_pb2,
    cluster_pb2_grpc,
    console_pb2,
    console_pb2_grpc,
    errands_pb2,
    errands_pb2_grpc,
    events_pb2,
    events_pb2_grpc,
    people_pb2,
    people_pb2_grpc,
    phones_pb2,
    phones_pb2_grpc,
    rules_pb2,
    rules_pb2_grpc,
    self_service_pb2,
    self_service_pb2_grpc,
    site_pb2,
    site_pb2_grpc,
    store_app_pb2,
    store_app_pb2_grpc,
)

# "" stands for the node as a whole, which is what load balancers query.
HEALTH_NAMES: Final = (
    "",
    *(
        module.DESCRIPTOR.services_by_name[name].full_name
        for module, name in (
            (authentication_pb2, "Authentication"),
            (administration_pb2, "Administration"),
            (cluster_pb2, "Cluster"),
            (events_pb2, "Events"),
            (backup_pb2, "Backup"),
            (people_pb2, "People"),
            (challenges_pb2, "Challenges"),
            (errands_pb2, "Errands"),
            (phones_pb2, "Phones"),
            (self_service_pb2, "SelfService"),
            (app_pb2, "App"),
            (store_app_pb2, "StoreApp"),
            (console_pb2, "Console"),
            (site_pb2, "Site"),
            (api_keys_pb2, "ApiKeys"),
            (rules_pb2, "Rules"),
            (calls_pb2, "Calls"),
        )
    ),
)

OPTIONS: Final = (
    ("grpc.so_reuseport", 1),
    ("grpc.max_receive_message_length", limits.MESSAGE_RECEIVED_BYTES_MAX),
    ("grpc.max_send_message_length", limits.MESSAGE_SENT_BYTES_MAX),
    ("grpc.max_metadata_size", limits.METADATA_BYTES_MAX),
    ("grpc.absolute_max_metadata_size", limits.METADATA_BYTES_MAX),
    ("grpc.max_concurrent_streams", limits.STREAMS_PER_CONNECTION_MAX),
    # A stream that was reset counts until the node has released it. Otherwise a client that begins and resets streams
    # (CVE-2023-44487) would fill the core's queue.
    ("grpc.http.overload_protection", 1),
    ("grpc.server.max_pending_requests", limits.PENDING_SOME_ENDED),
    ("grpc.server.max_pending_requests_hard_limit", limits.PENDING_MAX),
    ("grpc.server_max_unrequested_time_in_server", limits.PENDING_S_MAX),
    # gRPC's default is two minutes, and each connection is an open file.
    ("grpc.server_handshake_timeout_ms", limits.HANDSHAKE_TIMEOUT_MS),
    # Clients must reconnect periodically, so that their certificates are verified again.
    ("grpc.max_connection_age_ms", limits.CONNECTION_AGE_MS),
    ("grpc.max_connection_age_grace_ms", limits.CONNECTION_AGE_GRACE_MS),
    # The streams of a client that vanished are released after this.
    ("grpc.keepalive_time_ms", limits.KEEPALIVE_MS),
    ("grpc.keepalive_timeout_ms", limits.KEEPALIVE_TIMEOUT_MS),
    # Idle clients may send pings too, to notice that a node is gone.
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.min_ping_interval_without_data_ms", limits.PING_INTERVAL_MS_MIN),
)


@dataclass(frozen=True, slots=True)
class TlsIdentity:
    """The node's key, its certificate chain, and the root CA for client certificates, all in PEM."""

    key_pem: bytes = field(repr=False)
    chain_pem: bytes
    root_pem: bytes


def server_credentials(identity: TlsIdentity) -> grpc.ServerCredentials:
    """Return credentials for mutual TLS. A client whose certificate does not chain to the root fails the handshake.

    dynamic_ssl_server_credentials is not used: with concurrent handshakes, gRPC's core uses memory that another thread
    has freed, and the process crashes (grpc/grpc#36693). A new certificate therefore needs a new server (`ClientPort`).
    """
    return grpc.ssl_server_credentials(
        [(identity.key_pem, identity.chain_pem)], root_certificates=identity.root_pem, require_client_auth=True
    )


class PhoneServicers(NamedTuple):
    """The services for calls, texts and the app."""

    challenges: challenges_pb2_grpc.ChallengesServicer
    errands: errands_pb2_grpc.ErrandsServicer
    phones: phones_pb2_grpc.PhonesServicer
    app: app_pb2_grpc.AppServicer
    store_app: store_app_pb2_grpc.StoreAppServicer


class _HandlerCollector:
    """Wraps a server for the generated code. It collects all handlers, and registers only those of sign-ins.

    grpc.aio waits for a call of each registered method separately, so sign-ins do not delay the calls of other
    services. But it scans all these waits on every call. With sixty methods, that is a fifth of the cost of a call.
    Unregistered methods share one wait.
    """

    def __init__(self, server: Any) -> None:
        self.add_generic_rpc_handlers = server.add_generic_rpc_handlers
        self.handlers: dict[str, Handler] = {}
        self._register = server.add_registered_method_handlers

    def add_registered_method_handlers(self, service: str, handlers: dict[str, Handler]) -> None:
        self.handlers |= {f"/{service}/{name}": handler for name, handler in handlers.items()}
        if service != "watchword.v1.Authentication":
            handlers = {name: handler for name, handler in handlers.items() if f"/{service}/{name}" in TAKERS}
        self._register(service, handlers)


def build_server(
    *,
    gate: Gate,
    authentication: authentication_pb2_grpc.AuthenticationServicer,
    administration: administration_pb2_grpc.AdministrationServicer,
    cluster: cluster_pb2_grpc.ClusterServicer,
    events: events_pb2_grpc.EventsServicer,
    backup: backup_pb2_grpc.BackupServicer,
    people: people_pb2_grpc.PeopleServicer,
    phones: PhoneServicers,
    self_service: self_service_pb2_grpc.SelfServiceServicer,
    console: console_pb2_grpc.ConsoleServicer,
    site: site_pb2_grpc.SiteServicer,
    api_keys: api_keys_pb2_grpc.ApiKeysServicer,
    rules: rules_pb2_grpc.RulesServicer,
    health_servicer: health_pb2_grpc.HealthServicer,
    call_streams: Streams | None = None,
    connections_max: int = limits.CONNECTIONS_MAX,
    wide_intake: bool = False,
) -> aio.Server:
    """Build a server without a port. Add one with `server_credentials`, then start the server in the running loop.

    It may share its port with another server of this process (`ClientPort`). The server closes connections in excess of
    `connections_max`, even before the TLS handshake. Set `wide_intake` only if `intake.find_failure` finds none.
    """
    options = (*OPTIONS, ("grpc.max_allowed_incoming_connections", connections_max))
    interceptors = OpenCalls(), gate
    server = aio.server(interceptors=interceptors, options=options, maximum_concurrent_rpcs=limits.CALLS_MAX)
    methods = _HandlerCollector(server)
    wrapped = cast("aio.Server", methods)
    authentication_pb2_grpc.add_AuthenticationServicer_to_server(authentication, wrapped)
    administration_pb2_grpc.add_AdministrationServicer_to_server(administration, wrapped)
    cluster_pb2_grpc.add_ClusterServicer_to_server(cluster, wrapped)
    events_pb2_grpc.add_EventsServicer_to_server(events, wrapped)
    backup_pb2_grpc.add_BackupServicer_to_server(backup, wrapped)
    people_pb2_grpc.add_PeopleServicer_to_server(people, wrapped)
    challenges_pb2_grpc.add_ChallengesServicer_to_server(phones.challenges, wrapped)
    errands_pb2_grpc.add_ErrandsServicer_to_server(phones.errands, wrapped)
    phones_pb2_grpc.add_PhonesServicer_to_server(phones.phones, wrapped)
    app_pb2_grpc.add_AppServicer_to_server(phones.app, wrapped)
    store_app_pb2_grpc.add_StoreAppServicer_to_server(phones.store_app, wrapped)
    self_service_pb2_grpc.add_SelfServiceServicer_to_server(self_service, wrapped)
    console_pb2_grpc.add_ConsoleServicer_to_server(console, wrapped)
    site_pb2_grpc.add_SiteServicer_to_server(site, wrapped)
    api_keys_pb2_grpc.add_ApiKeysServicer_to_server(api_keys, wrapped)
    rules_pb2_grpc.add_RulesServicer_to_server(rules, wrapped)
    calls_pb2_grpc.add_CallsServicer_to_server(CallsService(gate, methods.handlers, call_streams or Streams()), wrapped)
    health_pb2_grpc.add_HealthServicer_to_server(health_servicer, wrapped)
    reflection.enable_server_reflection(
        (*(name for name in HEALTH_NAMES if name), health.SERVICE_NAME, reflection.SERVICE_NAME), server
    )
    if wide_intake:
        Takers(server, methods.handlers, interceptors)
    return server
