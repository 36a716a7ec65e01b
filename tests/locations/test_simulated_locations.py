"""Simulated histories with faults, in which the nodes have locations and leadership keeps returning."""

import pytest

from cluster.node.consensus import preferred_leader
from cluster.node.consensus.versions import VersionReporter
from tests.simulation import process
from tests.simulation.history import run_seed

SEEDS = 12


@pytest.mark.long
@pytest.mark.timeout(600)
def test_all_promises_hold_while_leadership_returns(monkeypatch):
    targets, target = [], preferred_leader.ReturnOfLeadership.choose_target

    def located(member_id, *others, **named):
        def location():
            voters = sorted(each.member_id for each in named["status"]().peers)
            return "west" if voters and member_id < voters[0] else "east"

        return VersionReporter(member_id, *others, **named, location=location)

    def noted(self, fit, now):
        targets.append(target(self, fit, now))
        return targets[-1]

    monkeypatch.setattr(process, "VersionReporter", located)
    monkeypatch.setattr(preferred_leader, "STEADY_S", 0.3)  # histories are short
    monkeypatch.setattr(preferred_leader.ReturnOfLeadership, "choose_target", noted)
    assert {seed: failure for seed in range(SEEDS) if (failure := run_seed(seed, nodes=3).failure)} == {}
    assert any(targets), "leadership has never returned"
