"""Lists certificates and API keys, for the command line and the console."""

from typing import Literal, NamedTuple

from watchword.client import Client
from watchword.v1 import administration_pb2 as administration


class Credential(NamedTuple):
    """`application` is the program to which it belongs, if any."""

    kind: Literal["certificate", "api_key"]
    name: str
    application: str
    until_ms: int


async def all_clients(client: Client) -> list[administration.Client]:
    """All clients, including revoked ones."""
    found: list[administration.Client] = []
    token = ""
    while True:
        page = await client.list_clients(page_size=1000, page_token=token)
        found.extend(page.clients)
        if not (token := page.next_page_token):
            return found


async def valid_credentials(client: Client, now_ms: int) -> list[Credential]:
    certificates = [
        Credential("certificate", each.name, each.application, max(one.valid_until_ms for one in each.certificates))
        for each in await all_clients(client)
        if each.certificates and not each.revoked_ms
    ]
    keys = [
        Credential("api_key", each.name, each.application, each.expires_ms)
        for each in await client.list_api_keys()
        if not each.revoked_ms
    ]
    return [each for each in certificates + keys if now_ms < each.until_ms]
