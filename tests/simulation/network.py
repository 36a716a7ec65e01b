"""The simulated network between nodes. It either keeps the order of frames, or loses, doubles and reorders them.

As in `cluster.raft.links`, there are two connections between two nodes. A node sends on the connection that it opened,
and notices only the end of that one. So a node may still receive frames from a peer that it can't send to. Both
connections begin together, and most faults end both. A one-way partition keeps them, but blocks the frames.
"""

from collections.abc import Iterable
from functools import partial
from typing import TYPE_CHECKING, Protocol
from zlib import crc32

from cluster.raft.errors import FrameRefused
from cluster.raft.framing import FrameDecoder, encode_frame
from cluster.raft.messages import decode
from tests.simulation.faults import LATE_S_MAX, STRAY_S_MAX, Odds
from tests.simulation.mount import Mount
from tests.simulation.world import Violation, World

if TYPE_CHECKING:
    from tests.simulation.node_backups import BackupOptions

RECONNECT_S = (0.01, 0.5)
NOTICE_S = (0.2, 2.0)  # until a node closes a connection on which no frame arrives


class Endpoint(Protocol):
    """A node as the network uses it. `up` is false while the node is down."""

    name: str

    @property
    def up(self) -> bool: ...

    def connected(self, peer: str) -> None: ...
    def disconnected(self, peer: str) -> None: ...
    def gone(self, peer: str) -> None: ...
    def deliver(self, peer: str, frame: bytes) -> None: ...
    def retire(self) -> None: ...


Link = tuple[str, str]


class Network:
    """Carries frames between nodes, which it knows by name."""

    def __init__(self, world: World, odds: Odds) -> None:
        self._world = world
        self._odds = odds
        self._random = world.random("network")
        self._nodes: dict[str, Endpoint] = {}
        self._connection: dict[Link, int] = {}  # direction -> number of the live connection
        self._connections = 0
        self._began: dict[str, int] = {}  # by node: connections up to this number belong to its earlier processes
        self._due: dict[Link, float] = {}  # when the last frame in order arrives
        self._dead: dict[Link, int] = {}  # direction -> the connection on which something was lost
        self.blocked: dict[Link, int] = {}  # direction -> how many outages block it
        self._torn: set[Link] = set()  # directions in which the connection breaks within the next frame
        self.slow_s: dict[str, float] = {}  # by machine: the longest extra delay of a frame
        self.refuses = False  # whether a new connection to a lost peer is refused, instead of getting no answer
        self.faults_ended = False
        self.faults_paused = False  # all faults pause for a while
        self.taken: dict[str, str] = {}  # old machine -> the new machine that has its address
        self.mount: Mount | None = None  # the shared mount, if the machines archive
        self.backup_options: BackupOptions | None = None

    def mend(self) -> None:
        """Ends all faults."""
        self.faults_ended = True
        self.blocked.clear()
        self._torn.clear()

    @property
    def is_quiet(self) -> bool:
        return self.faults_ended or self.faults_paused

    def is_whole(self, names: Iterable[str]) -> bool:
        """Whether frames pass between all these machines."""
        links = [(a, b) for a in names for b in names if a != b]
        return not any(
            link in self.blocked or link in self._torn or self._dead.get(link) == self._connection.get(link, 0)
            for link in links
        )

    def add(self, node: Endpoint) -> None:
        self._nodes[node.name] = node

    def peers_of(self, name: str) -> Iterable[str]:
        return [other for other in self._nodes if other != name]

    def connect_all(self, name: str) -> None:
        """Connects a node that has just started, after a short delay."""
        self._began[name] = self._connections
        for other in self.peers_of(name):
            self._reconnect_soon(_pair(name, other))

    def cut(self, a: str, b: str) -> bool:
        """Breaks both connections between two nodes. Frames on the way are lost. The nodes notice, and connect again.

        Returns False if there is no connection.
        """
        pair = _pair(a, b)
        return self._end([link for link in (pair, pair[::-1]) if link in self._connection], "cut", a, b)

    def cut_dialled(self, source: str, target: str) -> bool:
        """Breaks the connection on which `source` sends. `source` notices, and still receives frames from `target`.

        Returns False if there is no such connection.
        """
        link = (source, target)
        return self._end([link] if link in self._connection else [], "cut dialled", source, target)

    def _end(self, links: list[Link], *told: str) -> bool:
        if not links:
            return False
        for link in links:
            del self._connection[link]
        self._world.note(*told)
        for here, there in links:
            if self._nodes[here].up:
                self._nodes[here].disconnected(there)
                # A firewall's refusal looks like that of a machine whose node has ended.
                if self.refuses and (not self._nodes[there].up or (here, there) in self.blocked):
                    self._nodes[here].gone(there)
        self._reconnect_soon(_pair(*links[0]))
        return True

    def cut_in_frame(self, source: str, target: str) -> None:
        """Lets the connection break in the middle of the next frame."""
        self._torn.add((source, target))

    def _arrive_in_part(self, link: Link, frame: bytes) -> None:
        """Gives a part of a frame to the real decoder, which must return nothing. Then cuts the connection."""
        stream, decoder = encode_frame(frame), FrameDecoder(len(frame))
        size = self._random.randrange(1, len(stream))
        self._world.counts["cut_in_frame"] += 1
        self._world.note("in part", *link, size)
        decoder.feed(stream[:size])
        if decoder.next_frame() is not None:
            raise Violation(f"the decoder returned a frame after {size} of its {len(stream)} bytes")
        self.cut(*link)

    def cut_all(self, name: str) -> None:
        for other in self.peers_of(name):
            self.cut(name, other)

    def cut_soon(self, a: str, b: str) -> None:
        """Breaks the connections after the present step. Use it from within a step of one of the nodes."""
        self._world.after(0.0, self.cut, a, b)

    def tell_of_removal(self, source: str, target: str) -> None:
        """Tells a removed node that it was removed. In the product it learns that at its next attempt to connect."""
        if (source, target) not in self.blocked:
            self._world.after(self._random.uniform(*self._odds.delay_s), self._nodes[target].retire)

    def block(self, directions: Iterable[Link]) -> None:
        for link in directions:
            self.blocked[link] = self.blocked.get(link, 0) + 1

    def unblock(self, directions: Iterable[Link]) -> None:
        for link in directions:
            if self.blocked.get(link, 0) > 1:
                self.blocked[link] -= 1
            else:
                self.blocked.pop(link, None)

    def send(self, source: str, target: str, frame: bytes) -> None:
        target = self.taken.get(target, target)
        connection = self._connection.get((source, target))
        self._world.counts["frames"] += 1
        if connection is None:
            return
        link, random, odds = (source, target), self._random, self._odds
        delay_s = random.uniform(*odds.delay_s)
        slow_s = 0.0 if self.is_quiet else self.slow_s.get(source, 0.0) + self.slow_s.get(target, 0.0)
        if slow_s:
            self._world.counts["frames slowed"] += 1
            delay_s += random.uniform(0, slow_s)
        if odds.in_order:
            due = max(self._due.get(link, 0.0), self._world.now + delay_s)
            self._due[link] = due
            self._world.after(due - self._world.now, self._arrive, link, connection, frame)
            return
        if not self.is_quiet:
            if odds.hits("loss", random):
                self._world.counts["loss"] += 1
                return
            if odds.hits("late", random):
                self._world.counts["late"] += 1
                delay_s += random.uniform(0, LATE_S_MAX)
            if odds.hits("duplication", random):
                self._world.counts["duplication"] += 1
                self._world.after(delay_s + random.uniform(0, 0.2), self._arrive, link, connection, frame)
        self._world.after(delay_s, self._arrive, link, connection, frame)

    def _arrive(self, link: Link, connection: int, frame: bytes) -> None:
        source, target = link
        alive = self._connection.get(link) == connection
        if self._odds.in_order and (not alive or self._dead.get(link) == connection):
            return
        if link in self.blocked and not self.faults_paused:
            self._world.counts["blocked"] += 1
            if self._odds.in_order:
                self._dead[link] = connection
                self._world.after(self._random.uniform(*NOTICE_S), self._give_up, link, connection)
            return
        if not alive:
            if not self.is_quiet and self._odds.hits("stray", self._random):
                self._world.after(self._random.uniform(0, STRAY_S_MAX), self._arrive_astray, link, connection, frame)
            return
        node = self._nodes[target]
        if node.up:
            if link in self._torn:
                self._torn.remove(link)
                self._arrive_in_part(link, frame)
                return
            self._world.note(source, ">", target, crc32(frame), shown=partial(describe, frame))
            node.deliver(source, frame)

    def _arrive_astray(self, link: Link, connection: int, frame: bytes) -> None:
        """Delivers a frame whose connection has ended.

        A frame never reaches a later process of the receiver. It may arrive after its sender has ended, until the
        sender's next process is connected: then the links close the older connection.
        """
        source, target = link
        is_for_another = connection <= self._began.get(target, 0)
        is_succeeded = connection <= self._began.get(source, 0) and link in self._connection
        node = self._nodes[target]
        if node.up and not is_for_another and not is_succeeded:
            self._world.counts["stray"] += 1
            self._world.note(source, "astray >", target, crc32(frame), shown=partial(describe, frame))
            node.deliver(source, frame)

    def _give_up(self, link: Link, connection: int) -> None:
        if self._connection.get(link) == connection:
            self.cut(*link)

    def _reconnect_soon(self, pair: Link) -> None:
        self._world.after(self._random.uniform(*RECONNECT_S), self._reconnect, pair)

    def _reconnect(self, pair: Link) -> None:
        a, b = pair
        missing = [link for link in (pair, pair[::-1]) if link not in self._connection]
        if not missing or not (self._nodes[a].up and self._nodes[b].up):
            return
        if not self.faults_paused and (pair in self.blocked or pair[::-1] in self.blocked):
            self._reconnect_soon(pair)
            return
        self._connections += 1
        self._connection.update(dict.fromkeys(missing, self._connections))
        self._world.note("connect", a, b)
        for here, there in missing:
            self._nodes[here].connected(there)


def describe(frame: bytes) -> str:
    try:
        return type(decode(frame).body).__name__
    except FrameRefused:
        return "refused"


def _pair(a: str, b: str) -> Link:
    return (a, b) if a < b else (b, a)
