"""A real audit trail for the `desk`, and ways to read the pages that show it."""

import html
import io
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest.mock import MagicMock

import httpx
import openpyxl
import pytest

from cluster.node.consensus.observation import Observation
from cluster.node.events.reader import TrailReader
from cluster.node.events.trail import Trail
from cluster.node.events.writer import EventWriter
from cluster.services.audit import events
from cluster.services.staff import console, console_reads
from cluster.state.apply import State
from cluster.state.core.names import client_prefix
from datastore.files import RealFiles
from frontends.console.clock import Clock
from tests.support.console.desk import Desk, text_of
from tests.support.node.trails import open_trail
from tests.support.services.running_server import NoEvents


@pytest.fixture
def trail(desk: Desk, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Trail]:
    """From now on, the node writes and reads an audit trail, and the pages use the node's clock."""
    node, apply, clock_of = desk.cluster.node, State.apply, Clock.from_request
    wanted_events = events.wanted_events
    trail = open_trail(RealFiles(), str(tmp_path / "events"))
    trail._wall_ms = lambda: node.now_ms
    prefix = client_prefix(node.state.identity.cluster_id)
    writer = EventWriter(
        lambda _: trail,
        1,
        pseudonym=node.state.pseudonyms.pseudonym_of,
        prefix=prefix,
        log=MagicMock(),
        on_defect=print,
    )
    observation, reader = (
        Observation(writer, MagicMock(), MagicMock()),
        TrailReader(tmp_path / "events", lambda: node.state),
    )

    def recording(state: State, index: int, term: int, stamp_ms: int, groups: Any) -> Any:
        results = apply(state, index, term, stamp_ms, groups)
        observation.on_entry_applied(index, stamp_ms, results, state)
        assert writer.write_out(sync=False)
        return results

    async def page(*arguments: Any) -> Any:
        await reader.update_index()
        return await reader.page(*arguments)

    monkeypatch.setattr(State, "apply", recording)
    monkeypatch.setattr(node, "page", page)
    monkeypatch.setattr(NoEvents, "read", reader.read)
    monkeypatch.setattr(NoEvents, "names", reader.names)
    monkeypatch.setattr(events, "wanted_events", lambda request, _: wanted_events(request, reader.pseudonym_of))
    monkeypatch.setattr(Clock, "from_request", lambda request, _: clock_of(request, node.now_ms / 1000))
    monkeypatch.setattr(console_reads, "SEARCH_S", 60)
    monkeypatch.setattr(console, "HISTORY_S", 60)
    monkeypatch.setattr(console_reads, "COUNTED_WITHIN_S", 60)
    yield trail
    trail.close()


def rows_of(page: httpx.Response, tables: int = 1) -> list[str]:
    rows = "".join(re.findall("(?s)<tbody>(.*?)</tbody>", page.text)[:tables]).split("<tr>")[1:]
    return [text_of(httpx.Response(200, text=each)) for each in rows]


def sheet_of(file: httpx.Response) -> list[tuple[Any, ...]]:
    return list(openpyxl.load_workbook(io.BytesIO(file.content)).active.values)[1:]


async def follow(desk: Desk, page: httpx.Response, label: str) -> httpx.Response:
    return await desk.browser.get(html.unescape(re.findall(f'href="([^"]+)"[^>]*>{label}', page.text)[0]))
