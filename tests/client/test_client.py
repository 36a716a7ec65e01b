"""The client against fake nodes over mutual TLS: decisions, failover with one request id, time limits and errors."""

import asyncio
import itertools
from datetime import timedelta
from pathlib import Path

import grpc
import pytest

from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.limits import RETRY_AFTER_S
from tests.support.client.fake_cluster import HANG, FakeCluster, write_profile
from tests.support.client.streaming import decided, each, failing, ids
from tests.support.services.certificates import Authority, client_uri
from watchword import errors
from watchword.client import Client, Verification
from watchword.failover import FailoverPolicy
from watchword.profile import Profile, load_profile
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import cluster_pb2 as cluster

ACCEPTED = authentication.VerifyResponse(
    decision=authentication.DECISION_ACCEPT, reason=authentication.REASON_ACCEPTED, token_id="t1"
)
REJECTED = authentication.VerifyResponse(
    decision=authentication.DECISION_REJECT,
    reason=authentication.REASON_REPLAYED,
    advice=authentication.ADVICE_TRY_AGAIN,
)
NO_QUORUM = CallError(ErrorKind.NO_QUORUM)
SHORT = FailoverPolicy(attempt_s_max=0.5)


def client_of(profile: Profile, *, timeout_s: float = 10.0, policy: FailoverPolicy | None = None) -> Client:
    """A client that begins with the first endpoint, and whose waits have no random part."""
    return Client(profile, timeout_s=timeout_s, policy=policy, random=lambda: 0.0)


async def test_an_acceptance(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    node.answers["Verify"] = [ACCEPTED]
    async with client_of(fake_cluster.profile()) as client:
        verification = await client.verify("alice", "123456", application="vpn", address="10.0.0.1", token_id="t1")
    assert verification == Verification(accepted=True, reason="ACCEPTED", advice="", token_id="t1")
    [request] = node.asked("Verify")
    assert (request.user_id, request.passcode, request.token_id) == ("alice", "123456", "t1")
    assert (request.client.application, request.client.address) == ("vpn", "10.0.0.1")
    assert 1 <= len(request.request_id) <= 64


async def test_a_rejection_has_the_reason_that_the_node_sent(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    node.answers["Verify"] = [REJECTED]
    async with client_of(fake_cluster.profile()) as client:
        verification = await client.verify("alice", "123456")
    assert verification == Verification(accepted=False, reason="REPLAYED", advice="TRY_AGAIN", token_id="")
    assert verification.decision == "REJECT"


@pytest.mark.parametrize("decision", [authentication.DECISION_UNSPECIFIED, 3, 4, 77])
async def test_an_unknown_decision_is_a_rejection(fake_cluster: FakeCluster, decision: int) -> None:
    [node] = fake_cluster.start(1)
    unknown = authentication.VerifyResponse(reason=99, advice=99)  # type: ignore[arg-type]
    unknown.decision = decision  # type: ignore[assignment]
    node.answers["Verify"] = [unknown]
    async with client_of(fake_cluster.profile()) as client:
        verification = await client.verify("alice", "123456")
    assert not verification.accepted
    assert (verification.decision, verification.reason, verification.advice) == ("REJECT", "", "")


@pytest.mark.parametrize(
    "failure", [grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.ABORTED, grpc.StatusCode.CANCELLED, NO_QUORUM, HANG]
)
async def test_the_next_node_gets_the_same_request_with_the_same_id(
    fake_cluster: FakeCluster, failure: grpc.StatusCode
) -> None:
    first, second = fake_cluster.start(2)
    first.answers["Verify"] = [failure]
    second.answers["Verify"] = [ACCEPTED]
    async with client_of(fake_cluster.profile(), policy=SHORT) as client:
        verification = await client.verify("alice", "123456")
    assert verification.accepted
    assert first.asked("Verify") == second.asked("Verify")


async def test_a_quorum_is_known_without_waiting_for_a_frozen_node(fake_cluster: FakeCluster) -> None:
    frozen, cut_off, serving = fake_cluster.start(3)
    frozen.answers["GetStatus"] = [HANG]
    cut_off.answers["GetStatus"] = [cluster.GetStatusResponse()]
    serving.answers["GetStatus"] = [cluster.GetStatusResponse(quorum=True)]
    async with client_of(fake_cluster.profile(), policy=FailoverPolicy(attempt_s_max=3600)) as client:
        assert await client.has_quorum()
    serving.answers["GetStatus"] = [cluster.GetStatusResponse()]
    async with client_of(fake_cluster.profile(), policy=SHORT) as client:
        assert not await client.has_quorum()


async def test_calls_and_streams_follow_new_endpoints(fake_cluster: FakeCluster) -> None:
    *old, new = fake_cluster.start(3)
    for node in fake_cluster.nodes:
        node.answers["Verify"] = [ACCEPTED]
        each(decided, node)
    async with Client(fake_cluster.profile().at(old[0].endpoint)) as client, client.stream() as verifier:
        for endpoints in ([node.endpoint for node in old], [old[1].endpoint, old[0].endpoint], [new.endpoint]):
            assert (await client.verify("alice", "1")).accepted
            assert (await verifier.verify("alice", "alice")).accepted
            client.use_endpoints(endpoints)
        assert [node.streams for node in old] == [1, 0], "the node in use was left"
        for node in old:
            node.stop()
        assert (await client.verify("alice", "1")).accepted
        assert (await verifier.verify("alice", "alice")).accepted
        assert [*await client.get_statuses()] == [new.endpoint]


async def test_a_stopped_node_is_skipped(fake_cluster: FakeCluster) -> None:
    gone, alive = fake_cluster.start(2)
    gone.stop()
    alive.answers["AddUser"] = [administration.AddUserResponse(user=administration.User(user_id="alice"))]
    async with client_of(fake_cluster.profile()) as client:
        added = await client.add_user("alice", request_id="one")
        again = await client.add_user("alice", request_id="one")
    assert added == again
    assert [request.request_id for request in alive.asked("AddUser")] == ["one", "one"]


async def test_the_next_call_begins_with_the_node_that_answered(fake_cluster: FakeCluster) -> None:
    first, second = fake_cluster.start(2)
    first.answers["Verify"] = [grpc.StatusCode.UNAVAILABLE, ACCEPTED]
    second.answers["Verify"] = [ACCEPTED]
    async with client_of(fake_cluster.profile()) as client:
        for _ in range(3):
            assert (await client.verify("alice", "123456")).accepted
    assert len(first.asked("Verify")) == 1
    assert len(second.asked("Verify")) == 3


async def test_each_call_has_a_new_request_id(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    node.answers["Verify"] = [REJECTED]
    async with client_of(fake_cluster.profile()) as client:
        for _ in range(3):
            await client.verify("alice", "123456")
    assert len({request.request_id for request in node.asked("Verify")}) == 3


async def test_it_waits_for_a_node_whose_queue_is_full(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    node.answers["Verify"] = [CallError(ErrorKind.QUEUE_FULL, "requests"), ACCEPTED]
    waits: list[float] = []

    async def sleep(seconds: float) -> None:
        waits.append(seconds)

    async with Client(fake_cluster.profile(), random=lambda: 0.0, sleep=sleep) as client:
        assert (await client.verify("alice", "123456")).accepted
    assert len(waits) == 1
    assert waits[0] >= RETRY_AFTER_S
    assert len({request.request_id for request in node.asked("Verify")}) == 1


async def test_a_missing_quorum_is_reported_in_time(fake_cluster: FakeCluster) -> None:
    for node in fake_cluster.start(3):
        node.answers["Verify"] = [NO_QUORUM]
    seconds = itertools.count(0.0, 0.25)
    async with Client(
        fake_cluster.profile(), timeout_s=3.0, random=lambda: 0.0, monotonic=lambda: next(seconds), sleep=_no_wait
    ) as client:
        with pytest.raises(errors.NoQuorum) as raised:
            await client.verify("alice", "123456")
    assert raised.value.reason == "NO_QUORUM"
    assert "majority" in str(raised.value)
    assert all(node.asked("Verify") for node in fake_cluster.nodes)


async def test_a_node_that_answered_with_a_refusal_is_not_called_silent(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    node.answers["Invite"] = [CallError(ErrorKind.CHANGE_PENDING, "another membership change")]
    seconds = itertools.count(0.0, 0.25)
    async with Client(
        fake_cluster.profile(), timeout_s=3.0, random=lambda: 0.0, monotonic=lambda: next(seconds), sleep=_no_wait
    ) as client:
        with pytest.raises(errors.Unavailable) as raised:
            await client.invite(600)
    told = f"{node.endpoint} answered: another membership change is still in progress"
    assert (raised.value.reason, raised.value.message) == ("CHANGE_PENDING", told)


async def _no_wait(seconds: float) -> None:
    assert seconds >= 0


async def test_a_stopped_cluster_is_reported_as_no_connection(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    node.stop()
    now = [0.0]  # with a short real deadline, an attempt on a busy machine would time out before it is refused

    async def use_up_the_time(_seconds: float) -> None:
        now[0] += 30

    async with Client(fake_cluster.profile(), timeout_s=30, sleep=use_up_the_time, monotonic=lambda: now[0]) as client:
        with pytest.raises(errors.NoConnection) as raised:
            await client.verify("alice", "123456")
    assert node.endpoint in str(raised.value)


async def test_a_hanging_cluster_is_reported_as_no_answer_in_time(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    node.answers["Verify"] = [HANG]
    async with client_of(fake_cluster.profile(), timeout_s=0.5) as client:
        with pytest.raises(errors.NoAnswerInTime):
            await client.verify("alice", "123456")


@pytest.mark.parametrize(
    ("failure", "kind", "words"),
    [
        (invalid("user_id", "must not be empty"), errors.InvalidArgument, "user_id"),
        (CallError(ErrorKind.REQUEST_ID_REUSED), errors.InvalidArgument, "request_id"),
        (CallError(ErrorKind.NO_IDENTITY, "is unknown"), errors.NotAllowed, "certificate"),
        (CallError(ErrorKind.ROLES_CHANGED), errors.NotAllowed, "role"),
        (CallError(ErrorKind.NO_SUCH_USER), errors.NotFound, "no such user"),
        (CallError(ErrorKind.USER_EXISTS), errors.AlreadyExists, "already"),
        (
            CallError(ErrorKind.CODE),
            errors.FailedPrecondition,
            "code",
        ),
        (CallError(ErrorKind.INTERNAL), errors.Unexpected, "log"),
        (grpc.StatusCode.UNIMPLEMENTED, errors.Unexpected, "UNIMPLEMENTED"),
        (grpc.StatusCode.DATA_LOSS, errors.Unexpected, "DATA_LOSS"),
    ],
)
async def test_an_error_of_a_node_is_raised_without_asking_another(
    fake_cluster: FakeCluster, failure: CallError, kind: type[errors.WatchwordError], words: str
) -> None:
    first, second = fake_cluster.start(2)
    first.answers["GetUser"] = [failure]
    async with client_of(fake_cluster.profile()) as client:
        with pytest.raises(kind) as raised:
            await client.get_user("alice")
    assert type(raised.value) is kind
    assert words in str(raised.value)
    assert "\n" not in str(raised.value)
    if isinstance(failure, CallError):
        assert raised.value.reason == failure.reason
    assert second.requests == []


async def test_an_error_names_the_invalid_field(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    node.answers["Verify"] = [CallError(ErrorKind.REQUEST_ID_REUSED)]
    async with client_of(fake_cluster.profile()) as client:
        with pytest.raises(errors.InvalidArgument) as raised:
            await client.verify("alice", "123456", request_id="one")
    assert raised.value.field == "request_id"


async def test_each_endpoint_is_asked_for_its_status_once(fake_cluster: FakeCluster) -> None:
    first, second, gone = fake_cluster.start(3)
    first.answers["GetStatus"] = [cluster.GetStatusResponse(quorum=True)]
    second.answers["GetStatus"] = [CallError(ErrorKind.ROLES_CHANGED)]
    gone.stop()
    async with client_of(fake_cluster.profile(), policy=SHORT) as client:
        found = await client.get_statuses()
    assert list(found) == [first.endpoint, second.endpoint, gone.endpoint]
    assert found[first.endpoint] == cluster.GetStatusResponse(quorum=True)
    assert isinstance(found[second.endpoint], errors.NotAllowed)
    assert isinstance(found[gone.endpoint], errors.NoConnection)


async def test_a_node_of_another_cluster_is_reported(fake_cluster: FakeCluster, tmp_path: Path) -> None:
    [node] = fake_cluster.start(1)
    stranger = Authority()
    profile = load_profile(write_profile(tmp_path / "stranger", stranger, [node.endpoint]))
    async with client_of(profile, timeout_s=0.5) as client:
        with pytest.raises(errors.NoConnection) as raised:
            await client.verify("alice", "123456")
    assert "CA did not issue" in str(raised.value)
    assert node.requests == []


@pytest.mark.parametrize("timeout_s", [0.0, -1.0, 30.5, float("nan")])
async def test_a_time_limit_out_of_range_is_refused(fake_cluster: FakeCluster, timeout_s: float) -> None:
    with pytest.raises(errors.InvalidArgument):
        Client(fake_cluster.profile("127.0.0.1:1"), timeout_s=timeout_s)


@pytest.mark.parametrize("passcode", ["12\udc8034", "x" * 100_000])
async def test_an_invalid_passcode_is_refused_without_repeating_it(fake_cluster: FakeCluster, passcode: str) -> None:
    [node] = fake_cluster.start(1)
    async with client_of(fake_cluster.profile()) as client:
        with pytest.raises(errors.InvalidArgument) as raised:
            await client.verify("alice", passcode)
    assert passcode not in str(raised.value)
    assert raised.value.__cause__ is None
    assert node.requests == []


async def test_an_expired_certificate_is_refused_before_anything_is_sent(
    fake_cluster: FakeCluster, authority: Authority
) -> None:
    [node] = fake_cluster.start(1)
    leaf = authority.leaf(client_uri("alice"), valid_for=-timedelta(days=1))
    profile = load_profile(fake_cluster.profile_path(leaf=leaf))
    with pytest.raises(errors.CredentialsError, match="expired on"):
        Client(profile)
    assert node.requests == []


async def test_a_key_of_another_certificate_is_refused(fake_cluster: FakeCluster, authority: Authority) -> None:
    profile = fake_cluster.profile("127.0.0.1:1")
    profile.key_file.write_bytes(authority.leaf(client_uri("bob")).key_pem)
    with pytest.raises(errors.CredentialsError, match="does not belong"):
        Client(profile)


async def test_a_chain_in_the_wrong_order_is_called_so(fake_cluster: FakeCluster, authority: Authority) -> None:
    profile = fake_cluster.profile("127.0.0.1:1")
    profile.certificate_file.write_bytes(authority.certificate_pem + profile.certificate_file.read_bytes())
    with pytest.raises(errors.CredentialsError, match="does not begin with the client's certificate"):
        Client(profile)


@pytest.mark.parametrize("name", ["ca_file", "certificate_file", "key_file"])
@pytest.mark.parametrize("contents", [None, b"", b"nonsense"])
def test_errors_name_unusable_files(fake_cluster: FakeCluster, name: str, contents: bytes | None) -> None:
    profile = fake_cluster.profile("127.0.0.1:1")
    path: Path = getattr(profile, name)
    path.unlink()
    if contents is not None:
        path.write_bytes(contents)
    with pytest.raises(errors.CredentialsError) as raised:
        Client(profile)
    assert str(path) in str(raised.value)


@pytest.mark.parametrize("streamed", [False, True])
async def test_calls_that_an_overloaded_node_refused_are_seldom_repeated(
    fake_cluster: FakeCluster, streamed: bool
) -> None:
    """Without a common budget, each call would be repeated eight times or more."""
    [node] = fake_cluster.start(1)
    busy = CallError(ErrorKind.TOO_MANY_CALLS, "sign-ins")
    node.answers["Verify"] = [busy]
    each(failing(busy), node)
    async with client_of(fake_cluster.profile()) as client, client.stream() as verifier:
        verify = verifier.verify if streamed else client.verify
        found = await asyncio.gather(*(verify("alice", "123456") for _ in range(150)), return_exceptions=True)
    assert {type(error) for error in found} == {errors.Overloaded}
    assert 150 <= len(node.asked("Verify")) + len(ids(node.batches)) <= 200
