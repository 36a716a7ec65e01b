"""One node for all tests of a module. Each test has its own lease."""

from collections.abc import Iterator

import pytest

from tests.support.end_to_end.running import Cluster


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    cluster = Cluster.start(tmp_path_factory.mktemp("watchword") / "cluster", "--nodes", "1")
    yield cluster
    cluster.close()
