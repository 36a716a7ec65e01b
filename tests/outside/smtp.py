"""The mail connector's SMTP connection, with the error that it records for `watchword mail status`."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from connectors.mail.configuration import Server
from connectors.mail.delivery import MailServer
from tests.outside.adapter import TIMEOUT_S, Client, Connection
from tests.support.mail.outbox import LEASE, Cluster, outbox
from watchword.v1.people_pb2 import MAIL_KIND_NEW_USER, Mail

# The server dies after it has received the message, when only its confirmation is missing.
DIALOG = (b"220 ready\r\n", b"250 hello\r\n", b"250 sender\r\n", b"250 recipient\r\n", b"354 go on\r\n", b"")


@asynccontextmanager
async def client(ports: list[int], _directory: Path) -> AsyncIterator[Client]:
    cluster = Cluster(Mail(mail_id="a1", kind=MAIL_KIND_NEW_USER, to="anna@example.org"))
    server = MailServer(Server("127.0.0.1", ports[0], None, False, "", "", TIMEOUT_S))

    async def request() -> bool:
        idle = asyncio.Event()

        async def pause(_seconds: float) -> None:
            idle.set()
            await asyncio.Event().wait()

        async with asyncio.TaskGroup() as tasks:
            working = tasks.create_task(outbox(cluster, server, sleep=pause).work(LEASE))
            await idle.wait()
            working.cancel()
        return any(outcome == "SENT" for _, outcome, *_ in cluster.finished)

    yield Client(request, lambda: json.loads(cluster.memory[-1])["trouble"])


CONNECTIONS = [Connection("smtp", client, dialog=DIALOG)]
