"""The transport of users' programs: gRPC calls on h2, in the caller's event loop.

gRPC's C core has threads and fork handlers that can abort a program's child processes. Importing `grpc` starts none of
them, so the stubs, the status codes and the errors remain those of grpcio.
"""

import re
from collections.abc import Callable, Iterable
from typing import Any, Final

from grpc.aio import UsageError

from watchword.credentials import Credentials
from watchword.shared_name import split_endpoint
from watchword.transport import tracing, wire
from watchword.transport.background import BackgroundCall, BackgroundDialer
from watchword.transport.call import Call, Invocation
from watchword.transport.dialer import Dialer

# A program that sets the endpoints itself may write gRPC's scheme before HOST:PORT. In "dns:7400", it is the host.
_GRPC_SCHEME: Final = re.compile(r"^(dns:///|dns:|ipv4:|ipv6:)(?=.+:)")


class H2Channel:
    """A `Channel` on h2."""

    def __init__(self, endpoint: str, credentials: Credentials) -> None:
        endpoint = _GRPC_SCHEME.sub("", endpoint)
        self._endpoint = endpoint
        self._authority, _ = split_endpoint(endpoint)
        self._credentials = credentials
        self._dialer = Dialer(endpoint, credentials)
        self._background: BackgroundDialer | None = None
        self._is_closed = False
        self._begin_span = tracing.begin_span if tracing.is_instrumented() else tracing.begin_no_span

    def unary_unary(self, path: str, **options: Any) -> Any:
        return self._make_method(path, options, self._dialer.begin)

    def unary_stream(self, path: str, **options: Any) -> Any:
        return self._make_method(path, options, self._begin_in_background)

    def stream_stream(self, path: str, **options: Any) -> Any:
        return self._make_method(path, options, self._dialer.begin)

    def needs_replacement(self) -> bool:
        return False  # each attempt to connect asks `lookups`, which remembers the last good addresses

    async def close(self) -> None:
        self._is_closed = True
        await self._dialer.close()
        if self._background is not None:
            await self._background.close()

    def _make_method(self, path: str, options: dict[str, Any], begin: Callable[[Invocation], object]) -> object:
        """Return the function with which a stub begins a call."""
        encode = options["request_serializer"]
        decode = options["response_deserializer"]

        def method(
            request: Any = None, *, timeout: float | None = None, metadata: Iterable[tuple[str, str | bytes]] = ()
        ) -> object:
            if self._is_closed:
                raise UsageError("the channel is closed")
            headers = wire.request_headers(self._authority, path) + wire.encode_metadata(metadata)
            encoded = None if request is None else encode(request)
            return begin(Invocation(headers, encoded, timeout, encode, decode, self._begin_span(path)))

        return method

    def _begin_in_background(self, invocation: Invocation) -> BackgroundCall | Call:
        try:
            self._background = self._background or BackgroundDialer(self._endpoint, self._credentials)
        except RuntimeError, OSError:  # the main thread has ended, or the process can open no more files
            return self._dialer.begin(invocation)
        return self._background.begin(invocation)
