"""A join code admits its number of machines for an hour, under new names, and a node's operator ends with the node."""

import pytest

from cluster.node.backup.sharing import NEW_CLUSTER_MS, is_being_set_up
from cluster.state.clients import reads as client_reads
from cluster.state.clients.commands import AddClient, RevokeClient
from cluster.state.core.records import Role
from cluster.state.core.results import Code
from cluster.state.invariants import find_violations
from cluster.state.members.commands import AddNodeOperator, CreateJoinCode, RedeemJoinCode, RemoveMember, RevokeJoinCode
from cluster.state.members.records import (
    INVITATION_KEPT_MS,
    INVITATIONS,
    JOIN_CODE_MS,
    JOIN_CODES,
    JOIN_CODES_MAX,
    Member,
)
from cluster.state.restored_state import Options, Successor, reincarnate
from cluster.state.site.commands import AddMachine, RemoveMachine, RenewExpired, ReportMachine
from cluster.state.site.records import MACHINES, MachineReport
from tests.state.members import (
    CODE,
    FIRST,
    NODE,
    OTHER_CODE,
    PREFIX,
    SECRET,
    configure,
    join,
    join_command,
    joined,
    joiner,
    member_id,
    outcome,
    with_code,
)
from tests.support.state.fixtures import FRONTEND, Driver, reloaded

CERTIFICATE = (b"k" * 32, 86_400_000, 1 << 60)


def redeem(driver: Driver, number: int, code: bytes = CODE, name: str = "") -> str:
    command = RedeemJoinCode(code, name or f"machine-{number}", "host.example")
    return outcome(driver.run(command, client=NODE, generated=bytes([number] * 16) + SECRET))


def report(driver: Driver, name: str) -> None:
    agent = f"{PREFIX}machine/{name}/{driver.state.read(MACHINES, name.encode()).enrolled_ms}"
    assert outcome(driver.run(ReportMachine(MachineReport()), client=agent)) == "accepted"


def restore(driver: Driver) -> None:
    successor = Successor(2, "2b" * 16, FIRST, Member("restored", "10.9.9.9:2", "10.9.9.9:1"), driver.now_ms)
    driver.state, _ = reincarnate(driver.state, successor, Options())


@pytest.mark.parametrize("with_node", [True, False])
def test_a_code_admits_its_number_of_machines(with_node: bool) -> None:
    driver = with_code(2, with_node=with_node)
    assert [redeem(driver, number) for number in (1, 1, 2, 1)] == ["accepted"] * 4, "a repetition takes no place"
    assert redeem(driver, 3) == "join_code_used", "one machine too many was admitted"
    assert redeem(driver, 3, OTHER_CODE) == "join_code"
    assert list(find_violations(reloaded(driver.state))) == []


def test_a_code_and_its_invitation_expire_after_an_hour() -> None:
    driver = with_code(2)
    assert redeem(driver, 1) == "accepted"
    driver.now_ms += JOIN_CODE_MS
    assert redeem(driver, 2) == "join_code_expired", "an expired code was accepted"
    assert outcome(join(driver, 1)) == "invitation_expired"


def test_only_an_operator_creates_codes_and_only_a_node_redeems_them() -> None:
    driver = with_code(1)
    for client in (FRONTEND, NODE):
        assert driver.run(CreateJoinCode(OTHER_CODE, 1, True), client=client).code is Code.PERMISSION_DENIED
    assert driver.run(RedeemJoinCode(CODE, "a", "a"), client=FRONTEND).code is Code.PERMISSION_DENIED
    assert driver.run(AddNodeOperator(*CERTIFICATE), client=FRONTEND).code is Code.PERMISSION_DENIED
    assert outcome(driver.run(CreateJoinCode(CODE, 9, True))) == "secret_digest", "a code cannot be refilled"


def test_a_new_cluster_is_being_set_up_only_while_a_code_waits_for_nodes() -> None:
    driver = with_code(1)
    assert [is_being_set_up(driver.state, driver.now_ms + each) for each in (0, JOIN_CODE_MS)] == [True, False]
    assert not is_being_set_up(with_code(1, with_node=False).state, driver.now_ms)
    assert redeem(driver, 1) == "accepted"
    assert not is_being_set_up(driver.state, driver.now_ms)
    driver.now_ms += NEW_CLUSTER_MS
    assert outcome(driver.run(CreateJoinCode(OTHER_CODE, 1, True))) == "accepted"
    assert not is_being_set_up(driver.state, driver.now_ms), "a later code ends the warning about a local folder"


def test_the_number_of_codes_is_limited() -> None:
    driver = Driver()
    made = [outcome(driver.run(CreateJoinCode(bytes([n] * 32), 1, True))) for n in range(JOIN_CODES_MAX + 1)]
    assert made == ["accepted"] * JOIN_CODES_MAX + ["join_codes_max"]
    driver.now_ms += JOIN_CODE_MS + INVITATION_KEPT_MS
    assert outcome(driver.run(CreateJoinCode(CODE, 1, True))) == "accepted"
    assert driver.state.count(JOIN_CODES) == 1


def test_a_node_gets_the_name_and_the_services_of_its_code() -> None:
    driver = with_code(1, "radius")
    assert redeem(driver, 1) == "accepted"
    renamed = driver.run(join_command(2), client=joiner(1), generated=bytes([2] * 16))
    assert outcome(renamed) == "name", "a node joined under another name"
    assert outcome(join(driver, 1)) == "accepted"
    assert driver.state.read(MACHINES, b"machine-1").services == ("radius",)
    assert (redeem(driver, 1), outcome(join(driver, 1))) == ("accepted", "accepted"), "its join was interrupted"
    assert outcome(join(driver, 1, key=b"o" * 32)) == "invitation_spent"
    configure(driver, sorted([FIRST, member_id(1)]))
    assert redeem(driver, 1) == "join_code_used"


def test_a_machine_that_has_started_cannot_be_replaced_with_its_code() -> None:
    driver = with_code(1, "portal", with_node=False)
    assert redeem(driver, 1) == "accepted"
    assert driver.state.read(MACHINES, b"machine-1").services == ("portal",)
    report(driver, "machine-1")
    assert redeem(driver, 1) == "join_code_used", "a running machine was replaced"


@pytest.mark.parametrize("with_node", [True, False])
def test_a_code_takes_no_existing_name(with_node: bool) -> None:
    driver = with_code(1, with_node=with_node)
    joined(driver, 5)
    driver.run(AddMachine("dmz"))
    assert [redeem(driver, 1, name=name) for name in ("machine-5", "dmz")] == ["machine"] * 2, "a name was taken over"
    assert redeem(driver, 1) == "accepted"


def test_a_name_that_was_taken_after_the_code_was_redeemed_is_refused() -> None:
    driver = with_code(1)
    assert redeem(driver, 1) == "accepted"
    driver.run(AddMachine("machine-1"))
    assert outcome(join(driver, 1)) == "machine"


@pytest.mark.parametrize("with_node", [True, False])
def test_after_a_restore_a_machine_inherits_the_services_of_its_name(with_node: bool) -> None:
    driver = with_code(1)
    for name in ("machine-1", "survivor"):
        driver.run(AddMachine(name, ("entra",)))
    restore(driver)
    report(driver, "survivor")
    assert redeem(driver, 2) == "join_code", "a code outlived a restore"
    driver.run(CreateJoinCode(OTHER_CODE, 2, with_node))
    assert redeem(driver, 2, OTHER_CODE, "survivor") == "machine"
    assert redeem(driver, 1, OTHER_CODE) == "accepted"
    assert not with_node or outcome(join(driver, 1)) == "accepted"
    machine = driver.state.read(MACHINES, b"machine-1")
    assert (machine.services, machine.is_restored) == (("entra",), False)


def with_node_operator() -> tuple[Driver, str]:
    driver = Driver()
    node, root = f"{PREFIX}node/{joined(driver, 1)}", f"{PREFIX}client/root@machine-1"
    for _ in range(2):
        assert outcome(driver.run(AddNodeOperator(*CERTIFICATE), client=node)) == "accepted"
    assert driver.state.roles_of(root) == {Role.OPERATOR}
    return driver, root


def renewal(driver: Driver, identity: str, member: str = member_id(1), expired_ms: int = 1) -> Code:
    return driver.run(RenewExpired(identity, expired_ms, *CERTIFICATE), client=f"{PREFIX}node/{member}").code


def agent_of(driver: Driver, name: str) -> str:
    return f"{PREFIX}machine/{name}/{AddMachine.ANSWER.value_of(driver.run(AddMachine(name, ())))}"


def test_a_node_renews_only_its_own_expired_profiles() -> None:
    driver, root = with_node_operator()
    former, agent, foreign = (agent_of(driver, name) for name in ("machine-1", "machine-1", "another"))
    driver.run(AddClient("admin", (Role.OPERATOR,), *CERTIFICATE))
    for own in (root, agent):
        assert renewal(driver, own) is Code.OK
        assert driver.state.roles_of(own)
        assert renewal(driver, own, expired_ms=1 << 50) is Code.PERMISSION_DENIED
        assert renewal(driver, own, FIRST) is Code.PERMISSION_DENIED
    for other in (former, foreign, f"{agent}/radius", agent.removeprefix(PREFIX), f"{root}/2", f"{PREFIX}client/admin"):
        assert renewal(driver, other) is Code.PERMISSION_DENIED, other


def test_a_renewal_revives_nothing() -> None:
    driver, root = with_node_operator()
    agent = agent_of(driver, "machine-1")
    for command, identity in ((RevokeClient("root@machine-1"), root), (RemoveMachine("machine-1"), agent)):
        assert driver.run(command).code is Code.OK
        assert renewal(driver, identity) is Code.PERMISSION_DENIED


def test_a_nodes_operator_is_revoked_when_the_node_is_removed() -> None:
    driver, root = with_node_operator()
    driver.run(RemoveMember(member_id(1)))
    configure(driver, [FIRST])
    assert not driver.state.roles_of(root), "the operator outlived its node"
    removed = f"{PREFIX}node/{member_id(1)}"
    assert driver.run(AddNodeOperator(*CERTIFICATE), client=removed).code is Code.PERMISSION_DENIED


def test_a_nodes_operator_is_revoked_by_a_restore() -> None:
    driver, root = with_node_operator()
    assert root not in client_reads.operators(driver.state).values(), "a restore must not offer it"
    lasting = client_reads.operators(driver.state)
    assert [outcome(driver.run(RevokeClient(name), client=root)) for name in lasting][-1] == "last_operator"
    restore(driver)
    assert not driver.state.roles_of(root)


def test_a_node_leaves_another_client_of_that_name_alone() -> None:
    driver = Driver()
    node, root = f"{PREFIX}node/{joined(driver, 1)}", f"{PREFIX}client/root@machine-1"
    driver.run(AddClient("root@machine-1", (Role.AUDITOR,), *CERTIFICATE))
    assert driver.run(AddNodeOperator(*CERTIFICATE), client=node).code is Code.ALREADY_EXISTS
    driver.run(RemoveMember(member_id(1)))
    configure(driver, [FIRST])
    assert driver.state.roles_of(root) == {Role.AUDITOR}


def test_a_revoked_operator_of_a_node_stays_revoked() -> None:
    driver, root = with_node_operator()
    assert outcome(driver.run(RevokeClient("root@machine-1"))) == "accepted"
    assert outcome(driver.run(AddNodeOperator(*CERTIFICATE), client=f"{PREFIX}node/{member_id(1)}")) == "accepted"
    assert (driver.state.roles_of(root), driver.state.roles_of(f"{root}/2")) == (set(), {Role.OPERATOR})


def test_a_revoked_code_admits_no_machine() -> None:
    driver = with_code(2)
    driver.run(CreateJoinCode(OTHER_CODE, 1, True))
    assert (redeem(driver, 1), redeem(driver, 3, OTHER_CODE)) == ("accepted", "accepted")
    assert outcome(driver.run(RevokeJoinCode(""))) == "code_id"
    assert outcome(driver.run(RevokeJoinCode(CODE[:4].hex()))) == "accepted"
    assert redeem(driver, 2) == "join_code_expired", "a revoked code was accepted"
    assert outcome(join(driver, 1)) == "invitation_expired", "a revoked code's invitation was accepted"
    assert driver.state.read(INVITATIONS, bytes([3] * 16).hex().encode()).expires_ms > driver.now_ms
