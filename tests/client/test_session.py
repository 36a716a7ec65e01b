"""The frames of our own transport, without sockets: what a node may do, and what no node should."""

import asyncio
import os

import pytest
from grpc import StatusCode
from grpc.aio import AioRpcError
from h2.errors import ErrorCodes
from h2.settings import SettingCodes
from hyperframe.frame import DataFrame, PingFrame

from tests.support.client.scripted_peer import OK, RESPONSE, ScriptedPeer, goaway, new_exchange
from watchword.grpc_errors import error_of
from watchword.transport import connection, wire
from watchword.transport.call import Call, Invocation
from watchword.transport.interface import STREAM_WINDOW_BYTES
from watchword.transport.session import FRAME_BYTES_MAX
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, VerifyResponse

ACCEPTANCE = wire.with_prefix(VerifyResponse(decision=DECISION_ACCEPT).SerializeToString())


@pytest.fixture
def peer():
    return ScriptedPeer()


def test_goaway_ends_only_the_calls_that_the_node_has_ignored(peer):
    taken, ignored = peer.begin(), peer.begin()
    peer.inject(goaway(taken.stream_id))
    late = peer.begin()
    assert (taken.status, peer.session.close_reason) == (None, ""), "GOAWAY has ended a call that the node has taken"
    assert (ignored.status.code, late.status.code) == (StatusCode.UNAVAILABLE, StatusCode.UNAVAILABLE)
    peer.respond(taken)
    peer.send(taken, ACCEPTANCE)
    peer.respond(taken, OK, is_last=True)
    assert (taken.status.code, taken.received) == (StatusCode.OK, ACCEPTANCE)
    assert peer.session.close_reason


def test_after_goaway_the_window_opens_only_when_the_node_needs_it(peer):
    download = peer.begin()
    peer.respond(download)
    peer.inject(goaway(download.stream_id))
    peer.send(download, bytes(STREAM_WINDOW_BYTES - 1))
    peer.session.request_more(download)
    assert peer.session.data_to_send(0.0) == b"", "the node may have closed its socket"
    peer.send(download, bytes(1))
    peer.session.request_more(download)
    peer.settle()
    assert peer.h2.local_flow_control_window(download.stream_id) == STREAM_WINDOW_BYTES


def test_a_node_that_ignores_the_window_loses_its_connection(peer):
    download = peer.begin()
    peer.respond(download)
    frame = DataFrame(download.stream_id, bytes(FRAME_BYTES_MAX)).serialize()
    peer.session.receive(frame * (STREAM_WINDOW_BYTES // FRAME_BYTES_MAX + 10), 0.0)
    assert download.status.code is StatusCode.UNAVAILABLE
    assert len(download.received) == STREAM_WINDOW_BYTES


def test_an_oversized_frame_is_refused_at_its_header(peer):
    exchange = peer.begin()
    peer.inject((FRAME_BYTES_MAX + 1).to_bytes(3) + bytes(6))
    assert exchange.status.code is StatusCode.UNAVAILABLE


def test_oversized_headers_end_the_connection(peer):
    exchange = peer.begin()
    peer.respond(exchange, [*RESPONSE, *[(b"padding", b"x" * 1000)] * 100])
    assert (exchange.status.code, exchange.initial_metadata) == (StatusCode.UNAVAILABLE, None)


def test_a_stream_that_the_node_ends_first_is_freed_for_the_next_call(peer):
    peer.h2.update_settings({SettingCodes.MAX_CONCURRENT_STREAMS: 1})
    peer.settle()
    first, second = peer.begin(is_written=False), peer.begin()
    assert second.stream_id == 0
    peer.respond(first, [*RESPONSE, (b"grpc-status", b"8")], is_last=True)
    assert first.status.code is StatusCode.RESOURCE_EXHAUSTED
    assert (second.stream_id, second.status) == (3, None)


@pytest.mark.parametrize(
    ("error_code", "now", "code"),
    [
        (ErrorCodes.REFUSED_STREAM, 0.0, StatusCode.UNAVAILABLE),
        (ErrorCodes.CANCEL, 0.0, StatusCode.CANCELLED),
        (ErrorCodes.CANCEL, 5.0, StatusCode.DEADLINE_EXCEEDED),
        (ErrorCodes.NO_ERROR, 0.0, StatusCode.INTERNAL),
        (4711, 0.0, StatusCode.INTERNAL),
    ],
)
def test_the_status_after_a_reset(peer, error_code, now, code):
    exchange = peer.begin(deadline=5.0)
    peer.h2.reset_stream(exchange.stream_id, error_code)
    peer.settle(now)
    assert exchange.status.code is code


@pytest.mark.parametrize("has_answered", [False, True])
def test_a_refused_stream_was_not_sent(peer, has_answered):
    exchange = peer.begin()
    if has_answered:
        peer.respond(exchange)
    peer.h2.reset_stream(exchange.stream_id, ErrorCodes.REFUSED_STREAM)
    peer.settle()
    error = error_of(new_call()._error_for(exchange.status), "node:7400")
    assert error.not_sent is not has_answered
    assert error.advice == "make fewer calls at a time"


@pytest.mark.parametrize("message", [b"no such user ", b" no such user"])
def test_a_space_around_a_status_message_closes_no_connection(peer, message):
    peer.h2.config.normalize_outbound_headers = peer.h2.config.validate_outbound_headers = False
    failing, other = peer.begin(), peer.begin()
    peer.respond(failing, [*RESPONSE, (b"grpc-status", b"5"), (b"grpc-message", message)], is_last=True)
    assert (failing.status.code, other.status) == (StatusCode.NOT_FOUND, None)


@pytest.mark.parametrize(("http_status", "code"), [(b"503", StatusCode.UNAVAILABLE), (b"302", StatusCode.UNKNOWN)])
@pytest.mark.parametrize("is_last", [True, False])
def test_an_error_of_http_is_never_ok(peer, http_status, code, is_last):
    exchange = peer.begin()
    peer.respond(exchange, [(b":status", http_status), *OK], is_last=is_last)
    assert exchange.status.code is code


def test_a_waiting_call_tells_the_node_only_the_time_that_is_left(peer):
    peer.session.add(new_exchange(deadline=5.0))
    peer.settle(now=3.5)
    (headers,) = [event.headers for event in peer.events if hasattr(event, "headers")]
    assert (b"grpc-timeout", b"1500m") in headers


def test_metadata_stays_one_header():
    with pytest.raises(ValueError, match="printable") as raised:
        wire.encode_metadata([("key", "secret\r\nother: header")])
    assert "secret" not in str(raised.value)
    pairs = (("text", "a b"), ("bytes-bin", b"\0\xff"), ("empty-bin", b""))
    assert wire.decode_metadata(wire.encode_metadata(pairs)) == pairs


class Socket:
    """What a `Connection` needs of a transport. Nothing ever leaves its buffer."""

    def __init__(self):
        self.buffer = bytearray()
        self.write = self.buffer.extend
        self.get_write_buffer_size = self.buffer.__len__
        self.is_aborted = False

    def is_closing(self):
        return self.is_aborted

    def abort(self):
        self.is_aborted = True


def connection_to(peer):
    made = connection.Connection()
    made.session = peer.session
    return made


def new_call():
    headers = wire.request_headers("node:7400", "/watchword.v1.Authentication/Verify")
    return Call(Invocation(headers, b"", None, bytes, VerifyResponse.FromString, lambda _: None), lambda _: None)


@pytest.mark.parametrize(
    ("data", "trailers"),
    [
        pytest.param(ACCEPTANCE, [(b"grpc-status", b"14")], id="an error follows"),
        pytest.param(ACCEPTANCE, [(b"other", b"0")], id="the trailers have no status"),
        pytest.param(ACCEPTANCE, [(b"grpc-status", b"zero")], id="the status is no number"),
        pytest.param(ACCEPTANCE, None, id="there are no trailers"),
        pytest.param(ACCEPTANCE * 2, OK, id="a second response follows"),
        pytest.param(ACCEPTANCE + b"\0", OK, id="a part of a message follows"),
        pytest.param(ACCEPTANCE[:-1], OK, id="it is cut"),
        pytest.param(b"\1" + ACCEPTANCE[1:], OK, id="it is compressed"),
        pytest.param(wire.with_prefix(b"\xff"), OK, id="it is damaged"),
        pytest.param(b"", OK, id="there is none"),
    ],
)
async def test_a_response_counts_only_if_it_is_whole_alone_and_ok(peer, data, trailers):
    async def outcome(data, trailers):
        call = new_call()
        call.attach(connection_to(peer))
        peer.settle()
        peer.respond(call._exchange)
        peer.send(call._exchange, data)
        if trailers is None:
            peer.h2.end_stream(call._exchange.stream_id)
            peer.settle()
        else:
            peer.respond(call._exchange, trailers, is_last=True)
        return await call

    assert (await outcome(ACCEPTANCE, OK)).decision == DECISION_ACCEPT
    with pytest.raises(AioRpcError):
        await outcome(data, trailers)


async def test_each_part_that_a_slow_reader_takes_lets_the_node_send_another(peer):
    """A node gives up on a reader whose window stays closed for two minutes."""
    part = wire.with_prefix(bytes(64 * 1024 - wire.PREFIX_BYTES))
    headers = wire.request_headers("node:7400", "/watchword.v1.Backup/Create")
    call = Call(Invocation(headers, b"", None, bytes, bytes, lambda _: None), lambda _: None)
    call.attach(connection_to(peer))
    peer.settle()
    peer.respond(call._exchange)
    peer.send(call._exchange, part * (STREAM_WINDOW_BYTES // len(part)))
    for _ in range(3):
        await call.read()
        peer.settle()
        assert peer.h2.local_flow_control_window(call._exchange.stream_id) == len(part), "the window stays closed"
        peer.send(call._exchange, part)


async def test_requests_wait_while_the_socket_is_full(peer):
    socket, full = Socket(), connection_to(peer)
    full.connection_made(socket)
    full.pause_writing()
    new_call().attach(full)
    assert socket.buffer == b""
    full.resume_writing()
    await asyncio.sleep(0)
    assert socket.buffer


async def test_a_peer_that_pings_without_reading_loses_its_connection(peer, monkeypatch):
    monkeypatch.setattr(connection, "UNSENT_BYTES_MAX", 1000)
    socket, full = Socket(), connection_to(peer)
    full.connection_made(socket)
    full.pause_writing()
    for _ in range(100):
        full.data_received(PingFrame(opaque_data=bytes(8)).serialize())
        await asyncio.sleep(0)
    assert socket.is_aborted
    assert len(socket.buffer) < 1100


async def test_a_forked_child_neither_writes_to_the_socket_nor_closes_it(peer, monkeypatch):
    """A child that unwinds `asyncio.run` cancels all calls. Its bytes would break the parent's TLS."""
    socket, inherited = Socket(), connection_to(peer)
    inherited.connection_made(socket)
    call = new_call()
    call.attach(inherited)
    await asyncio.sleep(0)  # the connection may write again
    socket.buffer.clear()
    with monkeypatch.context() as in_child:
        in_child.setattr(os, "getpid", lambda: -1)
        call.cancel()
        inherited.close()
    assert (socket.buffer, socket.is_aborted) == (b"", False)
