"""The HTTP API in this process, in front of a node's real gRPC server."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.support.api.scripts import Scripts, serving
from tests.support.services.direct_node import DirectNode
from tests.support.services.fixtures import authority, node, server
from tests.support.services.running_server import RunningServer

__all__ = ["authority", "node", "server"]


@pytest.fixture
async def scripts(server: RunningServer, node: DirectNode, tmp_path: Path) -> AsyncIterator[Scripts]:
    async with serving(server, node, tmp_path) as made:
        yield made
