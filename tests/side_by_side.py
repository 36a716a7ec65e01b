"""Runs the collected tests side by side, in copies of the process that has collected them.

pytest -p tests.side_by_side --copies 5 tests

Each worker of pytest-xdist would collect all tests anew, which takes longer than thousands of them.
"""

import gc
import json
import os
import signal
import tempfile
from collections import deque
from collections.abc import Iterable
from itertools import groupby
from multiprocessing import Pipe
from multiprocessing.connection import Connection, wait
from random import seed
from shutil import rmtree

import pytest

COPY = "WATCHWORD_TESTS_COPY"
COPIES = "WATCHWORD_TESTS_COPIES"


class Shares:
    """Who runs which tests. A copy gets whole files, since the tests of a file often share a cluster.

    `files` begins with those that take long. Every other copy begins at the end, so that not all have clusters at once.
    """

    def __init__(self, files: Iterable[Iterable[int]]) -> None:
        self._files = deque(deque(each) for each in files)
        self._shares: dict[int, deque[int]] = {}

    def next(self, copy: int) -> int | None:
        share = self._shares.setdefault(copy, deque())
        if not share and self._files:
            share = self._shares[copy] = self._files.pop() if copy % 2 else self._files.popleft()
        if not share:
            largest = max(self._shares.values(), key=len)
            for _ in range(len(largest) // 2):
                share.appendleft(largest.pop())
        return share.popleft() if share else None

    def give_back(self, copy: int, tests: Iterable[int]) -> None:
        self._shares[copy].extendleft(reversed([*tests]))


class Copy:
    """A copy of this process, as the original sees it."""

    def __init__(self, session: pytest.Session, number: int, directory: str, others: Iterable["Copy"]) -> None:
        self.number = number
        self.given: list[int] = []  # the test that it runs, and the next one
        self.connection, own = Pipe()
        self.process = os.fork()
        if self.process == 0:
            for each in (self, *others):
                each.connection.close()
            run_copy(session, own, number, directory)
        own.close()

    def end(self) -> int:
        self.connection.close()
        return os.waitstatus_to_exitcode(os.waitpid(self.process, 0)[1])


class Reports:
    """Sends the reports of a copy to the original."""

    def __init__(self, config: pytest.Config, connection: Connection) -> None:
        self._config = config
        self._connection = connection

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        data = self._config.hook.pytest_report_to_serializable(config=self._config, report=report)
        self._connection.send_bytes(json.dumps(data).encode())


def run_copy(session: pytest.Session, connection: Connection, number: int, directory: str) -> None:
    """Run tests as long as the original has some. Never returns."""
    config = session.config
    config.workerinput = {}  # tells pytest's plugins that the original writes the results
    os.environ.update({COPY: str(number), "PYTEST_DEBUG_TEMPROOT": directory})
    seed()
    # Each copy captures what its own tests write, and says nothing itself.
    capture = config.pluginmanager.getplugin("capturemanager")
    capture.stop_global_capturing()
    nothing = os.open(os.devnull, os.O_RDWR)
    for file in range(3):
        os.dup2(nothing, file)
    capture.start_global_capturing()
    capture.suspend_global_capture()
    config.pluginmanager.register(Reports(config, connection))
    try:
        test = ask(connection)
        while test is not None:
            following = ask(connection)
            item, next_item = session.items[test], None if following is None else session.items[following]
            config.hook.pytest_runtest_protocol(item=item, nextitem=next_item)
            connection.send_bytes(b"done")
            test = following
    except (EOFError, ConnectionError):
        pass  # the original has ended the run
    finally:
        config.hook.pytest_sessionfinish(session=session, exitstatus=0)
        os._exit(0)


def ask(connection: Connection) -> int | None:
    connection.send_bytes(b"next")
    return json.loads(connection.recv_bytes())


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--copies", type=int, default=1, help="run the tests in this many copies of the process")


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> bool | None:
    count = min(session.config.getoption("copies"), len(session.items))
    if count < 2 or session.testsfailed or session.config.getoption("collectonly"):
        return None
    run_in_copies(session, count)
    return True


def run_in_copies(session: pytest.Session, count: int) -> None:
    """Run each of the session's tests once, in this many new copies."""
    os.environ[COPIES] = str(count)
    files = [list(tests) for _, tests in groupby(range(len(session.items)), lambda index: session.items[index].path)]
    shares = Shares(sorted(files, key=lambda tests: longest(session.items[index] for index in tests), reverse=True))
    directory = tempfile.mkdtemp()
    gc.collect()
    gc.freeze()  # otherwise each copy would search all tests for garbage, again and again
    copies: dict[Connection, Copy] = {}
    try:
        for number in range(count):
            start(session, copies, number, directory)
        while copies:
            for connection in wait([*copies]):
                hear(session, copies, copies[connection], shares, directory)
            if session.shouldfail:
                raise session.Failed(session.shouldfail)
            if session.shouldstop:
                raise session.Interrupted(session.shouldstop)
    finally:
        for connection, copy in copies.items():
            connection.close()  # a copy that goes on after the signal ends at its next report
            os.kill(copy.process, signal.SIGINT)
        for copy in copies.values():
            copy.end()
        if not session.testsfailed:
            rmtree(directory, ignore_errors=True)


def longest(items: Iterable[pytest.Item]) -> float:
    """How long one of these tests may take."""
    marks = [item.get_closest_marker("timeout") for item in items]
    return max((mark.args[0] for mark in marks if mark is not None), default=0)


def start(session: pytest.Session, copies: dict[Connection, Copy], number: int, directory: str) -> None:
    copy = Copy(session, number, directory, copies.values())
    copies[copy.connection] = copy


def hear(session: pytest.Session, copies: dict[Connection, Copy], copy: Copy, shares: Shares, directory: str) -> None:
    """Take one message of a copy."""
    hook = session.config.hook
    try:
        message = copy.connection.recv_bytes()
    except EOFError:
        del copies[copy.connection]
        code = copy.end()
        if copy.given:
            item = session.items[copy.given.pop(0)]
            text = f"the process ended with {code} during this test"
            hook.pytest_runtest_logreport(
                report=pytest.TestReport(item.nodeid, item.location, {}, "failed", text, "call")
            )
            shares.give_back(copy.number, copy.given)
            start(session, copies, copy.number, directory)
        return
    if message == b"next":
        test = shares.next(copy.number)
        copy.connection.send_bytes(json.dumps(test).encode())
        if test is not None:
            copy.given.append(test)
    elif message == b"done":
        item = session.items[copy.given.pop(0)]
        hook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    else:
        report = hook.pytest_report_from_serializable(config=session.config, data=json.loads(message))
        if isinstance(report.longrepr, list):  # the place and reason of a skip, which pytest needs as a tuple
            report.longrepr = tuple(report.longrepr)
        hook.pytest_runtest_logreport(report=report)
