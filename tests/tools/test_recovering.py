"""`node recover` replaces the old files, and can be interrupted at any step."""

import os
import shutil
from pathlib import Path

from cluster.node.configuration.options import LoadedConfiguration, load_configuration
from cluster.node.directory import READY, RECOVERING
from cluster.node.errors import DataRefusedError
from datastore.errors import DatastoreError
from datastore.files import RealFile, RealFiles
from datastore.keys import key_text, write_kek_file
from tests.support.node.directories import FILES, KEK, advance, append, close, flip, make_cluster, opened, write
from tools.nodes.recovery import take_places

ASIDE = ".damaged-20261125T022750.000Z"


class Death(Exception):
    """The process is killed before this operation."""


class Counted(RealFiles):
    """Raises Death at a given number of changes to files and directories."""

    def __init__(self, operations: int) -> None:
        self.left = operations

    def count(self) -> None:
        self.left -= 1
        if self.left < 0:
            raise Death

    def create(self, path: str) -> RealFile:
        self.count()
        return super().create(path)

    def replace(self, source: str, target: str) -> None:
        self.count()
        super().replace(source, target)

    def remove(self, path: str) -> None:
        self.count()
        super().remove(path)

    def sync_directory(self, path: str) -> None:
        self.count()
        super().sync_directory(path)


def prepared(directory: Path) -> tuple[Path, str, str]:
    """A node with a damaged data file and the files of the new member; returns the ids of both members."""
    directory.mkdir()
    node, new, _ = make_cluster(directory)
    write_kek_file(FILES, str(node / "kek.key"), key_text(KEK))
    text = 'name = "node-0"\nclient_address = "127.0.0.1:7400"\npeer_address = "127.0.0.1:7500"\nkek = "file:kek.key"\n'
    (node / "watchword.toml").write_text(text)
    running = opened(node)
    old_id = running.member_id
    append(running, 3)
    advance(running.state, running)
    write(running, running.state, running.generations.temporary_path("x"))
    running.generations.publish(running.generations.temporary_path("x"))
    close(running)
    (node / "events").mkdir()
    flip(node / "mfa.data")
    newer = opened(new)
    new_id = newer.member_id
    close(newer)
    shutil.move(new, node / RECOVERING)
    (node / RECOVERING / READY).touch()
    return node, old_id, new_id


def loaded(node: Path) -> LoadedConfiguration:
    return load_configuration(node / "watchword.toml")


def files_of(node: Path) -> set[str]:
    return {path.name for path in node.iterdir()}


def test_the_old_files_are_renamed_and_the_new_files_take_their_names(tmp_path: Path) -> None:
    node, _, new_id = prepared(tmp_path / "c")
    certificate = (node / RECOVERING / "node.pem").read_bytes()
    moved = take_places(FILES, loaded(node), ASIDE)
    names = ["mfa.data", "mfa.data.1", "journal", "events"]
    assert moved == [str(node / f"{name}{ASIDE}") for name in names]
    assert files_of(node) == {
        *(f"{name}{ASIDE}" for name in names),
        *("mfa.data", "journal", "ca.pem", "node.pem", "node.key", "kek.key", "watchword.toml"),
    } | ({"pid"} & files_of(node))
    assert (node / "node.pem").read_bytes() == certificate
    again = opened(node)
    assert again.member_id == new_id
    close(again)


def test_an_interrupted_recovery_can_be_continued_and_never_starts_half_a_node(tmp_path: Path) -> None:
    for operations in range(100):
        node, old_id, new_id = prepared(tmp_path / str(operations))
        try:
            take_places(Counted(operations), loaded(node), ASIDE)
        except Death:
            pass
        else:
            break
        started = tmp_path / f"started-{operations}"
        shutil.copytree(node, started)
        try:
            half = opened(started)
        except DatastoreError, DataRefusedError:
            pass  # the node refuses to start until the new data file has its name
        else:
            assert half.member_id in (old_id, new_id), "never old and new files mixed"
            close(half)
        if (node / RECOVERING / READY).exists():
            take_places(FILES, loaded(node), ASIDE + "2")
        again = opened(node)
        assert again.member_id == new_id
        close(again)
        aside = sorted(name.partition(".damaged-")[0] for name in files_of(node) if ".damaged-" in name)
        assert aside == ["events", "journal", "mfa.data", "mfa.data.1"], "each old file is kept once"
    assert operations > 15


def test_the_rest_of_a_finished_recovery_is_ignored(tmp_path: Path) -> None:
    node, _, _ = prepared(tmp_path / "c")
    left = ".recovering.done"
    (node / left).mkdir()
    take_places(FILES, loaded(node), ASIDE)
    assert not (node / left).exists()
    assert os.listdir(node / "journal")
