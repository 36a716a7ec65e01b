"""The faults that strike a real cluster under load. Each is a function that returns when its fault may end.

If a majority still works, the function waits until clients have got further answers under the fault. So the fault lasts
long enough on slow machines, too.
"""

import asyncio
import signal
from collections.abc import Awaitable, Callable
from itertools import combinations
from random import Random

from cluster.node.certificates.x509 import DAY_MS, NODE_DAYS
from cluster.node.clock import system_wall_ms
from cluster.node.errors import EXIT_CONFIGURATION, EXIT_STORAGE_FAILED
from tests.faults.load import Load
from tests.support.faults.fleet import PORT, Fleet

Nemesis = Callable[[Fleet, Load, Random], Awaitable[None]]
OPERATIONS = 15


async def a_follower(fleet: Fleet, random: Random) -> int:
    leader = await fleet.leader()
    return random.choice([number for number in fleet.numbers if number != leader])


def others(fleet: Fleet, number: int) -> list[int]:
    return [each for each in fleet.numbers if each != number]


def part(fleet: Fleet, number: int) -> None:
    for other in others(fleet, number):
        fleet.network.cut_pair(number, other)


# The network


async def leader_apart(fleet: Fleet, load: Load, random: Random) -> None:
    """Cuts the leader off from its peers. Front ends still reach it, but it must not accept requests."""
    leader = await fleet.leader()
    part(fleet, leader)
    await fleet.led_by_another(leader)
    await load.goes_on(OPERATIONS)


async def follower_apart(fleet: Fleet, load: Load, random: Random) -> None:
    part(fleet, await a_follower(fleet, random))
    await load.goes_on(OPERATIONS)


async def leader_unheard(fleet: Fleet, load: Load, random: Random) -> None:
    """The leader's frames are lost; it still receives those of its peers."""
    leader = await fleet.leader()
    for other in others(fleet, leader):
        fleet.network.cut(leader, other)
    await fleet.led_by_another(leader)
    await load.goes_on(OPERATIONS)


async def leader_deaf(fleet: Fleet, load: Load, random: Random) -> None:
    leader = await fleet.leader()
    for other in others(fleet, leader):
        fleet.network.cut(other, leader)
    await load.goes_on(OPERATIONS)


async def each_pair_apart(fleet: Fleet, load: Load, random: Random) -> None:
    """Cuts one pair of nodes after another; both still reach the other nodes. With five nodes, draws three pairs."""
    pairs = list(combinations(fleet.numbers, 2))
    for one, other in pairs if len(pairs) <= 3 else random.sample(pairs, 3):
        fleet.network.cut_pair(one, other)
        await load.goes_on(OPERATIONS)
        fleet.network.heal()


async def links_flap(fleet: Fleet, load: Load, random: Random) -> None:
    """Resets connections to and from the leader again and again, each in one direction only."""
    for _ in range(6):
        leader = await fleet.leader()
        links = [link for other in others(fleet, leader) for link in ((leader, other), (other, leader))]
        for link in random.sample(links, random.randint(1, len(links))):
            fleet.network.reset(*link, PORT + 1)
        await asyncio.sleep(random.uniform(0.05, 0.6))
        fleet.network.heal()
        await asyncio.sleep(random.uniform(0.05, 0.6))
    await load.goes_on(OPERATIONS)


async def no_majority(fleet: Fleet, load: Load, random: Random) -> None:
    """Cuts all nodes off from each other. Without a majority, nothing may be accepted."""
    for one, other in combinations(fleet.numbers, 2):
        fleet.network.cut_pair(one, other)
    await fleet.without_quorum()


async def loss(fleet: Fleet, load: Load, random: Random) -> None:
    for number in fleet.numbers:
        fleet.network.lose(number, random.uniform(0.02, 0.15))
    await load.goes_on(OPERATIONS)


async def delay(fleet: Fleet, load: Load, random: Random) -> None:
    for number in fleet.numbers:
        fleet.network.delay(number, 5, random.randrange(20, 80))
    await load.goes_on(OPERATIONS)


# Processes


async def leader_killed(fleet: Fleet, load: Load, random: Random) -> None:
    leader = await fleet.leader()
    await fleet.kill(leader)
    await load.goes_on(OPERATIONS)
    fleet.start(leader)


async def distant_leader_killed(fleet: Fleet, load: Load, random: Random) -> None:
    await delay(fleet, load, random)
    await leader_killed(fleet, load, random)


async def follower_killed(fleet: Fleet, load: Load, random: Random) -> None:
    follower = await a_follower(fleet, random)
    await fleet.kill(follower)
    await load.goes_on(OPERATIONS)
    fleet.start(follower)


async def all_killed(fleet: Fleet, load: Load, random: Random) -> None:
    await fleet.kill(*fleet.numbers)
    for number in fleet.numbers:
        fleet.start(number)
    await load.goes_on(OPERATIONS)


async def leader_stopped(fleet: Fleet, load: Load, random: Random) -> None:
    """Stops the leader's process. When it continues, it still believes that it leads."""
    leader = await fleet.leader()
    fleet.signal(leader, signal.SIGSTOP)
    try:
        await load.goes_on(2 * OPERATIONS)
    finally:
        fleet.signal(leader, signal.SIGCONT)


async def all_stopped(fleet: Fleet, load: Load, random: Random) -> None:
    """Stops all processes, as when their common host pauses. They continue one after another."""
    for number in fleet.numbers:
        fleet.signal(number, signal.SIGSTOP)
    await asyncio.sleep(random.uniform(0.5, 3.0))  # longer than an election's timeout, or shorter
    for number in random.sample(fleet.numbers, len(fleet.numbers)):
        fleet.signal(number, signal.SIGCONT)
    await load.goes_on(OPERATIONS)


# Disks, clocks, certificates


async def disk_full(fleet: Fleet, load: Load, random: Random) -> None:
    """The node with the full disk exits with the right code. It starts again once the disk has space."""
    number = fleet.small_disk
    fleet.fill_disk()
    while fleet.processes[number].process.poll() is None:
        await load.goes_on(OPERATIONS)
    assert await fleet.ended(number) == EXIT_STORAGE_FAILED, fleet.processes[number].output
    await load.goes_on(OPERATIONS)
    fleet.make_room()
    fleet.start(number)


async def clock_stepped(fleet: Fleet, load: Load, random: Random) -> None:
    number = fleet.stepped_clock
    known = fleet.log(number).count("clock_jumped")
    fleet.step_clock(random.choice([-3600, -30, 30, 3600, 86_400]))
    await fleet.until(lambda: fleet.log(number).count("clock_jumped") > known, "the jump to be noticed")
    await load.goes_on(OPERATIONS)
    agreed = fleet.log(number).count("clock_agrees_again")
    fleet.step_clock(0)
    await fleet.until(lambda: fleet.log(number).count("clock_agrees_again") > agreed, "the clock to be believed again")


async def certificates(fleet: Fleet, load: Load, random: Random) -> None:
    """A running node renews a certificate that is about to expire. A node with an expired one refuses to start."""
    number = await a_follower(fleet, random)
    renewed = fleet.log(number).count("certificate_renewed")
    fleet.put_certificate(number, system_wall_ms() - NODE_DAYS * DAY_MS + 60_000)
    await fleet.until(lambda: fleet.log(number).count("certificate_renewed") > renewed, "the renewal")
    await load.goes_on(OPERATIONS)
    await fleet.kill(number)
    fleet.put_certificate(number, system_wall_ms() - (NODE_DAYS + 1) * DAY_MS)
    fleet.start(number)
    assert await fleet.ended(number) == EXIT_CONFIGURATION
    assert "expired" in fleet.processes[number].output + fleet.log(number)
    fleet.put_certificate(number, system_wall_ms())
    fleet.start(number)
    await load.goes_on(OPERATIONS)


NEMESES: tuple[Nemesis, ...] = (
    leader_apart,
    follower_apart,
    leader_unheard,
    leader_deaf,
    each_pair_apart,
    links_flap,
    no_majority,
    loss,
    delay,
    leader_killed,
    distant_leader_killed,
    follower_killed,
    all_killed,
    leader_stopped,
    all_stopped,
    disk_full,
    clock_stepped,
    certificates,
)
