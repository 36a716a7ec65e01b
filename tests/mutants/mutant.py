"""A mutant: one safeguard removed from the product, the test that must fail, and the message it must fail with."""

import faulthandler
import os
import re
import sys
import tempfile
import traceback
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from multiprocessing import current_process
from pathlib import Path
from typing import NamedTuple, Protocol

import pytest

ROOT = Path(__file__).resolve().parent.parent.parent
TEST_S_MAX = 240.0

Patch = Callable[[pytest.MonkeyPatch], None]


class RunOutcome(NamedTuple):
    """The outcome of a run: the failure message, or None if the test passed.

    A simulation also reports how many seeds it ran, and the last one.
    """

    complaint: str | None
    seeds: int = 0
    seed: int = 0


class CatchingTest(Protocol):
    """The test that must fail without the safeguard."""

    @property
    def where(self) -> str: ...

    def run_mutant(self, mutant: Mutant) -> RunOutcome:
        """Runs the test without the safeguard."""

    def run_control(self, found: RunOutcome) -> RunOutcome:
        """Runs the same test with the safeguard in place: it must pass."""


@dataclass(frozen=True, slots=True)
class Mutant:
    """`patch` removes the safeguard. `guards` names the promise that the safeguard keeps."""

    name: str
    guards: str
    patch: Patch
    caught_by: CatchingTest
    complaint: str  # a regular expression that the failure message must match

    def matches(self, complaint: str) -> bool:
        return re.search(self.complaint, complaint, re.DOTALL) is not None


@dataclass(frozen=True, slots=True)
class Simulation:
    """Up to `seeds_max` simulated histories; one of them must fail.

    `first` is the first seed. Mutants that rarely show start close to a seed that is known to catch them.
    """

    nodes: int = 3
    severity: float = 1.0
    emphasis: Mapping[str, float] = field(default_factory=dict)
    source: str | None = None  # what the cluster is restored from
    first: int = 0
    seeds_max: int = 12
    site: bool = False  # with changes to the site

    @property
    def where(self) -> str:
        restored = f", restored from {self.source}" if self.source else ""
        return f"simulation, {self.nodes} nodes{restored}, from seed {self.first} on"

    def run_mutant(self, mutant: Mutant) -> RunOutcome:
        with pytest.MonkeyPatch.context() as patch:
            mutant.patch(patch)
            for seeds in range(1, self.seeds_max + 1):
                complaint = self._run(self.first + seeds - 1)
                if complaint is not None:
                    break
        return RunOutcome(complaint, seeds, self.first + seeds - 1)

    def run_control(self, found: RunOutcome) -> RunOutcome:
        return RunOutcome(self._run(found.seed), 1, found.seed)

    def _run(self, seed: int) -> str | None:
        from tests.simulation.history import run_seed

        return run_seed(
            seed, nodes=self.nodes, severity=self.severity, emphasis=self.emphasis, source=self.source, site=self.site
        ).failure


@dataclass(frozen=True, slots=True)
class Scenario:
    """A test function without fixtures, called directly: a scripted conversation from tests/raft."""

    test: Callable[[], None]

    @property
    def where(self) -> str:
        return f"{self.test.__module__.rpartition('.')[2]}::{self.test.__name__}"

    def run_mutant(self, mutant: Mutant) -> RunOutcome:
        with pytest.MonkeyPatch.context() as patch:
            mutant.patch(patch)
            return self._run()

    def run_control(self, found: RunOutcome) -> RunOutcome:
        return self._run()

    def _run(self) -> RunOutcome:
        try:
            self.test()
        except (Exception, pytest.fail.Exception) as error:  # noqa: BLE001 - the mutant's pattern judges it
            return RunOutcome(describe(error))
        return RunOutcome(None)


def describe(error: BaseException) -> str:
    """The error's type and message, and the project's last source line in its traceback.

    The source line identifies a bare `assert`, which has no message.
    """
    ours = [
        frame
        for frame in traceback.extract_tb(error.__traceback__)
        if frame.filename.startswith(str(ROOT)) and ".venv" not in frame.filename
    ]
    return f"{type(error).__name__}: {error} | {ours[-1].line if ours else ''}"


@dataclass(frozen=True, slots=True)
class Test:
    """A test that runs in its own pytest process. `node_id`: `tests/state/test_requests.py::test_...`."""

    __test__ = False
    node_id: str

    @property
    def where(self) -> str:
        return self.node_id.removeprefix("tests/")

    def run_mutant(self, mutant: Mutant) -> RunOutcome:
        return self._run(mutant.patch)

    def run_control(self, found: RunOutcome) -> RunOutcome:
        return self._run(lambda _: None)

    def _run(self, patch: Patch) -> RunOutcome:
        """Forks, because a new interpreter would take longer to import the product than most tests take."""
        with tempfile.TemporaryFile("w+", errors="replace") as output:
            if (child := os.fork()) == 0:
                try:
                    os._exit(self._in_child(patch, output.fileno()))
                finally:
                    traceback.print_exc()
                    os._exit(pytest.ExitCode.INTERNAL_ERROR)
            code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
            output.seek(0)
            said = output.read()
        if code == 0:
            return RunOutcome(None)
        return RunOutcome(said if code == pytest.ExitCode.TESTS_FAILED else f"pytest could not run the test: {said}")

    def _in_child(self, patch: Patch, output: int) -> int:
        class Plugin:
            def pytest_configure(self) -> None:
                patch(pytest.MonkeyPatch())

        for descriptor in (1, 2):
            os.dup2(output, descriptor)
        os.chdir(ROOT)
        current_process().daemon = False  # the test may start processes of its own
        faulthandler.dump_traceback_later(TEST_S_MAX, exit=True)
        options = ["-q", "-x", "-p", "no:cacheprovider", "-p", "no:faulthandler", "--tb=short", "-m", ""]
        options += ["-W", "ignore::pytest.PytestAssertRewriteWarning"]  # plugins that the product has imported
        # Simultaneous runs would otherwise get in each other's way when they delete the folders of earlier runs.
        with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch:
            code = pytest.main([*options, "--basetemp", scratch, self.node_id], plugins=[Plugin()])
        sys.stdout.flush()
        return code
