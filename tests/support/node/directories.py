"""Creates, opens, changes and damages the data directories of nodes."""

import os
from pathlib import Path

from cluster.node import bootstrap
from cluster.node.storage.opened_node import OpenedNode, open_node
from cluster.raft import entries
from cluster.state.apply import State
from cluster.state.core.names import Address
from cluster.state.core.records import SCHEMA_VERSION, Role
from datastore import datafile
from datastore.files import RealFiles
from datastore.journal import JournalEntry
from datastore.keys import KeyEncryptionKey, KeyRing, new_kek

NOW = 1_790_000_000_000
KEK = new_kek(os.urandom)
FILES = RealFiles()


def make_cluster(directory: Path, nodes: int = 3, kek: KeyEncryptionKey = KEK, roles=(Role.OPERATOR,)) -> list[Path]:
    directory.chmod(0o700)
    new = [
        bootstrap.NewNode(f"node-{n}", Address("127.0.0.1", 7400 + n), Address("127.0.0.1", 7500 + n))
        for n in range(nodes)
    ]
    cluster = bootstrap.new_cluster(new, {"op": roles}, os.urandom, NOW)
    for member_id, node in cluster.members.items():
        keys = KeyRing.generate(kek, os.urandom)
        bootstrap.write_first_files(FILES, directory / node.name, cluster, member_id, keys, os.urandom, NOW)
    return [directory / node.name for node in new]


def opened(node: Path, kek: KeyEncryptionKey = KEK) -> OpenedNode:
    return open_node(FILES, node, kek, os.urandom, 3)


def close(node: OpenedNode) -> None:
    node.journal.close()


def contents(directory: Path) -> dict[str, bytes]:
    return {str(path): path.read_bytes() for path in sorted(directory.rglob("*")) if path.is_file()}


def append(node: OpenedNode, count: int, term: int = 1) -> None:
    for _ in range(count):
        data = entries.pack_groups(NOW, [])
        node.journal.append(JournalEntry(data, node.journal.last_index + 1, term))
    node.journal.set_term(term, None)
    node.journal.sync()


def advance(state: State, journal_owner: OpenedNode) -> None:
    """Applies the entries in the journal."""
    for index in range(state.position.index + 1, journal_owner.journal.last_index + 1):
        entry = journal_owner.journal.entry(index)
        assert entry is not None
        state.apply(index, entry.term, NOW, [])


def write(node: OpenedNode, state: State, path: str) -> None:
    at = state.position
    datafile.write_data_file(
        FILES,
        path,
        node.identity,
        node.keys,
        os.urandom,
        SCHEMA_VERSION,
        datafile.Position(at.index, at.term, at.stamp_ms, at.running_digest),
        NOW,
        state.records(),
    )


def flip(path: Path) -> None:
    data = bytearray(path.read_bytes())
    data[len(data) * 2 // 3] ^= 1
    path.write_bytes(data)
