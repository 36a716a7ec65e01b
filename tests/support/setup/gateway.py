"""A RADIUS gateway, and a user who signs in through it."""

import asyncio

from pyrad.packet import AccessAccept

from tests.support.radius.asking import Gateway, access_request, proven

SECRET = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"
CODES = {0: "755224", 1: "287082", 2: "359152", 22: "184416"}  # of RFC 4226's secret, by counter


def is_accepted(host, secret, code):
    request = access_request("bob", code, secret=secret)

    async def ask():
        with Gateway() as gateway:
            # It is sent again, since the services restart in turns when a node has joined.
            return proven(request, await gateway.exchange(request.RequestPacket(), host.radius_port))

    return asyncio.run(ask()).code == AccessAccept


def with_gateway(tmp_path):
    return f'[gateway]\naddress = "127.0.0.1"\n[backups]\nfolder = "{tmp_path}/share"\n[administrator]\nuser = "anna"'


def add_bob(host):
    assert host.run("user", "add", "bob").code == 0
    done = host.run("token", "add", "bob", "--type", "hotp", "--secret", SECRET)
    assert done.code == 0, done.stderr
