"""How the cards are dealt, and what the totals count."""

from collections import Counter
from dataclasses import replace

import pytest

from tests.admission import results
from tests.admission.hands import DECKS, count_nodes, deal
from tests.admission.model import Model
from tests.admission.results import Plan, Result
from tests.admission.situations import Situation, find_in_restore

STEPS = {"+": {"opens": ["exists"]}, "-": {"shuts": ["exists"]}, "r": {"shuts": ["token"]}}


@pytest.mark.parametrize("nodes", DECKS)
def test_sixteen_seeds_play_each_deck_four_times(nodes):
    hands = [deal(seed, DECKS[nodes], 10) for seed in range(1, 17) if count_nodes(seed) == nodes]
    assert Counter(name for hand in hands for name in hand) == Counter(DECKS[nodes] * 4)
    assert len({*map(frozenset, hands)}) == 8


@pytest.mark.parametrize(
    ("before", "after", "counts"),
    [("+-", "+r", True), ("+-", "+-", True), ("+-", "+", False), ("+-", "r+", False), ("+", "-+r", False)],
)
def test_a_deleted_user_counts_only_if_restored_and_revoked_after_the_point(before, after, counts):
    model = Model()
    for step in before + after:
        model.record("desk", step, **STEPS[step])
    found = find_in_restore(model, len(before), [], {"exists": {"exists", "token"}})
    assert [*found] == [Situation.DELETED_USER] * counts


@pytest.mark.parametrize(("point", "counts"), [(0, True), (1, True), (2, False)])
def test_a_restore_is_past_a_recovery_if_its_point_lacks_that(point, counts):
    model = Model()
    model.record("desk", "adds", opens=["exists"])
    model.record_recovery("restores", 1, [])
    assert [*find_in_restore(model, point, [1], {})] == [Situation.PAST_RECOVERY] * counts


def test_a_stored_result_counts_only_for_its_plan_and_only_if_it_has_passed(tmp_path):
    plan = Plan(1, 3, ["theft"], 10)
    results.store(tmp_path, Result(plan, [], recoveries=2, situations={Situation.BREAK_IN: 1}))
    assert results.load(tmp_path, replace(plan, changes=40)) is None
    passed = results.load(tmp_path, plan)
    totals = map(str.strip, results.describe_totals([passed, replace(passed, violations=["gets in"])]))
    assert {"1 of 2 seeds have passed", "2 recoveries on three nodes", "1 times a break-in"} <= {*totals}
