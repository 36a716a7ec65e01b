"""A follower of the audit trail gets each event once and in order, or is told of the gap."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from watchword import errors, event_follower
from watchword.event_follower import EventFollower, EventPosition, find_start
from watchword.v1.events_pb2 import AuditEvent, EventGap, ReadEventsResponse

AT_ONCE = 10


@pytest.fixture(autouse=True, scope="module")
def _small_answers():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(event_follower, "AT_ONCE", AT_ONCE)
        patch.setattr(event_follower, "RECONNECT_S", 0.0)
        yield


class Node:
    """Returns its gaps and the latest events of a period. A follower then gets the `coming` events, and `error`."""

    def __init__(self, events, coming=(), gaps=(), error=None):
        self.events, self.coming, self.gaps, self.error = list(events), list(coming), gaps, error

    def _matching(self, events, request):
        return [each for each in events if request.since_ms <= each.at_ms < (request.until_ms or 2**62)]

    async def read_events(self, request):
        yield ReadEventsResponse(gaps=self.gaps)
        yield ReadEventsResponse(events=self._matching(self.events, request)[-request.limit :])
        if request.follow:
            coming, self.coming = self.coming, []
            self.events += coming
            yield ReadEventsResponse(events=self._matching(coming, request))
            if self.error:
                raise self.error


class Nodes:
    """Each request goes to the next node, and the last one gets all further requests."""

    def __init__(self, *nodes):
        self._nodes = list(nodes)

    def read_events(self, request):
        return (self._nodes.pop(0) if len(self._nodes) > 1 else self._nodes[0]).read_events(request)


class NoNode:
    async def read_events(self, _request):
        raise errors.NoQuorum("no node is current")
        yield


def event(at_ms, index, number=1):
    return AuditEvent(at_ms=at_ms, index=index, number=number, kind="verify")


async def follow(client, last):
    return [record async for record in EventFollower(client, EventPosition.from_event(last)).events()]


@given(pauses_ms=st.lists(st.sampled_from([1, 1, 1, 2, 50, 3_600_000]), min_size=2, max_size=80), data=st.data())
async def test_a_backlog_of_any_shape_arrives_and_so_do_the_next_events(pauses_ms, data):
    events = [event(sum(pauses_ms[:index]), index) for index in range(1, len(pauses_ms) + 1)]
    received = data.draw(st.integers(1, len(events) - 1))
    node = Node(events[:-1], coming=events[-1:])
    assert await follow(node, events[received - 1]) == events[received:], "events were skipped"


async def test_a_long_backlog_arrives():
    events = [event(7 * index, index) for index in range(1, 120)]
    assert await follow(Node(events[:-1], coming=events[-1:]), events[20]) == events[21:], "events were skipped"


async def test_events_of_one_moment_and_of_one_entry_are_told_apart():
    events = [event(5, 1), event(5, 2, 1), event(5, 2, 2), event(5, 3)]
    assert await follow(Node(events), events[1]) == events[2:]


async def test_it_goes_on_at_another_node_after_the_last_event():
    events = [event(index, index) for index in range(1, 40)]
    failing = Node(events[:2], coming=events[2:5], error=errors.NoQuorum("cut off"))
    interruptions = []
    follower = EventFollower(Nodes(failing, Node(events)), EventPosition(1, 1, 1), interruptions.append)
    assert [record async for record in follower.events()] == events[1:]
    assert interruptions == [failing.error]


async def test_a_node_that_lags_behind_hides_no_event():
    events = [event(index, index) for index in range(1, 40)]
    assert await follow(Nodes(Node(events), Node(events[:3]), Node(events)), events[0]) == events[1:]


async def test_without_a_current_node_it_raises_and_can_continue():
    events = [event(index, index) for index in range(1, 5)]
    failing = Node(events[:2], error=errors.NoQuorum("cut off"))
    follower = EventFollower(Nodes(failing, NoNode(), Node(events)), EventPosition(1, 1, 1))
    records = follower.events()
    assert await anext(records) == events[1]
    with pytest.raises(errors.NoQuorum, match="no node is current"):
        await anext(records)
    assert [record async for record in follower.events()] == events[2:]


async def test_more_events_in_one_millisecond_than_an_answer_holds_are_a_gap():
    events = [event(1, 1), *(event(5, index) for index in range(2, 20)), event(6, 20)]
    assert await follow(Node(events), events[0]) == [EventGap(from_index=2, to_index=10), *events[9:]]


async def test_a_gap_is_told_once_and_only_if_it_is_new():
    gap = EventGap(from_index=5, to_index=9)
    node = Node([event(50, 10)], gaps=[gap])
    assert await follow(node, event(10, 4)) == [gap, event(50, 10)]
    assert await follow(node, event(50, 10)) == []


async def test_after_a_restore_earlier_indexes_count_anew():
    gap = EventGap(from_index=400, to_index=499)
    assert await follow(Node([event(200, 500)], gaps=[gap]), event(100, 900)) == [gap, event(200, 500)]


async def test_a_clock_that_is_ahead_skips_no_event():
    node = Node([event(100, 1), event(200, 2)])
    assert await find_start(node, EventPosition(9_000)) == EventPosition(200, 2, 1), "it waits for its own clock"
    assert await find_start(node, EventPosition(150)) == EventPosition(150)
    assert await find_start(NoNode(), EventPosition(9_000, 7, 1)) == EventPosition(9_000, 7, 1)
