"""The console in this process, with a substitute for the cluster."""

from pathlib import Path

import pytest

from tests.support.console.fake import CODE, LOCKED, NOW_MS, FakeConsoleCluster, explained
from tests.support.web.in_process import Web, web


@pytest.fixture
def cluster() -> FakeConsoleCluster:
    return FakeConsoleCluster(codes={CODE}, people={"anna": explained("anna", LOCKED), "bert": explained("bert")})


@pytest.fixture
def now_s() -> list[float]:
    return [NOW_MS / 1000]


@pytest.fixture
def site(tmp_path: Path, cluster: FakeConsoleCluster, now_s: list[float]) -> Web:
    return web(tmp_path, "posts_per_second = 10000\n[console]\n", cluster, now_s=lambda: now_s[0])
