"""The Events service: roles, filters, names of users, and how a stream ends."""

import asyncio
import contextlib
from collections.abc import AsyncGenerator, AsyncIterator
from dataclasses import replace
from typing import Any

import grpc
import pytest
from grpc import aio

from cluster.services import limits
from cluster.services.audit.event_source import EventBatch, EventRecord, GapRecord, SourceClosed, Wanted
from cluster.services.audit.events import EventsService
from cluster.services.core.node_interfaces import UnavailableCause
from cluster.state.core.records import Role
from cluster.state.users.commands import AddUser
from tests.support.services.certificates import Authority, client_uri
from tests.support.services.direct_node import DirectNode, first_state
from tests.support.services.running_server import RunningServer, Services, field_of, reason_of, run_server
from tests.support.state.fixtures import Driver
from watchword.v1 import authentication_pb2, events_pb2, events_pb2_grpc

MESSAGE = events_pb2.ReadEventsRequest


def event(index: int, pseudonym: str = "", **others: Any) -> EventRecord:
    given = {"kind": "verify", "decision": "REJECT", "reason": "WRONG", "client": "client/vpn", **others}
    time = f"1970-01-01T00:00:01.{index:03d}Z"
    return EventRecord(index=index, time=time, pseudonym=pseudonym, number=1, of=1, **given)


class Trail:
    """An event source with the batches of a test. It records the filters that it gets."""

    def __init__(self) -> None:
        self.batches: list[EventBatch] = []
        self.asked: list[tuple[Wanted, int, bool]] = []
        self.known: dict[str, str] = {}
        self.closed = False
        self.ended = asyncio.Event()

    async def read(self, wanted: Wanted, *, limit: int, follow: bool) -> AsyncGenerator[EventBatch]:
        self.asked.append((wanted, limit, follow))
        try:
            for batch in self.batches:
                yield batch
            while follow:
                if self.closed:
                    raise SourceClosed
                yield EventBatch()
                await asyncio.sleep(0.005)
        finally:
            self.ended.set()

    async def names(self, pseudonyms: frozenset[str]) -> dict[str, str]:
        return {pseudonym: name for pseudonym, name in self.known.items() if pseudonym in pseudonyms}


@pytest.fixture
async def trail() -> Trail:
    return Trail()


@pytest.fixture
async def node() -> DirectNode:
    return DirectNode()


@pytest.fixture
async def server(authority: Authority, trail: Trail, node: DirectNode) -> AsyncIterator[RunningServer]:
    def services(gate: Any, log: Any) -> Services:
        made = node.services(gate, log)
        service = EventsService(trail, node.state.pseudonyms.pseudonym_of, lambda: node.stale_cause, write_s=0.3)
        return replace(made, events=service)

    async with run_server(authority, node.roles_of, services) as opened:
        yield opened


def stub(server: RunningServer, name: str = "auditor") -> Any:
    return events_pb2_grpc.EventsStub(server.channel(name))


async def read(server: RunningServer, request: Any, name: str = "auditor") -> list[Any]:
    return [response async for response in stub(server, name).Read(request, timeout=20)]


async def test_events_are_in_order_and_name_their_users(server: RunningServer, trail: Trail) -> None:
    trail.known = {"aa": "alice"}
    trail.batches = [EventBatch([event(1, "aa"), event(2, "bb")]), EventBatch(gaps=[GapRecord(3, 8)])]
    events, gaps = await read(server, MESSAGE())
    assert [(e.index, e.user_id, e.pseudonym) for e in events.events] == [(1, "alice", "aa"), (2, "", "bb")]
    first = events.events[0]
    assert (first.decision, first.reason) == (authentication_pb2.DECISION_REJECT, authentication_pb2.REASON_WRONG)
    assert (first.at_ms, first.kind, first.client, first.number, first.of) == (1_001, "verify", "client/vpn", 1, 1)
    assert [(gap.from_index, gap.to_index) for gap in gaps.gaps] == [(3, 8)]


async def test_an_unknown_reason_is_unspecified(server: RunningServer, trail: Trail) -> None:
    trail.batches = [EventBatch([event(1, reason="NEVER_HEARD_OF")])]
    (response,) = await read(server, MESSAGE())
    assert response.events[0].reason == authentication_pb2.REASON_UNSPECIFIED


async def test_many_events_are_sent_in_several_messages(server: RunningServer, trail: Trail) -> None:
    trail.batches = [EventBatch([event(index) for index in range(1_200)])]
    responses = await read(server, MESSAGE())
    assert [len(response.events) for response in responses] == [500, 500, 200]


async def test_a_search_for_a_user_uses_the_pseudonym(server: RunningServer, trail: Trail, node: DirectNode) -> None:
    request = MESSAGE(
        user_id="ALICE",
        kinds=["verify"],
        decision=authentication_pb2.DECISION_REJECT,
        reason=authentication_pb2.REASON_WRONG,
        client="vpn",
        application="a",
        by_request_id="r",
        subject="s",
        token_id="t",
        since_ms=5,
        until_ms=9,
        after_index=3,
        limit=7,
    )
    await read(server, request, "operator")
    wanted = Wanted(
        node.state.pseudonyms.pseudonym_of("alice"),
        frozenset({"verify"}),
        "REJECT",
        "WRONG",
        "t",
        "client/vpn",
        "a",
        "r",
        "s",
        5,
        9,
        3,
    )
    assert trail.asked == [(wanted, 7, False)]


async def test_a_user_in_the_console_is_named_while_the_user_exists(
    server: RunningServer, trail: Trail, node: DirectNode
) -> None:
    anna, gone = node.state.pseudonyms.pseudonym_of("anna"), "0" * 32
    trail.known = {anna: "anna"}
    trail.batches = [EventBatch([event(1, client=f"person/{anna}"), event(2, client=f"person/{gone}")])]
    (answer,) = await read(server, MESSAGE(client="person/Anna"))
    assert [each.client for each in answer.events] == ["person/anna", f"person/{gone}"]
    assert trail.asked[0][0].client == f"person/{anna}"


async def test_only_new_asks_for_no_earlier_events(server: RunningServer, trail: Trail) -> None:
    await read(server, MESSAGE(only_new=True))
    assert trail.asked[0][1:] == (0, False)


@pytest.mark.parametrize("name", ["frontend", "helpdesk", "connector", "nobody"])
async def test_other_roles_are_refused(server: RunningServer, name: str) -> None:
    with pytest.raises(aio.AioRpcError) as refused:
        await read(server, MESSAGE(), name)
    assert refused.value.code() is grpc.StatusCode.PERMISSION_DENIED


@pytest.mark.parametrize(
    ("request_", "field"),
    [
        (MESSAGE(limit=limits.EVENTS_MAX + 1), "limit"),
        (MESSAGE(user_id="a\0b"), "user_id"),
        (MESSAGE(user_id="x" * 300), "user_id"),
        (MESSAGE(user_id="alice", pseudonym="ab"), "pseudonym"),
        (MESSAGE(client="x" * 600), "client"),
        (MESSAGE(kinds=["verify"] * 65), "kinds"),
        (MESSAGE(kinds=["verify", "bogus"]), "kinds"),
        (MESSAGE(pseudonym="zz" * 16), "pseudonym"),
        (MESSAGE(pseudonym="ab" * 6), "pseudonym"),
        (MESSAGE(since_ms=-1), "since_ms"),
        (MESSAGE(until_ms=-1), "until_ms"),
        (MESSAGE(decision=17), "decision"),  # type: ignore[arg-type] # a caller may send any number
        (MESSAGE(reason=99), "reason"),  # type: ignore[arg-type] # the same
    ],
)
async def test_wrong_fields_are_named(server: RunningServer, request_: Any, field: str) -> None:
    with pytest.raises(aio.AioRpcError) as refused:
        await read(server, request_)
    assert refused.value.code() is grpc.StatusCode.INVALID_ARGUMENT
    assert field_of(refused.value) == field


async def test_a_revoked_role_ends_an_idle_stream(server: RunningServer, node: DirectNode) -> None:
    call = stub(server).Read(MESSAGE(follow=True), timeout=20)
    await call.initial_metadata()
    roles = {"auditor": frozenset({Role.HELPDESK})}
    node.state = first_state(roles)
    with pytest.raises(aio.AioRpcError) as refused:
        await call.read()
    assert refused.value.code() is grpc.StatusCode.PERMISSION_DENIED


async def test_a_stopping_node_says_how_to_continue(server: RunningServer, trail: Trail) -> None:
    call = stub(server).Read(MESSAGE(follow=True), timeout=20)
    await call.initial_metadata()
    trail.closed = True
    with pytest.raises(aio.AioRpcError) as refused:
        await call.read()
    assert reason_of(refused.value) == "STOPPING"
    assert "after_index" in (refused.value.details() or "")


async def test_following_ends_at_a_node_that_is_not_current(
    server: RunningServer, trail: Trail, node: DirectNode
) -> None:
    trail.batches = [EventBatch([event(1)])]
    call = stub(server).Read(MESSAGE(follow=True), timeout=10)
    await call.read()
    node.stale_cause = UnavailableCause.NO_QUORUM
    # A new stream is refused before its first message, so that the client asks the next node.
    for stream in (call, stub(server).Read(MESSAGE(follow=True), timeout=10)):
        with pytest.raises(aio.AioRpcError) as ended:
            await stream.read()
        assert ended.value.code() is grpc.StatusCode.UNAVAILABLE, "the follower stays at this node"
    assert len(await read(server, MESSAGE())) == 1, "a search needs no quorum"


async def test_a_follower_of_only_new_events_does_not_move_unawares(
    server: RunningServer, trail: Trail, node: DirectNode
) -> None:
    """Clients repeat a call that has had no message."""
    call = stub(server).Read(MESSAGE(follow=True, only_new=True), timeout=10)
    await call.initial_metadata()
    while not trail.asked:  # noqa: ASYNC110 - the fake has no event for this
        await asyncio.sleep(0.005)
    node.stale_cause = UnavailableCause.NO_QUORUM
    assert await call.read() == events_pb2.ReadEventsResponse()
    with pytest.raises(aio.AioRpcError):
        await call.read()


async def test_a_node_that_is_not_current_refuses_a_period_that_it_may_not_have_whole(
    server: RunningServer, trail: Trail, node: DirectNode
) -> None:
    node.stale_cause = UnavailableCause.CATCHING_UP
    with pytest.raises(aio.AioRpcError) as refused:
        await read(server, MESSAGE(until_ms=1_005))
    assert reason_of(refused.value) == "CATCHING_UP"
    assert trail.asked == [(Wanted(since_ms=1_005), 1, False)]
    assert await read(server, MESSAGE(until_ms=1_005, whole_history=True)) == [], "this answer names what is missing"
    trail.batches = [EventBatch([event(5)])]
    assert await read(server, MESSAGE(until_ms=1_005)), "the node has a later event"


async def test_a_client_that_does_not_read_is_disconnected(server: RunningServer, trail: Trail) -> None:
    trail.batches = [EventBatch([event(n, application="x" * 100) for n in range(500)]) for _ in range(200)]
    call = stub(server).Read(MESSAGE(), timeout=20)
    await call.initial_metadata()
    await asyncio.wait_for(trail.ended.wait(), 20)
    with pytest.raises(aio.AioRpcError):
        async for _ in call:
            pass


async def test_too_many_streams_are_refused(server: RunningServer) -> None:
    calls = [
        stub(server).Read(MESSAGE(follow=True), timeout=20)
        for _ in range(limits.CALLS_IN_FLIGHT_MAX["watchword.v1.Events"] * 3 // 4)
    ]
    for call in calls:
        await call.initial_metadata()
    with pytest.raises(aio.AioRpcError) as refused:
        await read(server, MESSAGE())
    assert refused.value.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
    for call in calls:
        call.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await call.read()


def test_an_event_must_match_every_part_of_a_filter() -> None:
    found = event(5, "aa", token_id="t", application="a", request_id="r", subject="s")
    assert Wanted().fits(found)
    assert Wanted(
        "aa", frozenset({"verify"}), "REJECT", "WRONG", "t", "client/vpn", "a", "r", "s", 1_005, 1_006, 4
    ).fits(found)
    others = [
        Wanted(pseudonym="bb"),
        Wanted(kinds=frozenset({"user_added"})),
        Wanted(decision="ACCEPT"),
        Wanted(reason="LOCKED"),
        Wanted(token_id="u"),
        Wanted(client="client/other"),
        Wanted(application="b"),
        Wanted(request_id="q"),
        Wanted(subject="z"),
        Wanted(since_ms=1_006),
        Wanted(until_ms=1_005),
        Wanted(after_index=5),
    ]
    assert not [wanted for wanted in others if wanted.fits(found)]


def test_the_state_finds_users_by_pseudonym() -> None:
    driver = Driver()
    driver.run(AddUser("alice"))
    assert client_uri("x").startswith("watchword://")
    assert len(driver.state.pseudonyms.pseudonym_of("alice")) == 32
