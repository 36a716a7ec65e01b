"""The client behind a load balancer: new connections, hedged attempts, their budgets, and renewed certificates."""

import asyncio
from contextlib import AsyncExitStack
from dataclasses import replace

import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.balancer import balancing
from tests.support.client.fake_cluster import HANG
from tests.support.client.streaming import decided, each
from tests.support.services.certificates import client_uri
from watchword import connections, errors
from watchword.client import AccessContext, Client
from watchword.failover import FailoverPolicy, ReconnectBudget, RetryBudget
from watchword.profile import load_profile
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1.challenges_pb2 import Challenge
from watchword.v1.cluster_pb2 import GetStatusResponse

ACCEPT = authentication.VerifyResponse(decision=authentication.DECISION_ACCEPT)
NO_QUORUM, FULL = CallError(ErrorKind.NO_QUORUM), CallError(ErrorKind.QUEUE_FULL, "requests")
PATIENT = FailoverPolicy(attempt_s_max=30, hedge_s=30, backoff_s_max=0.05)
HEDGING = replace(PATIENT, hedge_s=0.3)
NEWER = f"2-{'2' * 32}"


@pytest.fixture
def nodes(fake_cluster):
    for node in fake_cluster.start(2):
        node.answers["Verify"] = [ACCEPT]
        each(decided, node)
    return fake_cluster.nodes


@pytest.fixture
async def balancer(nodes):
    async with balancing(nodes) as made:
        yield made


@pytest.fixture
async def connect(fake_cluster, balancer):
    async with AsyncExitStack() as stack:
        profile = fake_cluster.profile().at(balancer.endpoint)
        yield lambda policy=PATIENT: stack.enter_async_context(Client(profile, timeout_s=20, policy=policy))


async def until(holds) -> None:
    async with asyncio.timeout(20):
        while not holds():  # noqa: ASYNC110 - of other threads
            await asyncio.sleep(0.01)


def refusing(batches, _context):
    for batch in batches:
        results = [{"request_id": one.request_id, "error": NO_QUORUM.status()} for one in batch.requests]
        yield authentication.VerifyResults(results=results)


@pytest.mark.parametrize("by_verifier", [False, True])
@pytest.mark.parametrize("fault", ["no quorum", "timeout", "silence", "older"])
async def test_a_call_connects_again_and_reaches_another_node(nodes, connect, fault, by_verifier):
    bad, good = nodes
    client = await connect({"timeout": replace(PATIENT, attempt_s_max=0.5), "silence": HEDGING}.get(fault, PATIENT))
    if fault == "older":
        good.incarnation = NEWER
        client._incarnations.observe([("watchword-incarnation", NEWER)])
    elif fault == "no quorum":
        bad.answers["Verify"], bad.streaming = [NO_QUORUM], refusing
    else:
        bad.answers["Verify"], bad.streaming = [HANG], lambda *_: bad.wait_until_released() or ()
    assert (await (client.stream() if by_verifier else client).verify("alice", "alice", request_id="one")).accepted
    assert (good.batches[0].requests if by_verifier else good.asked("Verify"))[0].request_id == "one"


async def test_calls_that_fail_together_cause_one_connection(nodes, balancer, connect):
    nodes[0].answers["Verify"] = [NO_QUORUM]
    client = await connect()
    assert all(one.accepted for one in await asyncio.gather(*(client.verify("alice", "1") for _ in range(30))))
    assert balancer.opened == 2


@pytest.mark.parametrize("by_verifier", [False, True])
async def test_a_call_on_the_old_connection_gets_its_answer(nodes, balancer, connect, monkeypatch, by_verifier):
    old, new = nodes
    if by_verifier:  # a stream keeps its connection beyond this time
        monkeypatch.setattr(connections, "LINGER_S", 0.001)
    old.answers["Verify"] = [lambda _: old.wait_until_released() or ACCEPT] * (not by_verifier) + [NO_QUORUM]
    each(lambda request: old.wait_until_released() or decided(request), old)
    client = await connect()
    verifier = client.stream()
    slow = asyncio.create_task((verifier if by_verifier else client).verify("alice", "alice"))
    await until(lambda: old.requests or old.batches)
    assert (await client.verify("bob", "1")).accepted
    old._released.set()
    assert (await slow).accepted
    assert ([one.user_id for one in new.asked("Verify")], new.batches) == (["bob"], [])
    if by_verifier:
        await verifier.verify("carl", "carl")
        await until(lambda: balancer.open == 1)


async def test_an_overload_causes_no_connection_and_a_lost_quorum_only_a_few(nodes, balancer, connect, monkeypatch):
    monkeypatch.setattr(ReconnectBudget, "EVERY_S", 4096.0)
    client = await connect(replace(PATIENT, backoff_first_s=0.001, backoff_s_max=0.001))
    for error, opened in ((FULL, 1), (NO_QUORUM, 1 + ReconnectBudget.AT_ONCE)):
        nodes[0].answers["Verify"] = nodes[1].answers["Verify"] = [*[error] * 20, ACCEPT]
        assert (await client.verify("alice", "1")).accepted
        assert balancer.opened == opened


async def test_a_health_check_does_not_stay_with_a_node_without_a_quorum(nodes, connect):
    for node, quorum in zip(nodes, (False, True), strict=True):
        node.answers["GetStatus"] = [GetStatusResponse(quorum=quorum)]
    client = await connect()
    assert [await client.has_quorum() for _ in range(3)] == [False, True, True]


async def test_a_silent_node_is_hedged_except_for_await_and_under_overload(fake_cluster, nodes):
    silent, other = nodes
    silent.answers = {"Verify": [HANG], "Await": [HANG]}
    other.answers["Await"] = [Challenge()]
    async with Client(fake_cluster.profile(), policy=HEDGING, random=lambda: 0.0) as client:
        waiting = asyncio.create_task(client.await_("1"))
        await until(lambda: silent.requests)
        assert (await client.verify("alice", "1")).accepted
        assert other.asked("Verify")[0] == silent.asked("Verify")[0]
        assert other.asked("Await") == []
        waiting.cancel()
        other.answers["Verify"], client._timeout_s = [FULL, ACCEPT], 1.0
        with pytest.raises(errors.Unavailable):
            await client.verify("alice", "1")


def test_hedges_add_a_twentieth_at_most_and_silence_after_an_overload_keeps_the_connection():
    budget = RetryBudget()
    assert sum(budget.hedge() for _ in range(500)) == 100
    assert 99 <= sum(budget.answered() or budget.hedge() for _ in range(2000)) <= 100
    reconnects = ReconnectBudget()
    reconnects.overloaded(0.0)
    assert [reconnects.take(now, is_silent=True) for now in (1.0, 6.0)] == [False, True]


async def test_changed_certificate_files_are_used_once_they_are_complete(fake_cluster, nodes, monkeypatch):
    monkeypatch.setattr(connections, "FILES_AGAIN_S", 0.0)
    monkeypatch.setattr(connections, "FILES_WAIT_S", 20.0)
    profile, renewed, seen = fake_cluster.profile(), fake_cluster.authority.leaf(client_uri("renewed")), []
    answering = nodes[0].streaming
    nodes[0].streaming = lambda *call: seen.extend(call[1].auth_context()["peer_uri"]) or answering(*call)
    async with Client(profile.at(nodes[0].endpoint), policy=PATIENT) as client, client.stream() as verifier:
        for file, pem in ((profile.certificate_file, renewed.certificate_pem), (profile.key_file, renewed.key_pem)):
            file.write_bytes(pem)
            assert (await verifier.verify("alice", "alice")).accepted
    assert seen == [client_uri(name).encode() for name in ("alice", "renewed")]


async def test_paths_may_be_strings_and_an_address_none(fake_cluster, nodes):
    profile = load_profile(str(fake_cluster.profile_path()))
    async with Client(replace(profile, key_file=str(profile.key_file))) as client:
        access = AccessContext(user_address=None)
        assert (await client.verify("alice", "1", application="shop", address=None, access=access)).accepted
