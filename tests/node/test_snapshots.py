"""A running node writes data files, sends them to peers, and installs those of peers."""

import os
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from cluster.node.configuration.options import SnapshotOptions
from cluster.node.directory import received_path
from cluster.node.storage.data_files import VerifiedSnapshot
from cluster.node.storage.kept_data_files import ExpectedDataFiles
from cluster.node.storage.snapshot_policy import SnapshotPolicy, disk_space_problem
from cluster.raft.snapshot_transfer import SnapshotMeta
from datastore.errors import StorageFailed
from tests.node.snapshot_stage import FullDisk, Stage
from tests.support.node.directories import close, make_cluster, opened


@pytest.fixture
def stages(tmp_path: Path) -> list[Stage]:
    return [Stage(opened(path), path, FullDisk()) for path in make_cluster(tmp_path)[:2]]


def test_a_new_data_file_is_read_back_published_and_known(stages: list[Stage]) -> None:
    stage = stages[0]
    stage.advance(4)
    assert stage.write()
    assert stage.names() == {"mfa.data", "mfa.data.1"}
    assert stage.published == [1], "the journal reaches back to the oldest generation"
    assert stage.data_files.current.position.index == 5
    assert stage.data_files.latest_snapshot_meta() is not None
    stage.close()
    again = opened(stage.directory)
    assert (again.data_file.position.index, again.state.running_digest) == (5, stage.node.state.running_digest)
    close(again)


def test_a_data_file_that_may_not_be_published_changes_nothing(stages: list[Stage]) -> None:
    stage = stages[0]
    stage.advance(4)
    stage.may_publish = False
    assert stage.write()
    assert (stage.names(), stage.published, stage.failures) == ({"mfa.data"}, [], [])
    assert stage.data_files.current.position.index == 1
    stage.may_publish = True
    assert stage.write()
    assert stage.data_files.current.position.index == 5
    assert stage.data_files.written_count == 1
    stage.close()


def test_one_data_file_at_a_time_and_never_an_older_one(stages: list[Stage]) -> None:
    stage = stages[0]
    older = stage.node.state.snapshot()
    stage.advance(4)
    assert stage.data_files.write(stage.node.state.snapshot())
    assert not stage.data_files.write(stage.node.state.snapshot())
    stage.worker.run()
    assert not stage.data_files.write(older)
    assert stage.worker.waiting == []
    stage.close()


def test_hazard_08_a_full_disk_fails_the_node_and_keeps_the_data_file(stages: list[Stage]) -> None:
    stage = stages[0]
    before = (stage.directory / "mfa.data").read_bytes()
    stage.advance(4)
    stage.files.full = True
    stage.write()
    assert [type(error) for error in stage.failures] == [StorageFailed]
    assert (stage.directory / "mfa.data").read_bytes() == before
    assert stage.published == []
    stage.close()


def parts(giver: Stage, size: int = 700) -> tuple[SnapshotMeta, list[tuple[int, bytes]]]:
    meta = giver.data_files.latest_snapshot_meta()
    assert meta is not None
    found: list[tuple[int, bytes]] = []
    for offset in range(0, meta.size_bytes, size):

        def keep(data: bytes | None, offset: int = offset) -> None:
            assert data is not None
            found.append((offset, data))

        giver.data_files.read(meta, offset, min(size, meta.size_bytes - offset), keep)
    giver.transfers.run()
    assert sum(len(data) for _, data in found) == meta.size_bytes
    return meta, found


def send(taker: Stage, meta: SnapshotMeta, chunks: list[tuple[int, bytes]]) -> list[bool]:
    stored: list[bool] = []
    for offset, data in chunks:
        taker.data_files.receive(meta, offset, data, stored.append)
        taker.transfers.run()
    return stored


def install(taker: Stage, meta: SnapshotMeta, *, commit: bool = True) -> VerifiedSnapshot | None:
    """Installs as the engine does: commits and resets the journal within the call."""
    got: list[VerifiedSnapshot | None] = []

    def done(verified: VerifiedSnapshot | None) -> None:
        got.append(verified)
        if verified is not None and commit:
            verified.commit()
            taker.node.journal.install(meta.index, meta.term)

    taker.data_files.install(meta, done)
    taker.transfers.run()
    return got[0]


def test_hazard_19_a_peers_snapshot_becomes_the_data_file_after_its_journal_is_on_disk(stages: list[Stage]) -> None:
    giver, taker = stages
    giver.advance(9)
    giver.write()
    meta, chunks = parts(giver)
    assert all(send(taker, meta, chunks))
    assert install(taker, meta) is not None
    assert [state.position.index for state in taker.taken] == [10]
    assert taker.data_files.current.position.index == 1
    assert "mfa.data.received" in taker.names()
    taker.data_files.on_journal_synced(taker.node.journal.synced)
    taker.worker.run()
    assert taker.data_files.current.position.index == 1, "its journal is not on disk yet"
    taker.node.journal.sync()
    taker.data_files.on_journal_synced(taker.node.journal.synced)
    taker.worker.run()
    assert taker.data_files.current.position.index == 10
    assert "mfa.data.received" not in taker.names()
    assert taker.published
    for stage in stages:
        stage.close()
    again = opened(taker.directory)
    assert again.state.running_digest == giver.node.state.running_digest
    assert again.journal.base_index == 10
    close(again)


def test_a_snapshot_is_sent_and_installed_while_both_nodes_write_a_data_file(stages: list[Stage]) -> None:
    giver, taker = stages
    giver.advance(9)
    giver.write()
    for stage in stages:
        stage.advance(2)
        assert stage.data_files.write(stage.node.state.snapshot())
    meta, chunks = parts(giver)
    assert send(taker, meta, chunks) == [True] * len(chunks)
    assert install(taker, meta) is not None
    taker.node.journal.sync()
    taker.data_files.on_journal_synced(taker.node.journal.synced)
    taker.worker.run()
    assert taker.data_files.current.position.index == 10, "the snapshot waits for another entry"
    assert not taker.pauses, "the snapshot has waited behind pauses"
    assert taker.data_files.write(taker.taken[0].snapshot())
    for stage in stages:
        stage.close()
    assert taker.pauses, "the next data file yields again"


def test_a_snapshot_that_the_engine_does_not_need_is_removed(stages: list[Stage]) -> None:
    giver, taker = stages
    giver.advance(9)
    giver.write()
    meta, chunks = parts(giver)
    send(taker, meta, chunks)
    assert install(taker, meta, commit=False) is not None
    assert not Path(received_path(taker.directory)).exists()
    assert taker.taken == []
    for stage in stages:
        stage.close()


@pytest.mark.parametrize("broken", [0, 1, -1])
def test_a_damaged_snapshot_is_refused(stages: list[Stage], broken: int) -> None:
    giver, taker = stages
    giver.advance(9)
    giver.write()
    meta, chunks = parts(giver)
    offset, data = chunks[broken]
    chunks[broken] = (offset, data[:-1] + bytes([data[-1] ^ 1]))
    assert all(send(taker, meta, chunks))
    assert install(taker, meta) is None
    assert taker.taken == []
    assert taker.names() == {"mfa.data"}
    for stage in stages:
        stage.close()


def test_a_snapshot_with_another_position_than_announced_is_refused(stages: list[Stage]) -> None:
    giver, taker = stages
    giver.advance(9)
    giver.write()
    meta, chunks = parts(giver)
    other = SnapshotMeta(meta.index + 1, meta.term, meta.stamp_ms, meta.running_digest, meta.size_bytes, meta.name)
    assert all(send(taker, other, chunks))
    assert install(taker, other) is None
    for stage in stages:
        stage.close()


def test_parts_out_of_order_are_refused_and_the_first_part_restarts_the_download(stages: list[Stage]) -> None:
    giver, taker = stages
    giver.advance(9)
    giver.write()
    meta, chunks = parts(giver)
    assert send(taker, meta, chunks[1:2]) == [False]
    assert send(taker, meta, [chunks[0], chunks[2]]) == [True, False]
    assert all(send(taker, meta, chunks))
    assert install(taker, meta) is not None
    assert len([name for name in taker.names() if name.endswith(".tmp")]) == 0
    for stage in stages:
        stage.close()


def test_the_data_file_before_the_current_one_can_still_be_read(stages: list[Stage]) -> None:
    stage = stages[0]
    answers: list[bytes | None] = []
    metas = []
    for _ in range(3):
        meta = stage.data_files.latest_snapshot_meta()
        assert meta is not None
        metas.append(meta)
        stage.advance(1)
        stage.write()
    for meta in metas:
        stage.data_files.read(meta, 0, 8, answers.append)
        stage.transfers.run()
    assert [answer is not None for answer in answers] == [False, False, True]
    for each in stages:
        each.close()


def test_when_a_data_file_is_due(stages: list[Stage]) -> None:
    stage = stages[0]
    policy = SnapshotPolicy(stage.node.journal, SnapshotOptions(journal_bytes=65_536, age_s=3_600), 1)
    policy.count(1)
    assert not policy.is_due(10**9), "nothing has changed"
    stage.advance(1)
    policy.count(1)
    assert policy.is_due(3_600_000)
    assert not policy.is_due(3_599_999)
    stage.advance(65_536 // 5)
    policy.count(1)
    assert policy.is_due(0)
    policy.count(stage.node.journal.last_index)
    assert not policy.is_due(10**9)
    for each in stages:
        each.close()


def test_a_data_file_is_written_only_if_the_journal_keeps_enough_space() -> None:
    assert disk_space_problem(14 << 20, 8 << 20) is None
    assert "13 MiB are free, and a data file needs 14 MiB: no data file is written" in str(
        disk_space_problem((14 << 20) - 1, 8 << 20)
    )


def damage_header(path: Path) -> None:
    path.write_bytes(b"?" * 100)


def widen(path: Path) -> None:
    path.chmod(0o644)


def replace_by_newer(path: Path) -> None:
    """By a data file of another cluster, with a higher index."""
    other = path.parent.parent / "other"
    other.mkdir()
    stage = Stage(opened(make_cluster(other)[0]), other / "node-0", FullDisk())
    stage.advance(50)
    stage.write()
    shutil.copy2(other / "node-0" / "mfa.data", path)
    stage.close()


@pytest.mark.parametrize("damage", [damage_header, os.unlink, widen, replace_by_newer])
def test_a_changed_data_file_is_set_aside_when_the_next_one_is_published(
    stages: list[Stage], damage: Callable[[Path], None]
) -> None:
    """Before the scrub has found it."""
    stage = stages[0]
    stage.advance(4)
    assert stage.write()
    damage(stage.directory / "mfa.data")
    stage.advance(3)
    assert stage.write()
    assert stage.failures == []
    aside = [name for name in stage.names() if ".damaged-" in name]
    assert len(aside) == (0 if damage is os.unlink else 1)
    assert stage.names() - set(aside) == {"mfa.data", "mfa.data.1"}
    assert stage.data_files.kept.expected == ExpectedDataFiles(8, (1,))
    stage.close()
    again = opened(stage.directory)
    assert again.state.position.index == 8
    close(again)


def test_a_received_snapshot_replaces_a_damaged_data_file(stages: list[Stage]) -> None:
    giver, taker = stages
    giver.advance(6)
    assert giver.write()
    meta = giver.data_files.latest_snapshot_meta()
    assert meta is not None
    damage_header(taker.directory / "mfa.data")

    def take(verified: VerifiedSnapshot | None) -> None:
        assert verified is not None
        verified.commit()
        taker.node.journal.install(meta.index, meta.term)

    taker.data_files.receive(meta, 0, (giver.directory / "mfa.data").read_bytes(), lambda _: None)
    taker.transfers.run()
    taker.data_files.install(meta, take)
    taker.transfers.run()
    taker.node.journal.sync()
    taker.data_files.on_journal_synced(taker.node.journal.synced)
    taker.worker.run()
    assert taker.failures == []
    assert taker.data_files.current.position.index == meta.index
    for stage in stages:
        stage.close()
