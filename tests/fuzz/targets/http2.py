"""What a node sends to the Python client's own transport, while three calls are open and one waits for a stream.

The first byte says into which pieces the rest is cut.
"""

from contextlib import suppress

from h2.errors import ErrorCodes
from h2.settings import SettingCodes

from tests.support.client.scripted_peer import OK, RESPONSE, ScriptedPeer, goaway, new_exchange
from watchword.transport import wire
from watchword.transport.session import Session

LARGE_REQUEST = bytes(70_000)  # more than the first window


def three_calls():
    return [new_exchange(deadline=1.0), new_exchange(is_written=False), new_exchange(LARGE_REQUEST)]


def fuzz_one(data: bytes) -> None:
    session = Session()
    exchanges = three_calls()
    for exchange in exchanges:
        session.add(exchange)
    session.data_to_send(0.0)
    exchanges.append(new_exchange())
    session.add(exchanges[-1])
    piece_bytes = 1 + 8 * int.from_bytes(data[:1])
    for start in range(1, len(data), piece_bytes):
        session.receive(data[start : start + piece_bytes], start / 1000)
        for exchange in exchanges:
            read(session, exchange)
        while session.data_to_send(start / 1000):
            pass
    assert sum(len(exchange.received) for exchange in exchanges) <= len(data)
    statuses = [exchange.status for exchange in exchanges]
    session.ping()
    session.abandon(exchanges[1], wire.CANCELED)
    session.close("the end")
    for exchange, status in zip(exchanges, statuses, strict=True):
        assert exchange.status is not None, "a call would wait forever"
        assert status is None or exchange.status is status, "a status has changed"
        assert not exchange.status.failure.not_sent


def read(session, exchange):
    with suppress(wire.UnusableMessage):
        while wire.take_message(exchange.received) is not None:
            pass
    session.request_more(exchange)


def seeds() -> dict[str, bytes]:
    def answers(peer, single, stream, _large):
        peer.respond(single, [*RESPONSE, (b"watchword-incarnation", b"2-" + b"2" * 32)])
        peer.send(single, wire.with_prefix(b"\x08\x01"))
        peer.respond(single, OK, is_last=True)
        refusal = [(b"grpc-status", b"14"), (b"grpc-message", b"no%20quorum"), (b"grpc-status-details-bin", b"CA4")]
        peer.respond(stream, [*RESPONSE, *refusal], is_last=True)

    def stopping(peer, single, stream, _large):
        peer.inject(goaway(2**31 - 1))
        peer.h2.ping(bytes(8))
        peer.respond(single)
        peer.inject(goaway(stream.stream_id))
        peer.h2.send_data(single.stream_id, wire.with_prefix(b"part"), pad_length=3)
        peer.h2.reset_stream(stream.stream_id, ErrorCodes.CANCEL)

    def limits(peer, single, _stream, large):
        peer.h2.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 10, SettingCodes.MAX_CONCURRENT_STREAMS: 1})
        peer.h2.increment_flow_control_window(100_000)
        peer.h2.increment_flow_control_window(100_000, large.stream_id)
        peer.respond(single, [(b":status", b"100")])
        peer.respond(single, [(b":status", b"503"), (b"content-length", b"0")])

    found = {}
    for script in (answers, stopping, limits):
        peer = ScriptedPeer()
        exchanges = three_calls()
        for exchange in exchanges:
            peer.session.add(exchange)
        peer.settle()
        script(peer, *exchanges)
        peer.settle()
        found[script.__name__] = b"\2" + peer.sent
    return found
