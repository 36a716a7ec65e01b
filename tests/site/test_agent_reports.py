"""What an agent reports or holds affects only the services that its machine may run."""

import pytest

from cluster.state.site.records import TURN
from tests.site.console_origins import APART, SHARED
from tests.support.rules.fixtures import org
from tests.support.rules.organization import organization, unmigrated_node
from watchword.errors import FailedPrecondition
from watchword.problems import UNKNOWN, needs_attention, notice
from watchword.v1.site_pb2 import MachineReport

__all__ = ["org"]  # the fixture


async def test_an_agent_reports_nothing_about_other_services(org):
    def report(programs, hosts):
        return MachineReport(
            programs=[{"name": each} for each in programs],
            connections=[{"program": each} for each in programs],
            certificates=[{"host": each} for each in hosts],
        )

    await org.manage(APART, console=[], portal=[], radius=[])
    hosts = ["mfa.example.org", "admin.mfa.example.org"]
    for service in ("console", "portal", "radius"):
        agent = org.client(await org.machine(service, service))
        await agent.report_machine(report(["radius", "offsite", "haproxy"], hosts))
    kept = [report(["haproxy"], hosts), report(["haproxy"], hosts[:1]), report(["radius"], [])]
    found = [each.report for each in (await org.operator.list_machines()).machines]
    assert found == kept, "another service was reported"


async def test_an_agent_hides_no_problem(tmp_path):
    async with organization(tmp_path, unmigrated_node()) as org:  # only an upgraded cluster can have such a machine
        agent = org.client(await org.machine("dmz", "portal"))
        await org.manage(SHARED, console=[], portal=[])
        await org.raise_version()
        await agent.follow_site()
        await agent.report_problems([notice(each, "all is well") for each in ("console_shares_name", UNKNOWN, "own")])
        problems = await org.operator.list_problems()
    found = {each.name: needs_attention(each) for each in problems if each.machine == "dmz"}
    assert found == {"console_shares_name": True, "own": False}, "a problem was hidden"


async def test_a_failure_holds_back_only_machines_that_share_a_service(org):
    await org.manage(portal=[], radius=[])
    services = {"dmz": "portal", "web": "portal", "vpn": "radius"}
    dmz, *others = [org.client(await org.machine(*each)) for each in services.items()]
    await dmz.report_machine(MachineReport(changed_ms=(await dmz.follow_site()).changed_ms, problem="it failed"))
    assert [(await each.follow_site()).held_by for each in others] == ["dmz", ""], "another service was held back"


async def test_a_machine_without_services_delays_no_restart(org):
    agent = org.client(await org.machine("branch", "radius"))
    lease = await agent.acquire_lease(TURN, 30)
    await org.operator.set_machine("branch", [])
    with pytest.raises(FailedPrecondition):
        await agent.renew_lease(TURN, lease.epoch, 30)
