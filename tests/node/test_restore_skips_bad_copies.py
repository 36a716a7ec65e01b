"""A restore skips copies that can't be read, if another copy is good."""

import os
from pathlib import Path

import pytest

from cluster.node.errors import DataRefusedError
from cluster.node.storage.replay import Until
from datastore.errors import StorageFailed
from datastore.files import RealFile
from datastore.keys import new_kek
from tests.support.node.recovering import recover, same
from tests.support.node.stopped import Stopped, flip, stopped_node


@pytest.fixture
def node(tmp_path: Path) -> Stopped:
    node = stopped_node(tmp_path)
    node.append(9)
    return node


@pytest.fixture
def shelf(tmp_path: Path) -> Path:
    (tmp_path / "shelf").mkdir()
    return tmp_path / "shelf"


def test_a_backup_under_another_key_or_on_a_bad_sector_is_skipped(
    node: Stopped, shelf: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The backup before it loses nothing, since there are archived entries."""
    node.backup(shelf / "1.backup", 3)
    node.archive(shelf, 2, 9)
    with monkeypatch.context() as other_key:
        other_key.setattr("tests.support.node.stopped.KEK", new_kek(os.urandom))
        node.backup(shelf / "2.backup", 6)
    recovered = recover(shelf)
    assert same(recovered.state, node.state_at(9))
    assert "2.backup" in recovered.passed_over[0]
    (shelf / "2.backup").unlink()
    node.backup(shelf / "2.backup", 6)
    read_at = RealFile.read_at

    def failing(file: RealFile, offset: int, length: int) -> bytes:
        if offset and str(file._path).endswith("2.backup"):
            raise StorageFailed(file._path, "read", OSError(5, "Input/output error"))
        return read_at(file, offset, length)

    monkeypatch.setattr(RealFile, "read_at", failing)
    recovered = recover(shelf)
    assert same(recovered.state, node.state_at(9))
    assert "2.backup: Input/output error" in recovered.passed_over[0]


def test_a_backup_alone_does_not_tell_how_many_entries_are_lost(node: Stopped, shelf: Path) -> None:
    node.backup(shelf / "1.backup", 3)
    assert recover(shelf).entries_left_out is None
    flip(node.backup(shelf / "2.backup", 6))
    assert recover(shelf).entries_left_out == 3


def test_a_restore_does_not_go_back_because_a_key_is_missing(
    node: Stopped, shelf: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The newest backup needs a newer key, and no archived entries lead as far."""
    older = node.backup(shelf / "1.backup", 3)
    with monkeypatch.context() as other_key:
        other_key.setattr("tests.support.node.stopped.KEK", new_kek(os.urandom))
        node.backup(shelf / "2.backup", 6)
    with pytest.raises(DataRefusedError, match=rf"no other file reaches as far.*specify {older} to go back to entry 3"):
        recover(shelf)
    assert recover(shelf, Until(index=3)).state.position.index == 3
    assert recover(older).state.position.index == 3


def test_a_restore_to_a_moment_does_not_skip_a_backup_that_may_be_nearer(
    node: Stopped, shelf: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    node.backup(shelf / "1.backup", 3)
    with monkeypatch.context() as other_key:
        other_key.setattr("tests.support.node.stopped.KEK", new_kek(os.urandom))
        node.backup(shelf / "2.backup", 6)
    moment = Until(stamp_ms=node.state_at(4).position.stamp_ms)
    with pytest.raises(DataRefusedError, match=r"2\.backup was sealed under .* no other file reaches as far"):
        recover(shelf, moment)
    node.archive(shelf, 2, 9)
    assert recover(shelf, moment).state.position.index == 4, "there are archived entries up to the moment and after it"
