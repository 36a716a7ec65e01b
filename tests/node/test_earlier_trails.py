"""Searches reach across restores and failovers, whose trails repeat indexes and may overlap in time."""

import shutil

import pytest

from cluster.node.events.earlier_trails import kept_name
from cluster.node.events.lines import lines_of
from cluster.node.events.reader import TrailReader
from cluster.node.events.trail import Owner, Trail, TrailLimits
from cluster.services.audit.event_source import Wanted
from cluster.services.staff.console_reads import _place, _token
from cluster.state.core.commands import VERSION
from cluster.state.core.event_kinds import causes_alert
from cluster.state.core.results import Event
from cluster.state.members.commands import ReportMember
from cluster.state.members.origins import AWAITED_MS, old_side_until_ms, origins_of, with_node
from cluster.state.members.records import Origin
from cluster.state.restored_state import Options
from datastore.files import RealFiles
from tests.support.state.fixtures import CLUSTER_ID, START_MS, Driver
from tests.support.state.restored import MEMBER_ID, restore
from tools.cluster.history import Found, merge_answers, merge_periods
from tools.restore.trails import copy_audit_trails
from watchword.v1.events_pb2 import AuditEvent

OLD_ID, RESTORED_AT, NEW = "1c" * 16, 100, [110, 120, 130]


def write(node, after_index, times, cluster=CLUSTER_ID):
    """Write a trail with an event at each of these times, which count from START_MS."""
    node.mkdir(mode=0o700, parents=True, exist_ok=True)
    owner = Owner(MEMBER_ID, cluster, OLD_ID)
    trail = Trail.open(
        RealFiles(), str(node / "events"), owner, after_index, lambda: START_MS + times[0], TrailLimits()
    )
    for index, at_ms in enumerate(times, after_index + 1):
        trail.append(lines_of(index, START_MS + at_ms, [Event("user_deleted", "client/op", "r")], str, ""))
    trail.close()


@pytest.fixture
def state():
    """It was restored from entry 3."""
    driver = Driver()
    for _ in range(2):
        driver.entry()
    return restore(driver.state, START_MS + RESTORED_AT).driver.state


def with_origin(monkeypatch, **fields):
    origin = Origin(START_MS + RESTORED_AT, True, 3, START_MS + 20, 1, OLD_ID, **fields)
    monkeypatch.setattr("cluster.node.events.reader.origins_of", lambda _: {2: origin})


@pytest.fixture
def reader(tmp_path, state, monkeypatch):
    with_origin(monkeypatch, joined_ms=START_MS + 110)
    write(tmp_path / "node", 3, NEW)
    return TrailReader(tmp_path / "node" / "events", lambda: state)


def summary(parts):
    gaps = (gap for each in parts for gap in each.missing or ())
    periods = merge_periods((max(0, each.since_ms - START_MS), max(0, each.until_ms - START_MS)) for each in gaps)
    return [event.at_ms - START_MS for each in parts for event in each.events], periods


async def read(reader, limit=100, **wanted):
    batches = [
        each async for each in reader.read(Wanted(**{"whole_history": True} | wanted), limit=limit, follow=False)
    ]
    assert not any(each.gaps for each in batches), "the node has missed no entry of its own log"
    return summary(batches)


@pytest.mark.parametrize(("old", "missing"), [([10, 20, 30, 40], (40, 110)), ([10, 20, 105, 108], (108, 110))])
async def test_each_event_is_found_once_and_the_outage_is_named(tmp_path, reader, old, missing):
    assert await read(reader, kinds=frozenset({"user_deleted"})) == (NEW, [(0, 110)])
    write(tmp_path / "node" / kept_name(1, OLD_ID), 1, old)
    assert await read(reader) == (old + NEW, [missing])
    assert (await read(reader, 4))[0] == old[-1:] + NEW
    assert await read(reader, 2) == (NEW[1:], [])
    assert await read(reader, until_ms=START_MS + 21) == ([10, 20], [])
    assert await read(reader, after_index=3) == await read(reader, whole_history=False) == (NEW, [])
    for limit in range(1, 9):
        pages = [await reader.page(Wanted(), None, limit, 0)]
        while pages[-1].older:
            pages.append(await reader.page(Wanted(), _place(_token(pages[-1].older)), limit, 0))
        assert summary(pages) == ((old + NEW)[::-1], [missing])
        assert {each.newest_index for each in pages} == {6}


async def test_the_time_in_which_the_old_side_may_have_run_is_named(tmp_path, reader, monkeypatch):
    write(tmp_path / "node" / kept_name(1, OLD_ID), 1, [10, 20])
    with_origin(monkeypatch, nodes=3)
    assert await read(reader, since_ms=START_MS + 126) == ([130], [(20, 0)]), "the old side is not named"
    with_origin(monkeypatch, joined_ms=START_MS + 125)
    assert await read(reader, since_ms=START_MS + 126) == ([130], [])
    assert await read(reader, since_ms=START_MS + 115) == ([120, 130], [(20, 125)])
    older = None
    for at_ms in (130, 120, 110, 20, 10):  # the previous page may have come from a node with more of the old trail
        page = await reader.page(Wanted(), older, 1, 60)
        assert summary([page]) == ([at_ms], [(20, 125)] * (at_ms < 125))
        assert all(each.old_side for each in page.missing)
        older = page.older


@pytest.mark.parametrize(
    ("joins", "now_ms", "until_ms"),
    [
        ({"a": 1, "b": 5}, 9, 0),
        ({"a": 1, "b": 5, "c": 7, "x": 8}, 9, 7),
        ({"a": 1, "x": 5, "y": 7}, 9, 7),
        ({"a": 1, "x": 5, "y": 7, "b": 8}, 9, 8),
        ({"a": 1}, AWAITED_MS + 9, AWAITED_MS),
        ({"a": 1, "x": 5, "y": AWAITED_MS + 7}, AWAITED_MS + 9, AWAITED_MS),
        ({"a": 1, "b": AWAITED_MS + 7}, AWAITED_MS + 9, AWAITED_MS + 7),
    ],
)
def test_the_old_side_ends_when_its_nodes_have_joined_or_were_replaced(joins, now_ms, until_ms):
    origin = Origin(0, True, 3, 0, 1, OLD_ID, nodes=3, awaited=("a", "b", "c"))
    for members, (name, at_ms) in enumerate(joins.items(), 1):
        origin = with_node(origin, name, members, at_ms)
    assert old_side_until_ms(origin, now_ms) == until_ms
    assert with_node(origin, "a", len(joins), now_ms) == origin, "an upgraded node reports again"


async def test_a_node_without_the_trail_of_the_previous_page_says_so(tmp_path, reader):
    write(kept := tmp_path / "node" / kept_name(1, OLD_ID), 1, [10, 20])
    older = (await reader.page(Wanted(), None, 4, 60)).older
    shutil.rmtree(kept)
    assert (await reader.page(Wanted(), older, 4, 60)).missing


async def test_a_restore_takes_over_only_this_clusters_trail(tmp_path, reader, state):
    write(tmp_path / "node.before-3", 1, [5], cluster="ff" * 16)
    assert "Audit trail: none was found" in copy_audit_trails(tmp_path / "node", None, state)[0]
    write(tmp_path / "node.before-2", 1, [7])
    (tmp_path / "node.before-2/events/events-00000002.jsonl").symlink_to(__file__)
    write(tmp_path / "node.before-1", 1, [10, 20])
    assert ["not copied" in each for each in copy_audit_trails(tmp_path / "node", None, state)] == [True, False]
    assert await read(reader) == ([10, 20, *NEW], [(20, 110)])


@pytest.mark.parametrize(("failover", "kind"), [(True, "cluster_failed_over"), (False, "cluster_restored")])
def test_a_new_incarnation_is_one_event_that_alerts(failover, kind):
    driver = restore(Driver().state, START_MS + 42_000, Options(failover=failover)).driver
    node = f"watchword://{CLUSTER_ID}/node/{MEMBER_ID}"
    (event,) = (e for _ in range(2) for e in driver.run(ReportMember(VERSION, "1", ("k",), 0), client=node).events)
    assert (event.kind, event.subject) == (kind, "incarnation 2 on restored, with data that was 42 s old")
    assert causes_alert(event.kind, event.subject)
    assert old_side_until_ms(origins_of(driver.state)[2], driver.now_ms) >= START_MS + 42_000


def test_only_what_all_nodes_lack_is_missing():
    def answer(times, missing):
        return Found([AuditEvent(at_ms=each) for each in times], missing=missing)

    found = merge_answers([answer([60, 90], [(0, 50)]), answer([5, 10, 60], [(70, 0), (10, 20)]), Found()], 3)
    assert ([each.at_ms for each in found.events], found.missing) == ([10, 60, 90], [(10, 20)])
