"""The page Backups, with a substitute for the cluster. tests/end_to_end/test_console_backups.py has real nodes."""

from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from frontends.console.backups import drills_of
from frontends.console.timeline import WIDTH_MIN, Axis, nearest_ms, stretches_of
from tests.console.backup_sites import GAP, report
from tests.support.console.desk import text_of
from tests.support.console.fake import CODE, NOW_MS
from tests.support.portal.visitor import Visitor
from watchword.health import Period, recovery_of
from watchword.problems import warning
from watchword.v1.administration_pb2 import ROLE_OPERATOR
from watchword.v1.events_pb2 import AuditEvent, ValueChange
from watchword.v1.site_pb2 import Drill, ListMachinesResponse

READY, DOUBTFUL = "You can recover this site.", "Recovery needs attention."


@pytest.fixture
def said(site, cluster):
    cluster.role, visitor = ROLE_OPERATOR, Visitor(site)
    visitor.post("/console/sign-in", user="boss", code=CODE)
    return lambda path="/backups": text_of(visitor.get(f"/console{path}"))


def test_only_a_tested_copy_that_survives_is_called_recoverable(said, cluster, monkeypatch):
    status, site, _ = report(cluster, monkeypatch, "new")
    assert "no drill has tested them yet" in said()
    site.last_drill.at_ms = NOW_MS
    assert READY in said()
    site.kit.verified = False
    assert "The backups restore. For a recovery, keep them and their key" in said()
    site.last_drill.failed_step = "verify"  # without a problem, as if that had been acknowledged
    assert DOUBTFUL in said(), "a failed drill counts as a test"
    status.node.archive.ClearField("surviving_recovery_point_ms")
    assert "may be lost together with the machines" in said()
    status.node.archive.ClearField("restorable")
    assert "No restorable backup is known" in said()
    status.node.ClearField("archive")
    assert ("No backups are scheduled" in said(), "Back up now" in said()) == (True, False)


def test_a_problem_of_recovery_changes_the_verdict_and_another_is_pointed_to(said, cluster, monkeypatch):
    *_, problems = report(cluster, monkeypatch, "year")
    for name in (
        "kit_outdated",
        "share_unmounted",
        "offsite_overdue",
        "second_copy",
        "backup_damaged",
        "backups_without_key",
        "problems_unknown",
        "service_failed",
    ):
        problems[:] = [warning(name, "", subject="backups")]
        assert DOUBTFUL in said(), name
    problems[:] = [warning("archive_failing", f"{each}: it is full", machine=each, of_node=True) for each in "abc"]
    assert "it is full (also on b, c)" in said()
    problems[:] = [warning("mail_failed", "")]
    assert (READY in said(), "The site needs attention" in said()) == (True, True)


def test_only_a_restorable_time_gets_a_command(said, cluster, monkeypatch):
    report(cluster, monkeypatch, "gap")
    at = f"{datetime.fromtimestamp(GAP[0] // 1000, UTC):%Y-%m-%dT%H:%M:%S}"
    assert f"restore --kit watchword-recovery-kit.txt /mnt/backups --at {at}Z --dry-run" in said(f"/backups?at={at}")
    for query in (
        f"at_ms={GAP[0] + 1000}",
        f"at_ms={NOW_MS + 1000}",
        "at_ms=5000",
        "at=0001-01-01",
        "at=9999-12-31",
        "at=x",
    ):
        page = said(f"/backups?{query}")
        assert "--dry-run" not in page
        assert "can’t be restored. Use" in page or "Enter a date and a time" in page


def test_the_other_pages_have_the_same_figures_and_the_lag(said, cluster, monkeypatch):
    report(cluster, monkeypatch, "year")
    for page in map(said, ("", "/servers")):
        assert all(each in page for each in ("Nodes online 3 of 3", "Recovery point 2 s ago", "Last drill Passed"))
    assert "vpn-2 Follower Up to date vpn-3 Follower Entries behind: 40" in said("/servers")


@given(st.lists(st.integers(1, 10**11), min_size=4, max_size=4, unique=True).map(sorted), st.integers(1, 10**8))
def test_every_gap_is_visible_and_no_time_in_it_is_offered(edges, at_s):
    period = Period("", edges[0], edges[3], ((edges[1], edges[2]),), None)
    gap, x, width = Axis.from_period(period, 0, edges[3]).boxes(stretches_of(period))[-1]
    assert (gap.kind, width >= WIDTH_MIN, 0 <= x <= 100 - width) == ("gap", True, True)
    found = nearest_ms(period, 1000 * at_s)
    assert found is None or any(first <= found <= last for first, last in period.parts)


def test_a_drills_event_gives_its_row_the_counts_and_the_cause():
    def event(at_ms, subject, **values):
        changes = [ValueChange(field=name, new=[value]) for name, value in values.items()]
        return AuditEvent(kind="drill_finished", at_ms=at_ms, subject=subject, client="client/op", changes=changes)

    events = [event(3, "verify", problem="a.backup is damaged"), event(2, "ok", users="7", recovery_ms="1500")]
    recovery = recovery_of([], ListMachinesResponse(last_drill=Drill(at_ms=3, failed_step="verify")))
    rows = drills_of(recovery, [*events, event(1, "ok")])
    found = [(each.failed_step, each.problem, each.users, each.recovery_ms) for each in rows]
    assert found == [("verify", "a.backup is damaged", "", 0), ("", "", "7", 1500), ("", "", "", 0)]


def test_a_requested_backup_is_not_called_verified_beside_a_damaged_one(said, cluster, monkeypatch):
    status, _, problems = report(cluster, monkeypatch, "new")
    status.node.archive.requested_ms = NOW_MS
    assert "is written and verified" in said()
    problems.append(warning("backup_damaged", "the backup is damaged"))
    assert "is written and verified" not in said()
