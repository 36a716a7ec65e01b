"""A node whose disk is full starts again once its audit trail is limited."""

import subprocess
from contextlib import closing, suppress

import pytest

from cluster.node.configuration.options import load_configuration
from cluster.node.events.trail import TrailLimits
from cluster.node.events.verification import files_of, verify
from cluster.node.startup import prepare
from datastore.files import RealFiles
from tests.support.node.trails import open_trail
from tools.main import run


@pytest.fixture
def disk(tmp_path):
    (place := tmp_path / "disk").mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2m,mode=700", "tmpfs", place], check=False).returncode:
        pytest.skip("machine: no disk can be mounted here")
    yield place
    subprocess.run(["umount", "--lazy", place], check=True)


def test_the_limit_of_the_trail_applies_before_the_first_write(disk, tmp_path):
    node, events = disk / "node", disk / "node/events"
    assert run(["init", "--dir", str(node), "--address", "127.0.0.1:7400", "--write-kek", str(tmp_path / "kek")]) == 0
    with closing(open_trail(RealFiles(), str(events))) as trail:
        for _ in range(9):
            trail.rotate()
    with (disk / "filler").open("wb", buffering=0) as file, suppress(OSError):
        while True:
            file.write(bytes(4096))
    with (node / "watchword.toml").open("a") as file:
        file.write("[events]\nkeep_files = 2\n")
    before, removed = {*disk.rglob("*")}, files_of([events])[:-2]
    prepared = prepare(load_configuration(node / "watchword.toml"), accept_clock=False)
    prepared.opened.journal.close()
    prepared.lock.release()
    assert before - {*disk.rglob("*")} == {*removed}
    open_trail(RealFiles(), str(events), limits=TrailLimits(keep_files=2)).close()
    assert verify(files_of([events]), whole=True).intact
