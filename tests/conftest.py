"""Settings for all tests: in continuous integration, a skipped test fails.

Otherwise a promise could stay untested without notice. A skip stays a skip if its reason begins with "machine:": then
this machine lacks something that a test can't install, such as a kernel module.

Set WATCHWORD_SKIPS=fail on a machine that has root, FUSE and loop devices. Then these skips fail as well.
"""

import gc
import logging
import os
from collections.abc import Generator, Iterator

import pytest
from hypothesis import HealthCheck, settings

MACHINE = "machine:"
SKIPS = "WATCHWORD_SKIPS"

# `make test-install` runs these, by naming their folder.
collect_ignore = ["install"]

pytest.register_assert_rewrite("tests.support")

# As in `watchword` itself. With the default, tests that make many objects spend much time on collections.
gc.set_threshold(20_000)

# Tests don't measure speed. Hypothesis would, outside CI, and fail on a busy machine or while it fills its caches.
settings.register_profile("untimed", settings(), deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("untimed")


@pytest.fixture(autouse=True)
def own_logs() -> Iterator[None]:
    """A program that ran inside a test has sent the standard logs to its own output, which is closed by now."""
    yield
    root = logging.getLogger()
    root.handlers[:] = [each for each in root.handlers if type(each).__name__ != "StandardLogs"]


@pytest.fixture(autouse=True, scope="module")
def own_garbage() -> Iterator[None]:
    """Otherwise each collection would search what all earlier files of tests have left, which takes up to a second."""
    yield
    gc.collect()
    gc.freeze()


def is_continuous_integration() -> bool:
    return os.environ.get("CI", "").lower() in {"1", "true"}


def is_whole_machine() -> bool:
    """Whether WATCHWORD_SKIPS says that this machine has everything that any test needs."""
    return os.environ.get(SKIPS) == "fail"


def skip_reason(report: pytest.TestReport | pytest.CollectReport) -> str | None:
    """The reason of a skipped test; None if the test was not skipped, or failed as expected."""
    if not report.skipped or hasattr(report, "wasxfail"):
        return None
    reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else str(report.longrepr)
    return reason.removeprefix("Skipped: ")


def fail_unless_excused(report: pytest.TestReport | pytest.CollectReport) -> None:
    """Turns a skip into a failure, unless the module's rules allow it."""
    reason = skip_reason(report)
    if reason is None:
        return
    if not is_whole_machine() and (reason.startswith(MACHINE) or not is_continuous_integration()):
        return
    report.outcome = "failed"
    report.longrepr = f"this test must not be skipped here: {reason}"


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    fail_unless_excused(report)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    report = yield
    fail_unless_excused(report)
    return report
