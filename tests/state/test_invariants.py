"""A state that commands have made has no violations, and others are described by table."""

import pytest
from msgspec.structs import replace

from cluster.state.apply import State
from cluster.state.clients.records import LEASES, ROLES, Lease, Roles
from cluster.state.core.records import ClusterIdentity
from cluster.state.core.store import IDENTITY, SINGLE, Table
from cluster.state.genesis import build_joining_state
from cluster.state.invariants import find_violations
from cluster.state.mail.records import UNWELCOMED, USER_MAILS
from cluster.state.members.records import MEMBERS, Member
from cluster.state.sign_in.records import ATTEMPTS, MAIN_FAILURES, Attempt, Failures
from cluster.state.tokens.records import TOKENS, Token
from cluster.state.users.records import USERS, User
from tests.support.state.fixtures import CLUSTER_ID, OPERATOR, new_state, reloaded
from tests.support.state.populated import busy, with_record


def test_a_state_that_commands_have_made_has_no_violations() -> None:
    driver = busy()
    assert list(find_violations(driver.state)) == []
    assert list(find_violations(reloaded(driver.state))) == []
    assert list(find_violations(new_state())) == []


def token_of(state: State, **changed: object) -> tuple[bytes, Token]:
    (key, *_) = state.keys(TOKENS)
    token = state.read(TOKENS, key)
    assert token is not None
    return key, replace(token, **changed)


MEMBER = Member("node-9", "h:1", "h:2")


@pytest.mark.parametrize(
    ("table", "key", "record"),
    [
        (MAIN_FAILURES, b"nobody", Failures((1,), 0)),
        (MAIN_FAILURES, b"alice", Failures((), 0)),
        (MAIN_FAILURES, b"alice", Failures((2, 1), 0)),
        (ATTEMPTS, b"nobody", []),
        (ATTEMPTS, b"alice", [Attempt(1, 1, "", "", "", "")] * 11),
        (ATTEMPTS, b"alice", [Attempt(1, 999, "", "", "", "")]),
        (USERS, b"", User(True, 0)),
        (USERS, b"\xff\xfe", User(True, 0)),
        (USERS, b"x" * 300, User(True, 0)),
        (MEMBERS, b"node-9", MEMBER),
        (MEMBERS, b"0b" * 16, Member("node-1", "h:1", "h:2")),
        (MEMBERS, b"0b" * 16, Member("node-9", "h:1", "h:1")),
        (MEMBERS, b"0b" * 16, Member("", "h:1", "h:2")),
        (MEMBERS, b"0a" * 16, Member("node-1", "h:1", "h:2", voter=False)),
        (ROLES, f"watchword://{'d1' * 16}/client/x".encode(), Roles(())),
        (LEASES, b"directory", Lease("client/x", 0, 0, 0)),
        (USER_MAILS, b"nobody", ()),
        (UNWELCOMED, b"nobody", True),
        (USER_MAILS, b"alice", (b"a mail of nobody",)),
        (IDENTITY, SINGLE, ClusterIdentity(CLUSTER_ID, 0, "1c" * 16, 0)),
        (IDENTITY, SINGLE, ClusterIdentity(CLUSTER_ID, 1, "short", 0)),
    ],
)
def test_a_violation_names_the_table(table: Table[object], key: bytes, record: object) -> None:
    found = list(find_violations(with_record(busy().state, table, key, record)))
    assert table.name in {each.table for each in found}
    assert not any("alice" in str(each) or "nobody" in str(each) for each in found)


@pytest.mark.parametrize(
    "changed", [{"digits": 7}, {"counter": -1}, {"last_step": -2}, {"secret": b"x"}, {"period_s": 7}]
)
def test_a_token_out_of_its_ranges_is_named(changed: dict[str, object]) -> None:
    state = busy().state
    key, token = token_of(state, **changed)
    assert [each.table for each in find_violations(with_record(state, TOKENS, key, token))] == ["tokens"]


def test_the_state_of_a_node_without_data_is_a_violation() -> None:
    identity = ClusterIdentity(CLUSTER_ID, 1, "1c" * 16, 0)
    state = build_joining_state(cluster=identity, members={"0a" * 16: MEMBER}, root_certificate=b"")
    assert any("was not filled yet" in each.what for each in find_violations(state))


def test_roles_that_are_out_of_order_are_found() -> None:
    from cluster.state.core.records import Role

    state = with_record(busy().state, ROLES, OPERATOR.encode(), Roles((Role.OPERATOR, Role.AUDITOR)))
    assert [each.table for each in find_violations(state)] == ["roles"]
