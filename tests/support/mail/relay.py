"""A mail server without TLS, which keeps what it receives."""

import socketserver
import threading
from base64 import b64decode

import pytest


@pytest.fixture
def relay():
    """A mail server without TLS. Yields its address and the logins that it has received."""
    logins = []

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            self.wfile.write(b"220 here\r\n")
            for line in self.rfile:
                if line.startswith(b"AUTH"):
                    logins.append(b64decode(line.split()[2]))
                answers = {b"EHLO": b"250-here\r\n250 AUTH XOAUTH2 PLAIN", b"QUIT": b"221 bye", b"AUTH": b"235 yes"}
                self.wfile.write(answers.get(line[:4], b"502 no") + b"\r\n")

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        yield f"127.0.0.1:{server.server_address[1]}", logins
        server.shutdown()
