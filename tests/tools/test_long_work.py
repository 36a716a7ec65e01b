"""Commands wait for as long as the work makes progress, show it at a terminal, and give up when it stands still."""

import json
import os
import subprocess
import sys
import time
from functools import partial
from itertools import count

import pytest

from agent.machine.host import NODE, Host
from cluster.node.directory import PROGRESS
from cluster.node.progress import ProgressDeadline, ProgressFile, read_progress
from tests.support.setup.hosts import Terminal
from tools.install import starting
from tools.long_work import showing_node_progress
from watchword.errors import FailedPrecondition, Unavailable


def slow_node(directory):
    """Returns the `report` of a node whose clock advances by a second with each call."""
    progress = ProgressFile(directory, count().__next__)
    progress.report(0, 1, "receiving")
    assert read_progress(directory) is None, "short work leaves no file"
    return progress.report


@pytest.mark.parametrize(
    ("percentages", "is_served"),
    [(range(100), True), ([*range(50), *[50] * 50], False), ([*range(20)] * 5, False)],
    ids=["moves", "stands-still", "starts-again"],
)
async def test_a_join_waits_only_while_the_node_gets_further(tmp_path, monkeypatch, percentages, is_served):
    report, left = slow_node(tmp_path), list(percentages)
    monkeypatch.setattr(starting, "ProgressDeadline", partial(ProgressDeadline, monotonic=lambda: -60 * len(left)))
    monkeypatch.setattr(starting, "POLL_S", 0)

    async def serves():
        report(left.pop(0), 100, "receiving")
        return not left

    waiting = starting.wait_until(serves, "the node has not begun to serve", "", node=tmp_path)
    if is_served:
        assert await waiting
    else:
        with pytest.raises(Unavailable, match="made no progress for 180 s"):
            await waiting


def test_what_a_killed_node_has_left_does_not_hide_the_progress_of_the_next(tmp_path):
    report, now_s = slow_node(tmp_path), 0
    report(99, 100, "reading")
    patience = ProgressDeadline(tmp_path, 10, lambda: now_s)
    for now_s in range(50):
        assert not patience.has_run_out()
        report(now_s, 100, "reading")


@pytest.mark.parametrize(
    "make",
    [os.mkfifo, lambda path: path.symlink_to("other"), lambda path: path.write_text("\x1b[2J 5")],
    ids=["pipe", "link", "escape"],
)
def test_root_ignores_anything_else_in_the_files_place(tmp_path, make):
    (tmp_path / "other").write_text("reading 5")
    make(tmp_path / PROGRESS)
    assert read_progress(tmp_path) is None


def test_systemctl_is_awaited_again_only_while_the_start_makes_progress(tmp_path, monkeypatch):
    host, verbs = Host(tmp_path), []
    host.node.mkdir(parents=True)
    report = slow_node(host.node)

    def run(command, timeout, **_):
        verbs.append(command[1])
        report(min(len(verbs), 2), 10, "reading")
        raise subprocess.TimeoutExpired(command, timeout)

    monkeypatch.setattr(subprocess, "run", run)
    with pytest.raises(FailedPrecondition, match="has not finished"):
        host.systemctl("restart", NODE)
    assert verbs == ["restart", "start", "start"]


def test_a_terminal_shows_the_nodes_progress_and_is_cleared_afterward(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "stderr", terminal := Terminal())
    slow_node(tmp_path)(1, 4, "receiving")
    with showing_node_progress(tmp_path):
        while not terminal.getvalue():
            time.sleep(0.01)
    assert terminal.getvalue().endswith("the node's data: receiving [#####---------------] 25 %\r\x1b[K")


STALLING = """
import os, time
from tools import long_work
from tools.output import Output
long_work.STALLED_S, long_work.WORKING_SHARE = 1.0, 0.01
with long_work.exit_if_stalled(Output(as_json=True), 4), open("/dev/zero", "rb", buffering=0) as file:
    for _ in range(6):
        time.sleep(0.3)
        {work}
    print("slow work went on", flush=True)
    {hang}
"""
LIKE_NFS = "while True: time.sleep(0.2)"  # Linux repeats the request in the waiting thread


@pytest.mark.parametrize(
    ("work", "hang"),
    [
        ("file.read(1)", LIKE_NFS),
        ("long_work.note_progress()", LIKE_NFS),
        ("sum(range(3_000_000))", "os.read(os.pipe()[0], 1)"),
    ],
    ids=["reading", "waiting", "computing"],
)
def test_a_read_that_hangs_ends_the_command_but_slow_work_does_not(work, hang):
    program = STALLING.format(work=work, hang=hang)
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stdout) == (4, "slow work went on\n")
    assert json.loads(done.stderr)["error"] == "STORAGE_FAILED"
