"""Limits each certificate to its share of all calls of a node, from a call's headers until its status is sent.

gRPC counts a call from its headers on, but runs the handler of a single request only when that has arrived. So a client
could take every place with calls that the gate never sees. To gRPC, each method here reads a stream of requests.
"""

from __future__ import annotations  # gRPC's types are generic in their stubs only

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import grpc
from grpc import aio

from cluster.services import limits
from cluster.services.core.admission import CallShares
from cluster.services.core.gate import MALFORMED, Context, Handler, without_cycle
from cluster.services.errors import CallError, abort


class OpenCalls(aio.ServerInterceptor):
    """The interceptor in front of the gate."""

    def __init__(self) -> None:
        self._shares = CallShares("calls")
        self._counted: dict[str, Handler] = {}

    async def intercept_service(
        self,
        continuation: Callable[[grpc.HandlerCallDetails], Awaitable[Handler | None]],
        handler_call_details: grpc.HandlerCallDetails,
    ) -> Handler | None:
        method = handler_call_details.method
        if method not in self._counted:
            if (handler := await continuation(handler_call_details)) is None:
                return None
            self._counted[method] = self._wrap_with_count(handler)
        return self._counted[method]

    def _wrap_with_count(self, handler: Handler) -> Handler:
        behaviour: Any = handler.unary_unary or handler.unary_stream or handler.stream_stream

        async def handle(request: Any, context: Context) -> object:
            if (refusal := self._take_place(context)) is not None:
                await abort(context, refusal)
            if not handler.request_streaming:
                request = await context.read()
            return await behaviour(MALFORMED if request is aio.EOF else request, context)

        make_handler: Any = grpc.stream_unary_rpc_method_handler
        if handler.response_streaming:
            make_handler = grpc.stream_stream_rpc_method_handler
        counted: Handler = make_handler(
            without_cycle(handle), handler.request_deserializer, handler.response_serializer
        )
        return counted

    def _take_place(self, context: Context) -> CallError | None:
        """Take a place for the current call until its task ends. Returns the error if the certificate has its share."""
        certificate = b" ".join(context.auth_context().get("peer_uri", ())).decode(errors="replace")
        try:
            self._shares.take(certificate, limits.CALLS_MAX)
        except CallError as error:
            return error.with_traceback(None)
        # The task also sends the response. A callback of the context would make a cycle: see `without_cycle`.
        task = asyncio.current_task()
        assert task is not None, "each call runs in its own task"
        task.add_done_callback(lambda _task: self._shares.release(certificate))
        return None
