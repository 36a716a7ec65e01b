"""Which connection profile a command uses."""

import os
import shlex
from pathlib import Path

import pytest

from tests.support.client.fake_cluster import FakeCluster, FakeNode
from tools.main import run
from watchword.v1 import administration_pb2 as administration


@pytest.fixture
def node(fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> FakeNode:
    monkeypatch.delenv("WATCHWORD_PROFILE", raising=False)
    (node,) = fake_cluster.start(1)
    node.answers["UnlockUser"] = [administration.UnlockUserResponse()]
    node.answers["EnableUser"] = [administration.EnableUserResponse()]
    return node


def test_the_option_may_come_before_or_after_the_command(
    node: FakeNode, fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    path = fake_cluster.profile_path()
    monkeypatch.chdir(tmp_path)  # a checkout may hold the profile of a development cluster
    assert run(["unlock", "alice"]) == 2
    for line in (
        f"--profile {path} unlock alice",
        f"unlock --profile {path} alice",
        f"unlock alice --profile {path}",
        f"user --profile {path} enable alice",
        f"--profile no-such-file user enable alice --profile {path}",
    ):
        assert run(shlex.split(line)) == 0
    assert len(node.requests) == 5
    (tmp_path / "here").mkdir()
    (tmp_path / "here" / ".watchword").symlink_to(path.parent)
    monkeypatch.chdir(tmp_path / "here")
    assert run(["unlock", "alice"]) == 0


def test_without_a_profile_here_that_of_the_home_directory_counts(
    node: FakeNode, fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    home, here = tmp_path / "home", tmp_path / "here"
    home.mkdir()
    (home / ".watchword").symlink_to(fake_cluster.profile_path().parent)
    (here / ".watchword").mkdir(parents=True)
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.chdir(here)
    assert run(["unlock", "alice"]) == 0
    assert len(node.requests) == 1
    (here / ".watchword" / "client.toml").write_text("none")
    assert run(["unlock", "alice"]) == 2, "a profile here comes first"


def test_the_default_profile_of_another_user_is_refused(
    node: FakeNode,
    fake_cluster: FakeCluster,
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    """In a directory such as /tmp, another user could leave a profile that names their own server."""
    planted = tmp_path / ".watchword" / "client.toml"
    planted.parent.mkdir()
    planted.write_bytes(fake_cluster.profile_path().read_bytes())
    monkeypatch.chdir(tmp_path)
    if os.geteuid() == 0:
        os.chown(planted, 12_345, -1)
    else:
        monkeypatch.setattr(os, "geteuid", lambda: 12_345)
    assert run(["unlock", "alice"]) == 2
    assert node.requests == []
    assert "belongs to another user: to use it all the same, add --profile" in capsys.readouterr().err
