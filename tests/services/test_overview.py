"""What the console's first page says is wrong, and its sign-ins by hour."""

from cluster.services.problems.listing import all_problems
from cluster.services.staff import overview
from cluster.state.challenges.records import HOUR_MS
from cluster.state.clients.commands import AddClient, ApproveConnector, PutConnector
from cluster.state.core.records import Role
from tests.services.steps import done
from tests.support.console.fake import a_memory
from tests.support.state.directory import Directory
from tests.support.state.fixtures import Driver
from tests.support.state.phones import CONNECTOR
from watchword.health import for_dashboard
from watchword.v1 import cluster_pb2
from watchword.v1.console_pb2 import OverviewProblem
from watchword.v1.site_pb2 import ListMachinesResponse

DAY_S = 24 * 3600


def shown(driver: Driver, status: cluster_pb2.GetStatusResponse) -> list[OverviewProblem]:
    return for_dashboard(done(all_problems(status, ListMachinesResponse(), (), driver.state, driver.now_ms)).problems)


def found(driver: Driver, status: cluster_pb2.GetStatusResponse) -> dict[str, str]:
    """The subject of each problem, by name, in the order of the page."""
    return {each.name: each.subject for each in shown(driver, status)}


def test_each_problem_is_said_until_it_is_mended() -> None:
    directory = Directory()
    fine = cluster_pb2.GetStatusResponse(quorum=True, failure_tolerance=1)
    fine.last_backup.made_ms = directory.now_ms
    assert found(directory, fine) == {}
    directory.run(PutConnector("ldap", directory.epochs["ldap"], a_memory()), client=CONNECTOR)
    directory.run(AddClient("gateway", (Role.FRONTEND,), bytes(32), 5 * DAY_S * 1000, 10**15))
    directory.pass_time(20 * 60)
    status = cluster_pb2.GetStatusResponse(quorum=True, node=cluster_pb2.NodeStatus(id="node-1"))
    status.last_backup.made_ms = directory.now_ms
    status.node.archive.lag_ms = 3600_000
    status.peers.add(id="node-2", role=cluster_pb2.NODE_ROLE_UNREACHABLE)
    problems = {
        "node_away": "node-2",
        "archive_lags": "node-1",
        "mail_waits": "",
        "run_waits": "ldap",
        "certificate_ends": "gateway",
    }
    assert found(directory, status) == problems
    (run,) = (each.run for each in shown(directory, status) if each.run)
    directory.run(ApproveConnector("ldap", run))
    directory.pass_time(2 * 3600)  # the leases have ended
    later = found(directory, status)
    assert "run_waits" not in later
    assert later["connector_away"] in {"ldap", "mail"}


def test_a_past_hour_is_counted_once_and_the_present_one_again() -> None:
    driver, hours = Driver(), overview.Hours()
    driver.add_user("anna")

    def rejected() -> list[int]:
        return [each.rejected for each in done(hours.figures(driver.state, 0, driver.now_ms)).hours]

    driver.fail("anna", 1)
    assert rejected() == [1]
    driver.fail("anna", 2)
    assert rejected() == [3]
    driver.pass_time(HOUR_MS // 1000)
    driver.fail("anna", 1)
    assert (rejected(), rejected()) == ([3, 1], [3, 1])
