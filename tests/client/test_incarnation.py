"""A client that has called a restored node uses no answer of a node with data from before the restore."""

import asyncio
from pathlib import Path

import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.fake_cluster import FakeCluster, FakeNode
from tests.support.client.streaming import decided, each, raised_by
from watchword import errors
from watchword.client import Client
from watchword.failover import FailoverPolicy
from watchword.incarnation import KEY, Incarnation, IncarnationMemory, parse
from watchword.profile import Profile
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import cluster_pb2 as cluster
from watchword.v1 import events_pb2 as events

OLD, NEW, OTHER, NEWER = f"1-{'1a' * 16}", f"2-{'2a' * 16}", f"2-{'2b' * 16}", f"3-{'3a' * 16}"
ACCEPTED = authentication.VerifyResponse(
    decision=authentication.DECISION_ACCEPT, reason=authentication.REASON_ACCEPTED, token_id="t1"
)
QUICK = FailoverPolicy(attempt_s_max=0.3)


def metadata(text: str) -> list[tuple[str, str | bytes]]:
    return [("content-type", "x"), (KEY, text)] if text else []


@pytest.fixture
def pair(fake_cluster: FakeCluster) -> tuple[FakeNode, FakeNode]:
    """A node from before the restore, which accepts every passcode, and a restored node."""
    old, restored = fake_cluster.start(2)
    old.incarnation, restored.incarnation = OLD, NEW
    for node in (old, restored):
        node.answers["Verify"] = [ACCEPTED]
        node.answers["GetStatus"] = [cluster.GetStatusResponse()]
    return old, restored


def client_at(
    fake_cluster: FakeCluster, *nodes: FakeNode, timeout_s: float = 10.0, policy: FailoverPolicy = QUICK
) -> Client:
    profile = fake_cluster.profile()
    chosen = Profile(
        tuple(node.endpoint for node in nodes),
        profile.ca_file,
        profile.certificate_file,
        profile.key_file,
        incarnation_file=profile.incarnation_file,
    )
    return Client(chosen, timeout_s=timeout_s, policy=policy, random=lambda: 0.0)


async def call_once(fake_cluster: FakeCluster, node: FakeNode) -> Path:
    """Let another client with the same profile call the node; return the file where it remembers the incarnation."""
    async with client_at(fake_cluster, node) as client:
        await client.verify("alice", "1")
    path = fake_cluster.profile().incarnation_file
    assert path is not None
    return path


async def test_without_a_restore_no_file_is_written(fake_cluster: FakeCluster, pair: tuple[FakeNode, FakeNode]) -> None:
    path = await call_once(fake_cluster, pair[0])
    assert not path.exists()
    pair[0].incarnation = ""
    assert not (await call_once(fake_cluster, pair[0])).exists()


@pytest.mark.parametrize("left_over", [OLD, "", OTHER])
async def test_an_acceptance_of_an_old_node_is_not_used_and_another_is_asked(
    fake_cluster: FakeCluster, pair: tuple[FakeNode, FakeNode], left_over: str
) -> None:
    old, restored = pair
    old.incarnation = left_over
    path = await call_once(fake_cluster, restored)
    assert path.read_text() == f"{NEW}\n"
    restored.answers["Verify"] = [authentication.VerifyResponse(decision=authentication.DECISION_REJECT)]
    async with client_at(fake_cluster, old, restored) as client:
        assert not (await client.verify("alice", "1")).accepted
    assert len(old.asked("Verify")) == 1


async def test_an_error_names_the_old_node_if_no_other_answers(
    fake_cluster: FakeCluster, pair: tuple[FakeNode, FakeNode]
) -> None:
    old, restored = pair
    await call_once(fake_cluster, restored)
    async with client_at(fake_cluster, old, timeout_s=0.5) as client:
        error = await raised_by(client.verify("alice", "1"))
    assert isinstance(error, errors.OlderIncarnation)
    assert (error.reason, "stop that node" in error.advice) == ("OLDER_INCARNATION", True)
    assert f"{old.endpoint} belongs to incarnation 1, but the cluster's latest is 2" in error.message


async def test_an_error_of_an_old_node_is_ignored(fake_cluster: FakeCluster, pair: tuple[FakeNode, FakeNode]) -> None:
    old, restored = pair
    await call_once(fake_cluster, restored)
    old.answers["Verify"] = [CallError(ErrorKind.ROLES_CHANGED)]
    async with client_at(fake_cluster, old, restored) as client:
        assert (await client.verify("alice", "1")).accepted


async def test_a_running_client_notices_a_restore(fake_cluster: FakeCluster, pair: tuple[FakeNode, FakeNode]) -> None:
    old, restored = pair
    async with client_at(fake_cluster, old, restored) as client:
        await client.verify("alice", "1")
        old.incarnation = NEWER  # restored again, at the same address
        await client.verify("alice", "1")
        old.incarnation = OLD
        restored.incarnation = NEWER
        await client.verify("alice", "1")
    assert len(restored.asked("Verify")) == 1


async def test_the_status_of_an_old_node_is_an_error(
    fake_cluster: FakeCluster, pair: tuple[FakeNode, FakeNode]
) -> None:
    old, restored = pair
    # Each node is asked once, and a busy machine needs more than QUICK's time to connect.
    async with client_at(fake_cluster, old, restored, policy=FailoverPolicy(attempt_s_max=10.0)) as client:
        statuses = await client.get_statuses()
    assert isinstance(statuses[old.endpoint], errors.OlderIncarnation)
    assert isinstance(statuses[restored.endpoint], cluster.GetStatusResponse)


async def test_answers_of_an_old_node_on_a_stream_are_not_used(
    fake_cluster: FakeCluster, pair: tuple[FakeNode, FakeNode]
) -> None:
    old, restored = pair
    each(decided, old)
    each(decided, restored)
    await call_once(fake_cluster, restored)
    async with client_at(fake_cluster, old, restored) as client, client.stream() as verifier:
        found = await asyncio.gather(*(verifier.verify("a", "a") for _ in range(5)))
        assert all(verification.accepted for verification in found)
    assert (old.streams, sum(len(batch.requests) for batch in restored.batches)) == (1, 5)


async def test_events_of_an_old_node_are_not_returned(
    fake_cluster: FakeCluster, pair: tuple[FakeNode, FakeNode]
) -> None:
    old, restored = pair
    for node, index in ((old, 1), (restored, 2)):
        gap = events.EventGap(from_index=index, to_index=index)
        node.answers["Read"] = [events.ReadEventsResponse(gaps=[gap])]
    await call_once(fake_cluster, restored)
    async with client_at(fake_cluster, old, restored) as client:
        read = [response async for response in client.read_events(events.ReadEventsRequest())]
    assert [response.gaps[0].from_index for response in read] == [2]


# The file beside the profile


def test_the_newest_incarnation_is_kept_in_the_file(tmp_path: Path) -> None:
    file = tmp_path / "client.incarnation"
    memory = IncarnationMemory(file)
    memory.check(metadata(NEW), "a")
    memory.check(metadata(NEW), "b")
    again = IncarnationMemory(file)
    with pytest.raises(errors.OlderIncarnation, match="incarnation 1, but the cluster's latest is 2"):
        again.check(metadata(""), "a")
    with pytest.raises(
        errors.OlderIncarnation, match="incarnation 2, but another restore has the same number"
    ) as raised:
        again.check(metadata(OTHER), "a")
    assert raised.value.advice.endswith(f"remove {file} and restart this client; otherwise stop that node")
    assert (memory.report, again.report) == ((), ((KEY, NEW),))
    again.check(metadata(NEWER), "a")
    assert (again.counter, file.read_text()) == (3, f"{NEWER}\n")
    assert [path.name for path in tmp_path.iterdir()] == ["client.incarnation"]


def test_an_unreadable_or_invalid_file_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "client.incarnation"
    for text in ("", "2-xyz", "0-" + "0" * 32, "2-" + "a" * 33, NEW * 100):
        file.write_text(text)
        with pytest.raises(errors.ProfileError, match="does not name an incarnation"):
            IncarnationMemory(file)
    file.unlink()
    file.mkdir()
    with pytest.raises(errors.ProfileError, match="cannot be read"):
        IncarnationMemory(file)


def test_without_a_writable_file_the_client_still_remembers(tmp_path: Path) -> None:
    memory = IncarnationMemory(tmp_path / "nowhere" / "client.incarnation")
    memory.check(metadata(NEW), "a")
    with pytest.raises(errors.OlderIncarnation):
        memory.check(metadata(OLD), "a")


def test_the_text_of_an_incarnation() -> None:
    assert parse(NEW) == Incarnation(2, "2a" * 16)
    assert str(parse(NEW)) == NEW
    for text in ("", "2", "-", f"02-{'a' * 32}", f"2-{'A' * 32}", f"2-{'a' * 31}", f"99999999999-{'a' * 32}"):
        assert parse(text) is None


async def test_a_refusal_by_a_restored_node_is_raised_unchanged(
    fake_cluster: FakeCluster, pair: tuple[FakeNode, FakeNode]
) -> None:
    _, restored = pair
    await call_once(fake_cluster, restored)
    restored.answers["Create"] = [CallError(ErrorKind.ROLES_CHANGED)]
    async with client_at(fake_cluster, restored) as client:
        with pytest.raises(errors.NotAllowed):
            async for _ in client.create_backup(()):
                pass
