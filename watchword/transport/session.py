"""The state of one HTTP/2 connection and its calls. Bytes go in and out; `connection.py` does the I/O.

Every call that is added ends with exactly one status, at the latest when the session closes.

Memory is bounded by flow control. A node may send STREAM_WINDOW_BYTES on a stream, and gets more as the caller takes
messages, or waits for one that is not complete. So a call holds at most one window and one message, whatever the node
does.
"""

import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Final

from grpc import StatusCode
from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.exceptions import H2Error
from h2.settings import SettingCodes, Settings

from watchword.transport import wire
from watchword.transport.interface import STREAM_WINDOW_BYTES, Cause, Failure
from watchword.transport.wire import Headers, MetadataPairs, Status

FRAME_BYTES_MAX: Final = 16 * 1024  # the default of HTTP/2, without the frame's header
HEADERS_BYTES_MAX: Final = 64 * 1024
# The connection's window is always refilled, so that a stream which nobody reads holds up no other one.
CONNECTION_WINDOW_BYTES: Final = 1024 * 1024 * 1024
# A node gives up on a stream whose window stays closed, so even a slow caller must reopen it often.
WINDOW_STEP_BYTES: Final = 32 * 1024
BURST_BYTES: Final = 64 * 1024  # `data_to_send` stops after this much of the requests

_FRAME_HEADER_BYTES: Final = 9  # three bytes of length, the type, the flags, and four bytes of stream ID
_GOAWAY: Final = 7
_LAST_FRAME_TYPE: Final = 9  # higher ones are extensions, which must be ignored; h2 fails on some of them
_STREAM_ID_MAX: Final = 2**31 - 1
_CLOCK_RESOLUTION_S: Final = 0.002  # uvloop counts in milliseconds
_NODE_IS_CLOSING: Final = "the node is closing the connection"
_RESET_CODES: Final[dict[int, StatusCode]] = {
    ErrorCodes.CANCEL: StatusCode.CANCELLED,
    ErrorCodes.ENHANCE_YOUR_CALM: StatusCode.RESOURCE_EXHAUSTED,
}

# At the level DEBUG, hpack logs all headers, and ours can hold an API key or a console's session. The filter drops
# only those records, so that the program's other HTTP/2 connections keep their logs.
_is_in_session: Final = ContextVar("is_in_session", default=False)
for _logger_name in ("hpack.hpack", "hpack.table"):
    logging.getLogger(_logger_name).addFilter(lambda _record: not _is_in_session.get())


@dataclass(slots=True, eq=False)
class Exchange:
    """What one call sends and receives. The session calls `on_change` after each change that the caller may await."""

    headers: Headers
    deadline: float | None
    on_change: Callable[[], None]
    unsent: bytearray = field(default_factory=bytearray)
    is_written: bool = False  # nothing will be added to `unsent`
    stream_id: int = 0  # 0 until the headers are sent
    initial_metadata: MetadataPairs | None = None
    received: bytearray = field(default_factory=bytearray)
    status: Status | None = None

    def end(self, status: Status) -> None:
        """Set the status, unless the call has one."""
        if self.status is None:
            self.status = status
            self.on_change()


class Session:
    """One connection's calls. Times are seconds of the event loop's clock."""

    def __init__(self) -> None:
        self.is_ready = False  # the node has sent its settings, so it has accepted our certificate
        self.takes_calls = True
        self.close_reason = ""  # empty while the session is open
        self._received = bytearray()
        self._queued: dict[Exchange, None] = {}  # in order; they wait for a stream
        self._open: dict[int, Exchange] = {}
        self._sending: dict[int, Exchange] = {}  # the open ones that have something to send
        # `wire` makes valid headers, and checking them again would slow down every call.
        # gRPC allows a status message that begins or ends with a space, for which h2 would close the connection.
        configuration = H2Configuration(
            validate_outbound_headers=False, normalize_outbound_headers=False, validate_inbound_headers=False
        )
        self._h2 = H2Connection(configuration)
        settings = {
            SettingCodes.ENABLE_PUSH: 0,
            SettingCodes.INITIAL_WINDOW_SIZE: STREAM_WINDOW_BYTES,
            SettingCodes.MAX_HEADER_LIST_SIZE: HEADERS_BYTES_MAX,
        }
        self._h2.local_settings = Settings(client=True, initial_values=settings)
        self._h2.initiate_connection()
        self._refill_connection_window()

    # What callers do

    def add(self, exchange: Exchange) -> None:
        """Begin a call as soon as the node allows another stream."""
        if self.takes_calls:
            self._queued[exchange] = None
        else:
            exchange.end(Status(StatusCode.UNAVAILABLE, self.close_reason or _NODE_IS_CLOSING))

    def continue_sending(self, exchange: Exchange) -> None:
        """Note that the caller has added to `unsent`, or has set `is_written`."""
        if exchange.stream_id in self._open:
            self._sending[exchange.stream_id] = exchange

    def request_more(self, exchange: Exchange, unread_bytes: int = 0) -> None:
        """Let the node send one window, less `unread_bytes`. Those are 0 if the caller waits for a message.

        After GOAWAY, the window opens only when it is used up. A node closes its socket once it has written everything.
        If a frame of ours arrived after that, TCP would reset the connection, and drop the rest of a download.
        """
        if exchange.stream_id not in self._open:
            return
        with self._using_h2():
            window = self._h2.remote_flow_control_window(exchange.stream_id)
            increment = STREAM_WINDOW_BYTES - unread_bytes - window
            if increment >= WINDOW_STEP_BYTES and (self.takes_calls or window == 0):
                self._h2.increment_flow_control_window(increment, exchange.stream_id)

    def abandon(self, exchange: Exchange, status: Status) -> None:
        """End a call with a status of our own, and cancel it at the node."""
        if exchange.stream_id in self._open:
            with self._using_h2():
                self._h2.reset_stream(exchange.stream_id, ErrorCodes.CANCEL)
        self._end(exchange, status)

    def ping(self) -> None:
        with self._using_h2():
            self._h2.ping(bytes(8))

    def close(self, reason: str) -> None:
        """End all calls as unavailable."""
        if self.close_reason:
            return
        self.close_reason = reason
        self.takes_calls = False
        self._received.clear()
        for exchange in [*self._queued, *self._open.values()]:
            self._end(exchange, Status(StatusCode.UNAVAILABLE, reason))

    def _end(self, exchange: Exchange, status: Status) -> None:
        self._queued.pop(exchange, None)
        self._open.pop(exchange.stream_id, None)
        self._sending.pop(exchange.stream_id, None)
        exchange.end(status)
        if not self.takes_calls and not self._open:
            self.close(_NODE_IS_CLOSING)

    @contextmanager
    def _using_h2(self) -> Iterator[None]:
        """Keep our headers out of the log, and close the session if h2 objects to anything."""
        token = _is_in_session.set(True)
        try:
            yield
        except H2Error as error:
            self.close(f"the peer violated HTTP/2: {type(error).__name__}")  # its text could quote a header
        finally:
            _is_in_session.reset(token)

    # Sending

    def data_to_send(self, now: float, *, with_requests: bool = True) -> bytes:
        """Return the next bytes for the node. Without requests, these are only answers to pings and the like."""
        if with_requests and (self._sending or self._queued):
            with self._using_h2():
                self._send_requests(now)
        return b"" if self.close_reason else self._h2.data_to_send()

    def _send_requests(self, now: float) -> None:
        sent_bytes = 0
        for exchange in list(self._sending.values()):
            if sent_bytes < BURST_BYTES:
                sent_bytes += self._send_data(exchange)
        streams_max = self._h2.remote_settings.max_concurrent_streams
        while self._queued and len(self._open) < streams_max and sent_bytes < BURST_BYTES:
            exchange = next(iter(self._queued))
            self._open_stream(exchange, now)
            sent_bytes += self._send_data(exchange)

    def _open_stream(self, exchange: Exchange, now: float) -> None:
        headers = exchange.headers
        if exchange.deadline is not None:
            headers = [*headers, wire.timeout_header(exchange.deadline - now)]
        stream_id = self._h2.get_next_available_stream_id()
        self._h2.send_headers(stream_id, headers)
        exchange.stream_id = stream_id
        del self._queued[exchange]
        self._open[stream_id] = exchange
        self._sending[stream_id] = exchange

    def _send_data(self, exchange: Exchange) -> int:
        """Send as much of a call's requests as the node's window allows. Returns the number of bytes."""
        window = max(0, self._h2.local_flow_control_window(exchange.stream_id))
        data = bytes(exchange.unsent[:window])
        del exchange.unsent[:window]
        for start in range(0, len(data), FRAME_BYTES_MAX):
            self._h2.send_data(exchange.stream_id, data[start : start + FRAME_BYTES_MAX])
        if not exchange.unsent:
            del self._sending[exchange.stream_id]
            if exchange.is_written:
                self._h2.end_stream(exchange.stream_id)
            else:
                exchange.on_change()
        return len(data)

    # Receiving

    def receive(self, data: bytes, now: float) -> None:
        """Take bytes from the node.

        After GOAWAY, h2 refuses all frames, although the open calls still get their answers (python-hyper/h2#1181).
        So the frames are separated here, and h2 never sees that one.
        """
        if self.close_reason:
            return
        self._received += data
        with self._using_h2():
            while frame := self._take_frame():
                frame_type = frame[3]
                if frame_type == _GOAWAY:
                    self._on_goaway(frame[_FRAME_HEADER_BYTES:])
                elif frame_type <= _LAST_FRAME_TYPE:
                    for event in self._h2.receive_data(frame):
                        self._on_event(event, now)
            self._refill_connection_window()

    def _take_frame(self) -> bytes | None:
        if len(self._received) < _FRAME_HEADER_BYTES:
            return None
        size = int.from_bytes(self._received[:3])
        if size > FRAME_BYTES_MAX:
            self.close("the peer does not speak HTTP/2, or sent too large a frame")
            return None
        end = _FRAME_HEADER_BYTES + size
        if len(self._received) < end:
            return None
        frame = bytes(self._received[:end])
        del self._received[:end]
        return frame

    def _refill_connection_window(self) -> None:
        window = self._h2.inbound_flow_control_window
        if window < CONNECTION_WINDOW_BYTES // 2:
            self._h2.increment_flow_control_window(CONNECTION_WINDOW_BYTES - window)

    def _on_goaway(self, payload: bytes) -> None:
        """Take no more calls, since the node is stopping or the connection is old. The node names its last stream."""
        self.takes_calls = False
        last_stream_id = int.from_bytes(payload[:4]) & _STREAM_ID_MAX
        ignored = [exchange for stream_id, exchange in self._open.items() if stream_id > last_stream_id]
        for exchange in [*self._queued, *ignored]:
            self._end(exchange, Status(StatusCode.UNAVAILABLE, _NODE_IS_CLOSING))
        if not self._open:
            self.close(_NODE_IS_CLOSING)

    def _on_event(self, event: events.Event, now: float) -> None:
        if isinstance(event, events.RemoteSettingsChanged):
            self.is_ready = True
        exchange = self._open.get(getattr(event, "stream_id", 0))
        if exchange is None:
            return
        match event:
            case events.DataReceived():
                exchange.received += event.data
                exchange.on_change()
            case events.ResponseReceived():
                self._on_response(exchange, event)
            case events.TrailersReceived():
                self._on_last_frame(exchange, wire.decode_status(list(event.headers)))
            case events.StreamEnded():
                self._on_last_frame(exchange, Status(StatusCode.INTERNAL, "the call ended without a status"))
            case events.StreamReset():
                self._end(exchange, _status_after_reset(exchange, event.error_code, now))

    def _on_response(self, exchange: Exchange, event: events.ResponseReceived) -> None:
        headers: Headers = list(event.headers)
        refusal = wire.http_refusal(headers)
        if event.stream_ended is not None:  # a node that refuses a call sends only trailers
            self._on_last_frame(exchange, refusal or wire.decode_status(headers))
        elif refusal is not None:
            self.abandon(exchange, refusal)
        else:
            exchange.initial_metadata = wire.decode_metadata(headers)
            exchange.on_change()

    def _on_last_frame(self, exchange: Exchange, status: Status) -> None:
        """End a call that the node has ended. If our side is still open, only a reset frees its stream."""
        is_sent = exchange.is_written and exchange.stream_id not in self._sending
        if is_sent or not self.takes_calls:  # after GOAWAY, no needless frame is sent: see `request_more`
            self._end(exchange, status)
        else:
            self.abandon(exchange, status)


def _status_after_reset(exchange: Exchange, error_code: int, now: float) -> Status:
    """Return the status of a call whose stream the node has reset. A node also does that at the call's deadline."""
    if exchange.deadline is not None and now >= exchange.deadline - _CLOCK_RESOLUTION_S:
        return wire.DEADLINE_EXCEEDED
    if error_code == ErrorCodes.REFUSED_STREAM:
        # RFC 9113, section 8.7: the node has not processed the request. One that has begun to answer is not believed.
        failure = Failure(Cause.STREAM_REFUSED, not_sent=exchange.initial_metadata is None)
        return Status(StatusCode.UNAVAILABLE, "the node refused the stream", failure=failure)
    code = _RESET_CODES.get(error_code, StatusCode.INTERNAL)
    return Status(code, f"the node reset the stream with the HTTP/2 error {int(error_code)}")
