"""Servers on loopback that fail in the ways that real ones do, over TCP and UDP.

They run in threads, so that they also work while the code under test blocks its event loop.
"""

import socket
import struct
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from typing import Literal, get_args

HOST = "127.0.0.1"
POLL_S = 0.05

Fault = Literal["refuses", "drops", "silent", "dies"]
Transport = Literal["tcp", "udp"]
FAULTS: tuple[Fault, ...] = get_args(Fault)


@dataclass
class Peer:
    """`contacts` counts connections or datagrams. It stays 0 for peers that refuse or drop them."""

    port: int
    contacts: int = 0


@contextmanager
def faulty_peer(fault: Fault, transport: Transport = "tcp", dialog: tuple[bytes, ...] = ()) -> Iterator[Peer]:
    """Run a peer with one fault.

    refuses: nothing listens on the port.
    drops:   packets vanish, as if the machine were off. A TCP connection is never established.
    silent:  it accepts what is sent, and never answers.
    dies:    TCP: it sends the first part of `dialog` at once (empty if the client speaks first), and each further part
             after the client has sent something. Then it resets the connection. UDP: it answers one datagram with the
             last part, and closes its port.
    """
    with ExitStack() as stack:
        kind = socket.SOCK_STREAM if transport == "tcp" else socket.SOCK_DGRAM
        listener = stack.enter_context(socket.socket(type=kind))
        listener.bind((HOST, 0))
        peer = Peer(listener.getsockname()[1])
        if fault == "refuses" and transport == "udp":
            _refuse_datagrams(listener)
        elif fault == "drops" and transport == "tcp":
            listener.listen(0)  # Linux drops every SYN once this queue holds one connection
            stack.enter_context(socket.create_connection((HOST, peer.port)))
        elif fault in {"silent", "dies"}:
            if transport == "tcp":
                listener.listen(128)
            listener.settimeout(POLL_S)
            stop = threading.Event()
            serve = _serve_tcp if transport == "tcp" else _serve_udp
            last_words = (dialog or (b"", b"\x30")) if fault == "dies" else None
            thread = threading.Thread(target=serve, args=(listener, peer, last_words, stop))
            thread.start()
            stack.callback(thread.join)
            stack.callback(stop.set)
        yield peer


def _refuse_datagrams(listener: socket.socket) -> None:
    """Keep the port reserved. A connected socket receives nothing from others, so they get "port unreachable"."""
    listener.connect(listener.getsockname())


def _serve_tcp(listener: socket.socket, peer: Peer, dialog: tuple[bytes, ...] | None, stop: threading.Event) -> None:
    with ExitStack() as connections:
        while not stop.is_set():
            with suppress(TimeoutError):
                connection = connections.enter_context(listener.accept()[0])
                peer.contacts += 1
                if dialog is not None:
                    _die(connection, dialog, stop)


def _die(connection: socket.socket, dialog: tuple[bytes, ...], stop: threading.Event) -> None:
    connection.settimeout(POLL_S)
    with connection, suppress(OSError):
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.sendall(dialog[0])
        for part in dialog[1:]:
            while not stop.is_set():
                with suppress(TimeoutError):
                    connection.recv(65536)
                    break
            connection.sendall(part)


def _serve_udp(listener: socket.socket, peer: Peer, dialog: tuple[bytes, ...] | None, stop: threading.Event) -> None:
    while not stop.is_set():
        with suppress(TimeoutError):
            _, sender = listener.recvfrom(65536)
            peer.contacts += 1
            if dialog is not None:
                listener.sendto(dialog[-1], sender)
                _refuse_datagrams(listener)
                return
