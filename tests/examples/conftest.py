"""The examples, each built once."""

import pytest

from tests.examples.programs import go_example, node_example
from tests.support.client.fake_cluster import authority, fake_cluster
from tests.support.end_to_end.fixtures import start
from tests.support.haproxy import proxy
from tests.support.long import long_except

__all__ = ["authority", "fake_cluster", "proxy", "start"]  # fixtures


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory) -> list[str]:
    return node_example(tmp_path_factory.mktemp("node"))


@pytest.fixture(scope="session")
def go(tmp_path_factory: pytest.TempPathFactory) -> list[str]:
    return go_example(tmp_path_factory.mktemp("go"))


@pytest.fixture(params=long_except(["node", "go"], "node"))
def example(request: pytest.FixtureRequest) -> list[str]:
    command: list[str] = request.getfixturevalue(request.param)
    return command
