"""Makes the spans that OpenTelemetry's instrumentation of `grpc.aio` makes for calls on the C core.

That instrumentation keeps its filters, hooks and provider to itself, so these spans go to the global provider.
"""

from collections.abc import Callable
from importlib import import_module

import grpc.aio
from grpc import StatusCode

from watchword.transport.wire import CANCELED, Status

type EndSpan = Callable[[Status], None]


def is_instrumented() -> bool:
    """Whether the program traces its channels. OpenTelemetry then replaces the function that opens them."""
    return getattr(grpc.aio.secure_channel, "__module__", "").startswith("opentelemetry.")


def begin_no_span(_path: str) -> EndSpan:
    return lambda _status: None


def begin_span(path: str) -> EndSpan:
    """Begin the span of a call below the current one, and return the function that ends it."""
    # The client doesn't depend on these modules, but an instrumented program has imported them.
    if not import_module("opentelemetry.instrumentation.utils").is_instrumentation_enabled():
        return begin_no_span(path)
    trace = import_module("opentelemetry.trace")
    _, service, method = path.split("/")
    attributes = {"rpc.system": "grpc", "rpc.service": service, "rpc.method": method}
    span = trace.get_tracer("watchword").start_span(path, kind=trace.SpanKind.CLIENT, attributes=attributes)

    def end_span(status: Status) -> None:
        span.set_attribute("rpc.grpc.status_code", status.code.value[0])
        if status.code is not StatusCode.OK and status is not CANCELED:
            span.set_status(trace.StatusCode.ERROR, status.message)
        span.end()

    return end_span
