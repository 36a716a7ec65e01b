"""The blocking client has the same answers and errors, in any thread."""

import os
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.fake_cluster import FakeCluster
from tests.support.end_to_end.running import wait_for
from watchword import errors
from watchword.blocking import BlockingClient
from watchword.client import Client
from watchword.v1 import authentication_pb2 as authentication


def test_it_returns_answers_and_raises_errors(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    node.answers["Verify"] = [authentication.VerifyResponse(decision=authentication.DECISION_ACCEPT)]
    node.answers["GetUser"] = [CallError(ErrorKind.NO_SUCH_USER)]
    with BlockingClient(fake_cluster.profile()) as client:
        assert client.verify("alice", "123456").accepted
        with pytest.raises(errors.NotFound):
            client.get_user("nobody")
    client.close()  # a second time does nothing


def test_threads_share_one_client(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    node.answers["Verify"] = [
        lambda request: authentication.VerifyResponse(
            decision=authentication.DECISION_ACCEPT if request.passcode == "1" else authentication.DECISION_REJECT
        )
    ]
    with BlockingClient(fake_cluster.profile()) as client, ThreadPoolExecutor(8) as pool:
        decisions = list(pool.map(lambda number: client.verify("alice", str(number % 2)).accepted, range(40)))
    assert decisions == [bool(number % 2) for number in range(40)]


def test_it_has_every_method_of_the_client() -> None:
    calls = {name for name, value in vars(Client).items() if callable(value) and not name.startswith("_")} - {"close"}
    assert {name for name in calls if hasattr(BlockingClient, name)} == calls


def test_it_has_every_call_that_the_manual_makes() -> None:
    docs = Path(__file__).parents[2] / "docs"
    pages = ((docs / page).read_text() for page in ("program.md", "program-site-users.md"))
    guide = "".join(page.partition("### Python")[2].partition("### Node")[0] for page in pages)
    calls = set(re.findall(r"client\.([a-z_]+)\(", guide + (docs / "client.md").read_text()))
    assert {"assess", "verify"} <= calls
    assert {name for name in calls if not hasattr(BlockingClient, name)} == set()


def test_closing_ends_waiting_calls_of_other_threads(fake_cluster: FakeCluster) -> None:
    """This includes calls that wait between two attempts."""
    (node,) = fake_cluster.start(1)
    node.answers["Verify"] = [CallError(ErrorKind.NO_QUORUM)]
    client = BlockingClient(fake_cluster.profile(), timeout_s=30.0)
    with ThreadPoolExecutor(4) as pool:
        waiting = [pool.submit(client.verify, "alice", "1") for _ in range(4)]
        wait_for(lambda: len(node.asked("Verify")) > 12, "several attempts")
        client.close()
        for each in waiting:
            with pytest.raises(errors.Unavailable):
                each.result(timeout=10)
    with pytest.raises(errors.Unavailable, match="closed"):
        client.verify("alice", "1")
    client.close()


def test_a_forked_child_never_waits_for_its_parents_lock(
    fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Another thread of the parent was beginning a call during the fork."""
    [node] = fake_cluster.start(1)
    node.answers["Verify"] = [authentication.VerifyResponse()]
    with BlockingClient(fake_cluster.profile()) as client, ThreadPoolExecutor(1) as child:
        client.verify("alice", "123456")
        with monkeypatch.context() as in_child, client._closing:
            in_child.setattr(os, "getpid", lambda: -1)
            error = child.submit(client.verify, "alice", "123456").exception(timeout=10)
            child.submit(client.close).result(timeout=10)
    assert isinstance(error, errors.Unavailable)
    assert error.not_sent
