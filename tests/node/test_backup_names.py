"""Files with wrong names in a directory of backups. Anyone who can write there can make them."""

import pytest

from cluster.node.backup.archiver import SUSPECT
from datastore.archive import archive_name
from datastore.backups.listing import list_archives, list_directory
from datastore.backups.names import backup_name
from tests.support.node.archive_stage import EVERY_S, IDENTITY, PATH, Node, Stage, run_nodes


@pytest.fixture
def stage() -> Stage:
    return Stage()


def copied(stage: Stage, index: int, created_ms: int) -> str:
    """Copies the only backup to another name."""
    (backup,) = list_directory(stage.files, PATH).files_of(IDENTITY).backups
    path = f"{PATH}/{backup_name(IDENTITY, index, created_ms)}"
    file = stage.files.create(path)
    file.append(stage.files.contents(backup.path))
    file.sync()
    return path


async def test_a_backup_with_a_wrong_index_in_its_name_is_ignored(stage: Stage) -> None:
    stage.commit(5)
    node = Node(stage, 1, leads=True)
    node.run(5)
    copied(stage, 9_000, stage.clock.wall_ms() + 60_000)
    node.run(60)
    assert node.archiver.seen is not None
    assert node.archiver.seen.newest is not None
    assert node.archiver.seen.newest.index == 5
    stage.commit(5)
    stage.clock.seconds += EVERY_S
    node.run(60)
    assert list_directory(stage.files, PATH).files_of(IDENTITY).backups[-1].index == 10


async def test_a_backup_from_the_future_does_not_delay_the_next(stage: Stage) -> None:
    stage.commit(5)
    node = Node(stage, 1, leads=True)
    node.run(5)
    copied(stage, 5, stage.clock.wall_ms() + 10**12)
    stage.clock.seconds += EVERY_S
    node.run(120)
    assert node.schedule.written_count == 2
    assert node.problems.found == {}


@pytest.mark.parametrize("content", ["garbage", "another"])
async def test_entries_that_a_wrong_name_promises_are_archived(stage: Stage, content: str) -> None:
    leader = Node(stage, 1, leads=True)
    run_nodes(stage, [leader], 10, stage.commit)
    first = list_archives(stage.files, PATH, IDENTITY)[0]
    data = b"whatever it is" if content == "garbage" else stage.files.contents(first.path)
    at = len(stage.entries)
    lie = f"{PATH}/{archive_name(IDENTITY, at, at + 20)}"
    stage.files.overwrite(lie, data)
    stage.commit(20)
    restarted = Node(stage, 2, leads=True)
    run_nodes(stage, [restarted], 30, stage.commit)
    assert lie in restarted.problems.found[SUSPECT]
    stage.files.remove(lie)
    assert stage.tip() >= len(stage.entries) - 12
    run_nodes(stage, [restarted], 40, stage.commit)
    assert restarted.problems.found == {}
    stage.restored()
