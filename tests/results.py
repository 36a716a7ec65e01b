"""Records the result and the duration of each test as it ends, so that a long suite can be watched and continued.

pytest -p tests.results --results FOLDER [--continue] [--whole-files] tests
python -m tests.results FOLDER

FOLDER/results.jsonl gets one line for each test, and FOLDER/failures.txt the report of each failure. Both keep what
earlier runs have written. The second command prints the durations.
"""

import json
import subprocess
import sys
from collections import Counter
from collections.abc import Iterable
from contextlib import ExitStack
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.interruption import interruptible

RESULTS = "results.jsonl"
FAILURES = "failures.txt"
SLOWEST_SHOWN = 30


@dataclass(frozen=True)
class Result:
    """One run of a test. Its duration includes the setup and the teardown of its fixtures."""

    test: str
    outcome: str  # passed, failed or skipped
    duration_s: float
    timed: bool  # whether it has the marker `timed`
    ended: str
    commit: str | None  # None if the checkout differed from its commit at any time since the run began


def clean_commit(root: Path) -> str | None:
    """The commit that is checked out. None if a file differs from it, if one is new, or if git can't tell."""
    command = ["git", "--no-optional-locks", "status", "--porcelain=v2", "--branch", "--untracked-files=normal"]
    try:
        lines = subprocess.check_output(command, cwd=root, stderr=subprocess.DEVNULL, text=True).splitlines()
    except OSError, subprocess.CalledProcessError:
        return None
    if any(not line.startswith("#") for line in lines):
        return None
    return next(line.split()[-1] for line in lines if line.startswith("# branch.oid "))


def read_results(folder: Path) -> list[Result]:
    """All recorded results, oldest first."""
    if not (folder / RESULTS).exists():
        return []
    results = []
    for line in (folder / RESULTS).read_text().splitlines():
        try:
            results.append(Result(**json.loads(line)))
        except json.JSONDecodeError:
            continue  # a power cut or a full disk has left half a line
    return results


def passed_on(commit: str, results: Iterable[Result]) -> set[str]:
    """The tests whose latest run on this commit has passed."""
    outcomes = {result.test: result.outcome for result in results if result.commit == commit}
    return {test for test, outcome in outcomes.items() if outcome == "passed"}


def outcome_of(reports: list[pytest.TestReport]) -> str:
    """The outcome of a whole test. It has passed only if its setup, its call and its teardown have."""
    if any(report.failed for report in reports):
        return "failed"
    passed_phases = {report.when for report in reports if report.passed}
    return "passed" if passed_phases == {"setup", "call", "teardown"} else "skipped"


def now() -> str:
    return datetime.now(UTC).isoformat(timespec="seconds")


class Recorder:
    """Writes the results, and leaves out the tests that have passed if the run continues an earlier one."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._folder: Path = config.option.results.resolve()
        self._folder.mkdir(parents=True, exist_ok=True)
        self._commit = clean_commit(config.rootpath)
        self._reports: dict[str, list[pytest.TestReport]] = {}
        self._is_everything_done = False
        if config.option.continues and self._commit is None:
            raise pytest.UsageError("only a run of a clean commit can be continued: see `git status`")

    def pytest_report_collectionfinish(self) -> list[str]:
        lines = [f"The results go to {self._folder}."]
        if self._commit is None:
            lines.append("The checkout differs from its commit, so this run can't be continued.")
        return lines

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        if not self._config.option.continues:
            return
        passed = passed_on(self._commit, read_results(self._folder))
        remaining = {item for item in items if item.nodeid not in passed}
        if self._config.option.whole_files:
            unfinished_files = {item.path for item in remaining}
            remaining = {item for item in items if item.path in unfinished_files}
        done = [item for item in items if item not in remaining]
        self._config.hook.pytest_deselected(items=done)
        items[:] = [item for item in items if item in remaining]
        self._is_everything_done = bool(done) and not remaining
        self._show(f"{len(done)} tests have already passed on {self._commit[:8]}, and {len(remaining)} remain.")

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if self._is_in_a_copy():
            return
        self._reports.setdefault(report.nodeid, []).append(report)
        if report.failed:
            self._write_failure(report)

    def pytest_runtest_logfinish(self, nodeid: str) -> None:
        if not self._is_in_a_copy():
            self._write_result(nodeid)

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if self._is_in_a_copy():
            return
        for test, reports in list(self._reports.items()):
            if outcome_of(reports) == "failed":  # its teardown was interrupted, but an earlier pass no longer counts
                self._write_result(test)
        if self._is_everything_done and session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
            session.exitstatus = pytest.ExitCode.OK

    def _is_in_a_copy(self) -> bool:
        """The copies of `tests.side_by_side` send their reports to the original, which alone writes."""
        return hasattr(self._config, "workerinput")

    def _write_result(self, test: str) -> None:
        reports = self._reports.pop(test)
        if self._commit is not None and clean_commit(self._config.rootpath) != self._commit:
            self._commit = None
            self._show("The checkout has changed, so a continued run will repeat the tests from here on.")
        result = Result(
            test=test,
            outcome=outcome_of(reports),
            duration_s=round(sum(report.duration for report in reports), 2),
            timed="timed" in reports[0].keywords,
            ended=now(),
            commit=self._commit,
        )
        self._append(RESULTS, json.dumps(asdict(result)))

    def _write_failure(self, report: pytest.TestReport) -> None:
        heading = f"FAILED {report.nodeid} ({report.when}, {now()}, {self._commit or 'changed checkout'})"
        output = [f"--- {title}\n{text}" for title, text in report.sections]
        text = "\n".join([heading, report.longreprtext, *output, ""])
        self._append(FAILURES, text)
        self._show(text)

    def _append(self, name: str, text: str) -> None:
        with (self._folder / name).open("a", errors="backslashreplace") as file:
            file.write(f"{text}\n")

    def _show(self, text: str) -> None:
        self._config.get_terminal_writer().write(f"\n{text}\n", flush=True)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--results", type=Path, metavar="FOLDER", help="write each result to this folder at once")
    parser.addoption(
        "--continue", action="store_true", dest="continues", help="leave out the tests that have passed on this commit"
    )
    parser.addoption(
        "--whole-files",
        action="store_true",
        help="the tests of a file build on each other, so --continue repeats all of them unless all have passed",
    )


@pytest.hookimpl(trylast=True)
def pytest_configure(config: pytest.Config) -> None:
    if config.option.results is None:
        raise pytest.UsageError("tests.results needs --results FOLDER")
    config.pluginmanager.register(Recorder(config))
    stack = ExitStack()
    stack.enter_context(interruptible())
    config.add_cleanup(stack.close)


def describe_durations(results: Iterable[Result]) -> list[str]:
    """The totals, and the slowest files and tests, by the latest run of each test."""
    latest = {result.test: result for result in results}
    by_kind: Counter[str] = Counter()
    by_file: Counter[str] = Counter()
    by_test: Counter[str] = Counter()
    for test, result in latest.items():
        by_kind["timed tests" if result.timed else "other tests"] += result.duration_s
        by_file[test.partition("::")[0]] += result.duration_s
        by_test[test] = result.duration_s
    outcomes = Counter(result.outcome for result in latest.values())
    lines = [", ".join(f"{count} {outcome}" for outcome, count in sorted(outcomes.items()))]
    for title, durations in (("Sums", by_kind), ("Slowest files", by_file), ("Slowest tests", by_test)):
        lines += ["", f"{title}:"]
        lines += [f"{duration_s:8.0f} s  {name}" for name, duration_s in durations.most_common(SLOWEST_SHOWN)]
    return lines


if __name__ == "__main__":
    recorded = read_results(Path(sys.argv[1]))
    if not recorded:
        sys.exit(f"{sys.argv[1]} has no results: run that suite first")
    print("\n".join(describe_durations(recorded)))  # noqa: T201 - the command's output
