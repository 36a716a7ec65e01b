"""Imported trails fill the gaps of a node's own, and the removal of a node notices what only that node has."""

import os
from random import Random

import pytest

from cluster.node.events import blocks
from cluster.node.events.imported_trails import file_parts, list_imported_trails
from cluster.node.events.lines import lines_of
from cluster.node.events.reader import TrailReader
from cluster.node.events.trail import Owner
from cluster.node.events.verification import files_of, verify
from cluster.services.audit.event_source import Wanted
from cluster.services.audit.events import event_message, wanted_events
from cluster.state.core.results import Event
from datastore.files import RealFiles
from tests.support.node.trails import open_trail
from tests.support.state.fixtures import CLUSTER_ID, START_MS, new_state
from tests.support.state.restored import restore
from tools.audit.importing import Importer, import_trails
from tools.cluster import history
from tools.cluster.history import Found, merge_periods
from tools.nodes.last_trail import LastTrail, only_at
from tools.output import Output
from tools.restore.trails import copy_audit_trails
from watchword.errors import NotFound
from watchword.v1.events_pb2 import ReadEventsRequest

STATE, LAST = new_state(), 40


@pytest.fixture(autouse=True)
def _small_blocks(monkeypatch):
    monkeypatch.setattr(blocks, "BLOCK_BYTES", 1024)
    for name in ("fsync", "fdatasync"):
        monkeypatch.setattr(os, name, lambda _: None)


def at(index):
    return START_MS + 10 * index


def write(node, entries, cluster=CLUSTER_ID, incarnation=STATE.identity.incarnation_id):
    """Write the trail of a node that has applied these entries. Each has two events."""
    node.mkdir(mode=0o700, exist_ok=True)
    owner, index = Owner(node.name.encode().hex().ljust(32, "0"), cluster, incarnation), min(entries)
    trail = open_trail(RealFiles(), str(node / "events"), index - 1, owner=owner, wall_ms=lambda: at(index) + 5)
    for index in sorted(entries):
        trail.note_gap(0, index - 1, "a snapshot")
        trail.append(lines_of(index, at(index), [Event("user_deleted", "client/op", "r")] * 2, str, ""))
    trail.close()
    return node


def imported(source, node):
    importer = Importer(node)
    for part in file_parts(source):
        importer.take(part)
    importer.finish()
    return importer


async def ask(node, request, state=STATE):
    if not node.exists():
        return Found()
    reading = TrailReader(node / "events", lambda: state).read
    batches = [each async for each in reading(wanted_events(request, str), limit=request.limit or 100, follow=False)]
    periods = [each[:2] for each in batches[0].missing]
    events = [event_message(event, {}, "") for each in batches for event in each.events]
    return Found(events, missing=merge_periods(periods), edges={at_ms for each in periods for at_ms in each})


def some_entries(chance):
    edges = sorted(chance.sample(range(2, LAST), 4))
    return {*range(chance.choice((2, edges[0])), edges[1]), *range(*edges[2:])}


def covers(periods, index):
    return any(since <= at(index) <= (until or at(index)) for since, until, *_ in periods)


@pytest.mark.parametrize("seed", range(20))
async def test_each_event_of_any_trail_is_found_once_and_the_rest_is_named(tmp_path, seed):
    chance = Random(seed)
    entries = [some_entries(chance) | {LAST}, some_entries(chance), some_entries(chance)]
    if seed % 2:
        entries[2] = {*range(2, LAST)}
    a, b, c = (write(tmp_path / name, each) for name, each in zip("abc", entries, strict=True))
    imported(c, b)
    imported(b, a)
    had, reader = set().union(*entries), TrailReader(a / "events", lambda: STATE)

    for limit, within_s, first in ((1000, 60, 2), (7, 60, 2), (5, 0, 2), (3, 60, chance.randrange(2, LAST))):
        pages = []
        while not pages or pages[-1].older:
            pages.append(
                await reader.page(Wanted(since_ms=at(first)), pages[-1].older if pages else None, limit, within_s)
            )
        expected = [(index, number) for index in sorted(had) if index >= first for number in (1, 2)]
        assert [(e.index, e.number) for each in pages for e in each.events] == expected[::-1], "other events are found"
        assert max(len(each.events) for each in pages) <= limit
        missing, lacking = [gap for each in pages for gap in each.missing], {*range(first, LAST)} - had
        assert all(covers(missing, index) for index in lacking)
        assert first > 2 or bool(missing) == bool(lacking)


@pytest.mark.parametrize("seed", range(20))
async def test_a_removal_warns_exactly_if_events_would_be_lost(tmp_path, seed):
    chance = Random(seed)
    entries = [some_entries(chance) | {LAST} for _ in range(3)]
    leaving, *others = (write(tmp_path / name, each) for name, each in zip("abc", entries, strict=True))
    lost = entries[0] - entries[1] - entries[2]

    periods, _ = await only_at(leaving, [*others, tmp_path / "offline"], ask, at(LAST))

    assert all(covers(periods, index) for index in lost), "a loss is not noticed"
    assert bool(periods) == bool(lost)
    imported(leaving, others[0])
    assert await only_at(leaving, others, ask, at(LAST)) == ([], True)


async def test_an_offline_node_may_have_what_the_others_lack(tmp_path):
    late, whole = write(tmp_path / "a", range(5, 9)), write(tmp_path / "b", range(2, 9))
    assert await only_at(tmp_path / "offline", [late], ask, at(9)) == ([(0, at(5) + 5)], False)
    assert await only_at(tmp_path / "offline", [late, whole], ask, at(9)) == ([], True)


@pytest.mark.parametrize(("typed", "is_accepted"), [("y\n", True), ("\n", False)])
def test_a_terminal_is_shown_the_step_and_asked(monkeypatch, capsys, typed, is_accepted):
    terminal, theirs = os.openpty()
    with open(terminal, "w", buffering=1) as keyboard, open(theirs) as stdin:
        monkeypatch.setattr("sys.stdin", stdin)
        keyboard.write(typed)
        assert LastTrail("vpn-1").is_accepted(Output(), yes=False)
        assert LastTrail("vpn-1", [(0, START_MS)]).is_accepted(Output(), yes=False) == is_accepted
    assert "  watchword events import vpn-1\nRemove vpn-1 now?" in capsys.readouterr().err


def test_an_import_adds_only_new_lines_of_this_cluster(tmp_path):
    node, source = write(tmp_path / "a", [9]), write(tmp_path / "b", [2, 3])
    assert [imported(source, node).added for _ in range(2)] == [1, 0]
    (file,) = (write(source, [4]) / "events").iterdir()
    file.write_bytes(file.read_bytes() + b'{"index":5,')
    assert imported(source / "events", node).added == 1
    file.write_bytes(file.read_bytes().replace(b"client/op", b"client/xy"))
    assert "was kept" in imported(source, node).warnings[-1]
    assert "another cluster" in imported(write(tmp_path / "c", [2], cluster="ff" * 16), node).warnings[0]
    assert "damaged" in imported(write(tmp_path / "d", [2], incarnation="/../../x"), node).warnings[0]
    (copy,) = list_imported_trails(node)
    checked = verify(files_of([copy]), whole=True)
    assert (checked.intact, checked.last_index) == (True, 4)


async def test_imported_trails_outlast_a_restore(tmp_path):
    former, state = write(tmp_path / "node.before-1", [4, 5]), restore(STATE, at(6)).driver.state
    imported(write(tmp_path / "b", [2, 3, 4]), former)
    node, later = (write(tmp_path / each, [7], incarnation=state.identity.incarnation_id) for each in ("node", "c"))
    copy_audit_trails(node, None, state)
    imported(node, later)
    for each in (node, later):
        found = await ask(each, ReadEventsRequest(whole_history=True), state)
        assert [event.index for event in found.events[::2]] == [2, 3, 4, 5, 7]


async def test_a_trace_reads_more_events_than_one_answer_holds(tmp_path, monkeypatch):
    monkeypatch.setattr(history, "PART_EVENTS", 11)
    node, request = write(tmp_path / "a", range(2, LAST)), ReadEventsRequest(whole_history=True)
    parts = [each async for each in history.read_in_parts(ask, node, request)]
    assert [event for each in parts for event in each.events] == (await ask(node, request)).events
    assert not any(each.missing for each in parts)


async def test_a_refused_import_names_its_cause(tmp_path):
    (file,) = (write(tmp_path / "b", [2, 3]) / "events").iterdir()
    file.write_bytes(file.read_bytes().replace(b"\n", b"\r\n"))
    with pytest.raises(NotFound, match="first line is damaged"):
        await import_trails(None, str(tmp_path / "b"), write(tmp_path / "a", [4]))
