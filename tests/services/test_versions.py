"""What a cluster with older nodes does not take, and who is told why."""

import pytest

from cluster.services.core.state_gateway import StateGateway
from cluster.services.core.versions import refuse_newer, refuse_older
from cluster.services.errors import CallError
from cluster.state.apply import State
from cluster.state.core.commands import VERSION
from cluster.state.members.commands import AddMember, ReportMember
from cluster.state.settings.commands import SetSettings
from tests.support.services.direct_node import MEMBER_ID, DirectNode
from tests.support.state.fixtures import CLUSTER_ID, OPERATOR, Driver, new_state
from tests.support.versions import Greet

FIRST, SECOND = "0a" * 16, "0b" * 16


def told(state: State, needed: int) -> str:
    with pytest.raises(CallError) as refused:
        refuse_newer(state, needed)
    return str(refused.value)


def test_the_line_says_which_node_is_too_old_and_of_which_release() -> None:
    driver = Driver(new_state())
    driver.run(AddMember(SECOND, "node-2", "127.0.0.2:7001", "127.0.0.2:7000"))
    node = f"watchword://{CLUSTER_ID}/node/"
    driver.run(ReportMember(VERSION + 1, "9.1"), client=node + FIRST)
    assert "node-2 (version unknown) cannot apply it; upgrade that node" in told(driver.state, VERSION + 1)
    driver.run(ReportMember(VERSION, "9.0"), client=node + SECOND)
    line = told(driver.state, VERSION + 1)
    assert f"node-2 (release 9.0, commands up to {VERSION})" in line
    assert "node-1" not in line
    driver.run(ReportMember(VERSION + 1, "9.1"), client=node + SECOND)
    assert "about to upgrade" in told(driver.state, VERSION + 1)
    driver.run(SetSettings((("version_rise_held", 1),)), client=OPERATOR)
    assert "version_rise_held off" in told(driver.state, VERSION + 1)
    refuse_newer(driver.state, VERSION)


async def test_what_is_too_new_is_never_proposed(node: DirectNode) -> None:
    proposals = StateGateway(node)
    index = node.state.position.index
    with pytest.raises(CallError, match="upgrade that node"):
        await proposals.propose(Greet("anna"), "r", "client", 1.0)
    assert node.state.position.index == index
    assert MEMBER_ID not in told(node.state, VERSION + 1), "names, not ids"


@pytest.mark.parametrize(
    ("said", "release", "of"),
    [
        (0, "", "node new supports"),
        (VERSION - 1, "1.0", "node new (release 1.0) supports"),
        (VERSION - 1, "a\nb", "node new supports"),
        (VERSION - 1, "r" * 65, "node new supports"),
    ],
)
def test_a_joining_node_that_is_too_old_is_refused_by_name(said: int, release: str, of: str) -> None:
    with pytest.raises(CallError) as refused:
        refuse_older(new_state(), "new", said, release)
    assert of in str(refused.value)
    assert f"this cluster is at {VERSION}; install the cluster's release" in str(refused.value)
    refuse_older(new_state(), "new", VERSION, release)
