"""When a node checks its files: at once if the operating system reports a change, and at regular intervals."""

import asyncio
import errno
import io
import json
import os
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from cluster.node.configuration import file_watch
from cluster.node.configuration.file_changes import FileChanges, stamp_of
from cluster.node.configuration.file_watch import UNWATCHED_S, WATCHED_S, FileWatch, places_of
from cluster.node.logs import make_logger


class RecordingCheck:
    """Checks one file, and records its contents after each complete change."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.found: list[bytes] = []
        self.count = 0
        self._changes = FileChanges()

    @property
    def at_rest(self) -> bool:
        return self._changes.at_rest

    async def check(self) -> None:
        self.count += 1
        if self._changes.has_finished_changing(stamp_of([self.path])):
            self.found.append(self.path.read_bytes())


class Running:
    def __init__(self, check: RecordingCheck) -> None:
        self.check, self.output = check, io.StringIO()
        self.watch = FileWatch(make_logger(self.output, "info"))
        self.watch.start([check.path])
        self._task = asyncio.create_task(self.watch.run([check]))

    async def until_found(self, contents: bytes) -> None:
        async with asyncio.timeout(30):
            while contents not in self.check.found:  # noqa: ASYNC110 - a test waits like this
                await asyncio.sleep(0.01)

    async def end(self) -> None:
        self._task.cancel()
        self.watch.close()
        await asyncio.gather(self._task, return_exceptions=True)


@pytest.fixture
async def running(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Running]:
    monkeypatch.setattr(file_watch, "SETTLE_S", 0.02)
    (tmp_path / "file").write_bytes(b"first")
    running = Running(RecordingCheck(tmp_path / "file"))
    await running.until_found(b"first")
    yield running
    await running.end()


@pytest.fixture
def without_regular_checks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(file_watch, "WATCHED_S", 3_600.0)


@pytest.mark.usefixtures("without_regular_checks")
async def test_a_reported_change_is_checked_at_once(running: Running) -> None:
    assert running.output.getvalue() == ""
    running.check.path.write_bytes(b"second")
    await running.until_found(b"second")
    beside = running.check.path.with_name("file.new")
    beside.write_bytes(b"third")
    os.replace(beside, running.check.path)
    await running.until_found(b"third")
    running.check.path.unlink()
    running.check.path.write_bytes(b"fourth")
    await running.until_found(b"fourth")


@pytest.mark.usefixtures("without_regular_checks")
async def test_changes_of_other_files_in_the_directory_are_ignored(running: Running) -> None:
    running.check.path.write_bytes(b"second")
    await running.until_found(b"second")
    while not running.check.at_rest:  # noqa: ASYNC110 - a test waits like this
        await asyncio.sleep(0.01)
    before = running.check.count
    log = running.check.path.with_name("log")
    for _ in range(50):
        log.write_bytes(b"a line")
        await asyncio.sleep(0)
    running.check.path.write_bytes(b"third")
    await running.until_found(b"third")
    # Reports come in order. Those of the log came first, and caused no checks.
    assert running.check.count - before < 10


@pytest.mark.usefixtures("without_regular_checks")
async def test_the_targets_of_links_are_watched(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(file_watch, "SETTLE_S", 0.02)
    far = tmp_path / "far"
    far.mkdir()
    (far / "one").write_bytes(b"first")
    os.symlink(far / "one", tmp_path / "file")
    running = Running(RecordingCheck(tmp_path / "file"))
    try:
        await running.until_found(b"first")
        (far / "one").write_bytes(b"second")
        await running.until_found(b"second")
        (far / "two").write_bytes(b"third")
        os.symlink(far / "two", tmp_path / "link")
        os.replace(tmp_path / "link", tmp_path / "file")
        await running.until_found(b"third")
    finally:
        await running.end()


async def test_without_reports_files_are_checked_more_often(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    reason = "No space left on device"  # inotify has no watches left

    def refuse(*_: object) -> None:
        raise OSError(errno.ENOSPC, reason)

    monkeypatch.setattr(file_watch, "observe", refuse)
    output = io.StringIO()
    watch = FileWatch(make_logger(output, "info"))
    watch.start([tmp_path / "file"])
    line = json.loads(output.getvalue())
    assert (line["event"], line["reason"], watch.interval_s) == ("files_not_watched", reason, UNWATCHED_S)
    assert UNWATCHED_S < WATCHED_S
    watch.close()


async def test_regular_checks_alone_notice_a_change(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A network file system reports no changes."""
    monkeypatch.setattr(file_watch, "SETTLE_S", 0.02)
    monkeypatch.setattr(file_watch, "WATCHED_S", 0.02)
    monkeypatch.setattr(file_watch, "observe", lambda *_: type("Silent", (), {"stop": lambda self: None})())
    (tmp_path / "file").write_bytes(b"first")
    running = Running(RecordingCheck(tmp_path / "file"))
    try:
        await running.until_found(b"first")
        running.check.path.write_bytes(b"second")
        await running.until_found(b"second")
    finally:
        await running.end()


def test_the_directories_to_watch_include_those_of_link_targets(tmp_path: Path) -> None:
    (tmp_path / "far").mkdir()
    os.symlink("far/file", tmp_path / "link")
    os.symlink("loop", tmp_path / "loop")
    assert places_of([tmp_path / "link", tmp_path / "other"]) == {
        str(tmp_path): {str(tmp_path / "link"), str(tmp_path / "other")},
        str(tmp_path / "far"): {str(tmp_path / "far" / "file")},
    }
    assert places_of([tmp_path / "loop"]) == {str(tmp_path): {str(tmp_path / "loop")}}
