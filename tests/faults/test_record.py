"""The checks of a record accept a good one, and find each kind of violation."""

import pytest

from tests.faults.load import LEASE_TTL_MS
from tests.faults.record import POLICY, lost, unordered, violations
from tests.linearizability.checker import check
from tests.linearizability.histories import Script
from tests.linearizability.operations import Operation

FAILURES_MAX = 2
NOBODY: frozenset[str] = frozenset()


def of(kind: str, answer: str, request: str, *, at: float = 0, position: int | None = None) -> Operation:
    arguments: dict[str, str | int | bool] = {"user": "alice", "code": "755224"}
    if position is not None:
        arguments["position"] = position
    given = (answer,) if answer else None
    return Operation("front-1", request, kind, arguments, given, at, at + 1 if answer else None)


GOOD = [
    of("add_user", "OK", "a", at=1),
    of("verify", "ACCEPTED", "b", at=2, position=0),
    of("verify", "ACCEPTED", "b", at=3, position=0),
    of("verify", "REPLAYED", "c", at=4, position=0),
    of("disable_user", "", "d", at=5),
]


def test_a_good_record() -> None:
    assert violations(GOOD, FAILURES_MAX, frozenset({"bob"})) == []
    assert lost(GOOD, {"alice": True}, {"alice": 1}) == lost(GOOD, {"alice": False}, {"alice": 1}) == []


def test_each_violation() -> None:
    assert violations([*GOOD, of("verify", "ACCEPTED", "e", position=0)], FAILURES_MAX, NOBODY) == [
        "the code 0 of alice was accepted 2 times"
    ]
    assert violations([*GOOD, of("verify", "WRONG", "b", position=0)], FAILURES_MAX, NOBODY) == [
        "the request b was answered ['ACCEPTED', 'WRONG']"
    ]
    one_time = [of("verify", "ACCEPTED", request) for request in "fg"]
    assert violations([*GOOD, *one_time], FAILURES_MAX, NOBODY) == ["the code 755224 of alice was accepted 2 times"]
    guesses = [of("verify", "WRONG", "1"), of("verify", "WRONG", "2"), of("verify", "LOCKED", "3")]
    assert violations(guesses, FAILURES_MAX, frozenset({"alice"})) == []
    assert violations([*guesses, of("verify", "WRONG", "4")], FAILURES_MAX, frozenset({"alice"})) == [
        "alice was guessed at 3 times"
    ]


def test_each_loss() -> None:
    assert lost(GOOD, {}, {"alice": 1}) == ["alice was added, but is missing"]
    assert lost([*GOOD, of("enable_user", "OK", "f", at=6)], {"alice": False}, {"alice": 1}) == [
        "alice was enabled last, but is not"
    ]
    assert (
        lost(GOOD, {"alice": True}, {"alice": 0}) == ["the code 0 of alice was used, but would be accepted again"] * 2
    )


def guessed(times: int) -> Script:
    script = Script().known("phone")
    for _ in range(times):
        script.guess("WRONG")
    return script


def taken(*, again_after_s: float, answer: str) -> Script:
    script = Script()("acquire", "OK 1", lease="it", ttl_ms=LEASE_TTL_MS, at=(0, 1))
    return script("acquire", answer, lease="it", ttl_ms=LEASE_TTL_MS, at=(again_after_s, again_after_s + 1))


@pytest.mark.parametrize(
    ("well", "broken"),
    [
        pytest.param(
            guessed(POLICY.failures_max).guess("LOCKED"), guessed(POLICY.failures_max).guess("WRONG"), id="lockout"
        ),
        pytest.param(
            taken(again_after_s=5, answer="LEASE_HELD"),
            taken(again_after_s=5, answer="OK 2"),
            id="a lease that is held",
        ),
        pytest.param(
            taken(again_after_s=15, answer="OK 2"), taken(again_after_s=15, answer="LEASE_HELD"), id="one that is over"
        ),
    ],
)
def test_what_must_last_or_end_is_held_to_it(well: Script, broken: Script) -> None:
    assert unordered(well.operations) == []
    assert "no order" in "".join(unordered(broken.operations))
    assert check(broken.operations) == [], "only the durations show the violation"
