"""Sockets between nodes: their options, and readable reasons for their errors."""

import socket
import ssl


def describe_connection_error(error: BaseException) -> str:
    """Describe a connection error for the log. The text never contains data from the other side."""
    match error:
        case ssl.SSLCertVerificationError():
            return f"certificate: {error.verify_message}; give that node a valid certificate of this cluster"
        case ssl.SSLError():
            return f"TLS: {(error.reason or 'failed').lower().replace('_', ' ')}"
        case TimeoutError():
            return "timed out"
        case OSError():
            return error.strerror or type(error).__name__
        case _:
            return type(error).__name__


def set_socket_options(connected: socket.socket, silence_max_s: float) -> None:
    """Send small frames without delay, and detect a peer that has vanished."""
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connected.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, max(1, int(silence_max_s / 3)))
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, max(1, int(silence_max_s / 3)))
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 2)
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(silence_max_s * 1000))
