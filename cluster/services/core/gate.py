"""The interceptor of all calls. It authenticates and authorizes the client, limits load, and maps errors to statuses.

A servicer can't bypass it. A method that is missing in the table of roles is refused.
"""

from __future__ import annotations  # gRPC's types are generic in their stubs only

import time
import traceback
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, NoReturn

import grpc
from google.protobuf.message import DecodeError
from grpc import aio
from structlog.typing import FilteringBoundLogger

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.admission import SIGN_IN, Admission, CallShares
from cluster.services.core.identity import certificate_identity
from cluster.services.core.node_interfaces import SESSION_KEY, UNATTENDED_KEY, ApiKeys, Sessions
from cluster.services.core.sign_in_hold import Hold, no_hold, refuse_held_call
from cluster.services.errors import CallError, ErrorKind, abort
from cluster.services.owned.staff_names import current_method
from cluster.services.roles import (
    ALLOWED,
    FOR_INVITED,
    FOR_KEYS,
    FOR_NODES,
    FOR_STAFF,
    WITH_PASSKEY,
    is_allowed,
    not_allowed,
)
from cluster.state.core.names import KEY, CertificateIdentity
from cluster.state.core.records import Role
from watchword.api_keys import ADDRESS_METADATA, KEY_METADATA

# gRPC's handlers are of any request and response; their types are checked where they are made.
type Handler = grpc.RpcMethodHandler[Any, Any]
type Context = aio.ServicerContext[Any, Any]

INCARNATION_KEY: Final = "watchword-incarnation"
FRAMES_LOGGED_MAX: Final = 12
_RENEWAL: Final = "/watchword.v1.Administration/RenewClient"  # it presents the old certificate one last time
# Refusals that an operator should see in the log. Other client errors are only returned to the caller.
_LOGGED: Final = frozenset({grpc.StatusCode.UNAUTHENTICATED, grpc.StatusCode.PERMISSION_DENIED})


@dataclass(frozen=True, slots=True)
class Caller:
    """The client and the method of the current call.

    `identity` is the URI in the client's certificate, or that of the console user or the API key.

    A long call repeats `authorize`, which raises CallError if the client has lost its role meanwhile.
    """

    identity: str
    method: str
    authorize: Callable[[], object]
    certificate: str = ""  # its URI, which differs between the servers of one service
    session: bytes = b""  # the key of the console session

    @property
    def is_api_key(self) -> bool:
        return self.identity.split("/", 3)[-1].startswith(KEY)


_caller: ContextVar[Caller] = ContextVar("caller")


def current_caller() -> Caller:
    """Return the caller of the call that this task handles."""
    return _caller.get()


class _Malformed:
    """Takes the place of a request that could not be decoded. The handler refuses it."""


MALFORMED: Final = _Malformed()


class Gate(aio.ServerInterceptor):
    """The interceptor that every call passes.

    - `roles_of` and `is_revoked` read the local state. A revoked client has no role.
    - `is_current` returns False while the local state may lack clients, because the node is joining or partitioned. An
      unknown client is then told to try another node.
    - `hold` returns the error that sign-ins and programs get while the node holds them.
    - `check_version(method, metadata)` raises CallError if the cluster's version is too old for this program to answer.
    - `sessions` holds the console sessions of staff. Without it, no call is made on behalf of a user.
    - `api_keys` checks the keys of scripts. Without it, calls that carry a key are refused.
    - `incarnation` is sent with every response, so that clients recognize a response from before a restore.
    - `on_call(method, status, seconds)` is called when a call has ended. `seconds` is None for streams.
    - `on_certificate(identity, pem)` is called with the client's certificate of each authorized call.
    - `on_incarnation(identity, text)` is called if a call names an incarnation, unless its certificate is revoked.
    """

    def __init__(
        self,
        *,
        cluster_id: str,
        roles_of: Callable[[str], frozenset[Role]],
        is_revoked: Callable[[str], bool],
        log: FilteringBoundLogger,
        is_current: Callable[[], bool] = lambda: True,
        hold: Hold = no_hold,
        check_version: Callable[[str, Collection[str]], None] = lambda _method, _metadata: None,
        sessions: Sessions | None = None,
        api_keys: ApiKeys | None = None,
        incarnation: str = "",
        on_call: Callable[[str, str, float | None], None] = lambda _method, _status, _seconds: None,
        on_certificate: Callable[[str, bytes], None] = lambda _identity, _pem: None,
        on_incarnation: Callable[[CertificateIdentity, str], None] = lambda _identity, _text: None,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._cluster_id = cluster_id
        self._roles_of = roles_of
        self._is_revoked = is_revoked
        self._log = log
        self._is_current = is_current
        self._hold = hold
        self._check_version = check_version
        self._sessions = sessions
        self._api_keys = api_keys
        self._metadata = ((INCARNATION_KEY, incarnation),) if incarnation else ()
        self._on_call = on_call
        self._on_certificate = on_certificate
        self._on_incarnation = on_incarnation
        self._monotonic = monotonic
        self._in_flight = {service: CallShares(f"calls of {service}") for service in limits.CALLS_IN_FLIGHT_MAX}
        self._sign_ins = CallShares("sign-ins")
        self._guarded: dict[str, Handler] = {}
        self._admission = Admission()

    async def intercept_service(
        self,
        continuation: Callable[[grpc.HandlerCallDetails], Awaitable[Handler | None]],
        handler_call_details: grpc.HandlerCallDetails,
    ) -> Handler | None:
        method = handler_call_details.method
        guarded = self._guarded.get(method)
        if guarded is None:
            handler = await continuation(handler_call_details)
            if handler is None:
                return None  # gRPC answers UNIMPLEMENTED
            # Bounded, since only existing methods get here.
            guarded = self._guarded[method] = self.guard(method, handler)
        return guarded

    def count_in_flight(self, service: str) -> int:
        """Return the number of calls of a service ("package.Service") that are in progress."""
        return self._in_flight[service].used

    def guard(self, method: str, handler: Handler) -> Handler:
        """Return a handler that lets each call pass the gate before it reaches `handler`."""
        deserializer = _wrap_deserializer(handler.request_deserializer)
        if handler.response_streaming:
            stream = handler.stream_stream or handler.unary_stream
            assert stream is not None, "a streaming handler has a streaming behaviour"
            make_handler = (
                grpc.stream_stream_rpc_method_handler
                if handler.request_streaming
                else grpc.unary_stream_rpc_method_handler
            )
            guarded = self._guard_stream(method, stream, requests_stream=handler.request_streaming)
            return make_handler(guarded, deserializer, handler.response_serializer)
        assert handler.unary_unary is not None, "no method of the contract streams only requests"
        behaviour: Callable[..., Any] = handler.unary_unary
        if method == SIGN_IN:
            behaviour = self._wrap_with_queue(behaviour)
        elif method in FOR_KEYS:
            behaviour = self._wrap_with_catch_up(behaviour)
        if method in FOR_STAFF:
            behaviour = self._wrap_with_scope(behaviour)
        return grpc.unary_unary_rpc_method_handler(
            self._guard_unary(method, behaviour), deserializer, handler.response_serializer
        )

    def _wrap_with_queue(self, behaviour: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap `behaviour` so that it runs only after the sign-in queue has admitted the call."""

        async def handle(request: object, context: Context) -> object:
            with self._sign_ins.hold_place(current_caller().certificate, self._admission.places):
                if not await self._admission.enter():
                    raise CallError(ErrorKind.TOO_MANY_CALLS, "sign-ins")
                try:
                    return await behaviour(request, context)
                finally:
                    self._admission.leave()

        return handle

    def _wrap_with_catch_up(self, behaviour: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap `behaviour` so that a node that lags behind, or is cut off, does not answer a revoked API key."""

        async def handle(request: object, context: Context) -> object:
            caller = current_caller()
            if caller.is_api_key and self._api_keys is not None:
                await self._api_keys.catch_up(context)
                caller.authorize()
            return await behaviour(request, context)

        return handle

    def _wrap_with_scope(self, behaviour: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap `behaviour` so that its answer in a console session has only what that staff member may see."""

        async def handle(request: object, context: Context) -> object:
            response = await behaviour(request, context)
            caller = current_caller()
            if caller.session and self._sessions is not None:
                await self._sessions.limit(caller.identity, response)
            return response

        return handle

    def _guard_unary(self, method: str, behaviour: Callable[..., Any]) -> Callable[..., Any]:
        async def handle(request: object, context: Context) -> object:
            started = self._monotonic()
            status = grpc.StatusCode.CANCELLED
            context.set_trailing_metadata(self._metadata)
            try:
                with self._admit(method, request, context):
                    response = await behaviour(request, context)
                    status = grpc.StatusCode.OK
                    return response
            except aio.AbortError:
                raise
            except Exception as error:  # noqa: BLE001
                # gRPC would send the error's text to the client.
                status = _status_of(error)
                await self._end_with_error(method, request, context, error)
            finally:
                self._on_call(method, status.name, self._monotonic() - started)

        return without_cycle(handle)

    def _guard_stream(self, method: str, behaviour: Callable[..., Any], *, requests_stream: bool) -> Callable[..., Any]:
        async def handle(request: Any, context: Context) -> None:
            status = grpc.StatusCode.CANCELLED
            context.set_trailing_metadata(self._metadata)  # an error has no initial metadata
            try:
                with self._admit(method, request, context):
                    await context.send_initial_metadata(self._metadata)
                    responses = behaviour(_refuse_malformed(request) if requests_stream else request, context)
                    if isinstance(responses, AsyncIterator):
                        async for response in responses:
                            await context.write(response)
                    else:
                        await responses  # a behaviour that writes to the context
                status = grpc.StatusCode.OK
            except aio.AbortError:
                raise
            except Exception as error:  # noqa: BLE001 - as above
                status = _status_of(error)
                await self._end_with_error(method, request, context, error)
            finally:
                self._on_call(method, status.name, None)

        return without_cycle(handle)

    @contextmanager
    def _admit(self, method: str, request: object, context: Context) -> Iterator[None]:
        """Authenticate, authorize and count a call.

        Raises:
            CallError: UNAUTHENTICATED, PERMISSION_DENIED, INVALID_ARGUMENT, UNAVAILABLE or RESOURCE_EXHAUSTED.
        """
        peer = context.auth_context()
        identity = certificate_identity(peer, self._cluster_id)
        metadata = dict(context.invocation_metadata() or ())
        self._check_version(method, metadata)
        # This needs no role: the client may have been added after the time to which this node was restored.
        if INCARNATION_KEY in metadata and identity.kind != "join" and not self._is_revoked(identity.uri):
            self._on_incarnation(identity, str(metadata[INCARNATION_KEY]))
        acting_identity, authorize, session = self._identify_caller(method, identity, metadata)
        authorize()
        if identity.kind == "client" and method != _RENEWAL:
            for pem in peer.get("x509_pem_cert", ()):
                self._on_certificate(identity.uri, pem)
        if request is MALFORMED:
            raise CallError(ErrorKind.MALFORMED_MESSAGE)
        refuse_held_call(self._hold, method, acting_identity or identity.uri, self._roles_of)
        service = method[1:].partition("/")[0]
        certificate = identity.uri
        with self._in_flight[service].hold_place(certificate, limits.CALLS_IN_FLIGHT_MAX[service]):
            # Each call runs in its own task, so the value does not outlive the call.
            current_method.set(method)
            _caller.set(Caller(acting_identity or identity.client, method, authorize, certificate, session))
            yield

    def _identify_caller(
        self, method: str, identity: CertificateIdentity, metadata: Mapping[str, object]
    ) -> tuple[str, Callable[[], object], bytes]:
        """Return the console user or API key, if any, a function that authorizes the call, and the console session."""
        if KEY_METADATA in metadata:
            authorize_key = partial(self._authorize_key, method, identity, metadata)
            key_identity = authorize_key()
            return key_identity, authorize_key, b""
        as_client = "", partial(self._authorize, method, identity), b""
        if self._sessions is None or Role.CONSOLE not in self._roles_of(identity.uri):
            return as_client
        secret = metadata.get(SESSION_KEY)
        is_consoles_own_method = Role.CONSOLE in ALLOWED.get(method, ()) and method not in FOR_STAFF
        if not isinstance(secret, bytes) or is_consoles_own_method:
            return as_client
        staff_session = self._sessions.enter(secret)
        if UNATTENDED_KEY not in metadata:
            self._sessions.note_use(staff_session, identity.client)
        return staff_session.identity, partial(self._authorize_staff, method, identity, secret), staff_session.key

    def _authorize_key(self, method: str, identity: CertificateIdentity, metadata: Mapping[str, object]) -> str:
        """Authorize a call by its API key alone, and return the key's identity. The certificate's roles don't count."""
        if self._api_keys is None or Role.API not in self._roles_of(identity.uri):
            raise CallError(ErrorKind.API_ROLE_NEEDED) if self._is_current() else CallError(ErrorKind.NOT_FILLED)
        try:
            key_identity = self._api_keys.identity_of(
                str(metadata[KEY_METADATA]), str(metadata.get(ADDRESS_METADATA, ""))
            )
        except CallError:
            if self._is_current():
                raise
            raise CallError(ErrorKind.NOT_FILLED) from None
        if method not in FOR_KEYS:
            raise CallError(ErrorKind.NOT_WITH_KEY)
        roles = self._roles_of(key_identity)
        if not is_allowed(method, roles):
            raise not_allowed(key_identity, roles, method)
        return key_identity

    def _authorize_staff(self, method: str, identity: CertificateIdentity, secret: bytes) -> None:
        assert self._sessions is not None, "it let the person in"
        if Role.CONSOLE not in self._roles_of(identity.uri):
            raise CallError(ErrorKind.CERTIFICATE_REVOKED, f"{identity.kind}/{identity.name}")
        staff_session = self._sessions.enter(secret)
        roles = self._roles_of(staff_session.identity)
        if method not in FOR_STAFF:
            raise CallError(ErrorKind.CERTIFICATE_NEEDED)
        if not is_allowed(method, roles):
            raise not_allowed(staff_session.identity, roles, method)
        if method in WITH_PASSKEY and not staff_session.has_recent_passkey:
            raise CallError(ErrorKind.PASSKEY_NEEDED)

    def _authorize(self, method: str, identity: CertificateIdentity) -> None:
        if identity.kind == "join":
            if method not in FOR_INVITED:
                raise not_allowed(identity.uri, frozenset(), method)
            return
        if identity.kind == "node" and method in FOR_NODES:
            return
        roles = self._roles_of(identity.uri)
        if not roles and self._is_revoked(identity.uri):
            raise CallError(ErrorKind.CERTIFICATE_REVOKED, f"{identity.kind}/{identity.name}")
        if not is_allowed(method, roles):
            raise not_allowed(identity.uri, roles, method) if self._is_current() else CallError(ErrorKind.NOT_FILLED)

    async def _end_with_error(self, method: str, request: object, context: Context, error: Exception) -> NoReturn:
        """End a call with the status of an error. Defects, and refusals that an operator should see, are logged."""
        request_id = _request_id(request)
        error_traceback = error.__traceback__
        error.__traceback__ = None  # see without_cycle
        if isinstance(error, CallError):
            if error.code in _LOGGED:
                self._log.info("call_refused", method=method, reason=error.reason, request_id=request_id)
            del error_traceback
            await abort(context, error)
        # Only the error's type and place are logged. Its text may hold a passcode.
        frames = traceback.extract_tb(error_traceback)[-FRAMES_LOGGED_MAX:]
        where = [f"{frame.filename.rsplit('/', 1)[-1]}:{frame.lineno} {frame.name}" for frame in frames]
        error_type = type(error).__qualname__
        self._log.error("call_failed", method=method, error=error_type, where=where, request_id=request_id)
        await abort(context, CallError(ErrorKind.INTERNAL))


def without_cycle(answer: Callable[[Any, Context], Awaitable[Any]]) -> Callable[[Any, Context], Awaitable[Any]]:
    """Wrap `answer` so that an aborted call is freed as soon as it has ended.

    gRPC stores the error of an abort in the call. The error's traceback refers to frames, and these refer to the call.
    Such a cycle stays in memory until the garbage collector runs, and gRPC refuses new calls on a connection with too
    many calls in memory.
    """

    async def call(request: Any, context: Context) -> Any:
        try:
            return await answer(request, context)
        except aio.AbortError as aborted:
            del request, context
            aborted.__context__ = None
            raise aborted.with_traceback(None)  # noqa: B904 - the same error

    return call


def _status_of(error: Exception) -> grpc.StatusCode:
    return error.code if isinstance(error, CallError) else grpc.StatusCode.INTERNAL


def _request_id(request: object) -> str:
    """The request's id for the log, or "" if the id is missing or invalid."""
    try:
        return fields.request_id(getattr(request, "request_id", ""))
    except CallError:
        return ""


def _wrap_deserializer(deserializer: Callable[[bytes], Any] | None) -> Callable[[bytes], Any]:
    """A deserializer that returns MALFORMED instead of raising: gRPC would answer UNKNOWN with the error's text."""
    assert deserializer is not None, "every method of the contract takes a message"

    def deserialize(data: bytes) -> Any:
        try:
            return deserializer(data)
        except DecodeError, ValueError:
            return MALFORMED

    return deserialize


async def _refuse_malformed(requests: AsyncIterator[Any]) -> AsyncIterator[Any]:
    """Yield the requests of a stream. Raises CallError at the first one that could not be decoded."""
    async for request in requests:
        if request is MALFORMED:
            raise CallError(ErrorKind.MALFORMED_MESSAGE)
        yield request
