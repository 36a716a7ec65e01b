"""The node's side of an HTTP/2 connection, in memory, for tests of the client's `Session`."""

from h2.config import H2Configuration
from h2.connection import H2Connection
from hyperframe.frame import GoAwayFrame

from watchword.transport import wire
from watchword.transport.session import FRAME_BYTES_MAX, Exchange, Session

RESPONSE = [(b":status", b"200"), (b"content-type", b"application/grpc")]
OK = [(b"grpc-status", b"0")]


def new_exchange(request=b"request", *, is_written=True, deadline=None, on_change=lambda: None):
    headers = wire.request_headers("node:7400", "/watchword.v1.Cluster/GetStatus")
    return Exchange(headers, deadline, on_change, bytearray(wire.with_prefix(request)), is_written)


def goaway(last_stream_id):
    return GoAwayFrame(last_stream_id=last_stream_id).serialize()


class ScriptedPeer:
    """A session and its peer. `sent` has all bytes that the peer has sent, and `events` what it has received."""

    def __init__(self):
        self.session = Session()
        self.h2 = H2Connection(H2Configuration(client_side=False))
        self.h2.initiate_connection()
        self.sent = b""
        self.events = []
        self.settle()

    def settle(self, now=0.0):
        """Pass bytes in both directions until neither side has any."""
        while True:
            to_peer = self.session.data_to_send(now)
            self.events += self.h2.receive_data(to_peer)
            to_session = self.h2.data_to_send()
            self.inject(to_session, now)
            if not to_peer and not to_session:
                return

    def inject(self, data, now=0.0):
        self.sent += data
        self.session.receive(data, now)

    def begin(self, **options):
        exchange = new_exchange(**options)
        self.session.add(exchange)
        self.settle()
        return exchange

    def send(self, exchange, data):
        for start in range(0, len(data), FRAME_BYTES_MAX):
            self.h2.send_data(exchange.stream_id, data[start : start + FRAME_BYTES_MAX])
        self.settle()

    def respond(self, exchange, headers=RESPONSE, *, is_last=False):
        self.h2.send_headers(exchange.stream_id, headers, end_stream=is_last)
        self.settle()
