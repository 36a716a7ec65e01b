"""docs/metrics.md and docs/alerts.yml name the metrics that a node exports, and Prometheus accepts the rules."""

import re
import subprocess
from pathlib import Path

from prometheus_client.parser import text_string_to_metric_families

from cluster.node.measures import Histogram
from tests.support.debian_packages import program
from tests.support.node.metrics import page

ROOT = Path(__file__).resolve().parent.parent
DOCUMENT = (ROOT / "docs/metrics.md").read_text()
ALERTS = (ROOT / "docs/alerts.yml").read_text()
NAME = re.compile(r"\b(?:watchword|process)_[a-z_]+\b")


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
    assert set(NAME.findall(DOCUMENT)) - exported() == set()
    assert exported() - set(NAME.findall(DOCUMENT)) == set()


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
