"""Clusters that releases stored."""

import fcntl
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.released.releases import COMMAND_VERSIONS, PAUSE_S, StoredCluster
from tests.support.client.fake_cluster import authority, fake_cluster
from tests.support.end_to_end.fake_time import warm
from tests.support.kept_files import kept_path

__all__ = ["authority", "fake_cluster"]  # fixtures


def pytest_itemcollected(item: pytest.Item) -> None:
    """In several copies, these tests would only wait for the lock of `stored`, and use up their time limits."""
    if "stored" in getattr(item, "fixturenames", ()):
        item.add_marker(pytest.mark.serial)


@pytest.fixture(scope="module")
def version() -> str:
    """The release whose program a test starts. A test of stored data sets its own cases."""
    return [*COMMAND_VERSIONS][-1]


@pytest.fixture
def archive() -> str:
    return "cluster"


@pytest.fixture
def pause_s() -> int:
    return PAUSE_S


@pytest.fixture
def stored(tmp_path: Path, version: str, archive: str, pause_s: int) -> Iterator[StoredCluster]:
    # Stored nodes keep their ports, so only one test at a time may start them.
    with kept_path("stored.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        cluster = StoredCluster.unpack(version, tmp_path / "stored", archive, pause_s)
        with warm(cluster.environment) as cluster.environment:
            yield cluster
            cluster.close()
