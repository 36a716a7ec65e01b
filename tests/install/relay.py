"""The stand-in for a second domain controller: `relay.py ADDRESS` passes DNS and LDAP on to the first one's Samba.

So both always have the same accounts and records. It runs on a test machine.
"""

import select
import socket
import socketserver
import sys
import threading
from contextlib import suppress


class Datagrams(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        query, listening = self.request
        with suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as onward:
            onward.settimeout(5)
            onward.sendto(query, (sys.argv[1], 53))
            listening.sendto(onward.recv(65536), self.client_address)


class Streams(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        with suppress(OSError), socket.create_connection((sys.argv[1], self.server.server_address[1])) as onward:
            other = {onward: self.request, self.request: onward}
            while data := (ready := select.select(other, [], [])[0][0]).recv(65536):
                other[ready].sendall(data)


if __name__ == "__main__":
    servers = [socketserver.ThreadingTCPServer(("", port), Streams) for port in (53, 389, 636)]
    for server in servers:
        threading.Thread(target=server.serve_forever).start()
    socketserver.ThreadingUDPServer(("", 53), Datagrams).serve_forever()
