"""Takes many single calls from gRPC's core at once, so that they can share a log entry.

grpc.aio takes one call of a method in about four iterations of the event loop. Further tasks wait for calls beside
its own, and pass them through the same interceptors. Each stays with its call, which limits what a burst adds to one
iteration, and so to the delay of other calls.

Only this module uses private names of grpcio, and any release may change them. So a node first calls `find_failure`.

The takers decode nothing that a client sends: their methods are fixed, and gRPC's core matches them. They also own no
memory that the core writes to: grpcio keeps that alive until the core has finished, even if a taker is canceled.
"""

# ruff: noqa: SLF001

from __future__ import annotations  # gRPC's types are generic in their stubs only

import asyncio
import importlib
import secrets
from collections.abc import Mapping
from typing import Any, Final

import grpc
from grpc import aio

from cluster.services import limits
from cluster.services.core.admission import SIGN_IN

TAKERS: Final = {
    SIGN_IN: limits.SIGN_INS_ANSWERED_MAX,
    "/watchword.v1.Challenges/Assess": 32,
    "/watchword.v1.Challenges/Begin": 32,
}
PROBE_S: Final = 5.0
_PROBE: Final = "/watchword.Probe/Call"
_PROBES: Final = 4


class Takers:
    """The tasks of one server, which has registered the methods of `counts`. They start and end with it."""

    def __init__(
        self,
        server: Any,
        handlers: Mapping[str, object],
        interceptors: tuple[aio.ServerInterceptor, ...],
        counts: Mapping[str, int] = TAKERS,
    ) -> None:
        self.tasks: list[asyncio.Task[None]] = []
        self.taken = 0
        self._server = server
        self._handlers = handlers
        self._interceptors = interceptors
        self._counts = counts
        self._start_server = server.start
        server.start = self._start

    async def _start(self) -> None:
        await self._start_server()
        methods = (method for method, count in self._counts.items() for _ in range(count))
        self.tasks = [asyncio.create_task(self._take_calls(method)) for method in methods]

    async def _take_calls(self, method: str) -> None:
        """Take one call of this method after the other, as grpc.aio's own task does, until the server stops."""
        private = _import_grpc_internals()
        core = self._server._server
        loop = asyncio.get_running_loop()
        resolver = private._MethodResolver([], {method: self._handlers[method]})
        handle = private._handle_rpc
        schedule = private._schedule_rpc_coro
        stopped = private._RequestCallError
        while core.is_running():
            try:
                call = await core._request_registered_call(method.encode())
            except stopped:
                return
            self.taken += 1
            await schedule(handle(method, resolver, self._interceptors, call, loop, False), call, loop, method)
            del call


def _import_grpc_internals() -> Any:
    return importlib.import_module("grpc._cython.cygrpc")


async def find_failure() -> str | None:
    """Try the takers on a server of their own, which has no data. Returns why they can't be used, or None."""
    try:
        await _probe()
    except Exception as error:  # noqa: BLE001 - a changed grpcio may raise anything
        return f"grpcio {grpc.__version__}: {error!r:.300}"
    return None


class _Guard(aio.ServerInterceptor):
    """Stands for the gate: only a call that has passed it gets its request back, or a refusal if that is empty."""

    async def intercept_service(self, continuation: Any, handler_call_details: grpc.HandlerCallDetails) -> Any:
        async def answer(_requests: object, context: Any) -> Any:
            return await context.read() or await context.abort(grpc.StatusCode.PERMISSION_DENIED)

        is_known = handler_call_details.method == _PROBE and await continuation(handler_call_details) is not None
        return grpc.stream_unary_rpc_method_handler(answer) if is_known else None


async def _answer_unguarded(_request: object, _context: object) -> bytes:
    return b"unguarded"


async def _probe() -> None:
    handler: Any = grpc.unary_unary_rpc_method_handler(_answer_unguarded)
    guards = (_Guard(),)
    address = f"unix-abstract:watchword-probe-{secrets.token_hex(8)}"
    server: Any = aio.server(interceptors=guards)
    server.add_registered_method_handlers("watchword.Probe", {"Call": handler})
    takers = Takers(server, {_PROBE: handler}, guards, {_PROBE: _PROBES})
    server.add_insecure_port(address)
    await server.start()
    try:
        async with aio.insecure_channel(address, options=[("grpc.enable_http_proxy", 0)]) as channel:
            method: Any = channel.unary_unary(_PROBE)
            for request, code in ((b"request", grpc.StatusCode.OK), (b"", grpc.StatusCode.PERMISSION_DENIED)):
                before = takers.taken
                for call in [method(request, timeout=PROBE_S) for _ in range(_PROBES)]:
                    if await call.code() is not code or (request and await call != request):
                        raise RuntimeError("a call got a wrong answer")
                if takers.taken == before or any(each.done() for each in takers.tasks):
                    raise RuntimeError("the takers don't take calls")
    finally:
        await _stop_probe(server, takers)


async def _stop_probe(server: aio.Server, takers: Takers) -> None:
    """Stop the probe's server, and raise the error of a taker, if one has failed."""
    stopping = asyncio.ensure_future(server.stop(grace=PROBE_S / 5))
    await asyncio.wait(takers.tasks, timeout=PROBE_S)
    # A traceback holds the call that its taker has dropped, and the server waits for that call.
    ended = [task for task in takers.tasks if task.done()]
    failures = [error.with_traceback(None) for task in ended if (error := task.exception())]
    takers.tasks = [task for task in takers.tasks if task.cancel()]  # only those that were still running
    await asyncio.wait({stopping}, timeout=PROBE_S)
    if failures:
        raise failures[0]
    if takers.tasks or not stopping.done():
        raise RuntimeError("the server doesn't stop")
