"""docs/metrics.md and docs/alerts.yml name the metrics that a node exports, and Prometheus accepts the rules."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path
from unittest.mock import MagicMock

from prometheus_client.parser import text_string_to_metric_families

from cluster.node.backup.automatic_backups import BackupStatus
from cluster.node.instruments import Histogram, Measures
from cluster.node.metrics.exposition import Exposition, Sources
from cluster.raft.status import EngineStatus, PeerStatus
from tests.debian_packages import program
from tests.services.certificates import Authority
from tests.services.direct_node import START_MS, first_state
from watchword.v1 import cluster_pb2
from watchword.v1.leases_pb2 import Lease
from watchword.v1.site_pb2 import OffsiteCopy

ROOT = Path(__file__).resolve().parent.parent
DOCUMENT = (ROOT / "docs/metrics.md").read_text()
ALERTS = (ROOT / "docs/alerts.yml").read_text()
NAME = re.compile(r"\b(?:watchword|process)_[a-z_]+\b")


def page() -> bytes:
    """A page with a value for each metric. A MagicMock counts as 1."""
    measures = Measures()
    measures.called("/watchword.v1.Authentication/Verify", "OK", 0.01)
    measures.called("/watchword.v1.Authentication/VerifyStream", "OK", None)
    measures.challenges["phone-call", "ACCEPTED"] += 1
    measures.read_back_ms = 1
    peer = PeerStatus("d2" * 16, connected=True, match_index=6, clock_offset_ms=-4)
    engine = EngineStatus(
        "d1" * 16, "leader", 3, "d1" * 16, 9, 9, 9, 9, True, True, bytes(32), 9, None, clock_offset_ms=1, peers=(peer,)
    )
    status = cluster_pb2.GetStatusResponse(
        failure_tolerance=1,
        locations=[cluster_pb2.LocationStatus(name="east")],
        peers=[cluster_pb2.NodeStatus(id="node-2", member_id=peer.member_id, lag=3, clock_offset_ms=-4)],
        last_backup=cluster_pb2.LastBackup(made_ms=1),
        leases=[Lease(name="voice", held=True)],
    )
    consensus = MagicMock(state=first_state())
    consensus.observation.measures = measures
    consensus.engine.status.return_value = engine
    consensus.clock.wall_ms.return_value = START_MS
    views = MagicMock()
    views.cluster_status.return_value = status
    views.archiving.status.return_value = BackupStatus(
        9, 1.5, 8, 60.0, 1.5, 2, archive_failing=False, backup_failing=False
    )
    chain = Authority().server_identity().chain_pem
    return Exposition(Sources(consensus, views, MagicMock(), lambda: chain, lambda: OffsiteCopy(age_ms=1))).page()


def exported() -> set[str]:
    """The names of the metrics as Prometheus stores them, without the parts of histograms."""
    found = set()
    for family in text_string_to_metric_families(page().decode()):
        found.add(family.name + ("_total" if family.type == "counter" else ""))
    return found


def promtool(*arguments: str, stdin: bytes = b"") -> tuple[int, str]:
    command = [program("promtool", "prometheus"), *arguments]
    done = subprocess.run(command, input=stdin, capture_output=True, cwd=ROOT, timeout=60, check=False)
    return done.returncode, (done.stdout + done.stderr).decode()


def test_the_manual_lists_exactly_the_exported_metrics() -> None:
    rows = "\n".join(line for line in DOCUMENT.splitlines() if line.startswith(("| `watchword_", "| `process_")))
    assert set(NAME.findall(rows)) - exported() == set()
    assert exported() - set(NAME.findall(rows)) == set()


def test_the_alert_rules_use_exported_metrics() -> None:
    expressions = "\n".join(line for line in ALERTS.splitlines() if " expr:" in line)
    asked = {name.removesuffix("_bucket") for name in NAME.findall(expressions)}
    assert len(asked) > 15
    assert asked <= exported()


def test_prometheus_accepts_the_alert_rules() -> None:
    names = re.findall(r"- alert: (\w+)", ALERTS)
    code, output = promtool("check", "rules", "docs/alerts.yml")
    assert code == 0, output
    assert f"{len(names)} rules found" in output


def test_each_alert_fires_in_its_case_and_none_in_a_healthy_cluster() -> None:
    cases = (ROOT / "tests/alerts_test.yml").read_text()
    assert set(re.findall(r"- alert: (\w+)", ALERTS)) == set(re.findall(r'alertname="(\w+)"', cases))
    code, output = promtool("test", "rules", "tests/alerts_test.yml")
    assert code == 0, output


def test_prometheus_accepts_the_page() -> None:
    _, output = promtool("check", "metrics", stdin=page())
    # The lifetime of certificates is usually counted in days.
    assert output in {"", 'watchword_certificate_days_left use base unit "seconds" instead of "days"\n'}


def test_a_histogram_counts_each_value_in_its_bucket() -> None:
    histogram = Histogram((1, 2, 4))
    for value in (0.5, 1, 1.5, 4, 100):
        histogram.observe(value)
    assert histogram.buckets() == [("1", 2.0), ("2", 3.0), ("4", 4.0), ("+Inf", 5.0)]
    assert histogram.total == 107
