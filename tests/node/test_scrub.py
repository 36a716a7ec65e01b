"""A running node finds damage to its files, reports it, and repairs the files without losing data."""

import asyncio
import io
import json
import os
import shutil
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

import msgspec
import pytest

from cluster.node.configuration.options import RaftOptions
from cluster.node.errors import NodeError
from cluster.node.logs import make_logger
from cluster.node.scrub.detection import FileKind
from cluster.node.scrub.scrub import DAMAGED, PIECE_BYTES, REPAIRED, SET_ASIDE_MAX, Scrub, is_watched, pace_of
from datastore.errors import DatastoreError, StorageFailed
from datastore.files import RealFiles
from tests.node import lone as lone_node
from tests.node.endpoints import until
from tests.node.lone import BARRIER, Lone
from tests.support.node.directories import make_cluster, opened

Damage = Callable[[Path, Path], None]


class Scrubbed:
    """A single node with three data files and several journal segments. The test calls its scrub."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.lone = Lone(directory)
        self.output = io.StringIO()
        self.scrub = Scrub(self.lone.consensus, RealFiles(), make_logger(self.output, "info"))
        self.older = directory.parent / "older"

    @property
    def consensus(self) -> Any:
        return self.lone.consensus

    async def fill(self) -> None:
        await until(self.lone.views.is_ready)
        for round_ in range(3):
            await self.answer(30)
            if round_:
                assert self.consensus.write_data_file()
                await self.consensus.finish_data_file()
            else:
                shutil.copytree(self.directory, self.older)
            # Begins a new segment.
            self.consensus.journal.use_keys(self.consensus.opened.keys)
            await self.answer(5)

    async def answer(self, count: int) -> None:
        await asyncio.gather(*(self.lone.proposing.propose(BARRIER, 5.0) for _ in range(count)))

    async def at_rest(self) -> None:
        """Waits until no sync runs, so that the test damages synced data.

        The node writes on its own too. Damage to a record that is not synced yet is found by a later scan.
        """
        await until(lambda: not self.consensus.syncing.running)

    def segments(self) -> list[Path]:
        return sorted((self.directory / "journal").glob("*.journal"))

    def path(self, which: str) -> Path:
        match which:
            case "data file":
                return self.directory / "mfa.data"
            case "generation":
                return sorted(self.directory.glob("mfa.data.[0-9]*"))[-1]
            case "closed segment":
                return self.segments()[1]
        return self.segments()[-1]

    def told(self) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.output.getvalue().splitlines()]

    def events(self, name: str) -> list[dict[str, Any]]:
        return [line for line in self.told() if line["event"] == name]

    def set_aside(self) -> list[str]:
        return [path.name for path in self.directory.rglob("*.damaged-*")]

    @property
    def measures(self) -> Any:
        return self.consensus.observation.measures

    def problems(self) -> dict[str, str]:
        return {problem.name: problem.text for problem in self.consensus.observation.problems.list_all()}

    async def holds_all_after_a_crash(self) -> None:
        """Opens a copy of the files as after a crash. All answered commands must be there."""
        index, digest = self.consensus.state.position.index, self.consensus.state.running_digest
        copy = self.directory.parent / "copy"
        shutil.copytree(self.directory, copy)
        again = opened(copy)
        assert again.journal.last_index >= index
        if again.state.position.index == index:
            assert again.state.running_digest == digest
        again.journal.close()
        shutil.rmtree(copy)


@pytest.fixture
async def scrubbed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Scrubbed]:
    soon = RaftOptions(heartbeat_ms=20, election_timeout_min_ms=100, election_timeout_max_ms=150)
    monkeypatch.setattr(lone_node, "OPTIONS", msgspec.structs.replace(lone_node.OPTIONS, raft=soon))
    scrubbed = Scrubbed(make_cluster(tmp_path, nodes=1)[0])
    await scrubbed.fill()
    yield scrubbed
    assert scrubbed.lone.failures == []
    await scrubbed.consensus.close()


def flip(path: Path, _older: Path) -> None:
    with path.open("r+b") as file:
        data = file.read()
        file.seek(len(data) * 2 // 3)
        file.write(bytes([data[len(data) * 2 // 3] ^ 1]))


def flip_header(path: Path, _older: Path) -> None:
    with path.open("r+b") as file:
        file.seek(40)
        file.write(b"????")


def cut(path: Path, _older: Path) -> None:
    os.truncate(path, path.stat().st_size - 30)


def delete(path: Path, _older: Path) -> None:
    path.unlink()


def replace_by_older(path: Path, older: Path) -> None:
    """Restores an older copy of the file, or of another one of its kind, with `cp -p`."""
    copy = older / path.relative_to(older.parent / "node-0")
    if not copy.exists():
        copy = older / "mfa.data" if path.name.startswith("mfa") else sorted((older / "journal").glob("*.journal"))[-1]
    shutil.copy2(copy, path)


def replace_by_itself(path: Path, _older: Path) -> None:
    """Replaces the file by a copy. The node goes on writing to the old file, which has no name any more."""
    beside = path.with_name("beside")
    shutil.copy2(path, beside)
    beside.replace(path)


@pytest.mark.parametrize("which", ["data file", "generation", "closed segment", "active segment"])
@pytest.mark.parametrize("damage", [flip, flip_header, cut, delete, replace_by_older])
async def test_damage_is_found_said_and_mended(scrubbed: Scrubbed, which: str, damage: Damage) -> None:
    await scrubbed.scrub.scan()
    assert scrubbed.events("damage_found") == []
    await scrubbed.at_rest()
    path = scrubbed.path(which)
    damage(path, scrubbed.older)
    await scrubbed.scrub.scan(frozenset({str(path)}))
    (found,) = scrubbed.events("damage_found")
    kind = {"data file": FileKind.DATA_FILE, "generation": FileKind.GENERATION}.get(which, FileKind.SEGMENT)
    assert (found["file"], found["kind"], found["level"]) == (str(path), kind, "error")
    assert [line["file"] for line in scrubbed.events("damage_mended")] == [str(path)]
    assert (scrubbed.measures.damage_found[kind], scrubbed.measures.damage_mended[kind]) == (1, 1)
    assert scrubbed.measures.damaged_files == 0
    assert DAMAGED not in scrubbed.problems()
    assert str(path) in scrubbed.problems()[REPAIRED]
    aside = [name for name in scrubbed.set_aside() if name.startswith(path.name + ".damaged-")]
    assert bool(aside) == (damage is not delete)
    await scrubbed.answer(20)
    await scrubbed.holds_all_after_a_crash()
    await scrubbed.scrub.scan()
    assert len(scrubbed.events("damage_found")) == 1, "repaired files are good"
    assert scrubbed.measures.set_aside_files == len(scrubbed.set_aside())


async def test_a_replaced_active_segment_is_found(scrubbed: Scrubbed) -> None:
    await scrubbed.scrub.scan()
    path = scrubbed.path("active segment")
    replace_by_itself(path, scrubbed.older)
    await scrubbed.answer(10)
    await scrubbed.scrub.scan()
    assert [line["file"] for line in scrubbed.events("damage_mended")] == [str(path)]
    await scrubbed.holds_all_after_a_crash()


async def test_damage_to_all_files_at_once_is_repaired(scrubbed: Scrubbed) -> None:
    await scrubbed.scrub.scan()
    await scrubbed.at_rest()
    for path in [*scrubbed.directory.glob("mfa.data*"), *scrubbed.segments()]:
        flip(path, scrubbed.older)
    await scrubbed.scrub.scan()
    found, mended = scrubbed.events("damage_found"), scrubbed.events("damage_mended")
    assert len(found) > 5
    assert {line["file"] for line in found} == {line["file"] for line in mended}
    await scrubbed.holds_all_after_a_crash()


async def test_a_missing_journal_directory_is_created_again(scrubbed: Scrubbed) -> None:
    shutil.rmtree(scrubbed.directory / "journal")
    await scrubbed.scrub.scan()
    await scrubbed.answer(5)
    await scrubbed.holds_all_after_a_crash()


async def test_the_nodes_own_writes_are_no_damage(scrubbed: Scrubbed) -> None:
    """Scans all the time while entries, data files and segments are written and removed."""

    async def work() -> None:
        for _ in range(15):
            await scrubbed.answer(20)
            scrubbed.consensus.journal.use_keys(scrubbed.consensus.opened.keys)
            scrubbed.consensus.write_data_file()
            scrubbed.consensus.journal.compact(scrubbed.consensus.data_files.current.position.index)

    working = asyncio.create_task(work())
    looks = 0
    while not working.done():
        told = frozenset(str(path) for path in [*scrubbed.directory.glob("mfa.data*"), *scrubbed.segments()])
        await scrubbed.scrub.scan(told)
        looks += 1
    await working
    assert looks > 3
    assert scrubbed.told() == []
    assert scrubbed.problems() == {}


async def test_files_of_other_programs_are_set_aside(scrubbed: Scrubbed) -> None:
    """A start could use a foreign generation, and would find a gap before a foreign segment."""
    planted = [scrubbed.directory / "mfa.data.99999", scrubbed.directory / "journal" / "00000099.journal"]
    for path, source in zip(planted, (scrubbed.directory / "mfa.data", scrubbed.segments()[0]), strict=True):
        shutil.copy2(source, path)
    async with asyncio.timeout(10):
        while any(path.exists() for path in planted):  # during a sync it is left for the next scan
            await scrubbed.scrub.scan()
            await scrubbed.answer(1)  # this sync runs after the renaming
    assert {line["fault"] for line in scrubbed.events("damage_mended")} == {"stray"}
    await scrubbed.holds_all_after_a_crash()


async def test_wider_permissions_are_reported_until_the_operator_corrects_them(scrubbed: Scrubbed) -> None:
    path = scrubbed.path("generation")
    path.chmod(0o644)
    for _ in range(2):
        await scrubbed.scrub.scan()
    assert len(scrubbed.events("damage_found")) == 1
    assert f"chmod 0600 {path}" in scrubbed.problems()[DAMAGED]
    assert scrubbed.measures.damaged_files == 1
    path.chmod(0o600)
    await scrubbed.scrub.scan()
    assert scrubbed.problems() == {}
    assert path.exists()


async def test_damage_that_cannot_be_repaired_now_is_repaired_later(
    scrubbed: Scrubbed, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No data file may be written while the audit trail can't be."""
    monkeypatch.setattr(scrubbed.consensus.observation.events, "trouble", "full")
    flip(scrubbed.path("data file"), scrubbed.older)
    flip(scrubbed.path("closed segment"), scrubbed.older)
    for _ in range(2):
        await scrubbed.scrub.scan()
    assert len(scrubbed.events("damage_found")) == 2
    assert scrubbed.events("damage_mended") == []
    assert "not repaired yet" in scrubbed.problems()[DAMAGED]
    monkeypatch.undo()
    await scrubbed.scrub.scan()
    assert len(scrubbed.events("damage_mended")) == 2
    await scrubbed.holds_all_after_a_crash()


async def test_rot_that_changes_no_stamp_is_found_by_reading_everything(scrubbed: Scrubbed) -> None:
    await scrubbed.scrub.scan()
    for which in ("data file", "generation", "closed segment"):
        path = scrubbed.path(which)
        status = path.stat()
        flip(path, scrubbed.older)
        os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))
    await scrubbed.scrub.scan()
    assert scrubbed.told() == []
    await scrubbed.scrub.read_all(1 << 30)
    await scrubbed.scrub.scan(frozenset(scrubbed.scrub._touched))
    assert len(scrubbed.events("damage_mended")) == 3
    await scrubbed.holds_all_after_a_crash()


async def test_the_number_of_files_set_aside_is_limited(scrubbed: Scrubbed) -> None:
    """A directory among them, which `node recover` left, is kept."""
    (scrubbed.directory / "events.damaged-20250101T000000.000Z").mkdir()
    for number in range(SET_ASIDE_MAX + 5):
        (scrubbed.directory / f"mfa.data.damaged-20260101T0000{number:02}.000Z").touch()
    for _ in range(2):
        await scrubbed.scrub.scan()
    assert len(scrubbed.set_aside()) == SET_ASIDE_MAX + 1
    assert "events.damaged-20250101T000000.000Z" in scrubbed.set_aside()


async def test_a_failing_disk_stops_the_node(scrubbed: Scrubbed, monkeypatch: pytest.MonkeyPatch) -> None:
    def unreadable(_self: object, path: str) -> None:
        raise StorageFailed(path, "read", OSError(5, "injected"))

    monkeypatch.setattr(RealFiles, "read_version", unreadable)
    with scrubbed.scrub._fail_stop():
        await scrubbed.scrub.scan()
    assert [type(error) for error in scrubbed.lone.failures] == [StorageFailed]
    scrubbed.lone.failures.clear()


async def test_a_generation_of_another_user_is_set_aside(scrubbed: Scrubbed, monkeypatch: pytest.MonkeyPatch) -> None:
    """By its name, the start counted it among the node's generations."""
    path, opened_before = str(scrubbed.path("generation")), RealFiles.open

    def denied(self: RealFiles, each: str, *, writable: bool = True) -> Any:
        if each == path:
            raise StorageFailed(each, "open", PermissionError(13, "Permission denied"))
        return opened_before(self, each, writable=writable)

    monkeypatch.setattr(RealFiles, "open", denied)
    await scrubbed.scrub.scan()
    assert [line["file"] for line in scrubbed.events("damage_mended")] == [path]


async def test_the_scrub_runs_until_it_is_cancelled(scrubbed: Scrubbed) -> None:
    running = asyncio.create_task(scrubbed.scrub.run())
    await until(lambda: scrubbed.measures.read_back_ms is not None)
    flip(scrubbed.path("closed segment"), scrubbed.older)
    await until(lambda: scrubbed.events("damage_mended") != [], 30.0)
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)


def test_pauses_follow_the_rate() -> None:
    slept: list[float] = []
    pace = pace_of(lambda size: size / 1_000_000, slept.append)
    for _ in range(8):
        pace(PIECE_BYTES // 2)
    assert slept == [PIECE_BYTES / 1_000_000] * 4


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("mfa.data", True),
        ("mfa.data.17", True),
        ("00000001.journal", True),
        ("mfa.data.received", True),
        ("mfa.data.0011.tmp", False),
        ("00000001.journal.tmp", False),
        ("mfa.data.damaged-20261125T022750.000Z", False),
        ("00000001.journal.damaged-20261125T022750.000Z", False),
        ("log", False),
        ("node.pem", False),
    ],
)
def test_watched_names(name: str, expected: bool) -> None:
    assert is_watched(name) is expected


def test_a_start_ignores_files_that_were_set_aside(tmp_path: Path) -> None:
    node = make_cluster(tmp_path, nodes=1)[0]
    (node / "mfa.data").rename(node / "mfa.data.damaged-20261125T022750.000Z")
    with pytest.raises((NodeError, DatastoreError)):
        opened(node)
