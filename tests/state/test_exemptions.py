"""Sign-ins without a second factor: each needs a reason, and is in the trail."""

import pytest

from cluster.state.core.records import Role
from cluster.state.core.results import Code, Reason, Result
from cluster.state.sign_in.commands import Exempt, IssueBypass, IssueOpenBypass
from cluster.state.sign_in.reads import list_attempts
from cluster.state.users.commands import DisableUser
from cluster.state.users.records import Method
from factors.challenge import Outcome
from tests.support.state.fixtures import FRONTEND, Driver, new_state
from tests.support.state.phones import ROLES, Network, ready, settings

ADDRESS = "192.0.2.7"


def ask(phones: Network, user_id: str = "anna", request_id: str | None = None, **values: object) -> Result:
    command = Exempt(user_id, **{"application": "vpn", **values})  # type: ignore[arg-type]
    return phones.driver.run(command, client=FRONTEND, request_id=request_id)


def test_an_exempted_network() -> None:
    network = ready(frontends_exempt=1)
    assert ask(network).token_id == ""
    accepted = ask(network, network=True)
    assert (accepted.reason, accepted.token_id) == (Reason.ACCEPTED, "exempt-network")
    assert [(event.kind, event.user_id) for event in accepted.events] == [("exempted", "anna")]
    assert list_attempts(network.driver.state, "anna")[0].token_id == "exempt-network"
    assert ask(network, "stranger", network=True).reason is Reason.UNKNOWN_USER
    network.driver.run(DisableUser("anna"))
    assert ask(network, network=True).reason is Reason.DISABLED


@pytest.mark.parametrize(
    ("frontends_exempt", "roles", "code"),
    [
        (0, [Role.FRONTEND], Code.PERMISSION_DENIED),
        (0, [Role.FRONTEND, Role.EXEMPTIONS], Code.OK),
        (1, [Role.FRONTEND], Code.OK),  # as in an upgraded cluster
    ],
)
def test_exempting_a_network_needs_its_own_role(frontends_exempt: int, roles: list[Role], code: Code) -> None:
    network = Network(Driver(new_state(settings(frontends_exempt=frontends_exempt), {**ROLES, FRONTEND: roles})))
    network.person("anna")
    assert [ask(network, name, network=True).code for name in ("anna", "stranger")] == [code, code]
    assert len(list_attempts(network.driver.state, "anna")) == (code is Code.OK)
    assert ask(network, bypass=True).code is Code.OK


def test_version_6_remembers_a_call_by_any_address() -> None:
    """Its logs must replay to the same state."""
    network = Network(Driver(new_state(settings(), ROLES, command_version=6)))
    network.open("DE")
    network.connect(Method.PHONE_CALL)
    network.person("anna")
    network.report(network.begin("anna", address="unknown").token_id, Outcome.PRESSED)
    assert ask(network, remembered_ms=300_000, address="unknown").token_id == "remembered-call"


def test_a_call_is_remembered_at_the_same_place() -> None:
    network = ready()
    call = network.begin("anna", address=ADDRESS).token_id
    network.report(call, Outcome.PRESSED)
    assert ask(network, address=ADDRESS).token_id == "", "it is off by default"
    for elsewhere in ({"address": ""}, {"address": "192.0.2.8"}, {"address": ADDRESS, "application": "other"}):
        assert ask(network, remembered_ms=300_000, **elsewhere).token_id == ""
    network.pass_time(290)
    assert ask(network, remembered_ms=300_000, address=ADDRESS).token_id == "remembered-call"
    network.pass_time(10)
    assert ask(network, remembered_ms=300_000, address=ADDRESS).token_id == "", "its use does not prolong it"


@pytest.mark.parametrize("address", ["", "unknown", "0.0.0.0", "127.0.0.1", "02-00-00-00-00-01"])
def test_a_call_without_a_real_ip_address_is_not_remembered(address: str) -> None:
    network = ready()
    network.report(network.begin("anna", address=address).token_id, Outcome.PRESSED)
    assert ask(network, remembered_ms=300_000, address=address).token_id == ""


@pytest.mark.parametrize(("kind", "answer"), [(IssueBypass, ""), (IssueOpenBypass, "bypass")])
def test_a_bypass_without_its_code(kind: type[IssueBypass], answer: str) -> None:
    """Only one that was issued so, and once. A repeated request gets the same answer."""
    network = ready()
    assert network.driver.run(kind("anna", 600, "ticket 17"), generated=bytes(32)).field == ""
    assert ask(network).token_id == "", "codes can be typed there"
    assert [ask(network, request_id="same", bypass=True).token_id for _ in range(2)] == [answer] * 2
    assert ask(network, bypass=True).token_id == ""
    if answer:
        assert list_attempts(network.driver.state, "anna")[0].note == "ticket 17"


def test_an_expired_bypass() -> None:
    network = ready()
    network.driver.run(IssueOpenBypass("anna", 60, "ticket 17"), generated=bytes(32))
    network.pass_time(60)
    assert ask(network, bypass=True).token_id == ""
