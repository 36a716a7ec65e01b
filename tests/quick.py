"""Records how long each test takes, and selects the quick ones for `make quick`.

pytest -p tests.quick --record-durations tests
pytest -p tests.quick --quick tests

A test without a recorded duration counts as quick, so new tests and those that failed are always run.
"""

from collections import defaultdict

import pytest

QUICK_S = 0.1
KEY = "watchword/durations"  # in pytest's cache


class Recorder:
    """Adds up each test's setup and call. Teardown is left out, because a file's last test cleans up for all."""

    def __init__(self) -> None:
        self._seconds: dict[str, float] = defaultdict(float)
        self._failed: set[str] = set()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            self._failed.add(report.nodeid)
        elif report.when != "teardown":
            self._seconds[report.nodeid] += report.duration

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if hasattr(session.config, "workerinput"):
            return  # a copy of `tests.side_by_side` knows only its own tests
        known = session.config.cache.get(KEY, {}) | self._seconds
        session.config.cache.set(KEY, {test: taken_s for test, taken_s in known.items() if test not in self._failed})


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--record-durations", action="store_true", help="record how long each test takes")
    parser.addoption("--quick", action="store_true", help=f"leave out the tests that took {QUICK_S} s or more")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("record_durations"):
        config.pluginmanager.register(Recorder())


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("quick"):
        slow = {test for test, taken_s in config.cache.get(KEY, {}).items() if taken_s >= QUICK_S}
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in slow])
        items[:] = [item for item in items if item.nodeid not in slow]
