"""Which calls and commands a hold refuses. tests/failover/test_returning_nodes.py has real nodes."""

import pytest

from cluster.services.core.sign_in_hold import HELD_METHODS
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind
from cluster.services.roles import _METHODS
from cluster.state.core.commands import Effect
from cluster.state.sign_in.commands import Verify


def test_every_call_for_a_users_own_command_is_held_and_the_status_is_not():
    own_uses = {method for method, access in _METHODS.items() if access.effect is Effect.OWN_USE}
    assert own_uses - HELD_METHODS == set()
    assert not any(each in method for method in HELD_METHODS for each in (".Cluster/", ".Administration/", ".Backup/"))


async def test_a_stream_that_was_opened_before_the_hold_is_held_too():
    gateway = StateGateway(None, lambda: ErrorKind.CLUSTER_REVERTED)
    with pytest.raises(CallError, match="reverted"):
        gateway.propose_with_callback(Verify("alice", "123456", ""), "request", "client", 1.0, lambda _: None)
    with pytest.raises(CallError, match="reverted"):
        await gateway.propose(Verify("alice", "123456", ""), "request", "client", 1.0)
