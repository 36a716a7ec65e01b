"""Translates gRPC's status codes and google.rpc details into the errors of this library."""

from dataclasses import dataclass, field

import grpc
import grpc.aio
from google.protobuf.any_pb2 import Any
from google.protobuf.message import DecodeError
from google.rpc import error_details_pb2, status_pb2

from watchword import errors
from watchword.lookups import DNS_ADVICE, lookups
from watchword.shared_name import name_in
from watchword.transport.grpc_core import read_failure
from watchword.transport.interface import CallFailed, Cause, Failure

_DETAILS_KEY = "grpc-status-details-bin"
_RENEW = "if the clock is right, stop that node and run `watchword node renew --dir NODE_DIR` there"
_USE_OTHER_PROFILE = (
    "use the profile of that cluster, and an address that is in the node's certificate; list a load balancer's in"
    " nodes.certificate_names of the site file; if the node's IP address has changed, run `watchword diagnose` on its"
    " machine"
)
_NO_QUORUM = "NO_QUORUM"
_NEXT = "next"  # the key of ErrorInfo's metadata with the advice

# The node reached no decision, so the request may go to another node. A node that is stopping sends CANCELLED.
RETRIED = frozenset(
    {
        grpc.StatusCode.UNAVAILABLE,
        grpc.StatusCode.DEADLINE_EXCEEDED,
        grpc.StatusCode.RESOURCE_EXHAUSTED,
        grpc.StatusCode.ABORTED,
        grpc.StatusCode.CANCELLED,
    }
)


_PLAIN: dict[grpc.StatusCode, tuple[type[errors.WatchwordError], str]] = {
    grpc.StatusCode.UNAUTHENTICATED: (
        errors.NotAllowed,
        "use a profile whose certificate this cluster issued and has not revoked",
    ),
    grpc.StatusCode.PERMISSION_DENIED: (
        errors.NotAllowed,
        "use a profile whose certificate has a role that allows this",
    ),
    grpc.StatusCode.NOT_FOUND: (errors.NotFound, ""),
    grpc.StatusCode.ALREADY_EXISTS: (errors.AlreadyExists, ""),
    grpc.StatusCode.FAILED_PRECONDITION: (errors.FailedPrecondition, ""),
}


@dataclass(slots=True)
class Details:
    """The details that a node sent with a status code. Fields that it did not send are empty."""

    message: str = ""
    next: str = ""
    reason: str = ""
    fields: list[tuple[str, str]] = field(default_factory=list)
    preconditions: list[str] = field(default_factory=list)
    retry_after_s: float = 0.0
    failure: Failure = field(default_factory=Failure)  # what the transport knows


def details_of(error: grpc.aio.AioRpcError) -> Details:
    """The google.rpc details of an error. Details that can't be decoded are ignored, since the status code suffices."""
    details = Details(message=error.details() or "")
    details.failure = error.failure if isinstance(error, CallFailed) else read_failure(details.message)
    for key, value in error.trailing_metadata() or ():
        if key != _DETAILS_KEY or not isinstance(value, bytes):
            continue
        try:
            status = status_pb2.Status.FromString(value)
        except DecodeError:
            continue
        _add_all_details(details, status)
    return details


def _add_all_details(details: Details, status: status_pb2.Status) -> None:
    for detail in status.details:
        _add_detail(details, detail)
    # A node's message ends with the advice, for clients that show only the message.
    details.message = details.message.removesuffix(f"; {details.next}")


def _add_detail(details: Details, detail: Any) -> None:
    info = error_details_pb2.ErrorInfo()
    request = error_details_pb2.BadRequest()
    retry = error_details_pb2.RetryInfo()
    precondition = error_details_pb2.PreconditionFailure()
    if detail.Unpack(info):
        details.reason = info.reason
        details.next = info.metadata.get(_NEXT, "")
    elif detail.Unpack(request):
        details.fields += [(violation.field, violation.description) for violation in request.field_violations]
    elif detail.Unpack(retry):
        details.retry_after_s = retry.retry_delay.seconds + retry.retry_delay.nanos / 1e9
    elif detail.Unpack(precondition):
        details.preconditions += [violation.description for violation in precondition.violations]


def is_nodes_own(error: grpc.aio.AioRpcError) -> bool:
    """Whether the error comes from a node, and not from gRPC on this machine."""
    return any(key == _DETAILS_KEY for key, _ in error.trailing_metadata() or ())


def error_of(error: grpc.aio.AioRpcError, endpoint: str) -> errors.WatchwordError:
    """The exception for an error that a call to `endpoint` ended with."""
    return _build_error(error.code(), details_of(error), endpoint)


@dataclass(frozen=True, slots=True)
class Failed:
    """The error of one request in a stream."""

    code: grpc.StatusCode
    error: errors.WatchwordError
    retry_after_s: float


def failed_of(status: status_pb2.Status, endpoint: str) -> Failed:
    """The error in a result of a stream."""
    details = Details(message=status.message)
    _add_all_details(details, status)
    code = _CODES.get(status.code, grpc.StatusCode.UNKNOWN)
    return Failed(code, _build_error(code, details, endpoint), details.retry_after_s)


def rpc_error_of(status: status_pb2.Status, metadata: tuple[tuple[str, str | bytes], ...]) -> grpc.aio.AioRpcError:
    """The error in a result of a stream, as a single call would have raised it."""
    trailing = grpc.aio.Metadata(*metadata, (_DETAILS_KEY, status.SerializeToString()))
    code = _CODES.get(status.code, grpc.StatusCode.UNKNOWN)
    return CallFailed(code, grpc.aio.Metadata(), trailing, status.message)


def local_error(code: grpc.StatusCode, message: str) -> grpc.aio.AioRpcError:
    """An error as gRPC on this machine would raise it."""
    return CallFailed(code, grpc.aio.Metadata(), grpc.aio.Metadata(), message)


_CODES = {code.value[0]: code for code in grpc.StatusCode}


def _build_error(code: grpc.StatusCode, details: Details, endpoint: str) -> errors.WatchwordError:
    message = details.message or f"{endpoint} answered {code.name}"
    if code in RETRIED:
        return _build_unavailable_error(code, details, endpoint)
    if code is grpc.StatusCode.INVALID_ARGUMENT:
        return _invalid_argument(details, message)
    if code in _PLAIN:
        kind, advice = _PLAIN[code]
        return kind(message, reason=details.reason, advice=details.next or "; ".join(details.preconditions) or advice)
    return errors.Unexpected(
        f"{endpoint} answered {code.name} ({message})",
        reason=details.reason,
        advice=details.next or "see the log of that node; its version may differ from this client's",
    )


def _invalid_argument(details: Details, message: str) -> errors.InvalidArgument:
    name, description = details.fields[0] if details.fields else ("", "")
    if name and name not in message:
        message = f"{name}: {message}"
    advice = details.next or (description if description not in message else "")
    return errors.InvalidArgument(message, field=name, reason=details.reason, advice=advice)


def _build_unavailable_error(code: grpc.StatusCode, details: Details, endpoint: str) -> errors.Unavailable:
    """The error for a request without a decision. A node's own errors have a reason, and those of gRPC have none."""
    if code is grpc.StatusCode.RESOURCE_EXHAUSTED:
        return errors.Overloaded(
            f"the cluster is overloaded ({endpoint}: {details.message})",
            reason=details.reason,
            advice=details.next or "repeat the call later, with the same request id",
        )
    if details.reason == _NO_QUORUM:
        return errors.NoQuorum(
            f"the cluster has no quorum ({endpoint}: {details.message})",
            reason=details.reason,
            advice="start nodes until a majority is running; `watchword status` shows which are missing",
        )
    no_address = "" if lookups.recall(name_in(endpoint)) else lookups.failure(name_in(endpoint))
    if code is grpc.StatusCode.DEADLINE_EXCEEDED and no_address:
        return errors.NoAnswerInTime(f"no answer in time from {endpoint} ({no_address})", advice=DNS_ADVICE)
    if code is grpc.StatusCode.DEADLINE_EXCEEDED:
        return errors.NoAnswerInTime(
            f"no answer in time from {endpoint}",
            advice="check `watchword status` and the log of that node, then repeat the call",
        )
    if details.reason:
        return errors.Unavailable(f"{endpoint} answered: {details.message}", reason=details.reason, advice=details.next)
    problem, advice = _explain_cause(details, endpoint, no_address)
    error = errors.NoConnection(problem, advice=advice)
    error.refused = details.failure.cause is Cause.CONNECTION_REFUSED
    error.closed_at_once = details.failure.cause is Cause.CLOSED_AT_ONCE
    error.not_sent = details.failure.not_sent
    return error


def _explain_cause(details: Details, endpoint: str, no_address: str) -> tuple[str, str]:
    """Return why there is no connection, and what to do. `no_address` says why a lookup has failed, if one has."""
    match details.failure.cause:
        case Cause.CERTIFICATE_EXPIRED:
            return f"the certificate of {endpoint} has expired, according to this machine's clock", _RENEW
        case Cause.CERTIFICATE_NOT_YET_VALID:
            return f"the certificate of {endpoint} is not valid yet, according to this machine's clock", _RENEW
        case Cause.NO_ADDRESS:
            why = no_address or f"DNS gives no address for {name_in(endpoint)}"
            return f"no connection to {endpoint} ({why})", DNS_ADVICE
        case Cause.CERTIFICATE_NOT_TRUSTED:
            problem = f"{endpoint} has a certificate that the profile's CA did not issue, or not for this address"
            return problem, _USE_OTHER_PROFILE
        case Cause.CLOSED_AT_ONCE:
            return (
                f"no connection to {endpoint} (it closes new connections at once)",
                "check that the node is running, and look for connections_full in its log",
            )
        case Cause.STREAM_REFUSED:
            return f"{endpoint} refused the call, because its connection has too many", "make fewer calls at a time"
        case Cause.CONNECTION_REFUSED | Cause.OTHER:
            return (
                f"no connection to {endpoint} ({_shorten_message(details.message)})",
                "check that the node is running, and the endpoints in the profile",
            )


_CAUSE_CHARACTERS_MAX = 160


def _shorten_message(message: str) -> str:
    """The last part of gRPC's message, which names the cause."""
    cause = message.rsplit("last error: ", 1)[-1].rsplit("remote host: ", 1)[-1].removeprefix("UNKNOWN: ")
    return cause if len(cause) <= _CAUSE_CHARACTERS_MAX else f"{cause[:_CAUSE_CHARACTERS_MAX]}…"


def preferred(found: list[errors.Unavailable]) -> errors.Unavailable:
    """The most informative of the errors of several endpoints. Errors from nodes come before those from gRPC."""
    assert found, "there must be an error to choose from"
    order = (
        errors.NoConnection,
        errors.NoAnswerInTime,
        errors.Unavailable,
        errors.Overloaded,
        errors.NoQuorum,
        errors.OlderIncarnation,
    )
    chosen = max(reversed(found), key=lambda error: order.index(type(error)))
    chosen.not_sent = all(error.not_sent for error in found)
    return chosen
