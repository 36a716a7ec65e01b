"""Repeats the tests that are new or changed since a commit, beside busy processes, for `make flakes`.

python -m tests.run --copies 5 -p tests.flakes --base COMMIT --rounds 10 [--busy 2] [--only-concurrent] tests

The tests are collected once. Each round runs in new copies of that process, so it inherits nothing from the last one.
"""

import ast
import io
import os
import resource
import subprocess
import sys
import tarfile
import threading
import time
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests.side_by_side import run_in_copies
from tests.warm_start import ADDRESS

BUSY = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): sum(range(100_000))"  # ends if its parent is killed
STARTS = ("subprocess.Popen", "os.fork", "os.posix_spawn", "os.system")  # Python's audit events
WORK_S = 0.001  # idle threads of earlier tests need less than this


class WithoutImports(ast.NodeTransformer):
    def visit(self, node: ast.AST) -> ast.AST | None:
        return None if isinstance(node, ast.Import | ast.ImportFrom) else super().visit(node)


def functions_in(source: bytes) -> Iterator[tuple[str, str]]:
    """Each test function's name and code, with its decorators, but without imports, comments and layout."""
    for top in ast.parse(source).body:
        for node in top.body if isinstance(top, ast.ClassDef) else [top]:
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name.startswith("test"):
                yield node.name, ast.dump(WithoutImports().visit(node))


def changed_since(base: str, root: Path) -> dict[Path, set[str]]:
    """For each test module, the functions that no test module of that commit has in the same form."""
    done = subprocess.run(["git", "archive", base, "tests/*.py"], cwd=root, capture_output=True, check=False)
    if done.returncode:
        raise pytest.UsageError(f"the tests of {base} can't be read: {done.stderr.decode().strip()}")
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as archive:
        sources = [archive.extractfile(each).read() for each in archive if Path(each.name).match("test_*.py")]
    known = {code for source in sources for _, code in functions_in(source)}
    return {
        path: {name for name, code in functions_in(path.read_bytes()) if code not in known}
        for path in root.glob("tests/**/test_*.py")
    }


@contextmanager
def busy_processes(count: int) -> Iterator[None]:
    with ExitStack() as stack:
        for _ in range(count):
            process = stack.enter_context(subprocess.Popen([sys.executable, "-IS", "-c", BUSY, str(os.getpid())]))
            stack.callback(process.kill)
        yield


def work_of_others_s() -> float:
    """The processor time of other threads and ended children. It reveals those that gRPC or uvloop have started."""
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() - time.thread_time() + children.ru_utime + children.ru_stime


class Observer:
    """Notes in each report whether the test, or a fixture that it shares, has started a process or a thread."""

    def __init__(self) -> None:
        self._starts = 0
        self._concurrent: set[pytest.Item | pytest.FixtureDef] = set()
        sys.addaudithook(self._audit)
        start = threading.Thread.start  # it raises no audit event in Debian 12's Python

        def counted(thread: threading.Thread) -> None:
            self._starts += 1
            start(thread)

        threading.Thread.start = counted

    def _audit(self, event: str, arguments: tuple[object, ...]) -> None:
        is_warm_start = event == "socket.connect" and arguments[1] == os.environ.get(ADDRESS)
        if is_warm_start or event in STARTS:
            self._starts += 1

    def _observe(self, subject: pytest.Item | pytest.FixtureDef) -> Generator[None, object, object]:
        starts, work_s = self._starts, work_of_others_s()
        try:
            return (yield)
        finally:
            if self._starts > starts or work_of_others_s() > work_s + WORK_S:
                self._concurrent.add(subject)

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef: pytest.FixtureDef) -> Generator[None, object, object]:
        return (yield from self._observe(fixturedef))

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None, object, object]:
        return (yield from self._observe(item))

    def pytest_fixture_post_finalizer(self, fixturedef: pytest.FixtureDef) -> None:
        self._concurrent.discard(fixturedef)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Function) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        fixtures = {each.argname for each in self._concurrent if isinstance(each, pytest.FixtureDef)}
        report.is_concurrent = item in self._concurrent or not fixtures.isdisjoint(item.fixturenames)
        return report


class Rounds:
    """Selects the tests, runs the rounds, and shows each failure when it happens."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._changed = changed_since(config.option.base, config.rootpath)
        self._round = 0
        self._kept: set[str] = set()
        self._failures: list[str] = []

    def pytest_ignore_collect(self, collection_path: Path) -> bool | None:
        return True if self._changed.get(collection_path) == set() else None

    def pytest_collection_modifyitems(self, items: list[pytest.Function]) -> None:
        unchanged = [item for item in items if item.originalname not in self._changed[item.path]]
        self._config.hook.pytest_deselected(items=unchanged)
        items[:] = [item for item in items if item.originalname in self._changed[item.path]]

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool | None:
        options = self._config.option
        if session.testsfailed or options.collectonly or not session.items:
            return None
        options.no_summary = True  # it would repeat the failures without their rounds
        with busy_processes(options.busy):
            while self._round < options.rounds:
                self._round += 1
                began = time.monotonic()
                run_in_copies(session, options.copies)
                self._show(f"round {self._round}: {len(session.items)} tests in {time.monotonic() - began:.0f} s")
                if options.only_concurrent:
                    session.items[:] = [item for item in session.items if item.nodeid in self._kept]
        self._show(*self._failures)
        return True

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed or getattr(report, "is_concurrent", False):
            self._kept.add(report.nodeid)
        if report.failed:
            self._failures.append(f"FAILED in round {self._round}: {report.nodeid}")
            output = (f"--- {title}\n{text}" for title, text in report.sections)
            self._show(self._failures[-1], report.longreprtext, *output)

    def _show(self, *lines: str) -> None:
        self._config.get_terminal_writer().write("\n".join(("", *lines, "")), flush=True)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--base", default="HEAD", help="repeat the tests that are new or changed since this commit")
    parser.addoption("--rounds", type=int, default=1, help="run each of them this many times")
    parser.addoption("--busy", type=int, default=0, help="keep this many processes busy meanwhile")
    parser.addoption(
        "--only-concurrent",
        action="store_true",
        help="after the first round, keep only the tests that started processes or threads, or failed",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Rounds(config))
    if config.option.only_concurrent:
        config.pluginmanager.register(Observer())
