"""A copy of the state shares the tables that it doesn't replace, and is independent all the same."""

import pytest
from msgspec.structs import replace

from cluster.state.apply import DamagedState, State
from cluster.state.core.store import TABLES
from cluster.state.members.records import Member
from cluster.state.restored_state import Options, Successor, reincarnate
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.tokens.records import TOKENS
from cluster.state.users.records import USERS
from tests.support.state.populated import busy


def add(state, *names):
    packed = state.read_packed(USERS, state.keys(USERS)[0])
    record = USERS.encode(replace(USERS.decode(packed), token_ids=()))
    state._store.commit({(USERS.name, each): record for each in names})


def contents(state):
    return list(state.records()), list(state.keys(USERS)), state.find(USERS, b"kim")


def test_a_change_of_one_state_reaches_no_record_order_or_index_of_the_other():
    first = busy().state
    add(first, b"kim@a.example", b"kim@b.example")
    before, copies = contents(first), [first.copy(), first.copy()]
    add(first, b"kim@c.example")
    add(copies[0], b"kim@d.example")
    assert contents(copies[1]) == before, "the copy has changed"
    for each in (first, copies[0]):
        assert contents(each) == contents(State.load(each.position, each.records()))
        assert len(each.find(USERS, b"kim")) == 3


def test_replaced_tokens_are_compared_with_the_shared_users():
    state = busy().state
    with pytest.raises(DamagedState, match="do not belong together"):
        state.copy(replaced=[TOKENS.name])


def test_a_restore_rebuilds_only_the_tables_that_it_changes():
    state = busy().state
    before = list(state.records())
    successor = Successor(2, "1" * 32, "2" * 32, Member("new", "h:1", "h:2"), state.position.stamp_ms)
    restored, _ = reincarnate(state, successor, Options())
    filled = [each for each in TABLES.values() if state.count(each)]
    unchanged = {each for each in filled if state.pieces(each) == restored.pieces(each)}
    assert {USERS, ATTEMPTS} <= unchanged
    assert TOKENS not in unchanged
    for table in unchanged:
        assert [*map(id, state.pieces(table))] == [*map(id, restored.pieces(table))], f"{table.name} was rebuilt"
    assert list(state.records()) == before
