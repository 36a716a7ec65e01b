"""The directory of a stopped node: a data file, and a journal with later entries that add users."""

import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from cluster.node import bootstrap
from cluster.node.storage.opened_node import OpenedNode, open_node
from cluster.node.storage.replay import replay
from cluster.raft import entries
from cluster.raft.messages import Group
from cluster.state.apply import Record, State
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.names import Address
from cluster.state.core.records import SCHEMA_VERSION, Role
from cluster.state.users.commands import AddUser
from datastore.archive import archive_name, write_archive
from datastore.datafile import Position, write_data_file
from datastore.files import RealFiles
from datastore.header import Identity
from datastore.journal import JournalEntry
from datastore.keys import KeyRing, new_kek
from datastore.recipients import OpeningKeys, Recipient

NOW = 1_790_000_000_000
KEK = new_kek(os.urandom)
KEYS = OpeningKeys((KEK,))
FILES = RealFiles()
SECOND = 1000


@dataclass
class Stopped:
    """A node to which a user was added every second after NOW. The entry `index` added user-`index`."""

    directory: Path
    cluster: bootstrap.NewCluster

    @property
    def identity(self) -> Identity:
        return self.cluster.identity

    @property
    def operator(self) -> str:
        return f"watchword://{self.identity.cluster_id}/client/op"

    def open(self) -> OpenedNode:
        return open_node(FILES, self.directory, KEK, os.urandom, 3)

    def entries(self, first: int, last: int, term: int = 1) -> list[JournalEntry]:
        return [self.entry(index, term) for index in range(first, last + 1)]

    def entry(self, index: int, term: int = 1) -> JournalEntry:
        command = pack(AddUser(f"user-{index}"), request_id=f"r-{index}", client=self.operator)
        group = Group(bytes(16), pack_group([command]))
        return JournalEntry(entries.pack_groups(NOW + SECOND * index, [group]), index, term)

    def append(self, last: int, term: int = 1) -> None:
        node = self.open()
        for entry in self.entries(node.journal.last_index + 1, last, term):
            node.journal.append(entry)
        node.journal.set_term(term, None)
        node.journal.sync()
        node.journal.close()

    def state_at(self, index: int) -> State:
        state = State.load(self.cluster.state.position, list(self.cluster.state.records()))
        replay(state, self.entries(2, index), "test")
        return state

    def publish(self, index: int) -> None:
        """Writes and publishes a data file at that index, as a running node does."""
        node = self.open()
        temporary = node.generations.temporary_path("x")
        write_copy(Path(temporary), node.identity, self.state_at(index))
        node.generations.publish(temporary)
        node.journal.close()

    def backup(self, path: Path, index: int, recipients: tuple[Recipient, ...] = ()) -> Path:
        write_copy(path, self.identity, self.state_at(index), recipients)
        return path

    def archive(self, directory: Path, first: int, last: int, digest: bytes | None = None) -> Path:
        path = directory / archive_name(self.identity, first, last)
        running = digest or self.state_at(last).running_digest
        keys = KeyRing.generate(KEK, os.urandom)
        write_archive(FILES, str(path), self.identity, keys, os.urandom, NOW, self.entries(first, last), running)
        return path


def write_copy(
    path: Path,
    identity: Identity,
    state: State,
    recipients: tuple[Recipient, ...] = (),
    records: Sequence[Record] | None = None,
) -> None:
    """`records` replace those of the state."""
    at, ring = state.position, KeyRing.generate(KEK, os.urandom)
    keys = KeyRing(ring.kek, ring.active, recipients=recipients)
    position = Position(at.index, at.term, at.stamp_ms, at.running_digest)
    write_data_file(
        FILES, str(path), identity, keys, os.urandom, SCHEMA_VERSION, position, NOW, records or state.records()
    )


def stopped_node(directory: Path, nodes: int = 3, host: str = "127.0.0.1") -> Stopped:
    """Creates `node-1`, the first node of a cluster, without entries."""
    directory.chmod(0o700)
    new = [
        bootstrap.NewNode(f"node-{n}", Address(host, 7400 + n), Address(host, 7500 + n)) for n in range(1, nodes + 1)
    ]
    cluster = bootstrap.new_cluster(new, {"op": (Role.OPERATOR,), "vpn": (Role.FRONTEND,)}, os.urandom, NOW)
    member_id = next(iter(cluster.members))
    keys = KeyRing.generate(KEK, os.urandom)
    bootstrap.write_first_files(FILES, directory / "node-1", cluster, member_id, keys, os.urandom, NOW)
    return Stopped(directory / "node-1", cluster)


def flip(path: Path, place: int = -40) -> None:
    data = bytearray(path.read_bytes())
    data[place] ^= 1
    path.write_bytes(data)
