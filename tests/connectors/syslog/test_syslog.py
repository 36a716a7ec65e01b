"""What is sent of the audit trail: everything once, in order, and never a text that passes for another message."""

from __future__ import annotations

import json
from collections.abc import AsyncGenerator, Sequence
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from connectors.errors import ConfigurationError
from connectors.syslog import trail as trail_module
from connectors.syslog.configuration import load_configuration
from connectors.syslog.message import event_message, frame_message
from connectors.syslog.trail import Place, Trail
from watchword.v1.events_pb2 import AuditEvent, EventGap, ReadEventsRequest, ReadEventsResponse


class Node:
    """Returns the latest events of a period, as nodes do, and then those that come."""

    def __init__(self, events: Sequence[AuditEvent], coming: Sequence[AuditEvent] = ()) -> None:
        self.events, self.coming = events, coming

    async def read_events(self, request: ReadEventsRequest) -> AsyncGenerator[ReadEventsResponse, None]:
        until_ms = request.until_ms or 2**62
        fitting = [each for each in self.events if request.since_ms <= each.at_ms < until_ms]
        yield ReadEventsResponse(events=fitting[-request.limit :])
        if request.follow:
            yield ReadEventsResponse(events=self.coming)


def event(at_ms: int, index: int, number: int = 1) -> AuditEvent:
    return AuditEvent(at_ms=at_ms, index=index, number=number, of=number, kind="verify")


async def places(node: Node, after: Place, now_ms: int = 1_000) -> list[Place]:
    return [Place.from_event(each) async for each in Trail(node, after).events(now_ms) if isinstance(each, AuditEvent)]


async def test_more_events_than_a_node_returns_at_once_all_come_in_order(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(trail_module, "AT_ONCE", 10)
    events = [event(7 * number, number) for number in range(1, 120)]
    found = await places(Node(events, [event(2_000, 200)]), Place(7 * 20, 20, 1))
    assert found == [Place(7 * number, number, 1) for number in range(21, 120)] + [Place(2_000, 200, 1)]


async def test_events_of_one_moment_and_of_one_entry_are_told_apart() -> None:
    events = [event(5, 1), event(5, 2, 1), event(5, 2, 2), event(5, 3)]
    assert await places(Node(events), Place(5, 2, 1)) == [Place(5, 2, 2), Place(5, 3, 1)]


async def test_after_a_restore_earlier_numbers_of_the_log_count_anew() -> None:
    assert await places(Node([event(100, 900), event(200, 500)]), Place(100, 900, 1)) == [Place(200, 500, 1)]


async def test_a_gap_is_told_once() -> None:
    class WithGap(Node):
        async def read_events(self, request: ReadEventsRequest) -> AsyncGenerator[ReadEventsResponse, None]:
            yield ReadEventsResponse(gaps=[EventGap(from_index=5, to_index=9)])
            async for each in super().read_events(request):
                yield each

    before = [each async for each in Trail(WithGap([event(50, 10)]), Place(10, 4)).events(40)]
    assert [type(each) for each in before].count(EventGap) >= 1
    assert not [each async for each in Trail(WithGap([]), Place(50, 10)).events(60) if isinstance(each, EventGap)]


@given(text=st.text(max_size=50))
def test_no_text_ends_a_message_or_passes_for_another(text: str) -> None:
    made = event_message(AuditEvent(kind="verify", application=text, at_ms=1), "host", names=True)
    length, _, message = frame_message(made, "octet-counting").partition(b" ")
    assert frame_message(made, "newline") == message + b"\n"
    assert int(length) == len(message)
    assert b"\n" not in message
    assert json.loads(message.partition(b" - verify - ")[2]).get("application", "") == text


def test_without_names_a_message_names_nobody() -> None:
    changed = AuditEvent(kind="user_unlocked", user_id="anna", client="person/bert", pseudonym="ab", at_ms=1)
    changed.address = "203.0.113.7"
    message = event_message(changed, "host", names=False)
    assert b"203.0.113.7" not in message
    assert b"anna" not in message
    assert b"bert" not in message
    assert b'"pseudonym":"ab"' in message


@pytest.mark.parametrize(
    ("server", "found"),
    [("siem.example.org", ("siem.example.org", 6514)), ("[2001:db8::1]:514", ("2001:db8::1", 514)), ("a:0", None)],
)
def test_the_server_s_address(tmp_path: Path, server: str, found: tuple[str, int] | None) -> None:
    file = tmp_path / "syslog.toml"
    file.write_text(f'profile = "client.toml"\nserver = "{server}"\n')
    if found is None:
        with pytest.raises(ConfigurationError, match="is not a valid port"):
            load_configuration(file)
    else:
        configuration = load_configuration(file)
        assert (configuration.host, configuration.port) == found
