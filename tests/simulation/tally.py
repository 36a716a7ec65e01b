"""The figures of many histories, added up during a soak, and over several soaks."""

import json
from collections import Counter
from pathlib import Path
from statistics import median_low
from typing import Any

from tests.simulation.faults import COUNTED, QUANTITIES
from tests.simulation.history import Outcome

# Events that show that the histories covered what the checks are for.
DONE = (
    "operations in order",
    "subjects undecided",
    "files searched",
    "joined",
    "retired",
    "downgrades",
    "rotated",
    "keks exchanged",
    "keks retired",
    "version risen",
    "leases acquired",
    "leases refused late",
    "used once",
    "remembered",
    "reused ids",
    "refused PERMISSION_DENIED",
    "backups created",
    "data files copied",
    "archives read",
    "restored from archive",
    "restored from backup",
    "restored from copy",
    "restored from node",
    "uncommitted entries restored",
    "answers lost with the cluster",
    "codes replayed",
    "woken up",
    "incarnations refused",
)
OPERATIONS = {
    "calls": "operations",
    "answers": "answers",
    "accepted": "accepted",
    "applied": "entries applied",
    "installs": "snapshots installed",
}


class Tally:
    """The figures. `runs`: the first seed of each soak. `failures`: the message and the replay command of each one."""

    def __init__(self) -> None:
        self.runs: list[dict[str, Any]] = []
        self.counts: Counter[str] = Counter()
        self.sizes: Counter[int] = Counter()  # histories by nodes
        self.steps: Counter[int] = Counter()  # histories by steps
        self.failures: list[dict[str, Any]] = []

    def add(self, outcome: Outcome) -> None:
        self.counts.update(outcome.counts)
        self.sizes[outcome.odds.nodes] += 1
        self.steps[outcome.steps] += 1
        if outcome.failure is not None:
            failure = {"seed": outcome.seed, "failure": outcome.failure, "replay": outcome.replay_command}
            self.failures.append(failure)

    def add_all(self, other: Tally) -> None:
        self.runs += other.runs
        self.counts += other.counts
        self.sizes += other.sizes
        self.steps += other.steps
        self.failures += other.failures

    @property
    def histories(self) -> int:
        return self.steps.total()

    def figures(self) -> dict[str, Any]:
        """The figures by their printed names."""
        kinds = {name: self.counts[name] for name in COUNTED if self.counts[name]}
        return {
            "histories": self.histories,
            "by nodes": {str(nodes): count for nodes, count in sorted(self.sizes.items())},
            "steps": sum(steps * count for steps, count in self.steps.items()),
            "steps a history, least": min(self.steps, default=0),
            "steps a history, median": median_low(self.steps.elements()) if self.steps else 0,
            "steps a history, most": max(self.steps, default=0),
            **{told: self.counts[name] for name, told in OPERATIONS.items()},
            "faults": sum(kinds.values()),
            "faults by kind": kinds,
            "asked of operators": {name: self.counts[name] for name in sorted(QUANTITIES) if self.counts[name]},
            "done": {name: self.counts[name] for name in DONE},
            "failed": len(self.failures),
        }

    def text(self) -> str:
        """The figures, one on each line."""
        lines = []
        for name, value in self.figures().items():
            shown = ", ".join(f"{key} {count}" for key, count in value.items()) if isinstance(value, dict) else value
            lines.append(f"{name}: {shown}")
        return "\n".join(lines)

    def to_json(self) -> str:
        """The figures for readers, then the counts that `from_json` needs to add more."""
        kept = {
            "figures": self.figures(),
            "failures": self.failures,
            "runs": self.runs,
            "counts": dict(sorted(self.counts.items())),
            "sizes": {str(nodes): count for nodes, count in sorted(self.sizes.items())},
            "lengths": " ".join(f"{steps}*{count}" for steps, count in sorted(self.steps.items())),
        }
        return json.dumps(kept, indent=1) + "\n"

    @classmethod
    def from_json(cls, text: str) -> Tally:
        kept, tally = json.loads(text), cls()
        tally.failures, tally.runs = kept["failures"], kept["runs"]
        tally.counts = Counter(kept["counts"])
        tally.sizes = Counter({int(nodes): count for nodes, count in kept["sizes"].items()})
        pairs = [each.split("*") for each in kept["lengths"].split()]
        tally.steps = Counter({int(steps): int(count) for steps, count in pairs})
        return tally


def read(path: Path) -> Tally:
    """Reads a tally from a file; an empty one if the file doesn't exist."""
    return Tally.from_json(path.read_text()) if path.exists() else Tally()


def write(path: Path, tally: Tally) -> None:
    """Replaces the file in one step: an interruption leaves the old one."""
    whole = path.with_name(path.name + ".new")
    whole.write_text(tally.to_json())
    whole.replace(path)
