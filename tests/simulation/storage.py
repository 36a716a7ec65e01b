"""A simulated node's directory: its first files, how it is opened, and the threads that read and write in it.

The code that opens and writes the files is the product's own; only the disk is simulated.
"""

from collections import deque
from collections.abc import Callable
from copy import copy
from functools import partial
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, Any, NamedTuple

from cluster.node.directory import DATA_FILE, journal_directory
from cluster.node.repair_at_start import open_with_repair
from cluster.node.storage.opened_node import OpenedNode, open_node
from cluster.state.apply import State, client_prefix
from cluster.state.clients.records import IssuingKey
from cluster.state.core.commands import VERSION
from cluster.state.core.records import COMMAND_VERSION_FIRST, SCHEMA_VERSION, ClusterIdentity, Role
from cluster.state.genesis import build_joining_state, genesis
from cluster.state.members.records import Member
from cluster.state.settings.records import Settings
from datastore.datafile import Position, write_data_file
from datastore.errors import DatastoreError
from datastore.header import Identity
from datastore.journal import Journal, JournalLimits
from datastore.keys import KeyEncryptionKey, KeyRing, new_kek
from datastore.recipients import OpeningKeys
from tests.simulation.clocks import EPOCH_MS
from tests.simulation.faults import CALLERS, EDITORS, RELAYS, Odds
from tests.simulation.world import Violation

if TYPE_CHECKING:
    from tests.simulation.machine import Machine
    from tests.simulation.process import Process

DIRECTORY = Path("/node")
KEEP = 2  # the number of data files: the current one and the one before it
RECORD_BYTES_MAX = 1024 * 1024


class Founding:
    """What a new cluster begins with: its identity, keys, members, and a first state with all clients' roles."""

    def __init__(self, random: Random, odds: Odds, settings: Settings, *, strict: bool = False) -> None:
        """`strict`: clients have full identities, and there is an issuing key. A restore needs both."""
        self.member_ids = {f"node-{number}": f"{number}" * 32 for number in range(1, odds.nodes + 1)}
        self.names = {member_id: name for name, member_id in self.member_ids.items()}
        self.identity = Identity(random.randbytes(16).hex(), 1, random.randbytes(16).hex())
        self.keys = KeyRing.generate(new_kek(random.randbytes), random.randbytes)
        self.limits = JournalLimits(odds.segment_bytes, RECORD_BYTES_MAX)
        self.settings = settings
        self.named = odds.nodes
        # The key-encryption keys in the nodes' configurations; the newest one is last.
        self.keks: tuple[KeyEncryptionKey, ...] = (self.keys.kek,)
        self.incarnations: dict[str, Identity] = {}  # the incarnation of each machine
        both = (Role.FRONTEND, Role.OPERATOR)
        self.prefix = f"{client_prefix(self.identity.cluster_id)}client/" if strict else ""
        named = {
            **{f"client-{number}": both for number in range(odds.clients)},
            **{f"connector-{number}": (Role.CONNECTOR,) for number in range(odds.lease_holders)},
            "operator": (Role.OPERATOR,),
        }
        if odds.telephones:
            named |= {"phones": both, **{f"caller-{number}": (Role.CALLER,) for number in range(CALLERS)}}
            named |= {"app": both, **{f"relay-{number}": (Role.RELAY,) for number in range(RELAYS)}}
        if odds.site:
            named |= {f"editor-{number}": (Role.OPERATOR,) for number in range(EDITORS + 1)}  # one more changes rules
        self.clients = {f"{self.prefix}{name}": roles for name, roles in named.items()}
        self.state = genesis(
            cluster=ClusterIdentity(
                self.identity.cluster_id,
                1,
                self.identity.incarnation_id,
                EPOCH_MS,
                VERSION if odds.telephones or odds.site else COMMAND_VERSION_FIRST,
            ),
            members={member_id: Member(name, f"{name}:2", f"{name}:1") for member_id, name in self.names.items()},
            roles=self.clients,
            issuing_key=IssuingKey(b"key", b"certificate", b"root") if strict else IssuingKey(b"", b"", b""),
            digest_key=random.randbytes(32),
            settings=settings,
        )

    def successor(self, identity: Identity, state: State, random: Random) -> Founding:
        """The founding of a restored cluster, with the newest key. It shares the names and members of earlier ones."""
        after = copy(self)
        after.identity, after.state = identity, state
        after.retire_keks(random)
        return after

    def name(self) -> str:
        """A new machine's name, which no machine had before."""
        self.named += 1
        return f"node-{self.named}"

    def new_kek(self, random: Random) -> KeyEncryptionKey:
        """Adds a key-encryption key to the configuration of all nodes."""
        self.keks = (*self.keks, new_kek(random.randbytes))
        return self.keks[-1]

    def retire_keks(self, random: Random) -> None:
        """Removes all key-encryption keys but the newest. New nodes use that one."""
        self.keks = self.keks[-1:]
        self.keys = KeyRing.generate(self.keks[0], random.randbytes)

    def admit(self, name: str, member_id: str) -> None:
        self.member_ids[name], self.names[member_id] = member_id, name

    def unfilled(self, members: dict[str, Member]) -> State:
        """The empty state of a machine that joins."""
        return build_joining_state(cluster=self.state.identity, members=members, root_certificate=b"")

    def write(self, machine: Machine, state: State) -> None:
        """Writes a node's first files durably."""
        files, at = machine.files, state.position
        files.make_directory(str(DIRECTORY))
        write_data_file(
            files,
            str(DIRECTORY / DATA_FILE),
            self.identity,
            self.keys,
            machine.random.randbytes,
            SCHEMA_VERSION,
            Position(at.index, at.term, at.stamp_ms, at.running_digest),
            machine.clock.wall_ms(),
            state.records(),
        )
        Journal.create(
            files,
            journal_directory(DIRECTORY),
            self.identity,
            self.member_ids[machine.name],
            self.keys,
            machine.random.randbytes,
            at.index,
            at.term,
            self.limits,
        ).close()
        files.sync_directory(str(DIRECTORY))


def open_again(machine: Machine) -> OpenedNode:
    """Opens the node's directory, as the product does at each start."""
    founding = machine.founding
    kek, others = machine.keks[0], machine.keks[1:]
    open_files = partial(
        open_node,
        machine.files,
        DIRECTORY,
        kek,
        machine.random.randbytes,
        KEEP,
        founding.limits,
        machine.vocabulary,
        others,
    )
    keys = OpeningKeys(machine.keks)
    opened, copy = open_with_repair(open_files, machine.files, DIRECTORY, keys, machine.clock.wall_ms())
    if copy is not None:
        if not machine.damage:
            raise Violation(f"{machine.name} has replaced its data file, which no fault had damaged")
        machine.world.counts["last known good put back"] += 1
    return opened


class Worker:
    """A thread of the process, which does one piece of work after another. Implements `cluster.node.offload.Offload`.

    Each piece takes some time; its effects happen either at the beginning or at the end of that time.
    """

    def __init__(self, machine: Machine, process: Process, duration_s: Callable[[], float]) -> None:
        self._machine = machine
        self._process = process
        self._duration_s = duration_s
        self._queue: deque[tuple[Callable[[], Any], Callable[[Any], None], Callable[[Exception], None]]] = deque()
        self._busy = False

    def __call__[T](
        self, work: Callable[[], T], then: Callable[[T], None], failed: Callable[[Exception], None]
    ) -> None:
        self._queue.append((work, then, failed))
        if not self._busy:
            self._begin()

    def _begin(self) -> None:
        self._busy = True
        work, then, failed = self._queue.popleft()
        ended = self._run(work) if self._machine.random.random() < 0.5 else None
        self._machine.later(self._process, self._duration_s(), self._end, ended, work, then, failed)

    def _end(
        self,
        ended: WorkResult | None,
        work: Callable[[], Any],
        then: Callable[[Any], None],
        failed: Callable[[Exception], None],
    ) -> None:
        ended = ended or self._run(work)
        self._busy = False
        if ended.error is None:
            then(ended.result)
        else:
            failed(ended.error)
        if self._queue and not self._busy:
            self._begin()

    @staticmethod
    def _run(work: Callable[[], Any]) -> WorkResult:
        try:
            return WorkResult(work(), None)
        except DatastoreError as error:
            return WorkResult(None, error)


class WorkResult(NamedTuple):
    """The result of a piece of work, or its error."""

    result: Any
    error: Exception | None
