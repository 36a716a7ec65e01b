"""All three libraries obey the five rules of the manual and fail closed, with nodes whose answers are scripted.

On a slow machine, any attempt may be hedged or repeated. So no test relies on their number or speed.
"""

import asyncio
import threading
import time
from contextlib import suppress
from pathlib import Path

import grpc
import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.examples.programs import ADDRESS
from tests.support.client.balancer import balancing
from tests.support.client.fake_cluster import HANG, FakeCluster, FakeNode
from tests.support.client.libraries import Failed, pointed
from tests.support.services.certificates import client_uri
from watchword.errors import OlderIncarnation
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, DECISION_REJECT, VerifyResponse
from watchword.v1.challenges_pb2 import REQUIREMENT_KIND_ACCEPT, Challenge, Requirement
from watchword.v1.cluster_pb2 import GetStatusResponse

pytestmark = pytest.mark.timeout(900)  # Go's first build takes long
PATIENT_S = 30
ACCEPT, REJECT = VerifyResponse(decision=DECISION_ACCEPT), VerifyResponse(decision=DECISION_REJECT)
NO_QUORUM, FULL = CallError(ErrorKind.NO_QUORUM), CallError(ErrorKind.QUEUE_FULL, "requests")
NOT_ALLOWED = CallError(ErrorKind.NOT_ALLOWED, "shop", "no role", "a role")
FIRST, SECOND, RIVAL, TENTH = f"1-{'1' * 32}", f"2-{'2' * 32}", f"2-{'f' * 32}", f"10-{'a' * 32}"


def nodes_of(cluster: FakeCluster, *answers, incarnation: str = SECOND) -> list[FakeNode]:
    """One node for each answer to Verify."""
    nodes = cluster.start(len(answers))
    for node, answer in zip(nodes, answers, strict=True):
        node.answers = {"Verify": [answer], "GetStatus": [GetStatusResponse(quorum=True)]}
        node.incarnation = incarnation
    return nodes


def folder_of(cluster: FakeCluster, seen: str = "") -> Path:
    folder = cluster.profile_path().parent
    if seen:
        (folder / "client.incarnation").write_text(f"{seen}\n")
    return folder


async def until(holds, client=None) -> None:
    """Wait for a condition, and let the client make calls meanwhile."""
    async with asyncio.timeout(120):
        while not holds():
            await asyncio.sleep(0.05)
            assert client is None or await client.admits()


async def error_of(client) -> Failed:
    """The error of a client with a short timeout, from its first call that has reached a node."""
    async with asyncio.timeout(120):
        while True:
            with pytest.raises(Failed) as raised:
                await client.admits()
            if raised.value.reason not in {"DEADLINE", "NO_CONNECTION"}:
                return raised.value


# Rules 1 and 2


async def test_a_retry_is_the_same_request_and_each_call_has_a_new_id(library, fake_cluster):
    one, two = nodes_of(fake_cluster, None, None)
    codes = grpc.StatusCode.ABORTED, grpc.StatusCode.CANCELLED, grpc.StatusCode.DEADLINE_EXCEEDED
    one.answers["Verify"] = two.answers["Verify"] = [*codes, NO_QUORUM, FULL, ACCEPT]
    async with library.opened(folder_of(fake_cluster), PATIENT_S) as client:
        assert (await client.call("Verify", user="anna", passcode="123456", userAddress=ADDRESS))["accepted"]
        first, *others = one.asked("Verify") + two.asked("Verify")
        assert others == [first] * max(5, len(others))
        assert (first.user_id, first.passcode, first.client.user_address) == ("anna", "123456", ADDRESS)
        assert all(await asyncio.gather(*(client.admits() for _ in range(32))))
    assert len({each.request_id for each in one.asked("Verify") + two.asked("Verify")}) == 33


async def test_it_stays_with_the_node_that_answers(library, fake_cluster):
    bad, _ = nodes_of(fake_cluster, NO_QUORUM, ACCEPT)
    async with library.opened(folder_of(fake_cluster), PATIENT_S) as client:
        for _ in range(20):
            assert await client.admits()
    assert len({each.request_id for each in bad.asked("Verify")}) < 20


@pytest.mark.parametrize("answer", [NO_QUORUM, HANG, REJECT], ids=["no quorum", "silence", "older"])
async def test_behind_a_load_balancer_it_connects_again(library, fake_cluster, answer):
    bad, _ = nodes = nodes_of(fake_cluster, answer, ACCEPT)
    bad.incarnation = FIRST if answer is REJECT else SECOND
    folder = folder_of(fake_cluster, SECOND)
    async with balancing(nodes) as balancer, library.opened(pointed(folder, balancer.endpoint), PATIENT_S) as client:
        assert await client.admits()


async def test_new_connections_are_limited(library, fake_cluster):
    (node,) = nodes_of(fake_cluster, NO_QUORUM)
    folder = folder_of(fake_cluster)
    async with balancing([node]) as balancer, library.opened(pointed(folder, balancer.endpoint), PATIENT_S) as client:
        began, calls = time.monotonic(), asyncio.gather(*(client.admits() for _ in range(32)))
        await until(lambda: len(node.requests) > 100)
        node.answers["Verify"] = [ACCEPT]
        assert all(await calls)
        assert balancer.opened <= (9 if library.language == "python" else 2.1) + time.monotonic() - began


async def test_under_overload_it_waits_as_it_is_told_and_keeps_its_connection(library, fake_cluster, monkeypatch):
    monkeypatch.setattr("cluster.services.errors.RETRY_AFTER_S", 0.6)
    (node,) = nodes_of(fake_cluster, ACCEPT)
    node.answers["Await"] = [*[CallError(ErrorKind.QUEUE_FULL, "requests")] * 2, Challenge(decision=DECISION_ACCEPT)]
    folder = folder_of(fake_cluster)
    async with balancing([node]) as balancer, library.opened(pointed(folder, balancer.endpoint), PATIENT_S) as client:
        began = time.monotonic()
        assert (await client.call("Await", challengeId="1"))["accepted"]
        took_s = time.monotonic() - began
    assert took_s >= 1.2
    assert balancer.opened <= 1 + took_s // 2, "only an attempt that times out may cost a connection"


async def test_a_second_node_is_asked_while_the_first_attempt_goes_on(library, fake_cluster):
    meeting = threading.Barrier(2)

    def once_both_are_asked(_):
        meeting.wait(PATIENT_S)
        return ACCEPT

    # The second node's answer is useless, and the first one answers only an attempt that has waited for the second.
    _, second = nodes_of(fake_cluster, once_both_are_asked, once_both_are_asked)
    second.incarnation = FIRST
    async with library.opened(folder_of(fake_cluster, SECOND), PATIENT_S) as client:
        assert await client.admits()
    meeting.abort()


async def test_await_goes_to_a_second_node_only_after_its_deadline(library, fake_cluster):
    one, two = nodes_of(fake_cluster, None, None)
    one.answers["Await"] = two.answers["Await"] = [HANG, Challenge(decision=DECISION_ACCEPT)]
    async with library.opened(folder_of(fake_cluster), PATIENT_S) as client:
        began = time.monotonic()
        assert (await client.call("Await", challengeId="1"))["accepted"]
        assert time.monotonic() - began > 2.4


@pytest.mark.parametrize("timeout_s", [0.3, pytest.param(None, marks=pytest.mark.long)])
async def test_a_call_fails_if_no_node_answers(library, fake_cluster, timeout_s):
    nodes_of(fake_cluster, HANG, HANG)
    async with library.opened(folder_of(fake_cluster), timeout_s) as client:
        with pytest.raises(Failed, match=r"^UnavailableError DEADLINE"):
            await client.admits()


@pytest.mark.parametrize("library", ["go", "node"], indirect=True)
async def test_calls_that_are_too_short_to_fail_over_still_leave_a_silent_node(library, fake_cluster):
    _, good = nodes_of(fake_cluster, HANG, ACCEPT)
    async with library.opened(folder_of(fake_cluster), 0.9) as client, asyncio.timeout(120):
        while not good.requests:
            with suppress(Failed):
                await client.admits()


# Rules 3 and 4


async def test_no_error_and_no_unknown_value_admits_a_user(library, fake_cluster):
    (node,) = nodes_of(fake_cluster, None)
    calls = [
        ("Assess", {"user": "anna"}, Requirement, "kind", REQUIREMENT_KIND_ACCEPT),
        ("Begin", {"user": "anna", "session": "s" * 16}, Challenge, "decision", DECISION_ACCEPT),
        ("Await", {"challengeId": "1"}, Challenge, "decision", DECISION_ACCEPT),
        ("Verify", {"user": "anna", "passcode": "1"}, VerifyResponse, "decision", DECISION_ACCEPT),
    ]
    async with library.opened(folder_of(fake_cluster), PATIENT_S) as client:
        for method, fields, message, field, accepting in calls:
            for value in (0, 1, 2, 99) if method == "Await" else (*range(8), 99):
                node.answers[method] = [message(**{field: value})]
                assert (await client.call(method, **fields))["accepted"] is (value == accepting)
            for error, said in ((grpc.StatusCode.INTERNAL, "UNEXPECTED"), (NOT_ALLOWED, "NOT_ALLOWED")):
                node.answers[method] = [*[error] * 8, message(**{field: accepting})]  # which retries would reach
                with pytest.raises(Failed, match=f"^RefusedError {said}: "):
                    await client.call(method, **fields)


async def test_an_error_has_the_reason_and_the_advice_of_the_node(library, fake_cluster):
    node, stopped = nodes_of(fake_cluster, NO_QUORUM, None)
    stopped.stop()
    async with library.opened(folder_of(fake_cluster), 1) as client:
        assert str(await error_of(client)).startswith("UnavailableError NO_QUORUM: ")
        node.answers["Verify"] = [NOT_ALLOWED]
        error = await error_of(client)
    assert error.advice.startswith("ask an operator")
    assert error.message.count(error.advice) == 1


# Rule 5


@pytest.mark.parametrize(
    ("seen", "older"),
    [(SECOND, FIRST), (SECOND, RIVAL), (SECOND, ""), (TENTH, SECOND), (SECOND, "3-x"), (FIRST, f"1-{'f' * 32}")],
    ids=["lower", "rival", "unnamed", "two digits", "malformed", "rival of the first"],
)
async def test_the_answers_and_errors_of_an_older_incarnation_are_ignored(library, fake_cluster, seen, older):
    (node,) = nodes_of(fake_cluster, ACCEPT, incarnation=seen)
    async with library.opened(folder_of(fake_cluster), PATIENT_S) as client:
        assert await client.admits()
        assert not node.reported

        def upgrade(_):
            node.incarnation = seen
            return REJECT

        node.incarnation = older
        node.answers["Verify"] = [ACCEPT, NOT_ALLOWED, upgrade]
        assert not await client.admits()
        await until(lambda: node.reported == seen)


async def test_the_incarnation_is_learned_from_an_error_and_kept_for_the_next_start(library, fake_cluster):
    (node,) = nodes_of(fake_cluster, NOT_ALLOWED)
    file = folder_of(fake_cluster) / "client.incarnation"
    async with library.opened(file.parent, PATIENT_S) as client:
        await error_of(client)
    assert (file.read_text(), file.stat().st_mode & 0o777) == (f"{SECOND}\n", 0o644)
    assert len([*file.parent.glob("*incarnation*")]) == 1

    node.incarnation, node.answers["Verify"] = FIRST, [ACCEPT]
    async with library.opened(file.parent, 1) as client:
        error = await error_of(client)
    theirs = OlderIncarnation(node.endpoint, 1, 2, str(file))
    assert (error.kind, error.reason, error.advice) == ("UnavailableError", theirs.reason, theirs.advice)
    assert theirs.message in error.message


async def test_it_never_lowers_what_another_client_of_the_profile_has_stored(library, fake_cluster):
    nodes_of(fake_cluster, ACCEPT)
    nodes_of(fake_cluster, REJECT, incarnation=TENTH)
    file = folder_of(fake_cluster) / "client.incarnation"
    async with library.opened(file.parent, PATIENT_S) as client:
        file.write_text(TENTH)
        assert not await client.admits()
    assert file.read_text() == TENTH


async def test_it_remembers_an_incarnation_that_it_cannot_store(library, fake_cluster, tmp_path):
    old, new = nodes_of(fake_cluster, NO_QUORUM, ACCEPT)
    old.incarnation, folder = FIRST, folder_of(fake_cluster)
    async with library.opened(folder, PATIENT_S) as client:
        folder.rename(tmp_path / "moved")  # no permission would keep root from writing
        assert await client.admits()
        old.answers["Verify"], new.answers["Verify"] = [ACCEPT], [NO_QUORUM, REJECT]
        assert not await client.admits()


# The profile


async def test_a_renewed_certificate_is_used_once_its_files_match(library, fake_cluster):
    (node,) = nodes_of(fake_cluster, ACCEPT)
    folder, renewed = folder_of(fake_cluster), fake_cluster.authority.leaf(client_uri("alice"))
    async with library.opened(folder, PATIENT_S) as client:
        (folder / "client.pem").write_bytes(renewed.certificate_pem)
        noticed_at = time.monotonic() + 1.2
        await until(lambda: time.monotonic() > noticed_at, client)
        (folder / "client.key").write_bytes(renewed.key_pem)
        await until(lambda: node.certificate == renewed.certificate_pem, client)


async def test_an_unusable_file_is_named_at_the_start(library, fake_cluster):
    nodes_of(fake_cluster, ACCEPT)
    folder, key = folder_of(fake_cluster, SECOND), fake_cluster.authority.leaf(client_uri("bob")).key_pem.decode()
    for name, text, said in [
        ("client.toml", key, "PROFILE.*client.toml"),
        ("client.toml", "endpoints = []", "PROFILE.*endpoints"),
        ("client.toml", (folder / "client.toml").read_text().replace("127", "https://127"), "PROFILE.*HOST:PORT"),
        ("client.incarnation", "", "PROFILE.*client.incarnation"),
        ("ca.pem", "", "CREDENTIALS.*ca.pem"),
        ("client.key", key, "CREDENTIALS.*key"),
    ]:
        (folder_of(fake_cluster, SECOND) / name).write_text(text)
        with pytest.raises(Failed, match=f"^ProfileError {said}") as raised:
            await library.opened(folder).__aenter__()
        assert key.splitlines()[1] not in raised.value.message
