"""Implements grpc.health.v1.Health, which tells load balancers and clients whether this node is serving.

gRPC's own servicer is not used, because it holds a lock while it writes to a watcher. A watcher that does not read its
responses would block every status change, and the node could not stop.
"""

from __future__ import annotations  # gRPC's types are generic in their stubs only

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Final

import grpc
from grpc import aio
from grpc_health.v1 import health_pb2, health_pb2_grpc

from cluster.services import limits
from cluster.services.core.gate import current_caller
from cluster.services.errors import CallError, ErrorKind

type Context = aio.ServicerContext[Any, Any]
Response = health_pb2.HealthCheckResponse

AUTHORIZED_AGAIN_S: Final = 10.0  # the interval between checks of a watcher's certificate and roles


class Health(health_pb2_grpc.HealthServicer):
    """One status for all services in `names`. It is NOT_SERVING until `set_serving` changes it."""

    def __init__(self, names: Iterable[str], *, write_s: float = limits.STREAM_WRITE_S_MAX) -> None:
        self._names = frozenset(names)
        self._write_s = write_s
        self._is_serving = False
        self._is_closed = False
        self._changed = asyncio.Event()

    def set_serving(self, *, serving: bool) -> None:
        self._is_serving = serving
        self._changed.set()
        self._changed = asyncio.Event()

    def close(self) -> None:
        """Tell all watchers NOT_SERVING, and end their streams, for which a stopping node would otherwise wait."""
        self._is_closed = True
        self.set_serving(serving=False)

    def _status_of(self, service: str) -> Any:
        if service not in self._names:
            return Response.SERVICE_UNKNOWN
        return Response.SERVING if self._is_serving else Response.NOT_SERVING

    async def Check(  # noqa: N802 - named as in the contract
        self, request: health_pb2.HealthCheckRequest, context: Context
    ) -> Response:
        if request.service not in self._names:
            await context.abort(grpc.StatusCode.NOT_FOUND, "this node has no such service")
        return Response(status=self._status_of(request.service))

    async def Watch(  # noqa: N802 - as above
        self, request: health_pb2.HealthCheckRequest, context: Context
    ) -> None:
        """Stream the status and its changes. An unknown service stays SERVICE_UNKNOWN, as the protocol requires."""
        caller = current_caller()
        sent = None
        while True:
            changed = self._changed
            status = self._status_of(request.service)
            if status != sent:
                try:
                    async with asyncio.timeout(self._write_s):
                        await context.write(Response(status=status))
                except TimeoutError:
                    raise CallError(ErrorKind.ANSWERS_NOT_READ) from None
                sent = status
            if self._is_closed and not changed.is_set():
                raise CallError(ErrorKind.STOPPING)
            with suppress(TimeoutError):
                async with asyncio.timeout(AUTHORIZED_AGAIN_S):
                    await changed.wait()
            caller.authorize()
