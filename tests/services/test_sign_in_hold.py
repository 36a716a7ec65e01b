"""Which calls and commands a hold refuses. tests/failover/test_returning_nodes.py has real nodes."""

from types import SimpleNamespace

import pytest

from cluster.services.core.sign_in_hold import refuse_held_call
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind
from cluster.services.roles import _METHODS, ALLOWED, FOR_NODES
from cluster.state.core.commands import Effect
from cluster.state.core.records import Role
from cluster.state.sign_in.commands import Verify
from cluster.state.users.commands import AddUser
from tests.support.state.fixtures import CLUSTER_ID

STAFF_AND_MACHINES = {Role.OPERATOR, Role.HELPDESK, Role.AUDITOR, Role.AGENT, Role.ALERTS}


def list_answered(path, *roles):
    answered = set()
    for method in ALLOWED:
        try:
            caller = f"watchword://{CLUSTER_ID}/{path}"
            refuse_held_call(lambda: ErrorKind.CLUSTER_REVERTED, method, caller, lambda _: frozenset(roles))
        except CallError:
            continue
        answered.add(method)
    return answered


FOR_ALL = {"/watchword.v1.Cluster/GetStatus", "/watchword.v1.Calls/Stream"}


@pytest.mark.parametrize("role", Role)
def test_only_staff_agents_and_alerts_get_more_than_the_status(role):
    permitted = {method for method, roles in ALLOWED.items() if role in roles}
    assert list_answered("client/a", role) == FOR_ALL | (permitted if role in STAFF_AND_MACHINES else set())


def test_nodes_and_the_console_sessions_of_staff_are_answered_and_api_keys_are_not():
    assert list_answered("node/a") >= FOR_NODES
    assert list_answered("person/anna", Role.HELPDESK) == list_answered("client/a", Role.HELPDESK)
    assert list_answered("key/script", Role.OPERATOR) == FOR_ALL


def test_a_client_with_every_role_signs_nobody_in():
    own_uses = {method for method, access in _METHODS.items() if access.effect is Effect.OWN_USE}
    assert own_uses & list_answered("client/a", *Role) == set()


@pytest.mark.parametrize(
    ("command", "role"), [(Verify("alice", "123456", ""), Role.FRONTEND), (AddUser("alice"), Role.OWNER)]
)
async def test_a_stream_that_was_opened_before_the_hold_is_held_too(command, role):
    replicated = SimpleNamespace(state=SimpleNamespace(roles_of=lambda _: frozenset({role})))
    gateway = StateGateway(replicated, lambda: ErrorKind.CLUSTER_REVERTED)
    with pytest.raises(CallError, match="reverted"):
        gateway.propose_with_callback(command, "request", "client", 1.0, lambda _: None)
    with pytest.raises(CallError, match="reverted"):
        await gateway.propose(command, "request", "client", 1.0)
