"""`watchword drill` without a cluster: steps, directory, comparisons and failures."""

import asyncio
import contextlib
import gc
import os
import re
import signal
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Self

import pytest

from cluster.node.certificates.own_credentials import issue_node_credentials
from cluster.node.restore.source import recover_source
from cluster.state.apply import State
from cluster.state.users.records import USERS
from datastore import datafile
from datastore.backups.files import BackupFiles
from datastore.errors import Damaged
from datastore.files import RealFiles
from datastore.keys import key_text, new_kek, write_kek_file
from tests.support.node.stopped import KEYS, Stopped, flip
from tests.tools.drills import Run, node, place, reached, watchword
from tools.drill import canary, cleanup, isolated_node
from tools.drill import run as drill_run
from tools.drill.isolated_node import IsolatedNode
from tools.drill.steps import RestoreDiffers, StepFailed, Steps
from tools.main import run
from tools.restore import preparation
from watchword.errors import NoQuorum

__all__ = ["node", "place", "watchword"]  # fixtures

NOT_REACHED = (False, None)


# Steps


def test_the_first_failure_ends_the_steps_and_is_reported() -> None:
    seconds = iter(float(second) for second in range(100))
    steps = Steps(["a", "b", "c", "d"], lambda: next(seconds))

    def fails(error: Exception) -> None:
        raise error

    assert steps.run("a", lambda: 7) == 7
    with pytest.raises(StepFailed):
        steps.run("b", lambda: fails(Damaged("x", 7, "it is cut")))
    with pytest.raises(StepFailed):
        steps.run("d", lambda: fails(NoQuorum("no majority")))
    assert [(step.ok, step.seconds) for step in steps.all.values()] == [
        (True, 1.0),
        (False, 1.0),
        NOT_REACHED,
        (False, 1.0),
    ]
    assert steps.failure is not None
    assert (steps.failure.step, steps.failure.reason) == ("b", "DAMAGED")
    assert not steps.ok
    with pytest.raises(ZeroDivisionError):  # a defect ends the drill, and is not reported as a failed step
        steps.run("c", lambda: 1 // 0)


# The directory


def test_the_directory_is_private_and_removed_at_the_end(place: Path) -> None:
    with cleanup.temporary_drill_directory() as made:
        assert made.parent == place
        assert made.stat().st_mode & 0o777 == 0o700
        (made / "deep").mkdir()
    with pytest.raises(KeyboardInterrupt), cleanup.temporary_drill_directory() as made:
        raise KeyboardInterrupt
    assert not list(place.iterdir())


def test_the_next_drill_removes_only_what_a_killed_drill_left(place: Path, tmp_path: Path) -> None:
    (tmp_path / "elsewhere").mkdir()
    for name in ("old", "young", "held"):
        (place / f"{cleanup.PREFIX}{name}" / "node").mkdir(parents=True)
    (place / f"{cleanup.PREFIX}link").symlink_to(tmp_path / "elsewhere")
    (place / "other").mkdir()
    held = RealFiles().lock(str(place / f"{cleanup.PREFIX}held"))
    for name in ("old", "held"):
        os.utime(place / f"{cleanup.PREFIX}{name}", (0, 0))
    os.utime(tmp_path / "elsewhere", (0, 0))
    with cleanup.temporary_drill_directory():
        pass
    held.release()
    left = {path.name.removeprefix(cleanup.PREFIX) for path in place.iterdir()}
    assert left == {"young", "held", "link", "other"}
    assert (tmp_path / "elsewhere").is_dir()


def test_a_signal_ends_the_drill_but_not_its_removal() -> None:
    with cleanup.interrupt_on_signals(), cleanup.ignore_signals():
        os.kill(os.getpid(), signal.SIGTERM)
        os.kill(os.getpid(), signal.SIGINT)
    with pytest.raises(KeyboardInterrupt), cleanup.interrupt_on_signals():
        os.kill(os.getpid(), signal.SIGTERM)
    assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL


@pytest.mark.parametrize("number", cleanup.STOP_SIGNALS)
def test_a_signal_cancels_a_coroutine_only_where_it_waits(number: int) -> None:
    """gRPC crashes if it is interrupted while it opens a channel."""
    passed = []

    async def work() -> None:
        signal.raise_signal(number)
        passed.append("opened")
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            passed.append("closed")

    with pytest.raises(KeyboardInterrupt), cleanup.interrupt_on_signals():
        cleanup.run_interruptibly(work())
    assert passed == ["opened", "closed"]


def test_a_second_signal_does_not_wait() -> None:
    async def work() -> None:
        for _ in range(2):
            signal.raise_signal(signal.SIGINT)
        pytest.fail("it went on")

    with pytest.raises(KeyboardInterrupt), cleanup.interrupt_on_signals():
        cleanup.run_interruptibly(work())


def test_a_signal_during_a_destructor_ends_the_drill_too() -> None:
    def drill() -> None:
        with cleanup.interrupt_on_signals(), contextlib.suppress(KeyboardInterrupt):  # as Python does
            os.kill(os.getpid(), signal.SIGINT)

    with pytest.raises(KeyboardInterrupt):
        drill()


# Sources


def test_a_bad_file_ends_the_drill_before_a_node_is_made(node: Stopped, watchword: Run, tmp_path: Path) -> None:
    backup = node.backup(tmp_path / "b", 5)
    flip(backup)
    code, told = watchword("--from", backup)
    assert (code, told["ok"], told["digest_equal"], told["error"]) == (1, False, None, "DAMAGED")
    assert told["message"].endswith("; use another copy")
    assert (told["recovery_point_seconds"], told["recovery_time_seconds"]) == (None, None)
    assert reached(told) == {"verify": False, "tear_down": True}
    assert [step["name"] for step in told["steps"]] == [
        "verify",
        "restore",
        "compare",
        "start",
        "sign_in",
        "tear_down",
    ]
    backup.write_bytes(b"")
    assert watchword("--from", backup)[0] == 1
    assert watchword("--from", tmp_path / "none")[1]["error"] == "NOT_FOUND"
    assert "nor one with backups" in watchword("--from", tmp_path)[1]["message"]


def test_the_wrong_key_and_wrong_use(node: Stopped, watchword: Run, tmp_path: Path) -> None:
    backup = node.backup(tmp_path / "b", 5)
    write_kek_file(RealFiles(), str(tmp_path / "other"), key_text(new_kek(os.urandom)))
    code, told = watchword("--from", backup, "--kek", tmp_path / "other")
    assert (code, told["error"], reached(told)) == (1, "WRONG_KEY", {"verify": False, "tear_down": True})
    assert watchword("--from", backup, "--live")[0] == 2
    assert watchword("--from", backup, "--kek", tmp_path / "none")[0] == 2


def test_without_a_profile_the_first_step_fails(watchword: Run) -> None:
    code, told = watchword("--live")
    assert (code, told["error"], reached(told)) == (1, "PROFILE", {"backup": False, "tear_down": True})


def test_a_node_that_does_not_start_is_reported_with_its_last_line(
    node: Stopped, watchword: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def spoiled(*arguments: Any) -> Any:
        state = compare(*arguments)
        flip(arguments[0]._place / "node" / "mfa.data")
        return state

    compare = drill_run.Drill.compare
    monkeypatch.setattr(drill_run.Drill, "compare", spoiled)
    code, told = watchword("--from", node.backup(tmp_path / "b", 5))
    assert (code, told["digest_equal"], told["error"]) == (1, True, "NOT_AS_IT_WAS")
    assert "exit code 5" in told["message"]
    assert "mfa.data" in told["message"]
    assert reached(told) == {"verify": True, "restore": True, "compare": True, "start": False, "tear_down": True}
    assert told["recovery_time_seconds"] is None


# Comparisons


def test_different_data_at_the_same_entry_is_noticed(
    node: Stopped, watchword: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    backup, other = node.backup(tmp_path / "b", 5), node.backup(tmp_path / "other", 6)
    same = recover_source(BackupFiles(), backup, KEYS)
    records = [record for record in same.state.records() if record[1] != b"user-3"]
    fewer = replace(same, state=State.load(same.state.position, records))
    for recovered in (recover_source(BackupFiles(), other, KEYS), fewer):
        read = replace(recovered, summary=same.summary)
        monkeypatch.setattr(preparation, "recover_source", lambda *_, read=read: read)
        drilled = watchword("--from", backup)[1]
        assert (drilled["ok"], drilled["digest_equal"]) == (False, False)
        assert "differs from the source at entry 5" in drilled["message"]


def test_a_record_that_is_missing_from_the_new_data_file_is_noticed(node, watchword, tmp_path, monkeypatch):
    backup, write = node.backup(tmp_path / "b", 5), datafile._write_records

    def write_fewer(writer, batches):
        return write(writer, ([each for each in batch if each[1] != b"user-3"] for batch in batches))

    monkeypatch.setattr(datafile, "_write_records", write_fewer)
    assert "data file differs from the restored data" in watchword("--from", backup)[1].get("message", "it has passed")


def test_a_drill_loads_the_data_once_and_its_node_writes_no_data_file(node, watchword, tmp_path, place, monkeypatch):
    backup, load, stop, loads, names = node.backup(tmp_path / "b", 5), State.load, IsolatedNode.stop, [], []
    monkeypatch.setattr(State, "load", lambda *arguments: loads.append(1) or load(*arguments))
    monkeypatch.setattr(IsolatedNode, "stop", lambda it: stop(it) or names.extend(place.rglob("mfa.data*")))
    assert watchword("--from", backup)[1]["ok"]
    assert (len(loads), [each.name for each in names]) == (1, ["mfa.data"])


def test_the_restored_node_starts_with_no_key_on_disk_and_no_users_in_the_drill(
    node: Stopped, watchword: Run, tmp_path: Path, place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def states() -> list[State]:
        gc.collect()
        return [each for each in gc.get_objects() if type(each) is State]

    def start(isolated: IsolatedNode, _operator: object) -> None:
        assert not any(each.count(USERS) for each in states() if each not in earlier), "the drill holds the users"
        stored = b"".join(each.read_bytes() for each in place.rglob("*") if each.is_file())
        assert b"BEGIN ENCRYPTED PRIVATE KEY" in stored
        for secret in (b"BEGIN PRIVATE KEY", isolated.plan.kek.key.hex().encode(), b"user-3"):
            assert secret not in stored
        raise RestoreDiffers("checked")

    backup, earlier = node.backup(tmp_path / "b", 5), states()
    monkeypatch.setattr(IsolatedNode, "start", start)
    assert watchword("--from", backup)[1]["message"].startswith("checked")


# The sign-in


class Answers:
    """A client that answers with the given decisions."""

    def __init__(self, *accepted: bool) -> None:
        self._accepted = list(accepted)
        self.codes: list[str] = []

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        pass

    async def get_rules(self) -> SimpleNamespace:
        return SimpleNamespace(revision=0)

    async def replace_rules(self, *_: object) -> None:
        pass

    async def add_user(self, _name: str) -> None:
        pass

    async def add_token(self, *_: object, **__: object) -> None:
        pass

    async def verify(self, _name: str, code: str, **_: object) -> Answers:
        self.codes.append(code)
        return self

    @property
    def accepted(self) -> bool:
        return self._accepted[len(self.codes) - 1]


@pytest.mark.parametrize(
    ("accepted", "what"),
    [
        ((False,), "rejected a correct code"),
        ((True, True), "accepted one code twice"),
        ((True, False, False), "rejected the next code"),
        ((True, False, True), ""),
    ],
)
def test_a_code_works_once(
    accepted: tuple[bool, ...], what: str, monkeypatch: pytest.MonkeyPatch, node: Stopped
) -> None:
    async def frontend(*_: object) -> None:
        pass

    monkeypatch.setattr(canary, "_add_frontend", frontend)
    answers = Answers(*accepted)
    monkeypatch.setattr(IsolatedNode, "client", lambda *_: answers)
    isolated = IsolatedNode(Path(), isolated_node.make_loopback_node(), Path())
    operator = issue_node_credentials(node.state_at(2), 1_790_000_000_000)
    attempt = canary.sign_in(isolated, operator, node.state_at(2))
    if what:
        with pytest.raises(RestoreDiffers, match=what):
            asyncio.run(attempt)
    else:
        asyncio.run(attempt)
        assert answers.codes[0] == answers.codes[1] != answers.codes[2]


def test_the_restored_node_has_its_own_loopback_address() -> None:
    nodes = [isolated_node.make_loopback_node() for _ in range(20)]
    assert all(node.client.host.startswith("127.") and node.client != node.peer for node in nodes)
    assert len({node.client for node in nodes}) == 20


def test_a_signal_during_the_start_leaves_no_process_behind(
    node: Stopped, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    sleeper = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(60)"])

    def started(*_: object, **__: object) -> subprocess.Popen[bytes]:
        os.kill(os.getpid(), signal.SIGTERM)
        return sleeper

    monkeypatch.setattr(subprocess, "Popen", started)
    isolated = IsolatedNode(tmp_path, isolated_node.make_loopback_node(), tmp_path / "words")
    with pytest.raises(KeyboardInterrupt), cleanup.interrupt_on_signals():
        isolated.start(issue_node_credentials(node.state_at(2), 1_790_000_000_000))
    isolated.stop()
    assert sleeper.poll() == -signal.SIGTERM


def test_the_node_is_started_by_a_name_that_earlier_releases_have(
    node: Stopped, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An upgrade replaces the files under a running drill, which would then report a failure."""
    commands = []

    def refuse_to_start(command: list[str], **_: object) -> None:
        commands.append(command)
        raise BlockingIOError

    monkeypatch.setattr(subprocess, "Popen", refuse_to_start)
    isolated = IsolatedNode(tmp_path, isolated_node.make_loopback_node(), tmp_path / "words")
    with pytest.raises(BlockingIOError):
        isolated.start(issue_node_credentials(node.state_at(2), 1_790_000_000_000))
    arguments = [str(os.getpid()), str(tmp_path / "watchword.toml")]
    assert commands == [[sys.executable, "-P", "-m", "tools.restore.drill_node", *arguments]]


def test_a_node_does_not_start_after_its_drill_has_ended() -> None:
    done = subprocess.run(
        [sys.executable, "-P", "-m", "tools.restore.drill_node", "1", "nothing.toml"],
        capture_output=True,
        timeout=60,
        check=False,
    )
    assert (done.returncode, done.stdout, done.stderr) == (1, b"", b"")


def printed_lines(capsys: pytest.CaptureFixture[str], *arguments: str | Path) -> list[str]:
    run(["drill", *map(str, arguments)])
    printed = capsys.readouterr()
    assert printed.err == ""
    return printed.out.splitlines()


def test_a_failed_drill_ends_with_its_verdict_and_the_remedy(node: Stopped, watchword: Run, tmp_path, capsys) -> None:
    backup = node.backup(tmp_path / "b", 5)
    flip(backup)
    *rows, _, verdict, remedy = printed_lines(capsys, "--from", backup)
    assert [row.split()[:2] for row in rows] == [["verify", "FAILED"], ["tear_down", "ok"]]
    assert verdict.startswith(f"Drill failed at the step verify: {backup} is damaged")
    assert remedy == "What to do: use another copy"


def test_a_passed_drill_names_what_it_has_tested(node: Stopped, watchword: Run, tmp_path: Path, capsys) -> None:
    backup = node.backup(tmp_path / "b", 5)
    verdict, tested, cluster, restored, point, took = printed_lines(capsys, "--from", backup)
    assert verdict.startswith("Drill passed")
    assert tested == f"Tested: the given backup {backup}"
    assert cluster == f"Cluster {node.identity.cluster_id}, incarnation 1."
    assert re.fullmatch(r"Restored: \d+ users?, \d+ tokens?, 0 applications, up to entry 5\.", restored)
    assert re.fullmatch(r"Recovery point: \S+ ?\S*, \d+ d ago\.", point)
    assert re.fullmatch(r"Recovery time: [\d.]+ s, from reading the backup to the first sign-in\.", took)


def test_a_folder_without_a_good_backup_gets_advice_for_a_drill(node: Stopped, watchword: Run, tmp_path, capsys):
    (share := tmp_path / "share").mkdir()
    flip(node.backup(share / "1.backup", 5))
    *_, remedy = printed_lines(capsys, "--from", share)
    assert ("run `watchword backup create`" in remedy, "--" in remedy) == (True, False)
