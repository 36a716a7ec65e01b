"""Power cuts of real nodes on real files: unsynced data is lost, but no acknowledged write is."""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from random import Random

import pytest

from cluster.node.errors import EXIT_STORAGE_FAILED
from tests.faults.disks import Disk, Ext4Disk, UnsyncedDisk
from tests.faults.powered import WORKERS, LostWrites, PoweredCluster
from tests.support.end_to_end.running import COMMAND, WAIT_S

MUTANT = [*COMMAND, str(Path(__file__).with_name("mutant_node.py"))]
Make = Callable[..., PoweredCluster]
pytestmark = pytest.mark.timeout(300)


@pytest.fixture
def make(tmp_path: Path) -> Iterator[Make]:
    made: list[PoweredCluster] = []

    def begin(nodes: int, disk: Callable[[Path], Disk], program: Sequence[str] = tuple(COMMAND)) -> PoweredCluster:
        made.append(PoweredCluster.make(tmp_path / "cluster", nodes, disk, program))
        return made[-1]

    yield begin
    for cluster in made:
        cluster.close()


@pytest.mark.parametrize("disk", [UnsyncedDisk, pytest.param(Ext4Disk, marks=pytest.mark.long)])
async def test_a_lone_node_loses_nothing(make: Make, disk: Callable[[Path], Disk]) -> None:
    cluster = make(1, disk)
    await cluster.begin()
    random = Random(1)
    for _ in range(2):
        await cluster.cut_and_check([1], random)
    assert cluster.ledger.acknowledged > 50


async def test_three_nodes_lose_nothing_by_the_power_of_one_or_all(make: Make) -> None:
    cluster = make(3, UnsyncedDisk)
    await cluster.begin()
    random = Random(2)
    for numbers in ([random.choice([1, 2, 3])], [1, 2, 3]):
        await cluster.cut_and_check(numbers, random)
    assert cluster.ledger.acknowledged > 50


async def ends_under_load(cluster: PoweredCluster, harm: Callable[[], None]) -> None:
    """Damages the disk of a single node under load: the node must stop by itself, with the right exit code."""
    stop, process = asyncio.Event(), cluster.processes[1]
    async with cluster.client(timeout_s=3.0) as client:
        load = asyncio.create_task(cluster.ledger.load(client, WORKERS, stop))
        await cluster.until_acknowledged(cluster.ledger.acknowledged + 50)
        harm()
        assert await asyncio.to_thread(process.wait, WAIT_S) == EXIT_STORAGE_FAILED, process.output
        stop.set()
        await load
    cluster.processes.pop(1).close()


async def has_everything_again(cluster: PoweredCluster) -> None:
    cluster.start(1)
    await cluster.until_serving()
    async with cluster.client() as client:
        await cluster.ledger.check(client)
    assert not cluster.ledger.broken


@pytest.mark.long
async def test_a_sync_that_fails_stops_the_node_and_what_was_not_synced_is_not_acknowledged(make: Make) -> None:
    cluster = make(1, UnsyncedDisk)
    await cluster.begin()
    disk = cluster.disks[1]
    assert isinstance(disk, UnsyncedDisk)
    for _ in range(2):
        # Only the journal: a node keeps running if it can't write the audit trail.
        await ends_under_load(cluster, partial(disk.command, "fail-syncs 1 /journal"))
        disk.command("drop")
        await has_everything_again(cluster)
    assert disk.counted["failed_syncs"] == 2


@pytest.mark.long
async def test_a_file_system_that_is_shut_down_under_a_running_node_stops_it(make: Make) -> None:
    cluster = make(1, Ext4Disk)
    await cluster.begin()
    disk, acknowledged = cluster.disks[1], dict[str, int | None]()
    assert isinstance(disk, Ext4Disk)

    def shut_down() -> None:
        acknowledged.update(cluster.ledger.acceptances())
        disk.shut_down()

    await ends_under_load(cluster, shut_down)
    disk.mount_again()
    cluster.ledger.hold_to(acknowledged)
    await has_everything_again(cluster)


@pytest.mark.parametrize(
    ("mutant", "complaint"),
    [
        pytest.param("no-data-sync", "does not start: .* is damaged", marks=pytest.mark.long),
        ("no-later-data-sync", "is lost|was accepted twice"),
        pytest.param("no-directory-sync", "is lost|was accepted twice", marks=pytest.mark.long),
    ],
)
async def test_a_node_that_leaves_a_sync_out_is_seen_to_lose_writes(make: Make, mutant: str, complaint: str) -> None:
    cluster = make(1, UnsyncedDisk, [*MUTANT, mutant])
    await cluster.begin()
    with pytest.raises(LostWrites, match=complaint):
        await cluster.cut_and_check([1], Random(1))
