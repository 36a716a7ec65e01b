"""Below the previous release's version, a node answers only what an operator needs to let the version rise."""

from cluster.services.core.node_interfaces import SESSION_KEY
from cluster.services.core.versions import explain_unserved_version, refuse_unserved
from cluster.services.errors import CallError
from cluster.services.roles import ALLOWED
from cluster.state.core.commands import VERSION_SERVED_MIN
from tests.support.state.fixtures import new_state
from watchword.api_keys import KEY_METADATA


def list_answered(version, metadata=()):
    state = new_state(command_version=version)
    answered = set()
    for method in ALLOWED:
        try:
            refuse_unserved(state, method, metadata)
        except CallError as error:
            assert error.code.name == "UNAVAILABLE"  # noqa: PT017 - most methods are refused
        else:
            answered.add(method.rpartition("/")[2])
    return answered


def test_only_an_operators_way_out_is_answered():
    assert list_answered(VERSION_SERVED_MIN - 1) == {
        *("GetStatus", "ListProblems", "ListMachines", "Read", "GetSettings", "SetSettings"),
        *("GetKeys", "Create", "Confirm", "AddNodeOperator", "RemoveMember"),
    }, "another call was answered"
    for caller in (SESSION_KEY, KEY_METADATA):
        assert list_answered(VERSION_SERVED_MIN - 1, [caller]) == set()


def test_the_previous_releases_version_is_served():
    assert "Verify" in list_answered(VERSION_SERVED_MIN, [SESSION_KEY])
    assert explain_unserved_version(new_state(command_version=VERSION_SERVED_MIN)) is None
