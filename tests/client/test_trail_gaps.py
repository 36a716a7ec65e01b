"""A client returns the same sign-ins whichever node it asks first, as long as one node has them."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from cluster.services.audit.event_source import EventPage, EventRecord, Missing
from tests.support.rules.organization import organization
from watchword.client import Client
from watchword.profile import load_profile
from watchword.v1.console_pb2 import ListSignInsRequest

EVENTS = [EventRecord(index, "2026-12-01T08:00:00Z", "verify", "REJECT", "WRONG", number=1, of=1) for index in (9, 5)]


def answering(page: EventPage) -> Any:
    async def read(*_: object) -> EventPage:
        return page

    return read


async def test_another_node_fills_a_gap_unless_it_is_behind(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("watchword.console_calls.OTHER_NODE_S", 60)
    monkeypatch.setattr("watchword.console_calls.OTHER_REPORT_S", 60)
    (tmp_path / "other").mkdir()
    async with organization(tmp_path) as first, organization(tmp_path / "other") as second:
        profile = replace(
            load_profile(first.profile("auditor")), endpoints=(first.server.address, second.server.address)
        )
        first.node.page = answering(EventPage(EVENTS[:1], None, 9, [Missing(0, 1_000, 7)]))
        async with Client(profile) as client:
            for other, expected in (
                (EventPage(EVENTS, None, 9), ([9, 5], 0)),
                (EventPage(EVENTS[1:], None, 5), ([9], 1)),
            ):
                second.node.page, client._first = answering(other), 0
                found = await client.list_sign_ins(ListSignInsRequest())
                assert ([each.index for each in found.sign_ins], len(found.coverage.gaps)) == expected
