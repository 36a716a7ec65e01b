"""Replaying log entries gives the state that every node had at the wanted moment."""

import pytest

from cluster.node.errors import DataRefusedError, NewerDataError
from cluster.node.storage.replay import Until, replay
from cluster.raft import entries
from cluster.raft.engine import Configuration, Group
from cluster.state.apply import State
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.commands import VERSION
from cluster.state.users.commands import AddUser
from datastore.segment import JournalEntry
from tests.support.state.fixtures import OPERATOR, START_MS, new_state

MEMBER = "0a" * 16


def add_user(number: int) -> bytes:
    return pack_group([pack(AddUser(f"user-{number}"), request_id=f"r-{number}", client=OPERATOR, generated=b"")])


def log() -> list[JournalEntry]:
    """A no-op, users that were added a second apart, and a configuration in between."""
    found = [JournalEntry(entries.NO_OP, 2, 1)]
    for number in range(3, 8):
        stamp_ms = START_MS + 1000 * number
        if number == 5:
            data = entries.pack_configuration(stamp_ms, Configuration((MEMBER,)))
        else:
            data = entries.pack_groups(stamp_ms, [Group(bytes(16), add_user(number))])
        found.append(JournalEntry(data, number, 1))
    return found


def by_hand(upto: int) -> State:
    state = new_state()
    state.apply(2, 1, START_MS, ())
    for number in range(3, upto + 1):
        if number == 5:
            state.configure(number, 1, START_MS + 5000, (MEMBER,), ())
        else:
            state.apply(number, 1, START_MS + 1000 * number, [add_user(number)])
    return state


@pytest.mark.parametrize(
    ("until", "index"),
    [
        (Until(), 7),
        (Until(index=4), 4),
        (Until(index=99), 7),
        (Until(stamp_ms=START_MS + 5999), 5),
        (Until(stamp_ms=START_MS + 6000), 6),
        (Until(stamp_ms=START_MS - 1), 1),
        (Until(index=6, stamp_ms=START_MS + 3000), 3),
    ],
)
def test_the_state_is_that_of_the_moment(until: Until, index: int) -> None:
    state = new_state()
    replay(state, log(), "journal", until)
    expected = by_hand(index) if index > 1 else new_state()
    assert state.position == expected.position
    assert list(state.records()) == list(expected.records())


def test_entries_that_the_state_includes_are_skipped() -> None:
    state = by_hand(4)
    replay(state, log(), "journal")
    assert state.running_digest == by_hand(7).running_digest


def test_a_gap_an_unreadable_entry_and_a_newer_command_are_errors() -> None:
    with pytest.raises(DataRefusedError, match=r"entries 4 to 4 are missing.*--index 3"):
        replay(new_state(), [entry for entry in log() if entry.index != 4], "journal")
    with pytest.raises(DataRefusedError, match="entry 2 can't be read"):
        replay(new_state(), [JournalEntry(b"\x07", 2, 1)], "journal")
    newer_command = pack(AddUser("x"), request_id="r", client=OPERATOR, version=VERSION + 1)
    newer = entries.pack_groups(START_MS, [Group(bytes(16), pack_group([newer_command]))])
    with pytest.raises(NewerDataError, match="newer version"):
        replay(new_state(), [JournalEntry(newer, 2, 1)], "journal")
