"""The clients' answers alone are enough to catch mutants, without the checks that read the log.

The mutant that counts no failures is not among them. In the simulation the log's time may stand still until a lockout
would be over, so an order without a lockout can be correct.
"""

import re
from typing import Any

import pytest

from cluster.state.core.request_memory import RequestMemory
from cluster.state.sign_in import one_time_codes
from cluster.state.sign_in.records import Bypass
from tests.mutants.mutant import Patch
from tests.simulation import mutants
from tests.simulation.clients import Client
from tests.simulation.history import run_seed
from tests.simulation.ledger import Ledger
from tests.support.long import long_except

pytestmark = pytest.mark.timeout(900)  # no test here depends on speed, and busy machines are slow
SEEDS_MAX = 12


def leave_a_bypass_where_it_is(patch: pytest.MonkeyPatch) -> None:
    spend = one_time_codes.spend

    def careless(transaction: Any, key: bytes, code: str, token_id: str) -> None:
        before = transaction.read(one_time_codes.BYPASSES, key)
        spend(transaction, key, code, token_id)
        if isinstance(before, Bypass):
            transaction.write(one_time_codes.BYPASSES, key, before)

    patch.setattr(one_time_codes, "spend", careless)


def remember_no_request(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(RequestMemory, "find", lambda self, *request: None)
    patch.setattr(RequestMemory, "remember", lambda self, *request: None)


# Each mutant with the subject whose history has no order, and the first seed to try. Mutants that rarely show begin
# close to a seed that catches them.
ALONE: dict[Patch, tuple[str, int]] = {
    remember_no_request: ("user|lease", 0),
    mutants.leave_the_counter_where_it_is: ("user", 1),
    mutants.count_a_failure_twice: ("user", 0),
    leave_a_bypass_where_it_is: ("user", 72),
    mutants.hear_a_holder_whose_epoch_is_over: ("lease", 8),
}


def switch_off_what_reads_the_log(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Ledger, "on_first", lambda *arguments: None)
    patch.setattr(Ledger, "answered", lambda *arguments: None)
    patch.setattr(Client, "_is_same", lambda *arguments: None)
    patch.setattr(Client, "misuse", lambda *arguments: None)


@pytest.mark.parametrize(
    "patch",
    long_except(ALONE, mutants.count_a_failure_twice, mutants.hear_a_holder_whose_epoch_is_over),
    ids=lambda patch: patch.__name__,
)
def test_a_mutant_is_caught_by_what_clients_saw(patch: Patch, monkeypatch: pytest.MonkeyPatch) -> None:
    switch_off_what_reads_the_log(monkeypatch)
    patch(monkeypatch)
    subject, first = ALONE[patch]
    for seed in range(first, first + SEEDS_MAX):
        outcome = run_seed(seed, nodes=3, severity=1.0)
        if outcome.failure is not None:
            break
    monkeypatch.undo()
    assert outcome.failure is not None, "the mutant survived"
    assert re.match(f"the history of ({subject}) .* has no order", outcome.failure), outcome.failure


def test_without_a_mutant_nothing_is_said(monkeypatch: pytest.MonkeyPatch) -> None:
    switch_off_what_reads_the_log(monkeypatch)
    outcome = run_seed(0, nodes=3, severity=1.0)
    assert outcome.failure is None
    assert outcome.counts["operations in order"] > 100, "the history has enough operations"
