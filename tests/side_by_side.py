"""Runs the collected tests side by side, in copies of the process that has collected them.

pytest -p tests.side_by_side --copies 5 [--timed-copies 2] tests

Each worker of pytest-xdist would collect all tests anew, which takes longer than thousands of them.

Two markers limit what runs together. With `--timed-copies`, the tests marked `timed` run after all others, in fewer
copies. Those marked `serial` share something, such as fixed ports, and all run in one copy.
"""

import fcntl
import gc
import json
import os
import signal
import tempfile
import termios
from collections import deque
from collections.abc import Collection, Iterable
from contextlib import suppress
from ctypes import CDLL
from itertools import groupby
from multiprocessing import Pipe
from multiprocessing.connection import Connection, wait
from random import seed
from shutil import rmtree

import pytest

from tests.interruption import interruptible, restore_default_handlers

PR_SET_PDEATHSIG = 1
COPY = "WATCHWORD_TESTS_COPY"
COPIES = "WATCHWORD_TESTS_COPIES"


class Shares:
    """Who runs which tests. A copy gets whole files, since the tests of a file often share a cluster.

    `files` begins with those that take long. Every other copy begins at the end, so that not all have clusters at once.
    The `serial` tests are one share, which is never divided. It is given out first, since it may take the longest.
    """

    def __init__(self, files: Iterable[Iterable[int]], serial: Collection[int] = ()) -> None:
        self._files = deque(deque(each) for each in files)
        self._serial = frozenset(serial)
        if serial:
            self._files.appendleft(deque(serial))
        self._shares: dict[int, deque[int]] = {}

    def next(self, copy: int) -> int | None:
        share = self._shares.setdefault(copy, deque())
        if not share and self._files:
            share = self._shares[copy] = self._files.pop() if copy % 2 else self._files.popleft()
        if not share:
            divisible = [tests for tests in self._shares.values() if self._serial.isdisjoint(tests)]
            largest = max(divisible, key=len)
            for _ in range(len(largest) // 2):
                share.appendleft(largest.pop())
        return share.popleft() if share else None

    def give_back(self, copy: int, tests: Iterable[int]) -> None:
        self._shares[copy].extendleft(reversed([*tests]))


class Copy:
    """A copy of this process, as the original sees it.

    It has a process group of its own. So a signal to the whole run reaches it only once, through the original, and no
    second one interrupts its cleanup.
    """

    def __init__(self, session: pytest.Session, number: int, directory: str, others: Iterable[Copy]) -> None:
        self.number = number
        self.given: list[int] = []  # the test that it runs, and the next one
        self.connection, own = Pipe()
        self.process = os.fork()
        if self.process == 0:
            leave_process_group()
            for each in (self, *others):
                each.connection.close()
            run_copy(session, own, number, directory)
        own.close()

    def interrupt(self) -> None:
        os.kill(self.process, signal.SIGINT)
        self.connection.close()  # a copy that goes on after the signal ends at its next report

    def wait(self) -> None:
        """Wait until it has ended. Its process ID stays reserved until `end`."""
        os.waitid(os.P_PID, self.process, os.WEXITED | os.WNOWAIT)

    def kill_group(self) -> None:
        """Kill it, and whatever an interrupted test has started and not stopped."""
        with suppress(ProcessLookupError):
            os.killpg(self.process, signal.SIGKILL)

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


def leave_process_group() -> None:
    """From now on, this process is interrupted only by its parent, or by its parent's death."""
    os.setpgid(0, 0)
    restore_default_handlers()
    CDLL(None).prctl(PR_SET_PDEATHSIG, int(signal.SIGINT))
    # Outside the foreground group, a program that used the terminal would be stopped. So it gets none, as in CI.
    with suppress(OSError), open("/dev/tty", "rb", buffering=0) as terminal:
        fcntl.ioctl(terminal, termios.TIOCNOTTY)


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
    except EOFError, ConnectionError:
        pass  # the original has ended the run
    finally:
        try:
            config.hook.pytest_sessionfinish(session=session, exitstatus=0)
        finally:
            os._exit(0)


def ask(connection: Connection) -> int | None:
    connection.send_bytes(b"next")
    return json.loads(connection.recv_bytes())


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--copies", type=int, default=1, help="run the tests in this many copies of the process")
    parser.addoption("--timed-copies", type=int, help="run the tests marked `timed` last, in this many copies")


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> bool | None:
    options = session.config.option
    if min(options.copies, len(session.items)) < 2 or session.testsfailed or options.collectonly:
        return None
    run_in_copies(session, options.copies)
    return True


def run_in_copies(session: pytest.Session, count: int) -> None:
    """Run each of the session's tests once, in up to this many new copies at a time."""
    timed_count = session.config.option.timed_copies
    timed, others = [], []
    for index, item in enumerate(session.items):
        if timed_count and item.get_closest_marker("timed"):
            timed.append(index)
        else:
            others.append(index)
    with interruptible():
        if others:
            run_together(session, others, count)
        if timed:
            run_together(session, timed, min(count, timed_count))


def share_out(items: list[pytest.Item], tests: list[int]) -> Shares:
    serial = [index for index in tests if items[index].get_closest_marker("serial")]
    others = sorted(set(tests) - set(serial))
    files = [list(of_file) for _, of_file in groupby(others, lambda index: items[index].path)]
    files.sort(key=lambda of_file: longest(items[index] for index in of_file), reverse=True)
    return Shares(files, serial)


def run_together(session: pytest.Session, tests: list[int], count: int) -> None:
    """Run the tests with these indexes in new copies, and return when all copies have ended."""
    count = min(count, len(tests))
    os.environ[COPIES] = str(count)
    shares = share_out(session.items, tests)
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
        stop_early(copies.values())
        if not session.testsfailed:
            rmtree(directory, ignore_errors=True)


def stop_early(copies: Collection[Copy]) -> None:
    """Let the copies tear down their fixtures. If another signal interrupts that, kill them."""
    try:
        for copy in copies:
            copy.interrupt()
        for copy in copies:
            copy.wait()
    finally:
        for copy in copies:
            copy.kill_group()
            copy.end()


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
            hook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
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
