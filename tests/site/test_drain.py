"""When a machine can be spared, and how its drain ends. `make test-site` reboots real ones."""

import asyncio
import shutil
from dataclasses import replace

import pytest
import structlog

from agent.machine.host import Host
from agent.maintenance import Maintenance, is_drained, voters_in
from cluster.state.site.records import MAINTENANCE
from tests.support.rules.fixtures import org
from tools.install import drain
from watchword.errors import FailedPrecondition, NoConnection
from watchword.v1.cluster_pb2 import NODE_ROLE_FOLLOWER, GetStatusResponse, NodeStatus
from watchword.v1.site_pb2 import ListMachinesResponse

__all__ = ["org"]  # the fixture


def answers(names, *, offline="", behind="", drained="", quorum=True):
    nodes = {each: NodeStatus(id=each, address=each, voter=True, role=NODE_ROLE_FOLLOWER) for each in names}
    found = {}
    for name, node in nodes.items():
        peers = [each for each in nodes.values() if each is not node]
        found[name] = GetStatusResponse(quorum=quorum, node=node, peers=peers, drained_machine=drained)
        found[name].node.serving = name not in behind
    return found | dict.fromkeys(offline, NoConnection("it is offline"))


@pytest.mark.parametrize(
    ("found", "needed"),
    [
        (answers("abc"), ""),
        (answers("abc", offline="c"), "ab"),
        (answers("abc", behind="c"), "ab"),
        (answers("abc", drained="c"), "ab"),
        (answers("abc", drained="a", offline="c"), "abc"),
        (answers("abc", drained="dmz"), ""),
        (answers("abcde", offline="e"), ""),
        (answers("abcde", offline="e", drained="d"), "abc"),
        (answers("abc", offline="bc", quorum=False), ""),
        (answers("ab"), ""),
        ({}, ""),
    ],
)
def test_a_node_is_needed_if_the_others_would_be_no_majority(found, needed):
    assert "".join(filter(voters_in(found).need, "abcde")) == needed


@pytest.mark.parametrize(
    ("other", "expected"),
    [({}, {}), ({"silent_ms": 60_000}, {"radius": True}), ({"services": []}, {"radius": False})],
)
def test_a_service_for_sign_ins_must_run_elsewhere(other, expected):
    services = ["radius", "syslog"]
    machine = {"services": services, "report": {"programs": [{"services": services}]}}
    found = ListMachinesResponse(machines=[machine | {"name": "a"}, machine | {"name": "b"} | other])
    assert dict(drain.list_services_that_would_stop(found, "a")) == expected


async def machine(org, folder, name):
    host = Host(folder / name)
    host.agent.mkdir(parents=True)
    return drain._Draining(host, name, org.client(await org.machine(name, "radius")), None, ())


async def test_only_one_of_the_machines_that_ask_at_once_is_told_yes(org, tmp_path):
    machines = [await machine(org, tmp_path, name) for name in ("one", "two", "three")]
    reasons = await asyncio.gather(*(each.attempt(900) for each in machines))
    assert reasons.count("") == 1
    assert [is_drained(each.host.agent) for each in machines] == [not each for each in reasons]
    first = machines[reasons.index("")]
    assert (await org.operator.get_status()).drained_machine == first.name
    assert await first.attempt(900) == "", "a patch tool may ask again"


async def test_a_drain_ends_when_the_services_are_back_after_a_reboot(org, tmp_path):
    one, two = [await machine(org, tmp_path, name) for name in ("one", "two")]
    assert await one.attempt(900) == ""

    async def after_review(*, is_back):
        agent = Maintenance(one.host.agent, "one", lambda: is_back, structlog.get_logger(), may_inhibit=False)
        await agent.review(one.agent)
        return await two.attempt(900)

    assert "one is drained" in await after_review(is_back=True)
    shutil.rmtree(one.host.memory)
    assert "one is drained" in await after_review(is_back=False)
    assert await after_review(is_back=True) == ""
    assert await after_review(is_back=True) == ""
    assert "two is drained" in await one.attempt(900), "it has released the next machine's lease"


async def test_a_machine_that_keeps_the_floating_address_is_not_spared(org, tmp_path, monkeypatch):
    monkeypatch.setattr(drain, "HAND_OVER_S", 0)
    monkeypatch.setattr(drain.network, "is_own", lambda _: True)
    one = replace(await machine(org, tmp_path, "one"), floating=("192.0.2.10",))
    with pytest.raises(drain.Unavailable, match="no other machine takes the floating address"):
        await drain._wait_until_drained(one, drain.Output(), 0, 900)
    assert (is_drained(one.host.agent), (await org.operator.get_status()).drained_machine) == (False, "")


async def test_only_agents_can_make_a_drain_wait(org):
    with pytest.raises(FailedPrecondition):
        await org.operator.acquire_lease(MAINTENANCE, 30)
