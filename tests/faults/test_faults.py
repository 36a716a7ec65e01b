"""Real nodes on a real network, under one fault after another, with front ends that send requests all the time.

The front ends pause only after each recovery, while the nodes' digests are compared.
"""

from pathlib import Path
from random import Random

import pytest

from tests.faults import nemeses
from tests.faults.history import history
from tests.faults.record import ACCEPTED
from tests.support.faults.network import programs

pytestmark = pytest.mark.timeout(600)


# One fault of each kind, to save time. `make faults` uses all.
OF_THREE = (
    nemeses.leader_apart,
    nemeses.leader_deaf,
    nemeses.each_pair_apart,
    nemeses.links_flap,
    nemeses.loss,
    nemeses.delay,
    nemeses.leader_killed,
    nemeses.all_stopped,
    nemeses.disk_full,
    nemeses.clock_stepped,
    nemeses.certificates,
)
OF_FIVE = (nemeses.no_majority, nemeses.all_killed)


@pytest.mark.long
@pytest.mark.timed
async def test_three_nodes(tmp_path: Path) -> None:
    programs()
    summary = await history(tmp_path, 3, OF_THREE, Random(3))
    assert summary.violations == []
    assert summary.answers[ACCEPTED] > 0


@pytest.mark.long
@pytest.mark.timed
async def test_five_nodes(tmp_path: Path) -> None:
    programs()
    summary = await history(tmp_path, 5, OF_FIVE, Random(5))
    assert summary.violations == []
    assert summary.answers[ACCEPTED] > 0
