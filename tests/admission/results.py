"""What each history has found and counted. A folder keeps that, so that only failed seeds need to run again."""

import json
from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path

from tests.admission.situations import Situation


@dataclass(frozen=True)
class Plan:
    """Everything that decides a history. `hand` names its recoveries, and each round has so many `changes`."""

    seed: int
    nodes: int
    hand: list[str]
    changes: int
    release: str = ""


@dataclass(frozen=True)
class Result:
    """`folder` has the log of a history that has failed. `commit` is the one that was tested."""

    plan: Plan
    violations: list[str]
    folder: str = ""
    recoveries: int = 0
    situations: dict[str, int] = field(default_factory=dict)
    changes: int = 0
    attempts: int = 0
    seconds: int = 0
    commit: str = ""

    def describe(self) -> str:
        verdict = f"FAILED, violations: {len(self.violations)}, see {self.folder}" if self.violations else "passed"
        site = "three nodes" if self.plan.nodes == 3 else "one node"
        counts = f"{self.recoveries} recoveries, {self.changes} changes, {self.attempts} attempts"
        return f"seed {self.plan.seed}: {site}, {counts}, {self.seconds} s at {self.commit}: {verdict}"


def store(folder: Path, result: Result) -> None:
    unfinished = folder / f"{result.plan.seed}.tmp"
    unfinished.write_text(json.dumps(asdict(result), indent=1))
    unfinished.replace(unfinished.with_suffix(".json"))


def load(folder: Path, plan: Plan) -> Result | None:
    """The stored result, unless the seed has run with other options."""
    file = folder / f"{plan.seed}.json"
    if not file.exists():
        return None
    stored = json.loads(file.read_text())
    return Result(plan, **stored) if Plan(**stored.pop("plan")) == plan else None


def describe_totals(results: Sequence[Result]) -> list[str]:
    """Only the histories that have passed count."""
    passed = [result for result in results if not result.violations]
    situations = sum((Counter(result.situations) for result in passed), Counter())
    totals = {
        f"of {len(results)} seeds have passed": len(passed),
        "recoveries in these": sum(result.recoveries for result in passed),
        "recoveries on three nodes": sum(result.recoveries for result in passed if result.plan.nodes == 3),
    }
    totals |= {f"times {situation}": situations[situation] for situation in Situation}
    return [f"{count:5} {what}" for what, count in totals.items()]
