"""Nodes of two releases apply one log side by side during an upgrade, and must get the same results and records."""

import pytest

from cluster.state.handlers import CURRENT
from tests.released.releases import COMMAND_VERSIONS
from tests.state import released_logs
from tests.state.version_checks import VERSIONS, checks_of, notices
from tests.support.long import long_except


@pytest.mark.parametrize("release", long_except(COMMAND_VERSIONS, [*COMMAND_VERSIONS][-1]))
def test_the_log_of_a_release_gives_the_digest_and_records_that_it_gave_there(release: str) -> None:
    """A change of records, results or events needs a new command or feature (see cluster/state/handlers.py)."""
    kinds = set()
    for number, log in enumerate(released_logs.read(release)):
        digest, records_hash, outcomes = log.replay()
        assert digest == log.digest, f"log {number} {log.name}: {sorted(outcomes)}"
        assert records_hash == log.records_hash, f"log {number} {log.name} gives other records: {sorted(outcomes)}"
        kinds |= {outcome.partition(" ")[0] for outcome in outcomes}
    known = COMMAND_VERSIONS[release]
    assert {str(int(kind)) for kind, row in CURRENT.rows.items() if known >= row.command.SINCE} - kinds == set()


@pytest.mark.parametrize("version", VERSIONS)
def test_each_version_check_has_a_log_that_fails_without_it(version: int) -> None:
    logs = released_logs.read(f"before-{version}")
    assert [log.name for log in logs if notices(log)] == [], "these logs end otherwise than in the earlier release"
    unnoticed = [
        check
        for check in checks_of(version)
        if not any(notices(log, check) for log in logs if log.name.startswith(f"{check.feature} "))
    ]
    assert unnoticed == [], f"run: python -m tests.state.version_checks {version}"


@pytest.mark.parametrize("release", [*COMMAND_VERSIONS][2:10])  # from 0.3.0 to 0.10.0
def test_random_rules_and_groups_decide_as_in_each_release(release: str) -> None:
    """The release's own program has replayed these logs. Its digest covers all results and events."""
    logs = released_logs.read(f"rules-{release}")
    assert len(logs) >= 30
    assert [log.name for log in logs if log.replay()[:2] != (log.digest, log.records_hash)] == []


@pytest.mark.long
def test_the_expected_values_are_those_of_the_archived_program() -> None:
    release = [*COMMAND_VERSIONS][-1]
    logs = released_logs.read(release)
    if (following := COMMAND_VERSIONS[release] + 1) in VERSIONS:
        logs += released_logs.read(f"before-{following}")
    computed = released_logs.by_archived_program(release, logs)
    assert [log.name for log, again in zip(logs, computed, strict=True) if log != again] == []
