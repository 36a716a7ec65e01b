"""The list of problems: what is on it, who may add to it, and what an acknowledgment hides."""

import grpc
import pytest

from cluster.services.errors import CallError
from cluster.services.problems import calls, services, site
from cluster.state.clients.commands import AcquireLease, PutConnector, ReleaseLease
from cluster.state.core.records import Role
from cluster.state.site import acknowledgments
from cluster.state.site.commands import AcknowledgeProblem
from cluster.state.site.records import NEEDS, Need
from connectors.directory.run_state import Memory, pack_memory
from tests.support.services.direct_node import DirectNode
from tests.support.services.running_server import RunningServer
from tests.support.state.fixtures import Driver, new_state
from tests.support.state.phones import CONNECTOR
from watchword.errors import NoConnection
from watchword.problems import critical, id_of, listed, needs_attention, of_cluster, warning
from watchword.v1 import cluster_pb2 as cluster
from watchword.v1 import problems_pb2 as messages
from watchword.v1.site_pb2 import Drill, ListMachinesResponse, RecordDrillRequest
from watchword.v1.site_pb2_grpc import SiteStub

DAY_MS = 86_400_000


async def test_an_acknowledgment_expires_and_covers_no_later_failure(server: RunningServer, node: DirectNode) -> None:
    operator = SiteStub(server.channel("operator"))

    async def fails() -> bool:
        found = await operator.ListProblems(messages.ListProblemsRequest())
        return any(each.name == "drill_failed" and needs_attention(each) for each in found.problems)

    async def drill(step: str) -> bool:
        node.now_ms += 1_000
        await operator.RecordDrill(RecordDrillRequest(request_id=str(node.now_ms), drill=Drill(failed_step=step)))
        return await fails()

    async def acknowledge(days: int, by: SiteStub = operator) -> bool:
        node.now_ms += 1_000
        request = messages.AcknowledgeProblemRequest(request_id=str(node.now_ms), id="drill_failed", days=days)
        await by.AcknowledgeProblem(request)
        return await fails()

    assert [await drill("verify"), await acknowledge(1), await acknowledge(0)] == [True, False, True]
    assert [await acknowledge(1), await drill("verify")] == [False, True], "a later failure is hidden"
    assert not await acknowledge(1)
    node.now_ms += DAY_MS
    assert await fails(), "an acknowledgment lasts for good"
    assert not await drill("")
    with pytest.raises(grpc.aio.AioRpcError, match="PERMISSION_DENIED"):
        await acknowledge(1, SiteStub(server.channel("helpdesk")))
    with pytest.raises(grpc.aio.AioRpcError, match="INVALID_ARGUMENT"):
        await acknowledge(3_651)
    with pytest.raises(grpc.aio.AioRpcError, match="PERMISSION_DENIED"):
        await SiteStub(server.channel("frontend")).ListProblems(messages.ListProblemsRequest())


def test_an_acknowledgment_hides_neither_a_critical_problem_nor_another_machine() -> None:
    found = [warning("x", "", machine="a"), warning("x", "", machine="b"), critical("x", "", machine="c")]
    shown = listed(found, [messages.Acknowledgment(id=each) for each in ("x", "x@a", "x@c")])
    assert [id_of(each) for each in shown if needs_attention(each)] == ["x@c", "x@b"], "too much is hidden"


def test_the_number_of_acknowledgments_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(acknowledgments, "KEPT", 2)
    driver = Driver()
    for name, days in (("a", 9), ("b", 1), ("c", 5), ("c", 6)):
        driver.run(AcknowledgeProblem(name, days))
    assert [*driver.state.keys(acknowledgments.ACKNOWLEDGMENTS)] == [b"a", b"c"]


def test_an_agent_reports_only_warnings_about_its_own_machine() -> None:
    forged = critical("no_quorum", "text", machine="vpn-1", subject="x", acknowledged=True)
    assert calls._check_reported_problem(forged, "dmz") == warning("no_quorum", "text", machine="dmz"), (
        "it speaks for another"
    )
    for wrong in (warning("a@vpn-1", ""), warning("a", "one\nOK"), warning("a", "x" * 513)):
        with pytest.raises(CallError):
            calls._check_reported_problem(wrong, "dmz")


def test_a_site_with_backups_needs_a_recent_drill() -> None:
    def names(days: int, drill_day: int, *services: str) -> list[str]:
        found = ListMachinesResponse(services=services, last_drill=Drill(at_ms=drill_day * DAY_MS))
        return [each.name for each in site.find_drill_problems(found, 0, days * DAY_MS)]

    assert names(3, 0, "backups") == names(9, 6, "backups") == ["drill_overdue"]
    assert names(2, 0, "backups") == names(9, 8, "backups") == names(9, 0) == []


def test_copies_that_only_the_kit_can_read_need_their_own_drill(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(site, "offsite_url", lambda _: "sftp://now")

    def names(day: int, folder: str, url: str = "sftp://now", step: str = "") -> list[str]:
        nightly, offsite = Drill(at_ms=day * DAY_MS), Drill(at_ms=DAY_MS, offsite_url=url, failed_step=step)
        found = ListMachinesResponse(last_drill=nightly, last_offsite_drill=offsite)
        return [each.name for each in site.find_offsite_drill_problems(found, {folder, "local"}, day * DAY_MS)]

    assert names(31, "local") == names(99, "shared") == []
    assert names(32, "local") == names(2, "local", "sftp://former") == ["offsite_drill_overdue"]
    assert names(2, "shared", step="verify") == ["offsite_drill_failed"]
    assert names(2, "shared", step=site.DRILL_LACKS_MEMORY) == ["offsite_drill_lacks_memory"]


def test_an_installed_site_needs_scheduled_backups() -> None:
    found = ListMachinesResponse(kit={"verified": True})
    assert [len([*site.find_schedule_problems(found, has_archive=each)]) for each in (False, True)] == [1, 0]


def test_a_connector_of_the_site_must_not_stay_away() -> None:
    driver = Driver()
    driver.state._store.commit({(NEEDS.name, b"directory"): NEEDS.encode(Need((), ()))})
    for name in ("directory", "by-hand"):
        driver.run(AcquireLease(name, 10_000))
    found = (services.find_state_problems(driver.state, driver.now_ms + after_ms) for after_ms in (60_000, 180_000))
    assert [[*map(id_of, filter(needs_attention, each))] for each in found] == [[], ["connector_away:directory"]]


@pytest.mark.parametrize(("pause_s", "due_s"), [(300, 300), (3600, 3600), (None, 86_400)])
def test_a_directory_is_judged_by_when_its_next_run_is_due(pause_s, due_s) -> None:
    driver = Driver(new_state(roles={CONNECTOR: [Role.CONNECTOR]}))
    driver.state._store.commit({(NEEDS.name, b"directory"): NEEDS.encode(Need((), ()))})
    memory = pack_memory(Memory(begun_ms=1, pause_s=pause_s))  # the connector's clock doesn't matter
    for each in (AcquireLease("directory", 10_000), PutConnector("directory", 1, memory), ReleaseLease("directory", 1)):
        driver.run(each, client=CONNECTOR)
    for after_s in (1, due_s, due_s + 110):
        assert [*services.find_state_problems(driver.state, driver.now_ms + after_s * 1000)] == []
    (late,) = services.find_state_problems(driver.state, driver.now_ms + (due_s + 130) * 1000)
    assert (id_of(late), needs_attention(late)) == ("connector_away:directory", True)


def test_a_running_node_that_closes_new_connections_may_be_full() -> None:
    peer = cluster.NodeStatus(id="b", address="b:1", role=cluster.NODE_ROLE_FOLLOWER)
    leading = cluster.GetStatusResponse(quorum=True, node=cluster.NodeStatus(id="a", address="a:1"), peers=[peer])
    closed = NoConnection("no connection to b:1", advice="check that it runs")
    closed.closed_at_once = True
    (problem,) = of_cluster({"a:1": leading, "b:1": closed})
    assert problem.text.startswith("b (b:1) is running, but closes new connections at once")
    assert "connections_full" in problem.text
    expired = NoConnection("the certificate of b:1 has expired", advice="renew it")
    (problem,) = of_cluster({"a:1": leading, "b:1": expired})
    assert problem.text == f"b: {expired}"


def test_a_node_that_is_cut_off_is_the_problem_and_not_the_cluster() -> None:
    first = cluster.NodeStatus(id="a", address="a:1", role=cluster.NODE_ROLE_UNREACHABLE)
    second = cluster.NodeStatus(id="b", address="b:1", archive=cluster.ArchiveStatus(folder="unmounted"))
    alone = cluster.GetStatusResponse(node=second, peers=[first])
    leading = cluster.GetStatusResponse(quorum=True, node=first, peers=[cluster.NodeStatus(id="b", address="b:1")])
    assert {*map(id_of, of_cluster({"b:1": alone, "a:1": leading}))} == {"node_away@b", "share_unmounted@b"}
    assert {*map(id_of, of_cluster({"b:1": alone}))} == {"no_quorum", "node_away@a", "share_unmounted@b"}
    assert {*map(id_of, of_cluster({"b:1": NoConnection("")}))} == {"no_quorum", "endpoint_failed:b:1"}
