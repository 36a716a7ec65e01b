"""Runs and times the steps of a drill. The first failure stops the drill."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from cluster.node.errors import NodeError
from datastore.errors import DatastoreError
from tools.backup.error_messages import advised
from tools.output import reason_of
from watchword.errors import Unexpected, WatchwordError, one_line

Result = TypeVar("Result")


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


class Steps:
    """The ordered steps of a drill. `failure` holds the first failure: the step, the reason code, and a message."""

    def __init__(
        self, names: Sequence[str], monotonic: Callable[[], float], on_begin: Callable[[str], None] = lambda _name: None
    ) -> None:
        self.all = {name: Step(name) for name in names}
        self.failure: tuple[str, str, str] | None = None
        self._monotonic, self._on_begin = monotonic, on_begin

    def add_before_last(self, name: str) -> None:
        """Add a step that only some backups need."""
        last_name, last = self.all.popitem()
        self.all |= {name: Step(name), last_name: last}

    def run(self, name: str, action: Callable[[], Result]) -> Result:
        """Run one step, and return the result of `action`. Raises StepFailed if it raises an error."""
        self._on_begin(name)
        step, began = self.all[name], self._monotonic()
        try:
            result = action()
            step.ok = True
        except (WatchwordError, NodeError, DatastoreError, OSError) as error:
            if self.failure is None:
                self.failure = (name, reason_of(error), one_line(advised(error)))
            raise StepFailed from error
        finally:
            step.seconds = round(self._monotonic() - began, 3)
        return result

    @property
    def ok(self) -> bool:
        return all(step.ok for step in self.all.values())


class RestoreDiffers(Unexpected):
    """The restored cluster differs from the source, or does not work correctly."""

    reason = "NOT_AS_IT_WAS"
