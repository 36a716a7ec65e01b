"""Users who sign in all the time: `users.py FOLDER SUBNET`. Each attempt is a line in FOLDER/attempts.

At each machine's RADIUS server, one user's password goes to the directory, and another's to the upstream servers. One
user signs in by gRPC. Two strangers have right codes, but wrong passwords.
"""

import asyncio
import json
import socket
import sys
import time
from contextlib import suppress
from functools import partial
from itertools import count
from pathlib import Path
from uuid import uuid4

import pyotp

from tests.dependencies.servers import PASSWORD, USERS
from tests.support.radius.asking import ACCEPT, CHALLENGE, STATE, access_request, proven
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

GATEWAYS = {"ldap": 100, "radius": 101}  # their hosts, by where their passwords are checked
SENDS, RESEND_S, PAUSE_S = 3, 3.0, 2.5


def secret_of(user):
    return "ABCDEFGHIJ"[USERS.index(user)] + "EZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"


async def ask(gateway, servers, packet):
    """Like a gateway, sends a request three times to one server, and then moves that server to the end."""
    data = packet.RequestPacket()
    with socket.socket(type=socket.SOCK_DGRAM) as own:
        own.bind((f"{sys.argv[2]}.{gateway}", 0))
        own.setblocking(False)
        for server in [*servers]:
            for _ in range(SENDS):
                own.sendto(data, (f"{sys.argv[2]}.{server}", 1812))
                with suppress(TimeoutError):
                    async with asyncio.timeout(RESEND_S):
                        return proven(packet, await asyncio.get_running_loop().sock_recv(own, 4096))
            servers.append(servers.pop(0))
    return None


async def by_radius(gateway, order, password, user, codes):
    servers = [*order]
    reply = await ask(gateway, servers, access_request(user, password or uuid4().hex))
    if reply is not None and reply.code == CHALLENGE:
        reply = await ask(gateway, servers, access_request(user, next(codes), state=reply[STATE][0]))
    return "no answer" if reply is None else "accepted" if reply.code == ACCEPT else "rejected"


async def by_grpc(client, user, codes):
    try:
        return "accepted" if (await client.verify(user, next(codes))).accepted else "rejected"
    except WatchwordError as error:
        return str(error)


async def repeat(user, path, attempt):
    codes = map(pyotp.HOTP(secret_of(user)).at, count())
    while True:
        began_s = time.monotonic()
        record(path, began_s, await attempt(user, codes), time.monotonic() - began_s)
        await asyncio.sleep(PAUSE_S)


def record(*fields):
    with Path(sys.argv[1], "attempts").open("a") as file:
        file.write(json.dumps(fields) + "\n")


async def main():
    async with InternalClient(load_profile(Path(sys.argv[1], "shop/client.toml")), prefer_leader=True) as client:
        paths = {"grpc": partial(by_grpc, client)}
        for kind, gateway in GATEWAYS.items():
            paths[f"stranger {kind}"] = partial(by_radius, gateway, [1], None)
            for order in ([1, 2, 3], [2, 3, 1], [3, 1, 2]):
                paths[f"{kind} {order[0]}"] = partial(by_radius, gateway, order, PASSWORD)
        await asyncio.gather(*(repeat(user, *each) for user, each in zip(USERS, paths.items(), strict=True)))


if __name__ == "__main__":
    asyncio.run(main())
