"""Backups that a client asks for: their contents, that no file remains, and that a failure never stops the node."""

import asyncio
import os
import threading
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest
import structlog

from cluster.node.backup import on_demand_backups
from cluster.node.backup.file_check import check_backup
from cluster.node.backup.on_demand_backups import RESERVE_BYTES, BackupJob, OnDemandBackups
from cluster.services import limits
from cluster.services.backup.source import BackupFailed, BackupView, NoRecipient, NoRoom, TooManyBackups
from cluster.state.apply import State
from datastore.backups.files import BackupFiles
from datastore.errors import StorageFailed
from datastore.files import RealFiles
from datastore.generations import Generations
from datastore.recipients import OpeningKeys, new_recovery_key, recipient_text
from tests.node.endpoints import until
from tests.support.node.backups import CREATED_MS, identity_of, new_ring
from tests.support.state.fixtures import Driver
from tests.support.state.populated import busy

KEYS = new_ring()
LIMIT_S = 30.0


class Place:
    """A node's directory. The thread that writes backups waits until `go` is set."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        directory.chmod(0o700)
        self.generations = Generations(RealFiles(), str(directory))
        self.go = threading.Event()
        self.go.set()
        self.free = 10 * RESERVE_BYTES
        self.before_step: Callable[[], None] = lambda: None

    def backups(self, state: State, files: RealFiles | None = None) -> OnDemandBackups:
        def pause() -> None:
            assert self.go.wait(LIMIT_S)
            self.before_step()

        return OnDemandBackups(
            files=files or RealFiles(),
            generations=self.generations,
            identity=identity_of(state),
            keys=lambda: KEYS,
            random=os.urandom,
            wall_ms=lambda: CREATED_MS,
            log=structlog.wrap_logger(None, processors=[drop]),
            free=lambda _directory: self.free,
            pause=pause,
        )

    @property
    def files(self) -> list[str]:
        return sorted(path.name for path in self.directory.iterdir())


def drop(_logger: object, _method: str, _event: object) -> object:
    raise structlog.DropEvent


@pytest.fixture
def place(tmp_path: Path) -> Place:
    return Place(tmp_path)


async def made(making: BackupJob) -> BackupView:
    async with asyncio.timeout(LIMIT_S):
        while (view := await making.wait_until_written(0.05)) is None:
            pass
    return view


async def cleared(backups: OnDemandBackups) -> None:
    async with asyncio.timeout(LIMIT_S):
        while backups.active:  # noqa: ASYNC110 - its thread ends
            await asyncio.sleep(0.005)


async def whole(making: BackupJob, view: BackupView, path: Path) -> Path:
    data = b""
    while part := await making.read(len(data), 7_000):
        data += part
    assert len(data) == view.size_bytes
    return stored(path, data)


def stored(path: Path, data: bytes) -> Path:
    path.write_bytes(data)
    return path


async def test_a_backup_holds_the_frozen_state_and_opens_with_the_kek_and_recovery_keys(
    place: Place, tmp_path: Path
) -> None:
    driver, recovery = busy(), new_recovery_key(os.urandom)
    before = list(driver.state.records())
    backups = place.backups(driver.state)
    with backups.make(driver.state.snapshot(), [recipient_text(recovery.recipient)]) as making:
        driver.add_user("later")
        view = await made(making)
        assert place.files == [], "the file's name is removed after it was read back"
        path = await whole(making, view, tmp_path / "it")
        assert making.progress[0] == making.progress[1]
    assert (view.index, view.created_ms) == (driver.state.position.index - 1, CREATED_MS)
    assert view.recipient_ids == (recovery.id,)
    assert view.key_ids == (KEYS.kek.id, recovery.id)
    for keys in (KEYS, OpeningKeys((recovery,))):
        checked = check_backup(BackupFiles(), str(path), keys)
        assert list(checked.state.records()) == before
        assert checked.summary.digest == view.digest
    from datastore.backups.verification_record import sha256_of

    assert sha256_of(BackupFiles(), str(path)) == view.sha256.hex()
    assert KEYS.active.key not in path.read_bytes()
    await cleared(backups)


async def test_each_backup_has_a_data_key_of_its_own(place: Place, tmp_path: Path) -> None:
    from datastore.header import header_of

    driver = busy()
    backups = place.backups(driver.state)
    with ExitStack() as stack:
        both = [stack.enter_context(backups.make(driver.state.snapshot(), [])) for _ in range(2)]
        paths = [await whole(each, await made(each), tmp_path / str(at)) for at, each in enumerate(both)]
    headers = [header_of(BackupFiles(), str(path)) for path in paths]
    assert len({header.key_id for header in headers} | {KEYS.active.id}) == 3
    await cleared(backups)


async def test_the_number_of_backups_at_a_time_is_limited(place: Place) -> None:
    driver = busy()
    backups = place.backups(driver.state)
    with ExitStack() as stack:
        for _ in range(limits.BACKUPS_MAX):
            stack.enter_context(backups.make(driver.state.snapshot(), []))
        with pytest.raises(TooManyBackups), backups.make(driver.state.snapshot(), []):
            pass
    await cleared(backups)
    with backups.make(driver.state.snapshot(), []) as making:
        await made(making)
    await cleared(backups)
    assert place.files == []


async def test_an_abandoned_backup_ends_and_leaves_no_file(place: Place) -> None:
    driver = busy()
    backups = place.backups(driver.state)
    place.go.clear()
    with backups.make(driver.state.snapshot(), [], skip_check=True) as making:
        assert await making.wait_until_written(0.05) is None
        assert [name for name in place.files if name.endswith(".tmp")]
    place.go.set()
    await cleared(backups)
    assert place.files == []


async def test_all_backups_end_when_the_node_stops(place: Place) -> None:
    driver = busy()
    backups = place.backups(driver.state)
    with backups.make(driver.state.snapshot(), []) as done:
        await made(done)
        place.go.clear()
        with backups.make(driver.state.snapshot(), []) as waiting:
            backups.close()
            place.go.set()
            with pytest.raises(BackupFailed):
                await made(waiting)
            with pytest.raises(BackupFailed):
                await done.read(0, 10)
    await cleared(backups)
    assert place.files == []


async def test_files_left_by_a_crash_are_removed_at_the_next_start(place: Place) -> None:
    (place.directory / "mfa.data.backup-0011223344556677.tmp").write_bytes(b"half")
    place.generations.recover()
    assert place.files == []


async def test_a_nearly_full_disk_refuses_a_backup(place: Place) -> None:
    driver = busy()
    backups = place.backups(driver.state)
    place.free = RESERVE_BYTES - 1
    with pytest.raises(NoRoom), backups.make(driver.state.snapshot(), []):
        pass
    assert backups.active == 0


async def test_an_invalid_recipient_is_named_by_its_position(place: Place) -> None:
    driver = busy()
    word = recipient_text(new_recovery_key(os.urandom).recipient)
    backups = place.backups(driver.state)
    with (
        pytest.raises(NoRecipient) as caught,
        backups.make(driver.state.snapshot(), [word, "recipient:1:0:0"]),
    ):
        pass
    assert caught.value.position == 1
    assert backups.active == 0


class FailingFiles(RealFiles):
    """The disk is full when the file is synced."""

    def remove(self, path: str) -> None:
        super().remove(path)

    def create(self, path: str):  # type: ignore[no-untyped-def]
        file = super().create(path)

        class Failing:
            def __getattr__(self, name: str) -> object:
                return getattr(file, name)

            def sync(self) -> None:
                raise StorageFailed(path, "sync", OSError(28, "no space"))

        return Failing()


async def test_a_full_disk_fails_the_backup_and_leaves_no_file(place: Place) -> None:
    driver = busy()
    backups = place.backups(driver.state, FailingFiles())
    with backups.make(driver.state.snapshot(), []) as making, pytest.raises(BackupFailed):
        await made(making)
    await cleared(backups)
    assert place.files == []


async def test_the_loop_runs_while_a_large_backup_is_written(place: Place) -> None:
    """The writing thread pauses often. Without that it would take half of the interpreter's time."""
    driver = Driver()
    for number in range(2_000):
        driver.add_user(f"user-{number}")
    backups, turns = place.backups(driver.state), 0
    place.go.clear()
    with backups.make(driver.state.snapshot(), []) as making:
        for _ in range(100):
            await asyncio.sleep(0)
            turns += 1
        assert await making.wait_until_written(0) is None
        place.go.set()
        view = await made(making)
    assert turns == 100
    assert view.counts["users"] == 2_000
    await cleared(backups)


async def test_a_backup_has_no_deadline_but_fails_when_it_stands_still(place, monkeypatch):
    state, allowed, steps = busy().state, threading.Semaphore(0), []
    place.before_step = lambda: (steps.append(1), allowed.acquire())
    monkeypatch.setattr(on_demand_backups, "STALLED_S", 0.01)
    backups = place.backups(state)
    with backups.make(state.snapshot(), []) as making:
        for number in (1, 2, 3):
            await until(lambda number=number: len(steps) == number)
            assert await making.wait_until_written(0.01) is None
            if number < 3:
                allowed.release()
        with pytest.raises(BackupFailed):
            await making.wait_until_written(0.01)
    allowed.release()
    await cleared(backups)
    assert place.files == []
