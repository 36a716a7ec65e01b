"""A cluster with an archive, and the state that can be restored from it."""

from collections.abc import Callable, Iterable
from pathlib import Path

from cluster.node.restore.source import recover_source
from cluster.state.apply import State
from cluster.state.users.reads import get_user
from datastore.backups.files import BackupFiles
from datastore.backups.listing import find_gaps, list_directory
from datastore.keys import load_kek_file
from datastore.recipients import OpeningKeys
from tests.support.end_to_end.running import Cluster

Start = Callable[..., Cluster]


def with_archive(start: Start, directory: Path, *options: str, more: str = "") -> Cluster:
    """A cluster whose nodes share one directory."""
    cluster = start(*options)
    assert cluster.stop() == 0
    for path in cluster.directory.glob("node-*/watchword.toml"):
        with path.open("a") as file:
            file.write(f'\n[backups]\ndirectory = "{directory}"\narchive_interval_s = 1\n{more}')
    return start(*options)


def restored(cluster: Cluster, directory: Path) -> State:
    """The state that can be restored from the directory alone."""
    files = BackupFiles()
    assert find_gaps(list_directory(files, str(directory)).holdings[-1].archives) == []
    keys = OpeningKeys((load_kek_file(files, str(cluster.directory / "kek.key")),))
    return recover_source(files, directory, keys).state


def missing(state: State, users: Iterable[str]) -> list[str]:
    return [user for user in users if get_user(state, user, 0) is None]
