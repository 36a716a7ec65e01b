"""The checkpoint is written in the background."""

import threading

import pytest

from connectors.syslog import checkpoint
from connectors.syslog.checkpoint import CheckpointWriter, load_checkpoint, store_checkpoint
from tests.support.end_to_end.running import wait_for
from watchword.event_follower import EventPosition


def test_a_hanging_disk_holds_up_nothing_and_gets_the_latest_position_later(tmp_path, monkeypatch):
    disk_works, written, path = threading.Event(), [], tmp_path / "checkpoint.json"

    def store_slowly(path, position):
        assert disk_works.wait(30)
        written.append(position.at_ms)
        store_checkpoint(path, position)

    monkeypatch.setattr(checkpoint, "store_checkpoint", store_slowly)
    writer = CheckpointWriter(path, EventPosition(0))
    for at_ms in (1, 2, 3):
        writer.update(EventPosition(at_ms))
    disk_works.set()
    wait_for(lambda: writer.update(EventPosition(3)) or load_checkpoint(path) == EventPosition(3), "the checkpoint")
    assert written == [1, 3]


def test_a_failed_write_is_raised_by_a_later_update(tmp_path):
    writer = CheckpointWriter(tmp_path / "missing" / "checkpoint.json", EventPosition(0))
    with pytest.raises(FileNotFoundError):
        wait_for(lambda: writer.update(EventPosition(1)), "the error")
