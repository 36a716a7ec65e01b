"""The company's other web services, as a program for the domain's machine.

Its monitoring notes the time of each heartbeat in a file. Its wiki shows the SAML response that a browser brings.
"""

import base64
import ssl
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs

HEARTBEATS = "/srv/heartbeats"


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path.endswith("/heartbeat"):
            with Path(HEARTBEATS).open("a") as file:
                file.write(f"{time.time()}\n")
        self._answer(b"")

    def do_POST(self) -> None:
        form = parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
        self._answer(base64.b64decode(form["SAMLResponse"][0]))

    def _answer(self, body: bytes) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("/etc/company/dc1.pem", "/etc/company/dc1.key")
    server = ThreadingHTTPServer(("", 443), Handler)
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.serve_forever()
