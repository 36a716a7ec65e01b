"""Peers download data files in parts, while the node writes newer ones."""

from pathlib import Path

from tests.node.snapshot_stage import FullDisk, Stage
from tests.support.node.directories import make_cluster, opened


def test_a_download_finishes_although_newer_data_files_were_written(tmp_path: Path) -> None:
    """A slow peer would otherwise start again with each new data file, and never finish."""
    path = make_cluster(tmp_path)[0]
    stage = Stage(opened(path), path, FullDisk())
    stage.advance(1)
    assert stage.write()
    asked, got = stage.data_files.latest_snapshot_meta(), b""
    assert asked is not None
    part = asked.size_bytes // 5 + 1
    while len(got) < asked.size_bytes:
        parts: list[bytes | None] = []
        stage.data_files.read(asked, len(got), part, parts.append)
        stage.transfers.run()
        assert parts[0] is not None, f"after {len(got)} of {asked.size_bytes} bytes"
        got += parts[0]
        stage.advance(1)
        assert stage.write()
    for _ in range(2):
        stage.advance(1)
        assert stage.write()
    gone: list[bytes | None] = []
    stage.data_files.read(asked, 0, part, gone.append)
    stage.transfers.run()
    assert gone == [None], "no peer asks for this file any more"
    stage.close()
