"""Both examples obey the five rules of the manual and fail closed, with nodes whose answers are scripted."""

import asyncio
import time
from contextlib import AbstractAsyncContextManager
from pathlib import Path

import grpc
import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.examples.programs import ACCEPTED, ADDRESS, REJECTED, Terminal, running
from tests.support.client.balancer import balancing
from tests.support.client.fake_cluster import HANG, FakeCluster, FakeNode
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import challenges_pb2 as challenges
from watchword.v1.challenges_pb2 import Challenge, Requirement

ACCEPT = authentication.VerifyResponse(decision=authentication.DECISION_ACCEPT)
EXEMPT = Requirement(kind=challenges.REQUIREMENT_KIND_ACCEPT)
DENIED = Requirement(kind=challenges.REQUIREMENT_KIND_DENY)
PENDING = Challenge(decision=authentication.DECISION_PENDING, challenge_id="1")
FIRST, SECOND, RIVAL, TENTH = f"1-{'1' * 32}", f"2-{'2' * 32}", f"2-{'f' * 32}", f"10-{'a' * 32}"


def nodes_of(cluster: FakeCluster, count: int) -> list[FakeNode]:
    """Nodes that ask for a code and accept it."""
    nodes = cluster.start(count)
    for node in nodes:
        node.answers = {
            "Assess": [Requirement(kind=challenges.REQUIREMENT_KIND_SECOND_FACTOR)],
            "Begin": [Challenge(decision=authentication.DECISION_CHALLENGE)],
            "Verify": [ACCEPT],
        }
    return nodes


def certificate(cluster: FakeCluster) -> Path:
    return cluster.profile_path().with_name("client.pem")


def started(example: list[str], cluster: FakeCluster) -> AbstractAsyncContextManager[Terminal]:
    return running(example, certificate(cluster), *(node.endpoint for node in cluster.nodes))


async def test_a_retry_is_the_same_request_at_the_next_node(example, fake_cluster: FakeCluster) -> None:
    one, two = nodes_of(fake_cluster, 2)
    one.answers["Verify"] = [HANG, grpc.StatusCode.ABORTED, CallError(ErrorKind.NO_QUORUM)]
    two.answers["Verify"] = [grpc.StatusCode.CANCELLED, CallError(ErrorKind.QUEUE_FULL, "requests"), ACCEPT]
    async with started(example, fake_cluster) as terminal:
        assert await terminal.with_code("anna", "123456") == ACCEPTED
        first = one.asked("Verify")[0]
        assert one.asked("Verify") == two.asked("Verify") == [first] * 3
        assert (first.user_id, first.passcode, first.client.user_address) == ("anna", "123456", ADDRESS)

        one.requests.clear()
        two.requests.clear()
        assert await terminal.with_code("anna", "123456") == ACCEPTED
    assert one.requests == [], "it stays with the node that answers"
    assert len({first.request_id, *(request.request_id for _, request in two.requests)}) == 4


@pytest.mark.parametrize("fault", ["no quorum", "silence", "older", "overload"])
async def test_behind_a_load_balancer_it_connects_again_except_under_overload(example, fake_cluster, fault) -> None:
    bad, good = nodes = nodes_of(fake_cluster, 2)
    bad.incarnation = good.incarnation = SECOND
    full = [CallError(ErrorKind.QUEUE_FULL, "requests")] * 6
    answers = {"no quorum": [CallError(ErrorKind.NO_QUORUM)], "silence": [HANG], "overload": [*full, ACCEPT]}
    async with balancing(nodes) as balancer, running(example, certificate(fake_cluster), balancer.endpoint) as terminal:
        await terminal.begin("anna")
        bad.answers["Verify"], bad.incarnation = answers.get(fault, [ACCEPT]), FIRST if fault == "older" else SECOND
        assert await terminal.type("123456") == ACCEPTED
    assert good.asked("Verify") == ([] if fault == "overload" else bad.asked("Verify")[:1])


@pytest.mark.parametrize("method", ["Verify", "Await"])
async def test_a_second_node_is_asked_after_a_second_except_for_await(example, fake_cluster, method: str) -> None:
    slow, other = nodes_of(fake_cluster, 2)
    answer = ACCEPT if method == "Verify" else Challenge(decision=authentication.DECISION_ACCEPT)
    slow.answers[method], other.answers[method] = [lambda _: time.sleep(1.6) or answer], [HANG]
    if method == "Await":
        slow.answers["Begin"] = [PENDING]
    async with started(example, fake_cluster) as terminal:
        first = await terminal.with_code("anna", "123456")
        assert (await terminal.next() if method == "Await" else first) == ACCEPTED, "the first attempt goes on"
    assert other.asked(method) == (slow.asked(method)[:1] if method == "Verify" else [])


async def test_after_the_last_node_it_waits_as_long_as_it_is_told(example, fake_cluster, monkeypatch) -> None:
    monkeypatch.setattr("cluster.services.errors.RETRY_AFTER_S", 0.9)
    (node,) = nodes_of(fake_cluster, 1)
    node.answers["Assess"] = [DENIED, CallError(ErrorKind.NO_QUORUM), EXEMPT]
    async with started(example, fake_cluster) as terminal:
        assert await terminal.begin("anna") == REJECTED
        began = time.monotonic()
        assert await terminal.begin("anna") == ACCEPTED
    assert time.monotonic() - began >= 0.9


@pytest.mark.parametrize("method", ["Assess", "Begin", "Await", "Verify"])
async def test_no_error_and_no_unknown_value_admits_a_user(example, fake_cluster: FakeCluster, method: str) -> None:
    (node,) = nodes_of(fake_cluster, 1)
    if method == "Await":
        node.answers["Begin"] = [PENDING]
    kind = {"Assess": Requirement, "Verify": authentication.VerifyResponse}.get(method, Challenge)
    unknown = kind(**{"kind" if method == "Assess" else "decision": 99})
    refusal = CallError(ErrorKind.NOT_ALLOWED, "shop", "no role", "a role")
    node.answers[method] = [kind(), unknown, grpc.StatusCode.INTERNAL, refusal]
    async with started(example, fake_cluster) as terminal:
        said = []
        for _ in range(4):
            first = await terminal.with_code("anna", "123456")
            said.append(await terminal.next() if method == "Await" else first)
    assert said[:2] == [REJECTED, REJECTED]
    assert said[2].startswith("Failed: ")
    assert said[3].startswith("Failed: NOT_ALLOWED: ")
    assert "ask an operator" in said[3]
    assert len(node.asked(method)) == 4, "these errors are not retried"


@pytest.mark.long
async def test_a_sign_in_fails_if_no_node_answers(example, fake_cluster: FakeCluster) -> None:
    for node in nodes_of(fake_cluster, 2):
        node.answers["Verify"] = [HANG]
    async with started(example, fake_cluster) as terminal:
        assert (await terminal.with_code("anna", "123456")).startswith("Failed: ")


@pytest.mark.parametrize(
    ("seen", "older"), [(SECOND, FIRST), (SECOND, RIVAL), (SECOND, ""), (TENTH, SECOND), (FIRST, "malformed")]
)
async def test_the_answers_of_an_older_incarnation_are_ignored(example, fake_cluster, seen: str, older: str) -> None:
    one, two = nodes_of(fake_cluster, 2)
    one.incarnation = two.incarnation = seen
    one.answers["Assess"], two.answers["Assess"] = [EXEMPT], [HANG]  # a slow first connection asks both
    async with started(example, fake_cluster) as terminal:
        assert await terminal.begin("anna") == ACCEPTED
        one.incarnation, two.answers["Assess"] = older, [Requirement()]
        assert await terminal.begin("anna") == REJECTED
    assert len(one.requests) == 2


async def test_the_incarnation_is_learned_from_an_error_and_kept_for_the_next_start(example, fake_cluster) -> None:
    old, new = nodes_of(fake_cluster, 2)
    old.incarnation, new.incarnation = FIRST, SECOND
    refusal = CallError(ErrorKind.NOT_ALLOWED, "shop", "no role", "a role")
    old.answers["Assess"] = [CallError(ErrorKind.NO_QUORUM), EXEMPT, refusal]
    new.answers["Assess"] = [CallError(ErrorKind.NO_QUORUM), DENIED]
    for _ in range(2):
        async with started(example, fake_cluster) as terminal:
            assert await terminal.begin("anna") == REJECTED
    assert len(old.requests) == 3

    file = certificate(fake_cluster).with_name("client.incarnation")
    assert file.read_text() == f"{SECOND}\n"
    file.write_text("")
    async with started(example, fake_cluster) as terminal:
        with pytest.raises(asyncio.IncompleteReadError):
            await terminal.next()
