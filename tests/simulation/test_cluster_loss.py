"""The whole cluster is lost and restored, from each kind of source. `make soak` runs new seeds."""

import pytest

from tests.simulation import cluster_loss
from tests.simulation.cluster_loss import ClusterLoss
from tests.simulation.history import run_seed
from tests.simulation.machine import Machine
from tests.simulation.run import report
from tests.simulation.storage import DIRECTORY
from tests.support.long import long_except

pytestmark = pytest.mark.timeout(900)  # no test here depends on speed, and busy machines are slow


@pytest.mark.parametrize("source", long_except(["archive", "backup", "copy", "node"], "archive"))
def test_a_lost_cluster_is_restored(source: str) -> None:
    outcome = run_seed(2, nodes=3, severity=0.5, source=source)
    assert outcome.failure is None, report(outcome)
    assert outcome.counts[f"restored from {source}"] == 1
    assert outcome.counts["codes replayed"] > 0
    assert outcome.counts["archives read"] > 0


@pytest.mark.parametrize(
    ("seed", "source"), long_except([(9, "backup"), (3, "copy"), (6, "archive"), (1, None)], (9, "backup"))
)
def test_restored_users_use_no_code_twice(seed: int, source: str | None) -> None:
    outcome = run_seed(seed, nodes=3, severity=0.3, source=source, emphasis={"mistaken_deletion": 0.05})
    assert outcome.failure is None, report(outcome)
    assert outcome.counts["accepted after a deletion"] > 0
    assert source is None or outcome.counts["codes replayed"] > 0


def test_the_operator_chooses_if_old_machines_have_written_after_a_restore(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cluster_loss, "WAKES", 1.0)
    outcome = run_seed(7, nodes=3, severity=0.0, source="archive")
    assert outcome.failure is None, report(outcome)
    assert outcome.counts["incarnations chosen"] > 0


def test_what_can_be_read_on_a_lost_disk_is_seen(monkeypatch: pytest.MonkeyPatch) -> None:
    """Only lost machines get a file with plaintext, so the search must include their disks."""
    lose_all, path = ClusterLoss._lose_all, str(DIRECTORY / "core")

    def with_a_core_dump(self: ClusterLoss, survivor: Machine | None) -> None:
        for machine in self._cluster.machines:
            if machine is not survivor:
                machine.files.overwrite(path, self._workload.people[0].user_id.encode())
        lose_all(self, survivor)

    monkeypatch.setattr(ClusterLoss, "_lose_all", with_a_core_dump)
    monkeypatch.setattr(cluster_loss, "WAKES", 0.0)
    outcome = run_seed(1, nodes=3, severity=0.0, source="copy")
    assert "a user's id can be read in node-" in str(outcome.failure)
