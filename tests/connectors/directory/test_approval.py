"""Approvals of departures, and the state that the connector stores between runs."""

from hypothesis import given
from hypothesis import strategies as st
from msgspec import structs

from connectors.directory.approval import Losses, departures_allowed, new_waiting, required_approval
from connectors.directory.options import DirectoryOptions, ItemOptions, Options
from connectors.directory.run_state import (
    ERROR_MAX,
    PROBLEMS_MAX,
    Memory,
    StoredProblem,
    due_ms,
    is_full,
    options_digest,
    pack_memory,
    some_of,
    unpack_memory,
)
from connectors.directory.users import Problem, Trouble
from watchword.people_calls import CHANGES_MAX

MEMORY_BYTES_MAX = 32 * 1024  # the contract's
OPTIONS = Options(
    profile="client.toml",
    directory=DirectoryOptions("ldap", ("ldaps://a",), "cn=a", "file:password"),
    items=(ItemOptions("all"),),
)


@given(st.sets(st.text(), min_size=1))
def test_an_approval_covers_its_users(people: set[str]) -> None:
    waiting = new_waiting(Losses(people), 1)
    assert all(map(waiting.covers, people))
    assert required_approval(Losses(people), 0, waiting, waiting.run, 2) is None
    assert required_approval(Losses(people), len(people) - 1, None, "", 1) == waiting
    assert required_approval(Losses(people), len(people), None, "", 1) is None
    assert required_approval(Losses(list(people)[1:]), 0, waiting, waiting.run, 2) is None, (
        "the remaining people after an interruption"
    )
    assert new_waiting(Losses(people), 2).run != waiting.run, "the same people at another time need another approval"


def test_later_departures_are_not_covered_by_an_approval() -> None:
    people = [f"person {number}" for number in range(1000)]
    waiting = new_waiting(Losses(people), 1)
    others = [f"other {number}" for number in range(1000)]
    assert sum(map(waiting.covers, others)) < 10
    again = required_approval(Losses([*people, *others]), 5, waiting, waiting.run, 2)
    assert again is not None
    assert (again.run != waiting.run, again.departures) == (True, 2000)
    assert required_approval(Losses(people[:900]), 5, waiting, "", 2) == waiting, (
        "the id that the operator has seen stays valid"
    )


def test_the_limit_can_be_a_percentage() -> None:
    assert [departures_allowed(limit, 1000) for limit in (5, "2%", "0%")] == [5, 20, 0]


def test_the_largest_state_fits() -> None:
    problems = tuple(Problem("ä" * 128, Trouble.REFUSED, "a" * 200) for _ in range(CHANGES_MAX))
    waiting = new_waiting(Losses([str(number) for number in range(100_000)]), 1)
    leaving = some_of("ä" * 100 + str(number) for number in range(100_000))
    assert leaving
    memory = Memory(waiting=waiting, leaving=leaving, mark="m" * 100, error="ä" * ERROR_MAX)
    memory = memory.with_problems(problems, anew=True)
    assert (memory.problems, len(memory.told)) == (CHANGES_MAX, PROBLEMS_MAX)
    assert len(pack_memory(memory)) <= MEMORY_BYTES_MAX
    assert unpack_memory(pack_memory(memory)) == memory
    assert unpack_memory(b"\xc1") == unpack_memory(b"") == Memory()


def test_problems_stay_until_the_next_full_comparison() -> None:
    first, second = (Problem(who, Trouble.NO_NUMBER, "mobile") for who in ("anna", "berta"))
    memory = Memory().with_problems((first,), anew=True).with_problems((second, first), anew=False)
    assert (memory.problems, {each.who for each in memory.told}) == (2, {"anna", "berta"})
    assert memory.with_problems((second,), anew=True).told == (StoredProblem("berta", "no_number", "mobile"),)


def test_when_a_full_comparison_is_due() -> None:
    memory = Memory(options=options_digest(OPTIONS), mark="1", full_ms=10**9)
    assert not is_full(memory, OPTIONS, 10**9 + 3_599_999)
    assert is_full(memory, OPTIONS, 10**9 + 3_600_000)
    assert is_full(memory, OPTIONS, 10**9 - 1), "the clock was set back"
    assert is_full(Memory(), OPTIONS, 0)
    for full in (False, True):
        asked = structs.replace(memory, waiting=new_waiting(Losses(["anna"]), 1, full=full))
        assert is_full(asked, OPTIONS, 10**9 + 1) is full, "people found by a full comparison need another full one"
    other = Options(profile="b", directory=OPTIONS.directory, items=(ItemOptions("all", method="call"),))
    assert is_full(memory, other, 10**9 + 1)


def test_runs_are_rarer_after_refusals_and_immediate_after_an_approval() -> None:
    assert due_ms(Memory(begun_ms=0), OPTIONS, "", 0) == 300_000
    waits = [due_ms(Memory(refusals=refusals), OPTIONS, "", 0) // 1000 for refusals in range(5)]
    assert waits == [300, 600, 1200, 2400, 3600]
    waiting = new_waiting(Losses(["anna"]), 1)
    assert due_ms(Memory(pause_s=60), OPTIONS, "", 0) == 60_000, "the nodes expect a run after the former interval"
    assert due_ms(Memory(begun_ms=30_000), OPTIONS, "", 0) == 330_000, "another machine's clock"
    assert due_ms(Memory(begun_ms=7_200_000), OPTIONS, "", 0) == 0, "the clock was wrong, and has been corrected"
    assert due_ms(Memory(begun_ms=7, waiting=waiting), OPTIONS, waiting.run, 0) == 0
    assert due_ms(Memory(begun_ms=0, waiting=waiting), OPTIONS, "another", 0) == 300_000
