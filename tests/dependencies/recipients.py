"""Stand-ins for a provider of text messages, a SIP trunk and a SIEM, and a program that has a user called and texted.

`recipients.py FOLDER serve ADDRESS` writes what arrives to FOLDER/arrivals. `recipients.py FOLDER begin TEXTED CALLED`
begins both sign-ins, and prints when it did so and how the call has ended.
"""

import asyncio
import json
import os
import ssl
import sys
import time
from contextlib import closing, suppress
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from demo.telephones.behavior import BEHAVIORS
from demo.telephones.telephone import Telephones
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

TEXTS_PORT, SIP_PORT, SYSLOG_PORT = 8443, 5060, 6514
PRESSES_HASH = BEHAVIORS["001"]


def note(kind, content):
    with Path(sys.argv[1], "arrivals").open("a") as file:
        file.write(json.dumps([kind, time.monotonic(), content]) + "\n")


async def take_text(reader, writer):
    with closing(writer), suppress(OSError, EOFError):
        target = (await reader.readuntil(b"\r\n\r\n")).split()[1].decode()
        note("text", parse_qs(urlsplit(target).query)["to"][0])
        writer.write(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")


async def take_events(reader, writer):
    with closing(writer), suppress(OSError):
        async for line in reader:
            note("event", json.loads(line[line.index(b"{") :]))


async def serve(address):
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(Path(sys.argv[1], "dc1.pem"))
    await asyncio.start_server(take_text, address, TEXTS_PORT, ssl=tls)
    await asyncio.start_server(take_events, address, SYSLOG_PORT, ssl=tls)
    async with Telephones.open(address, SIP_PORT, lambda _, number, __: note("call", number), lambda _: PRESSES_HASH):
        await asyncio.Event().wait()


async def begin(texted, called):
    async with InternalClient(load_profile(Path(sys.argv[1], "shop/client.toml")), timeout_s=15) as client:
        began_s = time.monotonic()
        text, call = await asyncio.gather(
            client.begin(texted, os.urandom(16), method="TEXT_MESSAGE"),
            client.begin(called, os.urandom(16), method="PHONE_CALL"),
        )
        if call.is_open:
            call = await client.await_(call.challenge_id)
    sys.stdout.write(json.dumps([began_s, text.decision, call.decision]))


if __name__ == "__main__":
    asyncio.run({"serve": serve, "begin": begin}[sys.argv[2]](*sys.argv[3:]))
