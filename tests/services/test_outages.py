"""The three states in which users can't sign in, and what is none of them."""

import asyncio

from cluster.services.clients.failed_servers import StatusWithReports
from cluster.services.problems import front_ends
from cluster.services.problems.front_ends import GRACE_MS, FrontEnds
from connectors.outgoing import DOWN_FRESH_S, DOWN_S, Failover
from tests.support.rules.fixtures import org
from watchword.errors import NoConnection
from watchword.machines import SILENT_MS, STILL_STARTING
from watchword.problems import completed, critical, id_of, listed, of_cluster, outage
from watchword.v1 import cluster_pb2 as cluster
from watchword.v1.problems_pb2 import Acknowledgment
from watchword.v1.site_pb2 import ListMachinesResponse, MachineReport

__all__ = ["org"]  # the fixture


def status(name, gone="", **own):
    roles = {each: cluster.NODE_ROLE_UNREACHABLE if each in gone else cluster.NODE_ROLE_FOLLOWER for each in "abc"}
    nodes = {each: {"id": each, "address": each, "role": role} for each, role in roles.items()}
    return cluster.GetStatusResponse(quorum=True, node=nodes.pop(name) | own, peers=nodes.values())


def outages(problems):
    return [id_of(each) for each in problems if each.outage]


def test_no_node_serves_only_if_every_running_one_says_so():
    idle = {each: status(each, serving=False) for each in "abc"}
    assert outages(of_cluster(idle)) == ["no_node_serves"], "an outage is missed"
    assert outages(of_cluster({each: status(each, gone="c", serving=False) for each in "ab"})) == ["no_node_serves"]
    jumped = status("c", serving=True, problems=[{"name": "clock_jumped"}])
    assert outages(of_cluster(idle | {"c": jumped})) == ["no_node_serves"]
    for others in ({"c": status("c", serving=True)}, {"c": NoConnection("")}):
        assert outages(completed(idle | others, of_cluster(idle))) == [], "a false alarm"
    assert outages(of_cluster({"a": idle["a"]})) == [], "a false alarm"


def test_an_outage_leads_the_list_and_cannot_be_acknowledged():
    found = listed([critical("a", ""), outage("z", "")], [Acknowledgment(id="z")])
    assert [(each.name, each.acknowledged) for each in found] == [("z", False), ("a", False)]


def machines(*each_one, needed=("radius", "saml", "mail")):
    found = ListMachinesResponse(services=needed)
    for problems in each_one:
        machine = found.machines.add(services=needed, silent_ms=problems.get("silent_ms", 0))
        for name in ("radius", "saml", "mail", "haproxy"):
            machine.report.programs.add(name=name, services={name} & {*needed}, problem=problems.get(name, ""))
    return found


def test_a_front_end_is_down_when_no_machine_has_run_it_for_longer_than_a_restart():
    def after(found, elapsed_ms):
        watch = FrontEnds()
        watch.problems(machines({}), 10**6)
        return [each.subject for each in watch.problems(found, 10**6 + elapsed_ms) if each.outage]

    broken = machines({"radius": "it failed", "mail": "it failed"}, {"radius": STILL_STARTING, "mail": "it failed"})
    assert after(broken, GRACE_MS - 1) == [], "a restart is an outage"
    assert after(broken, GRACE_MS) == ["radius"]
    assert after(machines({"radius": "it failed"}, {}), GRACE_MS) == []
    assert after(machines({"haproxy": "it failed"}, {"silent_ms": SILENT_MS}), GRACE_MS) == ["saml"]
    assert after(machines(), GRACE_MS) == ["radius", "saml"]


async def test_a_node_lists_a_front_end_that_no_agent_runs(org, monkeypatch):
    async def after(problem):
        program = {"name": "radius", "services": ["radius"], "problem": problem}
        await agent.follow_site()
        await agent.report_machine(MachineReport(programs=[program]))
        await asyncio.sleep(0.002)  # the grace period
        return outages(await org.operator.list_problems())

    monkeypatch.setattr(front_ends, "GRACE_MS", 1)
    await org.manage(radius=[])
    agent = org.client(await org.machine("vpn", "radius"))
    assert [await after(each) for each in ("", "it failed", "")] == [[], ["front_end_down:radius"], []]


def test_a_front_end_that_was_just_added_has_time_to_start():
    watch = FrontEnds()
    watch.problems(machines(needed=()), 10**6)
    assert watch.problems(machines(), 10**6 + 3_000) == []


def test_servers_are_down_only_while_all_keep_failing():
    now_s = 0.0
    servers = Failover("ab", monotonic=lambda: now_s)

    def after(seconds, failing):
        nonlocal now_s
        now_s += seconds
        for each in failing:
            servers.failed(each, "no answer")
        return servers.are_down()

    assert [after(0, "a"), after(DOWN_S, "a")] == [False, False]
    assert [after(0, "b"), after(DOWN_S, ""), after(DOWN_FRESH_S, "ab")] == [False] * 3, "a slow answer is an outage"
    assert [after(DOWN_S - 1, "ab"), after(1, "ab")] == [False, True]
    servers.record_answer("a")
    assert not after(1, "a")


def test_one_process_without_a_directory_is_not_hidden_by_another_that_has_one():
    class Source:
        cluster_status = staticmethod(lambda: status("a", serving=True))

    def report(reporter, **flags):
        servers = [{"kind": "ldap", "server": "dc-1", "problem": "no answer", **flags}]
        node.report("radius", cluster.ReportFailedServersRequest(reporter=reporter, servers=servers))
        return outages(of_cluster({"a": node.cluster_status()}))

    node = StatusWithReports(Source(), lambda: 1)
    assert [report("1"), report("2", outage=True), report("1"), report("2")] == [
        [],
        *[["server_failed:radius"]] * 2,
        [],
    ]
