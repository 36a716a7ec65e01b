"""What a drill has tested and measured, as JSON, as lines for the screen, and as the cluster records it."""

from dataclasses import dataclass
from typing import Any, Final

from cluster.node.restore.state_copy import RecoveredState
from cluster.services.problems.site import DRILL_LACKS_MEMORY
from cluster.services.site.file_facts import applications_in
from cluster.services.site.stored_file import site_file
from cluster.state.site.commands import DRILL_TEXT_BYTES_MAX
from cluster.state.tokens.records import TOKENS
from cluster.state.users.records import USERS
from tools.drill.steps import DrillFailure, Steps
from tools.restore import memory
from tools.times import duration, moment
from watchword.plurals import counted
from watchword.v1 import site_pb2

STORED: Final = "stored"
OFFSITE: Final = "offsite"
NEW: Final = "new"
GIVEN: Final = "given"
_SOURCES: Final = {STORED: "stored backup", OFFSITE: "off-site copy", NEW: "new backup", GIVEN: "given backup"}
_LACKS_ROOM: Final = frozenset({memory.TooLittleMemory.reason, memory.NO_DISK})
STEP_WIDTH: Final = 12
TROUBLESHOOTING: Final = "see docs/troubleshooting.md#backup-problems"


@dataclass(frozen=True, slots=True)
class TestedData:
    """The data that a drill has read. `backup` is the full backup that it began with. The names are JSON keys."""

    cluster_id: str
    incarnation: int
    backup: str
    index: int
    counts: dict[str, int]

    @classmethod
    def of(cls, recovered: RecoveredState, backup: str) -> TestedData:
        state = recovered.state
        counts = {
            "users": state.count(USERS),
            "tokens": state.count(TOKENS),
            "applications": len(applications_in(site_file(state))),
        }
        identity = recovered.identity
        return cls(identity.cluster_id, identity.incarnation_counter, backup, state.position.index, counts)


@dataclass(slots=True)
class DrillFindings:
    """A field is None if the drill stopped earlier. `source` is STORED, OFFSITE, NEW or GIVEN."""

    began_ms: int
    source: str
    tested: TestedData | None = None
    recovery_point_ms: int | None = None
    recovery_point_s: float | None = None
    recovery_time_s: float | None = None
    totp_wait_s: int | None = None  # after the recovery time; also None without time-based tokens
    digest_equal: bool | None = None


def build_drill_document(steps: Steps, findings: DrillFindings) -> dict[str, Any]:
    tested = findings.tested
    document: dict[str, Any] = {
        "ok": steps.ok,
        "at": findings.began_ms,
        "source": findings.source,
        "cluster_id": tested and tested.cluster_id,
        "incarnation": tested and tested.incarnation,
        "backup": tested and tested.backup,
        "index": tested and tested.index,
        "counts": tested and tested.counts,
        "recovery_point": findings.recovery_point_ms,
        "recovery_point_seconds": findings.recovery_point_s,
        "recovery_time_seconds": findings.recovery_time_s,
        "totp_wait_seconds": findings.totp_wait_s,
        "digest_equal": findings.digest_equal,
        "steps": [step.document() for step in steps.all.values()],
    }
    if steps.failure is not None:
        document["error"] = steps.failure.reason
        document["message"] = steps.failure.message
    return document


def build_drill_message(failure: DrillFailure | None, findings: DrillFindings) -> site_pb2.Drill:
    evidence = site_pb2.DrillEvidence(source=findings.source, recovery_point_ms=findings.recovery_point_ms or 0)
    if tested := findings.tested:
        evidence.MergeFrom(
            site_pb2.DrillEvidence(
                cluster_id=tested.cluster_id,
                incarnation=tested.incarnation,
                backup=_fit(tested.backup),
                index=tested.index,
                users=tested.counts["users"],
                tokens=tested.counts["tokens"],
                applications=tested.counts["applications"],
            )
        )
    failed_step = ""
    if failure is not None:
        failed_step = DRILL_LACKS_MEMORY if failure.reason in _LACKS_ROOM else failure.step
        evidence.problem = _fit(failure.problem)
    recovery_ms = round(1000 * (findings.recovery_time_s or 0))
    return site_pb2.Drill(failed_step=failed_step, recovery_ms=recovery_ms, evidence=evidence)


def _fit(text: str) -> str:
    """Return a text that the cluster accepts, whatever characters a file's name has."""
    return text.encode("unicode_escape").decode()[:DRILL_TEXT_BYTES_MAX]


def describe_drill(steps: Steps, findings: DrillFindings) -> list[str]:
    """Return the report. That of a failed drill also has its steps, and says what to do."""
    failure = steps.failure
    facts = _describe_findings(findings)
    if failure is None:
        return ["Drill passed: the data matches, a user signed in, and a used code was refused.", *facts]
    rows = [
        f"{step.name:{STEP_WIDTH}}{'ok' if step.ok else 'FAILED':{STEP_WIDTH}}{step.seconds:.2f} s"
        for step in steps.all.values()
        if step.seconds is not None
    ]
    when = "before it could test the backup" if failure.reason in _LACKS_ROOM else f"at the step {failure.step}"
    advice = failure.advice or TROUBLESHOOTING
    return [*rows, "", f"Drill failed {when}: {failure.problem}.", *facts, f"What to do: {advice}"]


def _describe_findings(findings: DrillFindings) -> list[str]:
    lines = []
    if tested := findings.tested:
        counts = ", ".join(counted(count, what.removesuffix("s")) for what, count in tested.counts.items())
        lines.append(f"Tested: the {_SOURCES[findings.source]} {tested.backup}")
        lines.append(f"Cluster {tested.cluster_id}, incarnation {tested.incarnation}.")
        lines.append(f"Restored: {counts}, up to entry {tested.index}.")
    if findings.recovery_point_ms is not None and findings.recovery_point_s is not None:
        age = _format_seconds(findings.recovery_point_s)
        lines.append(f"Recovery point: {moment(findings.recovery_point_ms)}, {age} ago.")
    if findings.recovery_time_s is not None:
        took = _format_seconds(findings.recovery_time_s)
        lines.append(f"Recovery time: {took}, from reading the backup to the first sign-in.")
    if findings.totp_wait_s:
        lines.append(f"Authenticator apps wait {findings.totp_wait_s} s longer, unless the restore has --stopped-at.")
    return lines


def _format_seconds(seconds: float) -> str:
    return f"{seconds:.1f} s" if seconds < 120 else duration(round(1000 * seconds))
