"""A program that confines itself as a trial's programs do, and prints what comes of each attempt as JSON.

Its arguments: the ports of a password server and of another server, both for TCP and UDP.
"""

import asyncio
import json
import socket
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from agent.trial.confinement import Limits, confine

PASSWORDS, OTHER = map(int, sys.argv[1:])
NAMED, STRANGER, UPSTREAM = "127.0.0.2", "127.0.0.3", "127.0.0.4"
confine(Limits(("127.0.0.1/32", f"{NAMED}/32"), tcp=(("localhost", PASSWORDS),), udp=((UPSTREAM, PASSWORDS),)))


def by_tcp(host, port):
    from connectors.outgoing import open_socket

    asyncio.run(open_socket(host, port, 30)).close()


def by_remembered_address():
    from connectors.outgoing import open_socket
    from watchword.lookups import ADDRESSES_FILE, lookups

    with TemporaryDirectory() as folder:
        Path(folder, ADDRESSES_FILE).write_text(f'{{"live.localhost": ["{NAMED}"]}}')
        lookups.load(Path(folder))
    asyncio.run(open_socket("live.localhost", PASSWORDS, 30, has_tls=True)).close()


def by_uvloop(port):
    import uvloop

    async def connect():
        (await asyncio.open_connection("127.0.0.1", port))[1].close()

    uvloop.run(connect())


def by_udp(host, port, *, is_listening=False):
    with socket.socket(type=socket.SOCK_DGRAM) as own:
        if is_listening:
            own.bind(("127.0.0.1", OTHER + 1))
        own.sendmsg([b"packet"], [], 0, (host, port))


def first_sender(kind, receive):
    """The test sends from STRANGER, and then from NAMED."""
    with socket.socket(type=kind) as listener:
        listener.bind(("127.0.0.1", 0))
        if kind == socket.SOCK_STREAM:
            listener.listen()
        print(int(kind), listener.getsockname()[1], flush=True)  # noqa: T201 - the test sends now
        return receive(listener)[-1][0]


async def accepted(listener):
    listener.setblocking(False)
    connection, peer = await asyncio.get_running_loop().sock_accept(listener)
    connection.close()
    return (peer,)


async def from_upstream():
    """The test answers. The server is not among the networks that are answered."""
    from frontends.addresses import parse_address
    from frontends.radius.upstream_servers import exchange

    await exchange(parse_address(f"{UPSTREAM}:{PASSWORDS}", ""), bytes([1, 0, 0, 20, *[0] * 16]), bool, 60)


def outcome(attempt):
    try:
        return attempt() or "done"
    except PermissionError:
        return "refused"


ATTEMPTS = {
    "the directory by its name": lambda: by_tcp("localhost", PASSWORDS),
    "the directory's host at another port": lambda: by_tcp("localhost", OTHER),
    "another host at the directory's port": lambda: by_tcp(NAMED, PASSWORDS),
    "another name's remembered address": by_remembered_address,
    "another name": lambda: socket.getaddrinfo("LOCALHOST", PASSWORDS),
    "another port with uvloop": lambda: by_uvloop(OTHER),
    "the upstream server's host at another port": lambda: by_udp(UPSTREAM, OTHER),
    "an answer to a named address": lambda: by_udp(NAMED, OTHER, is_listening=True),
    "an answer to another address": lambda: by_udp(STRANGER, OTHER, is_listening=True),
    "a request to a named address": lambda: by_udp(NAMED, OTHER),
    "another program": lambda: subprocess.run([sys.executable, "-c", ""], check=True),
    "the first packet that arrives": lambda: first_sender(socket.SOCK_DGRAM, lambda each: each.recvmsg(10)),
    "the first connection that arrives": lambda: first_sender(socket.SOCK_STREAM, lambda e: asyncio.run(accepted(e))),
    "the upstream server": lambda: asyncio.run(from_upstream()),
}
print(json.dumps({name: outcome(each) for name, each in ATTEMPTS.items()}))  # noqa: T201
