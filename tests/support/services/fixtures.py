"""The fixtures of the services' tests: an authority, a node without Raft, and its gRPC server."""

from collections.abc import AsyncIterator, Iterator

import pytest

from cluster.services.api_keys.api_keys import ApiKeysService
from cluster.services.core.state_gateway import StateGateway
from cluster.services.staff.console_sessions import ConsoleSessions
from tests.support.services.certificates import Authority
from tests.support.services.direct_node import DirectNode
from tests.support.services.running_server import RunningServer, run_server


@pytest.fixture(scope="session")
def authority() -> Authority:
    return Authority()


@pytest.fixture
def node() -> Iterator[DirectNode]:
    made = DirectNode()
    yield made
    made.hashes.close()


@pytest.fixture
async def server(authority: Authority, node: DirectNode) -> AsyncIterator[RunningServer]:
    sessions = ConsoleSessions(StateGateway(node), lambda: node.now_ms)
    keys = ApiKeysService(StateGateway(node), lambda: node.now_ms)
    async with run_server(
        authority, node.roles_of, node.services, node.is_revoked, sessions=sessions, api_keys=keys
    ) as running:
        yield running
