"""A fixed set of histories. A failure prints the command that replays it. `make soak` runs new seeds."""

from collections import Counter

import pytest

from tests.simulation.faults import FAULTS
from tests.simulation.history import History, run_seed
from tests.simulation.run import report
from tests.support.long import long_except

pytestmark = pytest.mark.timeout(900)  # no test here depends on speed, and busy machines are slow

# Short histories that together have every kind of fault.
SEEDS = (1, 10, 11, 19, 25, 26, 27, 39, 40, 43, 44, 46, 48, 49, 54)


@pytest.mark.parametrize("seed", long_except(SEEDS, *SEEDS[:3]))
def test_the_promises_hold(seed: int) -> None:
    outcome = run_seed(seed)
    assert outcome.failure is None, report(outcome)


@pytest.mark.long
def test_a_learner_is_filled_while_other_machines_wait_to_join() -> None:
    """A waiting machine must fill no log: if the log grows faster than the learner gets it, nobody can ever join."""
    outcome = run_seed(57, nodes=3, severity=1.0)
    assert outcome.failure is None, report(outcome)


def test_every_kind_of_fault_and_every_size_of_cluster_is_among_them() -> None:
    """Calculated from the odds that the seeds draw. If this fails, choose other seeds, or more."""
    expected: Counter[str] = Counter()
    sizes = set()
    for seed in SEEDS:
        history = History(seed)
        sizes.add(history.odds.nodes)
        for name, odds in history.odds.of.items():
            expected[name] += odds * history.faulty_s if FAULTS[name].unit == "a second" else 1
    assert [name for name in FAULTS if expected[name] < 1] == []
    assert sizes == {1, 3, 5}


@pytest.mark.parametrize("seed", long_except([7, 8], 7))
def test_nobody_is_accepted_by_a_phone_that_said_nothing_or_rings_twice(seed: int) -> None:
    outcome = run_seed(seed, nodes=3, severity=0.7, telephones=True)
    assert outcome.failure is None, report(outcome)
    assert outcome.counts["phones rung"]
    assert outcome.counts["calls accepted"]
    assert outcome.counts["devices activated"]
    assert outcome.counts["approvals accepted"]


@pytest.mark.parametrize(("seed", "source"), long_except([(1, None), (2, "archive")], (2, "archive")))
def test_revisions_secrets_machines_and_rules_survive_faults_and_restores(seed: int, source: str | None) -> None:
    outcome = run_seed(seed, nodes=3, severity=0.7, source=source, site=True)
    assert outcome.failure is None, report(outcome)
    for done in (
        "revisions",
        "revisions refused",
        "secret values",
        "machine reports",
        "rule lists",
        "sign-ins refused by rules",
    ):
        assert outcome.counts.get(done), done
