"""The continuous archive holds every committed entry, also after changes of leader and failures of the disk."""

import pytest

from cluster.node.backup.archiver import FAILING, HANGING, TAKE_OVER_S
from cluster.node.backup.directory_contents import DirectoryContents, find_archive_start, seconds_behind
from datastore.archive import archive_name
from datastore.backups.listing import find_gaps, list_archives, list_directory
from tests.support.node.archive_stage import IDENTITY, INTERVAL_S, PATH, Node, Stage, run_nodes


@pytest.fixture
def stage() -> Stage:
    return Stage()


def gaps(stage: Stage) -> list[tuple[int, int]]:
    found = find_gaps(list_archives(stage.files, PATH, IDENTITY))
    return [(gap.first_index, gap.last_index) for gap in found]


@pytest.mark.parametrize(
    ("seen", "begun", "base_index", "expected"),
    [
        (DirectoryContents(), None, 0, 0),
        (DirectoryContents(tip=100), None, 50, 100),
        (DirectoryContents(tip=100), None, 100, 100),
        (DirectoryContents(tip=100), None, 101, None),
        (DirectoryContents(tip=100, oldest_useful=150), None, 101, 150),
        (DirectoryContents(tip=100), 180, 101, 180),
        (DirectoryContents(oldest=60), None, 0, 60),
        (DirectoryContents(tip=40, oldest=60), None, 50, 60),
        (DirectoryContents(tip=55, oldest=60), None, 50, 55),
        (DirectoryContents(tip=80, oldest=60), None, 50, 80),
        (DirectoryContents(tip=100, oldest_useful=150), 180, 101, 150),
        (DirectoryContents(tip=100), 180, 181, None),
        (DirectoryContents(), None, 7, None),
    ],
)
def test_where_the_archive_continues(
    seen: DirectoryContents, begun: int | None, base_index: int, expected: int | None
) -> None:
    assert find_archive_start(seen, begun, base_index) == expected


def test_the_age_of_the_oldest_waiting_entry() -> None:
    stamps = {5: 1_000, 6: 4_000}
    assert seconds_behind(9, 9, 5_000, stamps.get) == 0
    assert seconds_behind(5, 9, 5_000, stamps.get) == 4
    assert seconds_behind(6, 9, 3_000, stamps.get) == 0, "the clock was set back"
    assert seconds_behind(8, 9, 5_000, stamps.get) == 0, "the first entry of a leader has no stamp, and changes nothing"


async def test_committed_entries_are_archived_within_the_interval(stage: Stage) -> None:
    leader = Node(stage, 1, leads=True)
    follower = Node(stage, 2)

    def step() -> None:
        stage.commit()

    run_nodes(stage, [leader, follower], 60, step)
    last = stage.entries[-1].index
    assert leader.archiver.seen is not None
    assert leader.archiver.seen.tip >= last - 4 * (INTERVAL_S + 0.5)
    assert stage.tip() == leader.archiver.seen.tip
    assert stage.restored().position.index == leader.archiver.seen.tip
    assert follower.logged('"archived"') == 0, "the follower does not archive"
    files = len(list_archives(stage.files, PATH, IDENTITY))
    run_nodes(stage, [leader, follower], 60)
    assert len(list_archives(stage.files, PATH, IDENTITY)) <= files + 1, "without new entries no file is written"
    assert leader.problems.found == {}


async def test_entries_from_before_the_archive_have_not_waited_for_it(stage: Stage) -> None:
    """A follower sees an empty directory until the leader's first file is there."""
    stage.commit(20)
    stage.clock.seconds += 283
    node = Node(stage, 1, base_index=10)
    assert node.archiver.lag_s(stage.clock.wall_ms()) is None
    node.run(1)
    assert node.archiver.lag_s(stage.clock.wall_ms()) == 0.75, "since the first listing"
    node.leads = True
    node.run(3)
    node.archive_worker.hangs = True
    stage.commit()
    node.run(40)
    assert node.archiver.lag_s(stage.clock.wall_ms()) == 40, "this entry waits for the disk"
    node.archive_worker.hangs = False
    node.archive_worker.go_on()
    node.run(3)
    assert node.archiver.lag_s(stage.clock.wall_ms()) == 0


async def test_a_change_of_leader_leaves_no_gap_and_no_overlap_that_disagrees(stage: Stage) -> None:
    nodes = [Node(stage, number, leads=number == 1) for number in (1, 2, 3)]
    rounds = 0

    def step() -> None:
        nonlocal rounds
        stage.commit(stage.chance.randrange(3), term=1 + rounds // 30)
        rounds += 1
        if rounds % 30 == 0:
            old = [node for node in nodes if node.leads]
            stage.chance.choice(nodes).leads = True  # for a while the old leader does not know that it was replaced
            if stage.chance.random() < 0.7:
                for node in old:
                    node.leads = False

    run_nodes(stage, nodes, 120, step)
    assert stage.tip() >= len(stage.entries) - 20
    assert sum(node.schedule.written_count for node in nodes) == 1, "no gap made a further backup necessary"
    stage.restored()


async def test_a_follower_takes_over_if_the_leader_cannot_archive(stage: Stage) -> None:
    leader, follower = Node(stage, 1, leads=True), Node(stage, 2)
    run_nodes(stage, [leader, follower], 5, stage.commit)
    leader.archive_worker.hangs = True
    run_nodes(stage, [leader, follower], 2 * TAKE_OVER_S, stage.commit)
    assert follower.logged("archive_taken_over") == 1
    assert HANGING in leader.problems.found
    assert follower.archiver.seen is not None
    assert follower.archiver.seen.tip >= len(stage.entries) - 4 * (INTERVAL_S + 0.5)
    leader.archive_worker.hangs = False
    leader.archive_worker.go_on()
    run_nodes(stage, [leader, follower], 60, stage.commit)
    assert leader.problems.found == {}
    assert stage.tip() >= len(stage.entries) - 12
    before = follower.logged('"archived"')
    run_nodes(stage, [leader, follower], 60, stage.commit)
    assert follower.logged('"archived"') == before, "the leader archives again"


async def test_a_new_process_continues_after_the_last_archived_entry(stage: Stage) -> None:
    Node(stage, 1, leads=True).run(1)
    stage.commit(50)
    Node(stage, 1, leads=True).run(1)
    stage.commit(50)
    Node(stage, 1, leads=True, base_index=50).run(1)
    assert [(one.first_index, one.last_index) for one in list_archives(stage.files, PATH, IDENTITY)] == [
        (2, 50),
        (51, 100),
    ]


async def test_the_first_backup_of_a_busy_site_leaves_no_gap(stage: Stage) -> None:
    stage.commit(30)
    node = Node(stage, 1, leads=True)
    node.catch_up()
    while not list_archives(stage.files, PATH, IDENTITY):
        node.archiver.tick()
    run_nodes(stage, [node], 15, lambda: stage.commit(1))
    assert node.logged("backup_written") == 1
    assert (gaps(stage), node.logged("archive_gap")) == ([], 0)


async def test_a_backup_bridges_the_gap_if_the_journal_begins_too_late(stage: Stage) -> None:
    stage.commit(30)
    first = Node(stage, 1, leads=True)
    first.run(3)
    stage.commit(20)
    first.run(3)
    stage.commit(50)
    stage.clock.seconds += 7_200  # so that pruning keeps the older backup
    node = Node(stage, 2, leads=True, base_index=80)
    node.run(5)
    stage.commit(10)
    node.run(10)
    assert node.logged("archive_gap") == 1
    assert '"from_index": 51, "to_index": 100' in node.output.getvalue()
    assert gaps(stage) == [(51, 100)]
    holding = list_directory(stage.files, PATH).files_of(IDENTITY)
    assert holding.backups[-1].index >= 100
    assert stage.restored().position.index == 110
    assert node.archiver.seen is not None
    assert (node.archiver.seen.tip, node.archiver.seen.covered) == (110, 110)


async def test_an_existing_backup_bridges_a_gap_too(stage: Stage) -> None:
    stage.commit(30)
    first = Node(stage, 1, leads=True)
    first.run(3)
    stage.commit(20)
    first.run(3)
    stage.commit(40)
    stage.clock.seconds += 7_200
    bridge = Node(stage, 3)
    bridge.archiver._directory.write_backup(bridge.freeze())
    stage.commit(20)
    node = Node(stage, 2, leads=True, base_index=80)
    node.run(10)
    assert gaps(stage) == [(51, 90)]
    assert node.logged("backup_begun") == 0
    assert stage.restored().position.index == 110


@pytest.mark.parametrize("operation", ["create", "append", "sync", "replace", "sync_directory"])
async def test_a_failing_disk_is_reported_until_it_works_again(operation: str, stage: Stage) -> None:
    leader = Node(stage, 1, leads=True)
    run_nodes(stage, [leader], 10, stage.commit)

    def before(what: str, path: str) -> None:
        if what == operation:
            from datastore.errors import StorageFailed

            raise StorageFailed(path, what, OSError(28, "full"))

    stage.files.before = before
    run_nodes(stage, [leader], 30, stage.commit)
    assert "free space on that disk" in leader.problems.found[FAILING]
    assert "start this node again" not in leader.problems.found[FAILING]
    assert leader.logged(FAILING) == 1, "logged once a minute"
    stage.files.before = None
    run_nodes(stage, [leader], 10, stage.commit)
    assert leader.problems.found == {}
    assert stage.tip() >= len(stage.entries) - 12
    assert [name for name in stage.files.list(PATH) if name.endswith(".tmp")] == []


async def test_a_missing_directory_is_not_created(stage: Stage) -> None:
    stage.files.restore({})
    del stage.files._directories[PATH]
    leader = Node(stage, 1, leads=True)
    run_nodes(stage, [leader], 30, stage.commit)
    assert PATH in leader.problems.found[FAILING]
    assert not stage.files.exists(PATH)
    stage.files.make_directory(PATH)
    run_nodes(stage, [leader], 10, stage.commit)
    assert leader.problems.found == {}
    assert stage.restored().position.index >= len(stage.entries) - 12


async def test_an_emptied_directory_is_filled_again(stage: Stage) -> None:
    leader = Node(stage, 1, leads=True)
    run_nodes(stage, [leader], 60, stage.commit)
    stage.files.restore({})
    leader.base_index = 200
    run_nodes(stage, [leader], 60, stage.commit)
    assert leader.logged("archive_shorter") == 1
    assert stage.restored().position.index >= len(stage.entries) - 12


async def test_archives_of_another_incarnation_are_not_continued(stage: Stage) -> None:
    from datastore.header import Identity

    other = Identity(IDENTITY.cluster_id, 1, "ff" * 16)
    stage.files.overwrite(f"{PATH}/{archive_name(other, 1, 4000)}", b"an older life")
    stage.commit(10)
    leader = Node(stage, 1, leads=True)
    run_nodes(stage, [leader], 10)
    assert stage.tip() == 10
    assert leader.problems.found == {}


async def test_the_journal_is_needed_after_the_last_archived_entry(stage: Stage) -> None:
    stage.commit(30)
    leader = Node(stage, 1, leads=True, base_index=10)
    assert leader.archiver.needed_index == 10, "the directory was not listed yet"
    leader.run(5)
    assert leader.archiver.needed_index == 30
    stage.commit(10)
    leader.archive_worker.hangs = True
    leader.run(5)
    assert leader.archiver.needed_index == 30
    leader.base_index = 35  # compacted nevertheless: the journal's memory has a limit
    assert leader.archiver.needed_index is None


async def test_a_defect_is_reported_and_archiving_goes_on(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    leader = Node(stage, 1, leads=True)

    def broken(*_: object) -> None:
        raise ZeroDivisionError

    with monkeypatch.context() as patched:
        patched.setattr(type(leader.archiver._directory), "write_entries", broken)
        run_nodes(stage, [leader], 10, stage.commit)
        assert "internal error: ZeroDivisionError" in leader.problems.found[FAILING]
    run_nodes(stage, [leader], 10, stage.commit)
    assert leader.problems.found == {}
