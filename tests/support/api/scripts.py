"""Calls the HTTP API as a script does."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import httpx
import pytest

from tests.support.services.certificates import client_uri
from tests.support.services.direct_node import DirectNode
from tests.support.services.running_server import RunningServer
from tests.support.web.in_process import BASE, Web, web
from watchword.credentials import Credentials
from watchword.internal_client import InternalClient
from watchword.profile import Profile
from watchword.v1.administration_pb2 import Role
from watchword.v1.cluster_pb2 import GetStatusResponse

HOUR_MS = 3600 * 1000
USERS, REPORT = "Administration/ListUsers", "Console/GetReport"


def client_of(server: RunningServer, name: str) -> InternalClient:
    leaf = server.authority.leaf(client_uri(name))
    credentials = Credentials(ca=server.authority.certificate_pem, key=leaf.key_pem, certificate=leaf.certificate_pem)
    return InternalClient(Profile((server.address,), Path(), Path(), Path()), credentials=credentials)


@dataclass
class Scripts:
    node: DirectNode
    operator: InternalClient
    forwarding: InternalClient
    web: Web

    async def key(self, name="script", roles=("operator", "frontend"), networks=()):
        values = [Role.Value(f"ROLE_{each.upper()}") for each in roles]
        return (await self.operator.add_api_key(name, values, lifetime_ms=HOUR_MS, networks=networks))[0]

    async def call(self, key, method, fields=None, *, address="10.0.0.1", verb="POST", headers=(), content=None):
        transport = httpx.ASGITransport(self.web.client.app, client=(address, 1))
        headers = {**({"authorization": f"Bearer {key}"} if key else {}), **dict(headers)}
        async with httpx.AsyncClient(transport=transport, base_url=f"{BASE}/api/v1/") as client:
            return await client.request(verb, method, json=fields, content=content, headers=headers)

    async def outcome(self, *arguments, **options):
        """The status and the reason of a call."""
        response = await self.call(*arguments, **options)
        return response.status_code, response.json().get("reason") if response.is_error else ""


@asynccontextmanager
async def serving(server: RunningServer, node: DirectNode, directory: Path, name="api") -> AsyncIterator[Scripts]:
    """`name`: the certificate of the web server."""
    async with client_of(server, "operator") as operator, client_of(server, name) as forwarding:
        yield Scripts(node, operator, forwarding, web(directory, "[api]\n", forwarding))


@pytest.fixture(autouse=True)
def _version(node, monkeypatch):
    """The test node's status has no command version."""
    monkeypatch.setattr(node, "cluster_status", lambda: GetStatusResponse(command_version=7))
