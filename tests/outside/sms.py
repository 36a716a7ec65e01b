"""The text connector's connections to a message center and to an HTTP provider."""

from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from pathlib import Path

from connectors.sms.configuration import load_configuration
from connectors.sms.provider import Fate, Text
from tests.outside.adapter import TIMEOUT_S, Client, Connection
from tests.support.sms import scripted_center as center


@asynccontextmanager
async def client(file: Path) -> AsyncIterator[Client]:
    accounts = load_configuration(file).accounts()
    account = accounts.choose_for_country("DE")

    async def request() -> bool:
        return (await account.send(Text("r", "+493023125001", "482913", account.sender))).fate is Fate.ACCEPTED

    accounts.open()
    try:
        yield Client(request, lambda: account.route().error)
    finally:
        await accounts.close()


def smpp(ports: list[int], directory: Path) -> AbstractAsyncContextManager[Client]:
    return client(center.smpp_file(directory, ports, top=f"timeout_s = {TIMEOUT_S}"))


def http(ports: list[int], directory: Path) -> AbstractAsyncContextManager[Client]:
    top = f'profile = "client.toml"\nsender = "Watchword"\ntimeout_s = {TIMEOUT_S}'
    table = f'[http]\nurl = "http://127.0.0.1:{ports[0]}/"\nfields = {{ text = "{{text}}" }}'
    return client(center.configuration_file(directory, f"{top}\n{table}"))


@asynccontextmanager
async def working(_directory: Path) -> AsyncIterator[int]:
    async with center.message_center() as running:
        yield running.port


BOUND = center.pdu(center.TRANSCEIVER | center.RESPONSE, 0, 1, b"center\0")
CONNECTIONS = [
    Connection("smpp bind", smpp, working, dialog=(b"", BOUND[:-3])),
    Connection("smpp text", smpp, dialog=(b"", BOUND, b"\0\0\0\x15\x80")),
    Connection("http texts", http, dialog=(b"", b'HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n{"status')),
]
