"""Makes the fake nodes of the client's tests available here, and runs commands that import a file."""

import io
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.client.fake_cluster import FakeCluster, FakeNode, authority, fake_cluster
from tools.main import run

__all__ = ["authority", "fake_cluster"]


@pytest.fixture
def import_file(
    fake_cluster: FakeCluster,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    node: FakeNode,
    tmp_path: Path,
) -> Callable[..., tuple[int, str, str]]:
    """`group`: `user` or `token`. Returns exit code, standard output and standard error. `node` is the module's."""
    monkeypatch.setenv("WATCHWORD_PROFILE", str(fake_cluster.profile_path()))

    def import_file(group: str, text: str | bytes, *arguments: str, stdin: str = "") -> tuple[int, str, str]:
        monkeypatch.setattr("sys.stdin", io.StringIO(stdin))
        (tmp_path / "list.csv").write_bytes(text.encode() if isinstance(text, str) else text)
        code = run((group, "import", str(tmp_path / "list.csv"), *arguments))
        output = capsys.readouterr()
        return code, output.out, output.err

    return import_file
