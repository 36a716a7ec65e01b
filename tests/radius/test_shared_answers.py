"""Shared answers: a packet's password is checked once, however many servers receive the packet."""

import asyncio
from pathlib import Path

import pytest

from frontends.errors import NoDecision
from frontends.radius import packets
from frontends.radius.answers import Accepted, Answer, Challenged, Rejected
from frontends.radius.configuration import Configuration
from frontends.radius.first_factor import Authenticated, Refused, UpstreamChallenge
from frontends.radius.packets import Request
from frontends.radius.shared_answers import SharedAnswers
from frontends.radius.sign_in import AccessRequests
from frontends.radius.typed import Typed
from tests.support.radius.asking import SECRET, access_request
from tests.support.radius.in_process import UNAVAILABLE, FakeCluster, access_requests, client, configured
from watchword import errors

KEY = SECRET.encode()
UPSTREAM = '[upstream]\nservers = ["127.0.0.1:1"]\nsecret = "file:secret"\n'


class OnceOnly:
    """A password check that accepts the first password and rejects all others."""

    def __init__(self) -> None:
        self.asked = 0
        self.begun, self.answers = asyncio.Event(), asyncio.Event()

    async def check(
        self, _user: str, _password: Typed, _request: Request, _challenge: UpstreamChallenge | None = None
    ) -> Authenticated | Refused:
        self.asked += 1
        is_first = self.asked == 1
        self.begun.set()
        await self.answers.wait()
        return Authenticated() if is_first else Refused()


def two_servers(
    directory: Path, cluster: FakeCluster, checker: OnceOnly, *options: str
) -> tuple[Configuration, AccessRequests, AccessRequests]:
    configuration = configured(directory, client('password = "radius"', *options) + UPSTREAM)
    first, second = (access_requests(cluster, KEY, configuration.options, {"radius": checker}) for _ in range(2))
    return configuration, first, second


def request() -> Request:
    return packets.read(access_request("alice", "x").RequestPacket(), KEY)


async def test_both_servers_give_the_answer_of_the_first(tmp_path: Path) -> None:
    """The second server receives the packet while the first one still checks it, and once more later."""
    checker = OnceOnly()
    configuration, first, second = two_servers(tmp_path, FakeCluster(), checker)
    asked = request()
    answers = [asyncio.create_task(each.answer(asked, configuration.clients[0], "id")) for each in (first, second)]
    await checker.begun.wait()
    checker.answers.set()
    one, other = await asyncio.gather(*answers)
    assert isinstance(one, Challenged)
    assert one == other == await second.answer(asked, configuration.clients[0], "id")
    assert checker.asked == 1
    assert isinstance(await second.answer(asked, configuration.clients[0], "another packet"), Rejected)


async def test_no_answer_if_the_first_server_dies(tmp_path: Path) -> None:
    """`on_unavailable = "accept"` does not apply, since the cluster is available."""
    checker = OnceOnly()
    options = 'on_unavailable = "accept"', "timeout_s = 0.2"
    cluster = FakeCluster()
    configuration, first, _ = two_servers(tmp_path, cluster, checker, *options)
    _, second, _ = two_servers(tmp_path, FakeCluster(requests=cluster.requests), checker, *options)
    dying = asyncio.create_task(first.answer(request(), configuration.clients[0], "id"))
    await checker.begun.wait()
    cluster.fails = UNAVAILABLE
    dying.cancel()
    with pytest.raises(NoDecision):
        await second.answer(request(), configuration.clients[0], "id")
    assert checker.asked == 1


@pytest.mark.parametrize("again", [0, 1])
async def test_the_next_server_checks_if_the_first_got_no_answer(tmp_path: Path, again: int) -> None:
    """The next server is the other one, or the same one when the packet is repeated."""
    checker = OnceOnly()
    configuration, *servers = two_servers(tmp_path, FakeCluster(), checker, "timeout_s = 0.5")
    with pytest.raises(NoDecision):
        await servers[0].answer(request(), configuration.clients[0], "id")
    checker.answers.set()
    answer = await servers[again].answer(request(), configuration.clients[0], "id")
    assert checker.asked == 2
    assert await servers[1 - again].answer(request(), configuration.clients[0], "id") == answer
    assert checker.asked == 2


async def test_a_turn_is_taken_again_if_the_cluster_did_not_answer(tmp_path: Path) -> None:
    """The cluster took the turn, but its answer was lost, as when the leader dies. The repeated packet succeeds."""

    class Losing(FakeCluster):
        async def put_continuation(
            self, user_id: str, contents: bytes, *, seconds: int, request_id: str | None = None
        ) -> bytes:
            is_first = not self.requests
            found = await super().put_continuation(user_id, contents, seconds=seconds, request_id=request_id)
            if is_first:
                raise UNAVAILABLE
            return found

    checker = OnceOnly()
    checker.answers.set()
    configuration, first, _ = two_servers(tmp_path, Losing(), checker)
    with pytest.raises(NoDecision):
        await first.answer(request(), configuration.clients[0], "id")
    assert isinstance(await first.answer(request(), configuration.clients[0], "id"), Challenged)
    assert checker.asked == 1


async def test_passwords_are_checked_if_the_cluster_stores_no_turns(tmp_path: Path) -> None:
    """The cluster is too old for turns, or has no room for them."""

    class Full(FakeCluster):
        async def put_continuation(self, *_: object, **__: object) -> bytes:
            raise errors.FailedPrecondition("no room")

    checker = OnceOnly()
    checker.answers.set()
    configuration, first, _ = two_servers(tmp_path, Full(), checker)
    assert isinstance(await first.answer(request(), configuration.clients[0], "id"), Challenged)


async def test_no_password_is_checked_while_the_cluster_is_unavailable(tmp_path: Path) -> None:
    checker = OnceOnly()
    configuration, first, _ = two_servers(tmp_path, FakeCluster(fails=UNAVAILABLE), checker)
    with pytest.raises(NoDecision):
        await first.answer(request(), configuration.clients[0], "id")
    assert checker.asked == 0


@pytest.mark.parametrize(
    "answer",
    [
        Rejected("wrong_password"),
        Accepted(tuple((25, bytes([1])) for _ in range(1_300)), "unknown_user"),
        Challenged(((18, b"Code:"),), b"state", "code"),
    ],
)
async def test_a_shared_answer_is_unchanged(answer: Answer) -> None:
    cluster, soon = FakeCluster(), asyncio.get_running_loop().time() + 10

    async def ask() -> Answer:
        return answer

    async def never() -> Answer:
        raise AssertionError("it was asked")

    assert await SharedAnswers(cluster, KEY).answer("id", ask, soon, alone_after_s=None) == answer
    assert max(len(contents) for _, contents in cluster.requests.values()) <= 4_608, "the cluster takes no more"
    assert await SharedAnswers(cluster, KEY).answer("id", never, soon, alone_after_s=None) == answer
    with pytest.raises(NoDecision, match="state_key"):
        await SharedAnswers(cluster, bytes(32)).answer("id", never, soon, alone_after_s=None)
