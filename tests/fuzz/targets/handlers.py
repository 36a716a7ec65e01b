"""The gRPC handlers behind the gate: a series of calls to one node, with arbitrary messages of any client.

A call is: method (two bytes), client, the length of its message (two bytes), and the message. No call may end with the
status INTERNAL or UNKNOWN.
"""

import asyncio
from bisect import bisect_left
from collections.abc import AsyncIterator, Callable, Mapping
from random import Random
from typing import Any, NoReturn
from zlib import crc32

import grpc
import structlog
from grpc import aio

from cluster.node.backup.on_demand_backups import RESERVE_BYTES, OnDemandBackups
from cluster.node.certificates.x509 import make_issuing, make_root
from cluster.services.audit.events import EventsService
from cluster.services.backup.service import BackupService
from cluster.services.core.call_streams import CallsService
from cluster.services.core.gate import Gate
from cluster.services.core.state_gateway import StateGateway
from cluster.services.core.streams import Streams
from cluster.services.roles import ALLOWED, FOR_INVITED
from cluster.state.apply import State
from cluster.state.clients.records import IssuingKey
from cluster.state.settings.records import Settings
from datastore.generations import Generations
from datastore.recipients import new_recovery_key, recipient_text
from tests.support.datastore.memory_files import MemoryFiles
from tests.support.node.backups import CREATED_MS, identity_of, new_ring
from tests.support.services.certificates import CLUSTER_ID, client_uri
from tests.support.services.direct_node import CLIENT_ROLES, START_MS, DirectNode, first_state
from tests.support.services.running_server import NoEvents
from tests.support.state.fixtures import settings_with
from watchword.v1 import (
    administration_pb2,
    administration_pb2_grpc,
    api_keys_pb2,
    api_keys_pb2_grpc,
    app_pb2,
    app_pb2_grpc,
    authentication_pb2,
    authentication_pb2_grpc,
    authority_pb2,
    backup_pb2,
    backup_pb2_grpc,
    calls_pb2,
    calls_pb2_grpc,
    challenges_pb2,
    challenges_pb2_grpc,
    cluster_pb2,
    cluster_pb2_grpc,
    codes_pb2,
    console_pb2,
    console_pb2_grpc,
    errands_pb2,
    errands_pb2_grpc,
    events_pb2,
    events_pb2_grpc,
    keys_pb2,
    leases_pb2,
    members_pb2,
    people_pb2,
    people_pb2_grpc,
    phones_pb2,
    phones_pb2_grpc,
    rules_pb2,
    rules_pb2_grpc,
    self_service_pb2,
    self_service_pb2_grpc,
    settings_pb2,
    site_pb2,
    site_pb2_grpc,
    store_app_pb2,
    store_app_pb2_grpc,
)

CALLS_MAX = 6
CLIENTS = (
    *(client_uri(name) for name in sorted(CLIENT_ROLES)),
    client_uri("nobody"),
    f"watchword://{CLUSTER_ID}/join/{'5e' * 16}",
)
_PIN_REQUIRED = 255  # as the first byte: the calls go to a node that requires PINs
ENDLESS = {"/watchword.v1.Errands/Attend"}  # sends errands for as long as its client listens
# A method's number depends on its name only. So stored inputs keep their meaning when methods are added.
METHODS = {crc32(name.encode()) % (_PIN_REQUIRED << 8): name for name in {*ALLOWED, *FOR_INVITED} - ENDLESS}
_NUMBERS = sorted(METHODS)
_HEAD_BYTES = 5
_LOOP = asyncio.new_event_loop()
_MODULES = (
    authentication_pb2, administration_pb2, backup_pb2, cluster_pb2, codes_pb2, events_pb2, keys_pb2, leases_pb2,
    members_pb2, people_pb2, settings_pb2, challenges_pb2, errands_pb2, phones_pb2, self_service_pb2,
    app_pb2, store_app_pb2, console_pb2, site_pb2, api_keys_pb2, rules_pb2, authority_pb2, calls_pb2,
)  # fmt: skip


class _Handlers:
    """Replaces the server: it records the handlers."""

    def __init__(self) -> None:
        self.by_method: dict[str, Any] = {}

    def add_generic_rpc_handlers(self, handlers: Any) -> None:
        """Does nothing: the method below gets all handlers."""

    def add_registered_method_handlers(self, service: str, handlers: Mapping[str, Any]) -> None:
        self.by_method.update({f"/{service}/{name}": handler for name, handler in handlers.items()})


class _Pool:
    """Replaces the threads that hash PINs."""

    async def run(self, work: Callable[[], Any], hashes: int, client: str = "", deadline: float | None = None) -> Any:
        return work()


class _Context:
    def __init__(self, identity: str) -> None:
        self._identity = identity
        self.code = grpc.StatusCode.OK
        self._trailing: tuple[tuple[str, str | bytes], ...] = ()
        self.done: list[Callable[[object], None]] = []

    def auth_context(self) -> Mapping[str, list[bytes]]:
        return {"peer_uri": [self._identity.encode()]}

    def invocation_metadata(self) -> Any:
        return ()

    def set_trailing_metadata(self, metadata: Any) -> None:
        self._trailing = tuple(metadata)

    def trailing_metadata(self) -> Any:
        return self._trailing

    def time_remaining(self) -> float:
        return 5.0

    def add_done_callback(self, callback: Callable[[object], None]) -> None:
        self.done.append(callback)

    async def send_initial_metadata(self, metadata: Any) -> None:
        pass

    async def write(self, message: Any) -> None:
        message.SerializeToString()

    async def abort(self, code: grpc.StatusCode, details: str, trailing_metadata: Any) -> NoReturn:
        assert details.isprintable(), "an error status must be one printable line"
        self.code = code
        raise aio.AbortError


def _prepared(settings: Settings | None) -> tuple[Any, list[Any]]:
    root = make_root(CLUSTER_ID, START_MS)
    issuing = make_issuing(root, CLUSTER_ID, START_MS)
    state = first_state(
        CLIENT_ROLES, settings=settings, issuing_key=IssuingKey(issuing.key_pem, issuing.chain_pem, root.chain_pem)
    )
    return state.position, list(state.records())


_RING = new_ring()
_RECIPIENT = recipient_text(new_recovery_key(Random(4).randbytes).recipient)
_STATES = (_prepared(None), _prepared(settings_with(oath_pin=1)))


def fuzz_one(data: bytes) -> None:
    pins = data[:1] == bytes([_PIN_REQUIRED])
    _LOOP.run_until_complete(_session(_STATES[pins], data[pins:]))


async def _session(prepared: tuple[Any, list[Any]], data: bytes) -> None:
    position, records = prepared
    node = DirectNode(State.load(position, records))
    node.hashes = _Pool()  # type: ignore[assignment]
    failed: list[dict[str, Any]] = []
    backups = _backups(node)
    gate, handlers = _opened(node, backups, failed)
    for _ in range(CALLS_MAX):
        if len(data) < _HEAD_BYTES:
            break
        number, client, length = (
            int.from_bytes(data[:2], "big"),
            CLIENTS[data[2] % len(CLIENTS)],
            data[3] << 8 | data[4],
        )
        method = METHODS[_NUMBERS[bisect_left(_NUMBERS, number) % len(_NUMBERS)]]
        await _call(gate, handlers, method, client, data[_HEAD_BYTES : _HEAD_BYTES + length])
        assert not failed, f"{method} failed: {failed}"
        data = data[_HEAD_BYTES + length :]
    while backups.active:  # noqa: ASYNC110 - its thread ends
        await asyncio.sleep(0)


def _backups(node: DirectNode) -> OnDemandBackups:
    """Backups in threads, as in a node, but on a disk in memory."""
    files = MemoryFiles(Random(0))
    files.make_directory("/node")
    return OnDemandBackups(
        files=files,
        generations=Generations(files, "/node"),
        identity=identity_of(node.state),
        keys=lambda: _RING,
        random=Random(0).randbytes,
        wall_ms=lambda: CREATED_MS,
        log=structlog.wrap_logger(None, processors=[_drop]),
        free=lambda _directory: 2 * RESERVE_BYTES,
    )


def _drop(_logger: object, _name: str, _event: object) -> NoReturn:
    raise structlog.DropEvent


def _opened(node: DirectNode, backups: OnDemandBackups, failed: list[dict[str, Any]]) -> tuple[Gate, dict[str, Any]]:
    def keep(_logger: object, _name: str, event: Any) -> NoReturn:
        if event["event"] == "call_failed":
            failed.append(dict(event))
        raise structlog.DropEvent

    log = structlog.wrap_logger(None, processors=[keep])
    gate = Gate(cluster_id=CLUSTER_ID, roles_of=node.roles_of, is_revoked=node.is_revoked, log=log)
    services, handlers = node.services(gate, log), _Handlers()
    authentication_pb2_grpc.add_AuthenticationServicer_to_server(services.authentication, handlers)
    administration_pb2_grpc.add_AdministrationServicer_to_server(services.administration, handlers)
    backup_pb2_grpc.add_BackupServicer_to_server(BackupService(StateGateway(node), backups), handlers)
    cluster_pb2_grpc.add_ClusterServicer_to_server(services.cluster, handlers)
    events_pb2_grpc.add_EventsServicer_to_server(EventsService(NoEvents(), str), handlers)
    people_pb2_grpc.add_PeopleServicer_to_server(services.people, handlers)
    challenges_pb2_grpc.add_ChallengesServicer_to_server(services.phones.challenges, handlers)
    errands_pb2_grpc.add_ErrandsServicer_to_server(services.phones.errands, handlers)
    phones_pb2_grpc.add_PhonesServicer_to_server(services.phones.phones, handlers)
    self_service_pb2_grpc.add_SelfServiceServicer_to_server(services.self_service, handlers)
    app_pb2_grpc.add_AppServicer_to_server(services.phones.app, handlers)
    store_app_pb2_grpc.add_StoreAppServicer_to_server(services.phones.store_app, handlers)
    console_pb2_grpc.add_ConsoleServicer_to_server(services.console, handlers)
    api_keys_pb2_grpc.add_ApiKeysServicer_to_server(services.api_keys, handlers)
    rules_pb2_grpc.add_RulesServicer_to_server(services.rules, handlers)
    site_pb2_grpc.add_SiteServicer_to_server(services.site, handlers)
    calls_pb2_grpc.add_CallsServicer_to_server(CallsService(gate, handlers.by_method, Streams()), handlers)
    return gate, handlers.by_method


async def _call(gate: Gate, handlers: dict[str, Any], method: str, client: str, message: bytes) -> None:
    async def continuation(_details: object) -> Any:
        return handlers[method]

    details: Any = type("Details", (), {"method": method})
    guarded: Any = await gate.intercept_service(continuation, details)
    request = guarded.request_deserializer(message)
    context = _Context(client)
    try:
        # gRPC also runs each call in its own task, with its own context variables.
        await asyncio.get_running_loop().create_task(_behaved(guarded, request, context))
    except aio.AbortError:
        pass
    for done in context.done:
        done(context)
    assert context.code not in (grpc.StatusCode.INTERNAL, grpc.StatusCode.UNKNOWN), f"{method}: {context.code}"
    assert gate.count_in_flight(method[1:].partition("/")[0]) == 0, "a finished call still counts as in flight"


async def _behaved(guarded: Any, request: Any, context: Any) -> None:
    if guarded.request_streaming:
        await guarded.stream_stream(_only(request), context)
    elif guarded.response_streaming:
        await guarded.unary_stream(request, context)
    else:
        guarded.response_serializer(await guarded.unary_unary(request, context))


async def _only(request: Any) -> AsyncIterator[Any]:
    yield request


def spoken(method: str, client: str, message: Any) -> bytes:
    (number,) = (number for number, name in METHODS.items() if name.endswith(f"/{method}"))
    packed: bytes = message.SerializeToString()
    head = number.to_bytes(2, "big") + bytes([CLIENTS.index(client_uri(client))])
    return head + len(packed).to_bytes(2, "big") + packed


def _message_of(method: str) -> Any:
    """The message class of the method's request."""
    service, name = method[1:].split("/")
    for module in _MODULES:
        for descriptor in module.DESCRIPTOR.services_by_name.values():
            if descriptor.full_name == service:
                return descriptor.methods_by_name[name].input_type._concrete_class
    raise AssertionError(method)


_SAID = {
    "request_id": "request-1", "user_id": "alice", "passcode": "755224", "pin": "4711", "name": "mail", "token_id": "t",
    "reason": "lost phone", "page_token": "YWxpY2U=", "code": "755224", "first_code": "755224", "second_code": "287082",
    "kek_id": "0" * 16, "old_pin": "4711", "new_pin": "8642", "address": "127.0.0.1:7001",
}  # fmt: skip


def _filled(message: Any) -> Any:
    for field in message.DESCRIPTOR.fields:
        if field.is_repeated or field.message_type is not None:
            continue
        if field.name in _SAID and field.type == field.TYPE_STRING:
            setattr(message, field.name, _SAID[field.name])
        elif field.cpp_type in (field.CPPTYPE_INT64, field.CPPTYPE_INT32, field.CPPTYPE_UINT32, field.CPPTYPE_UINT64):
            setattr(message, field.name, 60)
    return message


def seeds() -> dict[str, bytes]:
    user = spoken("AddUser", "everything", administration_pb2.AddUserRequest(request_id="r-1", user_id="alice"))
    token = spoken(
        "AddToken",
        "everything",
        administration_pb2.AddTokenRequest(
            request_id="r-2", user_id="alice", type=administration_pb2.TOKEN_TYPE_HOTP, secret=b"12345678901234567890"
        ),
    )
    verify = authentication_pb2.VerifyRequest(request_id="r-3", user_id="alice", passcode="755224")
    found = {
        name.rpartition("/")[2]: spoken(name.rpartition("/")[2], "everything", _filled(_message_of(name)()))
        for name in METHODS.values()
    }
    signed_in = user + token + spoken("Verify", "frontend", verify)
    stream = spoken("VerifyStream", "frontend", authentication_pb2.VerifyBatch(requests=[verify]))
    carried = calls_pb2.StreamedCall(method="/watchword.v1.Authentication/Verify", request=verify.SerializeToString())
    pin = codes_pb2.SetPinRequest(request_id="r-4", user_id="alice", pin="4711")
    with_pin = authentication_pb2.VerifyRequest(request_id="r-5", user_id="alice", passcode="4711755224")
    pins = user + token + spoken("SetPin", "operator", pin) + spoken("Verify", "frontend", with_pin)
    recipients = [_RECIPIENT]
    backup = spoken("Create", "operator", backup_pb2.CreateBackupRequest(request_id="r-6", recipients=recipients))
    exported = spoken(
        "ExportTokens", "operator", backup_pb2.ExportTokensRequest(request_id="r-7", recipients=recipients)
    )
    return {
        **found,
        "signed in": signed_in,
        "stream": user + token + stream,
        "carried": user + token + spoken("Stream", "frontend", calls_pb2.CallBatch(calls=[carried])),
        "pins": bytes([_PIN_REQUIRED]) + pins,
        "sealed for somebody": user + token + backup + exported,
        "sealed for nobody": spoken(
            "ExportTokens", "operator", backup_pb2.ExportTokensRequest(request_id="r-8", recipients=["recipient:1:0:0"])
        ),
    }
