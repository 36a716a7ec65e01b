"""A long suite writes each result at once, ends properly on a signal, and continues only on the same clean commit."""

import os
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil
import pytest

from tests.results import FAILURES, RESULTS, Result, describe_durations, read_results
from tests.support.debian_packages import program
from tests.support.end_to_end.running import WAIT_S, wait_for

ROOT = Path(__file__).parents[1]
IN_ONE_PROCESS = ["pytest"]
IN_COPIES = ["pytest", "-p", "tests.side_by_side", "--copies=2"]
AS_TEST_LONG = ["tests.run", "--copies=2"]
# Git ignores the folder `out`. The samples leave their traces there, and a file there can make them fail or wait.
CONFTEST = """
import pytest

@pytest.fixture(autouse=True)
def note_the_run(request):
    with open("out/ran", "a") as file:
        print(request.node.name.removeprefix("test_"), file=file)
"""
MIXED = """
import os, time
import pytest

@pytest.fixture
def bad_teardown():
    yield
    assert os.path.exists("out/repaired")

@pytest.fixture
def slow_setup():
    time.sleep(0.2)

def test_passes(slow_setup): time.sleep(0.2)
def test_fails(): assert os.path.exists("out/repaired")
def test_teardown(bad_teardown): pass
def test_skips(): os.path.exists("out/repaired") or pytest.skip("not repaired")
"""
WAITING = """
import os, pathlib, time
import pytest

@pytest.fixture(scope="module")
def server():
    yield
    time.sleep(0.5)  # a second signal would arrive meanwhile
    pathlib.Path("out/stopped").touch()

def test_early(): pass
def test_fails(): print("what it wrote"); assert os.path.exists("out/repaired"), "the reason"
def test_waits(server):
    if not os.path.exists("out/repaired"):
        pathlib.Path("out/waiting").touch()
        time.sleep(600)
"""
LEAKING = """
import pathlib, subprocess, time

def test_leaks():
    child = subprocess.Popen(["sleep", "600"])
    pathlib.Path("out/child").write_text(str(child.pid))
    pathlib.Path("out/waiting").touch()
    time.sleep(600)
"""


class Checkout:
    """A repository with sample tests."""

    def __init__(self, folder):
        self.folder = folder
        self.out = folder / "out"
        self.out.mkdir()
        self._environment = {
            name: value for name, value in os.environ.items() if not name.startswith(("PYTEST_", "GIT_"))
        }
        self._environment["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
        self._environment["PYTHONPATH"] = str(ROOT)
        self._environment["GIT_CONFIG_GLOBAL"] = os.devnull
        (folder / ".gitignore").write_text("out\n__pycache__\n")
        (folder / "pytest.ini").write_text("[pytest]\nmarkers = serial\n")
        (folder / "conftest.py").write_text(CONFTEST)
        self.git("init")
        self.commit(test_other="def test_other(): pass")

    def git(self, *arguments):
        command = [program("git", "git"), "-c", "user.name=Anna", "-c", "user.email=anna@example.org", *arguments]
        return subprocess.check_output(command, cwd=self.folder, env=self._environment, text=True).strip()

    def commit(self, **modules):
        for name, source in modules.items():
            (self.folder / f"{name}.py").write_text(source)
        self.git("add", ".")
        self.git("commit", "--allow-empty", "--message=Change")

    @contextmanager
    def started(self, runner, *arguments):
        """Start the tests as a script starts a background job: with SIGINT ignored."""
        (self.out / "ran").write_text("")
        command = [sys.executable, "-m", *runner, "-p", "tests.results", "--results=out", *arguments]
        with (self.out / "output").open("w") as output:
            process = subprocess.Popen(
                ["sh", "-c", 'trap "" INT; exec "$@"', "sh", *command],
                cwd=self.folder,
                env=self._environment,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        with process:
            try:
                yield process
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)

    def run(self, *arguments, runner=IN_COPIES):
        """Returns the exit code, and the names of the tests that ran."""
        with self.started(runner, *arguments) as process:
            exit_code = process.wait(WAIT_S)
        return exit_code, sorted((self.out / "ran").read_text().split())

    def wait_until_a_test_waits(self):
        wait_for((self.out / "waiting").exists, "a test to wait")

    def output(self):
        return (self.out / "output").read_text()

    def results(self):
        return {result.test.partition("::test_")[2]: result for result in read_results(self.out)}

    def repair(self):
        (self.out / "repaired").touch()


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


@pytest.mark.parametrize("runner", [IN_ONE_PROCESS, IN_COPIES], ids=["one process", "copies"])
def test_each_test_is_recorded_once_and_only_those_that_passed_are_left_out(checkout, runner):
    checkout.commit(test_mixed=MIXED)
    assert checkout.run(runner=runner) == (1, ["fails", "other", "passes", "skips", "teardown"])
    assert len(read_results(checkout.out)) == 5
    results = checkout.results()
    assert {name: result.outcome for name, result in results.items()} == {
        "other": "passed",
        "passes": "passed",
        "fails": "failed",
        "teardown": "failed",
        "skips": "skipped",
    }
    assert results["passes"].duration_s >= 0.4
    assert results["passes"].commit == checkout.git("rev-parse", "HEAD")

    checkout.repair()
    assert checkout.run("--continue", runner=runner) == (0, ["fails", "skips", "teardown"])
    assert checkout.run("--continue", runner=runner) == (0, [])
    assert "5 tests have already passed" in checkout.output()


def test_a_run_that_does_not_continue_repeats_everything(checkout):
    assert checkout.run() == (0, ["other"])
    assert checkout.run() == (0, ["other"])


def test_a_selection_without_tests_is_no_success(checkout):
    checkout.run()
    assert checkout.run("--continue", "-k", "misspelled") == (pytest.ExitCode.NO_TESTS_COLLECTED, [])


def test_a_later_failure_cancels_a_pass(checkout):
    checkout.commit(test_mixed=MIXED)
    checkout.repair()
    assert checkout.run("-k", "fails") == (0, ["fails"])
    (checkout.out / "repaired").unlink()
    assert checkout.run("-k", "fails") == (1, ["fails"])
    assert checkout.run("--continue", "-k", "fails") == (1, ["fails"])


def test_a_test_that_ends_its_process_is_recorded_as_failed(checkout):
    checkout.commit(test_crash="import os\ndef test_crash(): os._exit(3)")
    assert checkout.run() == (1, ["crash", "other"])
    assert checkout.results()["crash"].outcome == "failed"
    assert "the process ended with 3" in (checkout.out / FAILURES).read_text()


def test_a_pass_on_another_commit_does_not_count(checkout):
    checkout.run()
    checkout.commit()
    assert checkout.run("--continue") == (0, ["other"])


@pytest.mark.parametrize("changed", ["pytest.ini", "new_file.py"])
def test_a_changed_checkout_neither_continues_nor_counts(checkout, changed):
    with (checkout.folder / changed).open("a") as file:
        file.write("# a change\n")
    assert checkout.run() == (0, ["other"])
    assert checkout.run("--continue") == (pytest.ExitCode.USAGE_ERROR, [])
    assert "only a run of a clean commit can be continued" in checkout.output()
    checkout.git("stash", "--include-untracked")
    assert checkout.run("--continue") == (0, ["other"])


def test_nothing_counts_after_a_change_during_the_run_even_if_it_is_undone(checkout):
    source = """
import os
def test_before(): pass
def test_changes(): open("new_file.py", "w").close()
def test_undoes(): os.remove("new_file.py")
"""
    checkout.commit(test_editing=source)
    assert checkout.run("test_editing.py", runner=IN_ONE_PROCESS) == (0, ["before", "changes", "undoes"])
    assert checkout.run("--continue", "test_editing.py", runner=IN_ONE_PROCESS) == (0, ["changes", "undoes"])


def test_tests_that_build_on_each_other_are_repeated_together(checkout):
    checkout.commit(test_mixed=MIXED)
    checkout.run(runner=IN_ONE_PROCESS)
    _, repeated = checkout.run("--continue", "--whole-files", runner=IN_ONE_PROCESS)
    assert repeated == ["fails", "passes", "skips", "teardown"]


def test_half_a_line_does_not_prevent_continuing(checkout):
    checkout.run()
    with (checkout.out / RESULTS).open("a") as file:
        file.write('{"test": "test_oth')
    assert checkout.run("--continue") == (0, [])


@pytest.mark.parametrize(
    ("runner", "send", "number"),
    [
        pytest.param(IN_ONE_PROCESS, os.kill, signal.SIGINT, id="one process, SIGINT"),
        pytest.param(IN_ONE_PROCESS, os.kill, signal.SIGTERM, id="one process, SIGTERM"),
        pytest.param(AS_TEST_LONG, os.kill, signal.SIGINT, id="test-long, SIGINT"),
        pytest.param(AS_TEST_LONG, os.killpg, signal.SIGTERM, id="test-long, SIGTERM to the group"),
    ],
)
def test_an_interrupted_run_has_shown_its_failures_cleans_up_and_continues(checkout, runner, send, number):
    checkout.commit(test_waiting=f"{WAITING}\npytestmark = pytest.mark.serial")
    with checkout.started(runner) as process:
        checkout.wait_until_a_test_waits()
        wait_for(lambda: checkout.results().keys() == {"other", "early", "fails"}, "the results of the ended tests")
        for text in (checkout.output(), (checkout.out / FAILURES).read_text()):
            assert "FAILED test_waiting.py::test_fails" in text
            assert "AssertionError: the reason" in text
            assert "what it wrote" in text
        send(process.pid, number)
        assert process.wait(WAIT_S) == pytest.ExitCode.INTERRUPTED, checkout.output()
    assert (checkout.out / "stopped").exists(), "the fixture was not torn down"
    assert "1 failed, 2 passed" in checkout.output()

    checkout.repair()
    assert checkout.run("--continue") == (0, ["fails", "waits"])


def test_a_repeated_signal_does_not_interrupt_the_cleanup(checkout):
    checkout.commit(test_waiting=WAITING.replace("    yield\n", "    yield\n    os.kill(os.getpid(), 15)\n"))
    with checkout.started(IN_ONE_PROCESS) as process:
        checkout.wait_until_a_test_waits()
        process.terminate()
        assert process.wait(WAIT_S) == pytest.ExitCode.INTERRUPTED
    assert (checkout.out / "stopped").exists()


def test_the_copies_clean_up_after_the_run_is_killed(checkout):
    checkout.commit(test_waiting=WAITING)
    with checkout.started(IN_COPIES) as process:
        checkout.wait_until_a_test_waits()
        os.killpg(process.pid, signal.SIGKILL)
    wait_for((checkout.out / "stopped").exists, "the fixture to be torn down")


def is_running(process):
    with suppress(psutil.NoSuchProcess):
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    return False


def test_no_process_of_an_interrupted_test_remains(checkout):
    checkout.commit(test_leaking=LEAKING)
    with checkout.started(IN_COPIES) as process:
        checkout.wait_until_a_test_waits()
        child = psutil.Process(int((checkout.out / "child").read_text()))
        process.terminate()
        assert process.wait(WAIT_S) == pytest.ExitCode.INTERRUPTED
    wait_for(lambda: not is_running(child), "the test's child to end")


def test_the_durations_are_those_of_the_latest_runs_with_the_slowest_first():
    runs = [
        ("a.py::test_repeated", "failed", 900, False),
        ("a.py::test_repeated", "passed", 20, False),
        ("a.py::test_other", "passed", 30, False),
        ("b.py::test_timed", "failed", 40, True),
    ]
    lines = describe_durations(Result(*run, ended="", commit=None) for run in runs)
    assert [" ".join(line.split()) for line in lines if line] == [
        "1 failed, 2 passed",
        "Sums:",
        "50 s other tests",
        "40 s timed tests",
        "Slowest files:",
        "50 s a.py",
        "40 s b.py",
        "Slowest tests:",
        "40 s b.py::test_timed",
        "30 s a.py::test_other",
        "20 s a.py::test_repeated",
    ]
