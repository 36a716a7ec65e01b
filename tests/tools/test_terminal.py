"""Output of the real process that depends on the terminal."""

import os
import subprocess

import pytest

from tests.support.client.fake_cluster import FakeCluster
from tests.support.end_to_end.running import COMMAND
from watchword.v1 import administration_pb2 as administration


def watchword(*arguments: str, stdin: str = "", **environment: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [*COMMAND, *arguments],
        input=stdin,
        env={**os.environ, **environment},
        capture_output=True,
        text=True,
        check=False,
        timeout=60,
    )


@pytest.mark.parametrize("encoding", ["latin-1", "ascii"])
def test_a_name_that_the_terminal_cannot_encode_is_printed_in_numbers(fake_cluster: FakeCluster, encoding: str) -> None:
    [node] = fake_cluster.start(1)
    name = "\u5c71\u7530"
    node.answers["AddUser"] = [administration.AddUserResponse(user=administration.User(user_id=name))]
    node.answers["ListUsers"] = [administration.ListUsersResponse(users=[administration.User(user_id=name)])]
    for arguments in (("add", name), ("list",)):
        done = watchword(
            *("user", *arguments), WATCHWORD_PROFILE=str(fake_cluster.profile_path()), PYTHONIOENCODING=encoding
        )
        assert (done.returncode, done.stderr) == (0, ""), done.stderr
        assert "\\u5c71\\u7530" in done.stdout


def test_a_switch_is_shown_without_a_value() -> None:
    for arguments in (("help",), ("status", "--help"), ("events", "--help"), ("events", "tail", "--help")):
        text = watchword(*arguments).stdout
        assert "--json" in text
        assert "bool" not in text.lower()


def test_a_request_that_was_never_sent_is_not_reported_as_counted(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    path = str(fake_cluster.profile_path())
    node.stop()
    # The timeout lets a busy machine notice the refusal. After a timeout, nobody knows what was sent.
    done = watchword("verify", "alice", "-", "--timeout", "3", "--profile", path, stdin="123456\n")
    assert done.returncode == 3
    assert "no connection" in done.stderr
    assert "may have counted" not in done.stderr
