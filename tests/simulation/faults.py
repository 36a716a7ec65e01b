"""The fault table: which faults a history has, and how often they strike. Each seed draws its own.

A fault is active in the share `chance` of the histories. Its odds are drawn between `low` and `high`, evenly on a
logarithmic scale, and multiplied by the history's severity. Severity is from 0 to 1: one history in ten has 0 (no
faults), one in four has 1.
"""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from random import Random
from typing import NamedTuple


class Fault(NamedTuple):
    """One row of the table. `unit`: what the odds are for, such as a message or a second."""

    unit: str
    chance: float
    low: float
    high: float


FAULTS = {
    # of messages, if the network does not keep their order
    "loss": Fault("a message", 0.6, 0.002, 0.25),
    "duplication": Fault("a message", 0.6, 0.002, 0.15),
    "late": Fault("a message", 0.6, 0.002, 0.10),  # delayed by up to LATE_S_MAX, and so overtaken
    "stray": Fault("a message", 0.6, 0.1, 1.0),  # arrives up to STRAY_S_MAX after its connection broke
    # of the network
    "cut": Fault("a second", 0.6, 0.2, 6.0),  # one connection breaks; what was on its way is lost
    "cut_dialled": Fault("a second", 0.5, 0.2, 6.0),  # a node can't send to a peer, but still hears it
    "cut_in_frame": Fault("a second", 0.4, 0.1, 2.0),  # a connection breaks in the middle of a frame
    "slow_peer": Fault("a second", 0.4, 0.1, 0.6),  # frames to and from one machine take longer for a while
    "partition": Fault("a second", 0.6, 0.1, 1.5),  # splits the machines into two random groups
    "one_way": Fault("a second", 0.4, 0.1, 1.5),  # blocks one direction between a node and one or all of its peers
    "isolate_leader": Fault("a second", 0.4, 0.1, 1.0),
    # of processes
    "crash": Fault("a second", 0.7, 0.1, 2.0),
    "crash_leader": Fault("a second", 0.5, 0.1, 1.0),
    "crash_all": Fault("a second", 0.4, 0.03, 0.3),
    "crash_in_write": Fault("a second", 0.6, 0.1, 2.0),  # in the middle of one of the next disk operations
    "pause": Fault("a second", 0.4, 0.1, 1.0),
    "pause_leader": Fault("a second", 0.4, 0.05, 0.6),
    "hand_over": Fault("a second", 0.3, 0.1, 1.0),  # the leader transfers its leadership, as it does before it stops
    "transfer": Fault("a second", 0.4, 0.1, 1.0),  # an operator moves leadership
    "rotation": Fault("a second", 0.4, 0.1, 1.0),  # an operator rotates the data key, or the key-encryption key
    "upgrade": Fault("a second", 0.4, 0.1, 1.0),  # one machine restarts with the next program, or with the present one
    "members": Fault("a second", 0.6, 0.2, 2.0),  # an operator lets a machine join, or removes one
    # of disks
    "slow_sync": Fault("a sync", 0.5, 0.01, 0.3),  # takes up to SLOW_SYNC_S_MAX
    "slow_disk": Fault("a second", 0.2, 0.05, 0.3),  # all syncs of one machine, often the leader, stay slow
    "sync_fails": Fault("a second", 0.3, 0.05, 0.4),  # the node stops, and starts again later
    "disk_full": Fault("a second", 0.3, 0.05, 0.4),  # the node stops, and can't start until there is space again
    # of synced files, on a minority of the voters: the machine must be refused, and is repaired or replaced
    "bit_rot": Fault("a second", 0.4, 0.1, 2.0),  # one bit of any file, whether or not the node runs
    "misdirected_write": Fault("a second", 0.4, 0.1, 2.0),  # a sector is written to a wrong place
    "older_copy": Fault("a second", 0.4, 0.1, 2.0),  # a virtual machine is rolled back to an older copy of its disk
    # of clocks: a step is within the tolerance of the nodes, a jump is beyond it
    "clock_step": Fault("a second", 0.4, 0.1, 1.0),
    "clock_jump": Fault("a second", 0.3, 0.05, 0.3),
    "clock_drift": Fault("seconds a second", 0.4, 0.01, 0.08),  # a minority of the clocks run fast or slow
    # of clients
    "answer_lost": Fault("an answer", 0.6, 0.01, 0.3),
    "connection_refused": Fault("a request", 0.4, 0.01, 0.2),
    "mistaken_deletion": Fault("a request", 0.3, 0.02, 0.1),  # a user is deleted, and an operator restores the user
}

# Only for histories that archive. These values are drawn from a separate random stream.
ARCHIVING = 0.35  # the share of the histories that archive, unless the conditions are given
CLUSTER_LOSSES = (0, 1, 1, 2)  # how often a history loses all machines and restores the cluster; one of these
MOUNT_TROUBLED = 0.5  # the share of these histories whose shared mount fails at times
MOUNT_TROUBLES = ("away", "full", "hangs", "crash")  # how the mount fails; each is as likely
MOUNT_TROUBLE_S = (2.0, 15.0)  # the mean time between two failures lies in this range
MOUNT_LASTS_S = (0.1, 4.0)

LATE_S_MAX = 3.0
STRAY_S_MAX = 1.5  # three times as long as a reconnection takes at most
SLOW_SYNC_S_MAX = 1.5
SLOW_DISK_S = (0.3, 1.3)  # each sync of a disk that stays slow
SLOW_DISK_LASTS_S = (3.0, 15.0)
OUTAGE_S = (0.05, 3.0)  # how long a partition lasts
DOWN_S = (0.05, 3.0)  # how long a crashed node stays away
PAUSE_S = (0.05, 4.0)
SLOW_PEER_S_MAX = 0.6  # the extra delay of each frame
UNNOTICED_S = (0.0, 2.0)  # how long a node runs on damaged files before it restarts
COPY_AGE_S = (0.1, 3.0)  # the age of the older copy
ROOM_BYTES_MAX = 3_000  # the free space that is left on a disk when it is about to fill up
STEP_MS_MAX = 1_500  # a clock error that nodes tolerate
JUMP_MS = (6_000, 40 * 86_400_000)  # a clock error that they don't tolerate
DRIFT_MAX = 2e-4  # the rate error of a good clock
# These take effect later, at the next frame or disk operation, and are counted then.
ARMED = {"cut_in_frame", "crash_in_write", "sync_fails", "disk_full", "older_copy"}
QUANTITIES = {"hand_over", "transfer", "members", "rotation", "upgrade"}  # ordinary operations, not counted as faults
COUNTED = (
    *(name for name in FAULTS if name not in QUANTITIES),
    *(f"mount {trouble}" for trouble in MOUNT_TROUBLES),
    "catastrophes",
)

# Drawn last, and only if no conditions are given. So a seed with given conditions has none of these faults.
LATER = ("cut_in_frame", "slow_peer", "disk_full", "bit_rot", "misdirected_write", "older_copy")
# Each is drawn from its own random stream. A fault that is added here changes no other condition of any seed.
EDITORS = 2  # operators who change the site at the same time
CALLERS = 2  # connectors that compete for the calls
RELAYS = 2  # servers of the authenticator app
APART = ("stray", "cut_dialled", "clock_drift", "mistaken_deletion", "slow_disk")


@dataclass(frozen=True, slots=True)
class Odds:
    """One history's conditions."""

    severity: float
    of: dict[str, float]  # the odds of each active fault, by its name
    in_order: bool  # connections keep the order of frames, and lose frames only when they break
    nodes: int
    delay_s: tuple[float, float]
    sync_s: tuple[float, float]
    snapshot_entries: int  # the entries between two data files
    tail_bytes: int  # how much of the journal before a data file is kept for followers that lag
    segment_bytes: int
    chunk_bytes: int  # the size of a snapshot's parts on the network
    clients: int
    lease_holders: int
    pin_required: bool
    users: int
    think_s: float
    telephones: bool = False  # connectors call people, the app asks them, and front ends wait
    site: bool = False  # operators change the site, and agents report

    def hits(self, name: str, random: Random) -> bool:
        odds = self.of.get(name)
        return odds is not None and random.random() < odds


def _between(random: Random, low: float, high: float) -> float:
    return math.exp(random.uniform(math.log(low), math.log(high)))


def draw(random: Random, nodes: int | None = None, severity: float | None = None) -> Odds:
    """Draws the conditions of one history. A given value replaces the drawn one."""
    drawn = nodes is None and severity is None
    kind, between = random.random(), random.random()
    if severity is None:
        severity = 0.0 if kind < 0.1 else 1.0 if kind > 0.75 else between
    of: dict[str, float] = {}
    for name, fault in FAULTS.items():
        if name in LATER or name in APART:
            continue
        on, odds = random.random() < fault.chance, _between(random, fault.low, fault.high)
        if on and severity > 0:
            of[name] = odds * severity
    fastest, syncing = _between(random, 0.0001, 0.005), _between(random, 0.0001, 0.01)
    odds = Odds(
        severity=severity,
        of=of,
        in_order=random.random() < 0.5,
        nodes=nodes or random.choices((1, 3, 5), (1, 6, 3))[0],
        delay_s=(fastest, fastest * random.uniform(1.5, 10)),
        sync_s=(syncing, syncing * random.uniform(1.5, 10)),
        snapshot_entries=round(_between(random, 8, 300)),
        tail_bytes=random.choice((0, 0, 1_000, 10_000, 100_000)),
        segment_bytes=round(_between(random, 1_000, 200_000)),
        chunk_bytes=random.choice((1_000, 5_000, 100_000)),
        clients=random.randint(2, 8),
        lease_holders=random.choice((0, 2, 3)),
        pin_required=random.random() < 0.5,
        users=random.randint(1, 6),
        think_s=_between(random, 0.06, 0.5),
    )
    for name in LATER if drawn else ():
        later = FAULTS[name]
        if random.random() < later.chance and severity > 0:
            of[name] = _between(random, later.low, later.high) * severity
    return odds


def draw_apart(odds: Odds, random_of: Callable[[str], Random]) -> Odds:
    """The same odds with the faults of APART. `random_of` gives the random stream with this name."""
    of = dict(odds.of)
    for name in APART:
        random, fault = random_of(f"odds/{name}"), FAULTS[name]
        if random.random() < fault.chance and odds.severity > 0:
            of[name] = _between(random, fault.low, fault.high) * odds.severity
    return replace(odds, of=of)


def emphasised(odds: Odds, emphasis: Mapping[str, float]) -> Odds:
    """The same odds with `emphasis` on top. If it has faults of messages, the network doesn't keep their order."""
    if not emphasis:
        return odds
    of_messages = any(FAULTS[name].unit == "a message" for name in emphasis)
    return replace(odds, of={**odds.of, **emphasis}, in_order=odds.in_order and not of_messages)
