"""The transport of Watchword's own processes: a channel of `grpc.aio`, which starts gRPC's C core."""

import re
from collections.abc import Sequence
from typing import Any, Final

import grpc
import grpc.aio

from watchword import runtime
from watchword.credentials import Credentials
from watchword.lookups import lookups
from watchword.shared_name import name_in, target_of
from watchword.transport import interface
from watchword.transport.interface import Cause, Failure

LOOKUP_AGAIN_S: Final = 1.0

CHANNEL_OPTIONS: tuple[tuple[str, int], ...] = (
    ("grpc.keepalive_time_ms", interface.PING_AFTER_MS),
    ("grpc.keepalive_timeout_ms", 5_000),  # in effect, only for data that TCP does not acknowledge
    ("grpc.http2.ping_timeout_ms", interface.PING_TIMEOUT_MS),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.max_pings_without_data", 0),  # no limit: a client that only listens sends no data
    # gRPC would also ping during a download, to size its window. On a slow link, the answer waits behind the data and
    # misses the timeout. So the window has a fixed size.
    ("grpc.http2.bdp_probe", 0),
    ("grpc.http2.lookahead_bytes", interface.STREAM_WINDOW_BYTES),
    # Retries and waits are the task of `watchword.failover`.
    ("grpc.enable_retries", 0),
    ("grpc.initial_reconnect_backoff_ms", interface.BACKOFF_MS_FIRST),
    ("grpc.min_reconnect_backoff_ms", interface.CONNECT_MS),
    ("grpc.max_reconnect_backoff_ms", interface.BACKOFF_MS_MAX),
    # Otherwise a new channel would share the connection of the one that it replaces.
    ("grpc.use_local_subchannel_pool", 1),
    # Passcodes must not pass through a proxy that happens to be set in the environment.
    ("grpc.enable_http_proxy", 0),
)

# The wording of gRPC and BoringSSL for each cause. The first match counts.
_WORDINGS: Final = {
    Cause.CERTIFICATE_EXPIRED: re.compile(r"certificate has expired"),
    Cause.CERTIFICATE_NOT_YET_VALID: re.compile(r"certificate is not yet valid"),
    Cause.NO_ADDRESS: re.compile(r"DNS resolution|errors resolving"),
    Cause.CERTIFICATE_NOT_TRUSTED: re.compile(
        r"CERTIFICATE_VERIFY_FAILED|certificate signature failure|[Hh]ostname [Vv]erif"
    ),
    Cause.CONNECTION_REFUSED: re.compile(r"Connection refused"),
    Cause.CLOSED_AT_ONCE: re.compile(r"Handshake (read|write) failed"),
}
_NEVER_CONNECTED: Final = re.compile(
    r"failed to connect to all addresses|connections to all backends failing|DNS resolution"
)


def channel_to(endpoint: str, addresses: Sequence[str]) -> tuple[str, tuple[tuple[str, int | str], ...]]:
    """The target and the options of a channel. TLS checks the endpoint's name even if `addresses` are given."""
    target, named = target_of(endpoint, addresses)
    return target, (*CHANNEL_OPTIONS, ("grpc.default_authority", named)) if named else CHANNEL_OPTIONS


class CoreChannel:
    """A `Channel` on the C core.

    The core's own resolver forgets a name's addresses if DNS fails, and waits for DNS even if /etc/hosts has the name.
    So it gets the name only while no address is known. A channel that is not connected gives way when they change.
    """

    def __init__(self, endpoint: str, credentials: Credentials) -> None:
        self._name = name_in(endpoint)
        if self._name:
            lookups.begin(self._name, LOOKUP_AGAIN_S)
        addresses = lookups.recall(self._name)
        self._addresses = frozenset(addresses)
        target, options = channel_to(endpoint, addresses)
        tls = grpc.ssl_channel_credentials(credentials.ca, credentials.key, credentials.certificate)
        self._channel = grpc.aio.secure_channel(target, tls, options=options)
        runtime.use.add(self._channel)

    def unary_unary(self, path: str, **options: Any) -> Any:
        return self._channel.unary_unary(path, **options)

    def unary_stream(self, path: str, **options: Any) -> Any:
        return self._channel.unary_stream(path, **options)

    def stream_stream(self, path: str, **options: Any) -> Any:
        return self._channel.stream_stream(path, **options)

    def needs_replacement(self) -> bool:
        if not self._name or self._channel.get_state() is grpc.ChannelConnectivity.READY:
            return False
        lookups.begin(self._name, LOOKUP_AGAIN_S)
        return self._addresses != frozenset(lookups.recall(self._name))

    async def close(self) -> None:
        await self._channel.close()


def read_failure(message: str) -> Failure:
    """Return the failure that a message of the C core describes."""
    causes = (cause for cause, wording in _WORDINGS.items() if wording.search(message))
    return Failure(next(causes, Cause.OTHER), not_sent=_NEVER_CONNECTED.match(message) is not None)
