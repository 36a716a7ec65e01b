"""Runs command lines in this process, against a fake cluster."""

import io
from collections.abc import Callable

import pytest

from tests.support.client.fake_cluster import FakeCluster, FakeNode
from tools.main import run

Run = Callable[..., tuple[int, str, str]]


@pytest.fixture
def node(fake_cluster: FakeCluster) -> FakeNode:
    return fake_cluster.start(1)[0]


@pytest.fixture
def watchword(
    fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], node: FakeNode
) -> Run:
    """Run a command line with the fake cluster's profile; returns exit code, standard output and standard error."""
    monkeypatch.setenv("WATCHWORD_PROFILE", str(fake_cluster.profile_path()))

    def watchword(*arguments: str, stdin: str = "", encoding: str = "utf-8") -> tuple[int, str, str]:
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(stdin.encode(encoding)), "utf-8"))
        code = run(arguments)
        output = capsys.readouterr()
        return code, output.out, output.err

    return watchword
