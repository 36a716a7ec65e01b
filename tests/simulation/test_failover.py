"""Failover and fencing in simulated histories. `python -m tests.simulation.run --failover` runs other seeds."""

from collections import Counter
from collections.abc import Iterable

import pytest

from tests.simulation.failover import run_failover
from tests.simulation.run import report

pytestmark = pytest.mark.timeout(900)  # no test here depends on speed, and busy machines are slow

EVENTS = {"fenced", "restarts", "notices refused", "members added behind the cut", "failovers undone"}


def happened(seeds: Iterable[int]) -> set[str]:
    counts: Counter[str] = Counter()
    for seed in seeds:
        outcome = run_failover(seed)
        assert outcome.failure is None, report(outcome)
        counts += outcome.counts
    return set(counts)


def test_one_side_accepts_after_a_failover_and_a_second_one_undoes_it() -> None:
    """A seed's history changes with the code, so further seeds run until every event has occurred."""
    missing = set(EVENTS)
    for seed in range(3, 18):
        if not (missing := missing - happened([seed])):
            break
    assert not missing


@pytest.mark.long
def test_many_histories_of_failovers() -> None:
    assert happened(range(18)) >= {*EVENTS, "failovers on both sides"}
    assert run_failover(1).trace_hash == run_failover(1).trace_hash
