"""Runs and times the steps of a drill. The first failure stops the drill."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from cluster.node.errors import NodeError
from datastore.errors import AdvisedError, DatastoreError
from tools.backup.error_messages import format_with_advice
from tools.output import reason_of
from watchword.errors import Unexpected, WatchwordError, one_line


class StepFailed(Exception):
    """A step failed; `Steps.failure` has the reason."""


@dataclass(slots=True)
class Step:
    """One step of a drill. `seconds` is None if the step was not run."""

    name: str
    ok: bool = False
    seconds: float | None = None

    def document(self) -> dict[str, Any]:
        return {"name": self.name, "ok": self.ok, "seconds": self.seconds}


@dataclass(frozen=True, slots=True)
class DrillFailure:
    """The first failure of a drill. `message` has both the problem and the advice, which may be empty."""

    step: str
    reason: str
    message: str
    problem: str
    advice: str


def _describe_failure(step: str, error: Exception) -> DrillFailure:
    message = one_line(format_with_advice(error))
    if isinstance(error, WatchwordError) and error.advice:
        return DrillFailure(step, error.reason, message, error.problem, error.advice)
    parts = AdvisedError(message)
    return DrillFailure(step, reason_of(error), message, parts.problem, parts.advice)


class Steps:
    """The ordered steps of a drill."""

    def __init__(self, names: Sequence[str], monotonic: Callable[[], float]) -> None:
        self.all = {name: Step(name) for name in names}
        self.failure: DrillFailure | None = None
        self._monotonic = monotonic

    def add_before_last(self, name: str) -> None:
        """Add a step that only some backups need."""
        last_name, last = self.all.popitem()
        self.all |= {name: Step(name), last_name: last}

    def run[Result](self, name: str, action: Callable[[], Result]) -> Result:
        """Run one step, and return the result of `action`. Raises StepFailed if it raises an error."""
        step = self.all[name]
        began = self._monotonic()
        try:
            result = action()
        except (WatchwordError, NodeError, DatastoreError, OSError) as error:
            self.failure = self.failure or _describe_failure(name, error)
            self._end(step, began)
            raise StepFailed from error
        step.ok = True
        self._end(step, began)
        return result

    def _end(self, step: Step, began: float) -> None:
        step.seconds = round(self._monotonic() - began, 3)

    @property
    def ok(self) -> bool:
        return all(step.ok for step in self.all.values())


class RestoreDiffers(Unexpected):
    """The restored cluster differs from the source, or does not work correctly."""

    reason = "NOT_AS_IT_WAS"
