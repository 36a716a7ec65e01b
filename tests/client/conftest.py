"""A cluster of fake nodes for each test. A test that has nodes runs with both transports."""

import pytest

from tests.support.client.fake_cluster import FakeCluster, authority
from tests.support.client.transports import transport

__all__ = ["authority", "transport"]  # fixtures


@pytest.fixture
def fake_cluster(tmp_path, authority, transport):
    cluster = FakeCluster(tmp_path / "profile", authority)
    yield cluster
    cluster.stop()
