"""Creates the first files of a new cluster: certificates, and each node's data file, journal and configuration.

Callers create the files in a temporary directory and rename it as the last step (`rename_into_place`). So an
interrupted bootstrap leaves nothing that looks like a cluster.
"""

import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from cluster.node.certificates.x509 import (
    Credential,
    client_identity,
    issue_client,
    issue_node,
    make_issuing,
    make_root,
    node_identity,
)
from cluster.node.directory import DATA_FILE, journal_directory
from cluster.node.progress import OnProgress, no_progress
from cluster.node.storage.state_file import write_snapshot
from cluster.state.apply import State
from cluster.state.clients.records import IssuingKey
from cluster.state.core.commands import VERSION
from cluster.state.core.names import Address
from cluster.state.core.records import REQUEST_KEY_BYTES, ClusterIdentity, Role
from cluster.state.genesis import FIRST_SETTINGS, genesis
from cluster.state.members.records import Member
from datastore.datafile import Identity
from datastore.files import Files, write_file
from datastore.journal import Journal
from datastore.keys import KeyRing

Random = Callable[[int], bytes]
ID_BYTES = 16

CONFIGURATION_FILE = "watchword.toml"
CA_FILE = "ca.pem"
CERTIFICATE_FILE = "node.pem"
KEY_FILE = "node.key"


@dataclass(frozen=True, slots=True)
class NewNode:
    """A node to create: its name, its addresses, further host names for its certificate, and two of its options."""

    name: str
    client: Address
    peer: Address
    metrics: Address | None = None
    further_hosts: tuple[str, ...] = ()
    listen: str = ""
    location: str = ""

    @property
    def hosts(self) -> tuple[str, ...]:
        return (self.client.host, self.peer.host, *self.further_hosts)


@dataclass(frozen=True, slots=True)
class NewCluster:
    """The identity, certificates, members (by id) and first state of a new cluster."""

    identity: Identity
    root: Credential
    issuing: Credential
    members: dict[str, NewNode]
    state: State


def new_cluster(
    nodes: Sequence[NewNode], clients: dict[str, Sequence[Role]], random: Random, now_ms: int
) -> NewCluster:
    """Create a cluster of these nodes. `clients`: the names of its first clients, with their roles."""
    cluster_id = random(ID_BYTES).hex()
    identity = Identity(cluster_id, 1, random(ID_BYTES).hex())
    root = make_root(cluster_id, now_ms)
    issuing = make_issuing(root, cluster_id, now_ms)
    members = {random(ID_BYTES).hex(): node for node in nodes}
    state = genesis(
        cluster=ClusterIdentity(cluster_id, identity.incarnation_counter, identity.incarnation_id, now_ms, VERSION),
        members={member_id: Member(node.name, str(node.peer), str(node.client)) for member_id, node in members.items()},
        roles={client_identity(cluster_id, name).uri: roles for name, roles in clients.items()},
        issuing_key=IssuingKey(issuing.key_pem, issuing.chain_pem, root.chain_pem),
        digest_key=random(REQUEST_KEY_BYTES),
        settings=FIRST_SETTINGS,
    )
    return NewCluster(identity, root, issuing, members, state)


def write_first_files(
    files: Files,
    directory: Path,
    cluster: NewCluster,
    member_id: str,
    keys: KeyRing,
    random: Random,
    now_ms: int,
) -> None:
    """Write a node's certificate, data file and journal into a new directory. All are durable on return."""
    node = cluster.members[member_id]
    files.make_directory(str(directory))
    credential = issue_node(cluster.issuing, node_identity(cluster.identity.cluster_id, member_id), node.hosts, now_ms)
    write_file(files, directory / CA_FILE, cluster.root.chain_pem)
    write_file(files, directory / CERTIFICATE_FILE, credential.chain_pem)
    write_file(files, directory / KEY_FILE, credential.key_pem)
    write_state(files, directory, cluster.identity, cluster.state, member_id, keys, random, now_ms)


def write_state(
    files: Files,
    directory: Path,
    identity: Identity,
    state: State,
    member_id: str,
    keys: KeyRing,
    random: Random,
    now_ms: int,
    on_progress: OnProgress = no_progress,
) -> None:
    """Write a member's first data file, and the journal that follows it. Both are durable on return."""
    position = state.position
    path = str(directory / DATA_FILE)
    write_snapshot(files, path, identity, keys, random, state.snapshot(), now_ms, on_progress=on_progress)
    Journal.create(
        files,
        journal_directory(directory),
        identity,
        member_id,
        keys,
        random,
        position.index,
        position.term,
    ).close()
    files.sync_directory(str(directory))


def write_client_files(files: Files, directory: Path, cluster: NewCluster, name: str, now_ms: int) -> tuple[str, str]:
    """Write a client's certificate and key, `NAME.pem` and `NAME.key`; returns the names of the files."""
    credential = issue_client(cluster.issuing, client_identity(cluster.identity.cluster_id, name), now_ms)
    write_file(files, directory / f"{name}.pem", credential.chain_pem)
    write_file(files, directory / f"{name}.key", credential.key_pem)
    return f"{name}.pem", f"{name}.key"


def configuration_text(node: NewNode, kek: str, **tables: dict[str, str | int]) -> str:
    """The text of a node's `watchword.toml`. `tables`: further options by table."""
    lines = [
        "# All options: docs/configuration.md",
        f"name = {_quote_toml(node.name)}",
        f"client_address = {_quote_toml(str(node.client))}",
        f"peer_address = {_quote_toml(str(node.peer))}",
        f"kek = {_quote_toml(kek)}",
    ]
    if node.metrics is not None:
        lines.append(f"metrics_address = {_quote_toml(str(node.metrics))}")
    if node.listen:
        lines.append(f"listen = {_quote_toml(node.listen)}")
    if node.location:
        lines.append(f"location = {_quote_toml(node.location)}")
    for table, options in tables.items():
        lines += ["", f"[{table}]"]
        lines += [
            f"{key} = {value if isinstance(value, int) else _quote_toml(value)}" for key, value in options.items()
        ]
    return "\n".join(lines) + "\n"


def _quote_toml(text: str) -> str:
    assert not set(text) & {'"', "\\", "\n"}, "the options written here need no escapes"
    return f'"{text}"'


def rename_into_place(files: Files, temporary: Path, directory: Path) -> None:
    """Give a complete directory its final name, as the last step."""
    files.sync_directory(str(temporary))
    files.replace(str(temporary), str(directory))
    files.sync_directory(os.path.dirname(directory))
