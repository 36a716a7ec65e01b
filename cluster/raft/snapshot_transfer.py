"""Sends and receives snapshots: a data file in parts, one part in flight for each follower.

A follower acknowledges a snapshot only after it is installed (paper, section 7). It does not install one whose last
entry its log already holds (InstallSnapshot RPC, rule 6).
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from cluster.raft.follower import Follower
from cluster.raft.membership import Configuration
from cluster.raft.messages import AppendReply, SnapshotChunk, SnapshotReply
from cluster.raft.pysyncobj_patches import Core
from cluster.raft.settings import RaftSettings
from cluster.raft.wire import Wire
from datastore.journal import Journal


@dataclass(frozen=True, slots=True)
class SnapshotMeta:
    """A published data file: the last log entry that it includes, and its unique name."""

    index: int
    term: int
    stamp_ms: int
    running_digest: bytes
    size_bytes: int
    name: str


class VerifiedSnapshot(Protocol):
    """A received data file that has been verified and decoded."""

    @property
    def configuration(self) -> Configuration:
        """The members in its state."""

    def commit(self) -> None:
        """Replace the state by this one. It works in memory only, so it can't fail."""


class Snapshots(Protocol):
    """The node's data files.  `done` is called later or at once, in the thread that calls the engine."""

    def latest_snapshot_meta(self) -> SnapshotMeta | None: ...
    def read(self, meta: SnapshotMeta, offset: int, length: int, done: Callable[[bytes | None], None]) -> None:
        """Read a part. `done(None)`: the file was removed."""

    def receive(self, meta: SnapshotMeta, offset: int, chunk: bytes, done: Callable[[bool], None]) -> None:
        """Store a part; offset 0 begins a new file. `done(False)`: it failed, and the sender must start again."""

    def install(self, meta: SnapshotMeta, done: Callable[[VerifiedSnapshot | None], None]) -> None:
        """Verify the whole received file. `done(None)`: it is damaged."""


@dataclass(slots=True)
class _OutgoingSnapshot:
    meta: SnapshotMeta
    term: int
    offset: int = 0
    reading: bool = False
    sent: float | None = None


class SnapshotSender:
    """The leader's side: one snapshot in progress for each follower."""

    def __init__(
        self, wire: Wire, snapshots: Snapshots, settings: RaftSettings, monotonic: Callable[[], float]
    ) -> None:
        self._wire = wire
        self._snapshots = snapshots
        self._settings = settings
        self._monotonic = monotonic
        self._sending: dict[str, _OutgoingSnapshot] = {}
        self.core: Core  # set by the engine, which the core needs first

    def start(self, peer: str) -> SnapshotMeta | None:
        meta = self._snapshots.latest_snapshot_meta()
        if meta is not None:
            self._sending[peer] = _OutgoingSnapshot(meta, self.core.term)
        return meta

    def send_next_chunk(self, peer: str) -> bool:
        """Send the next part, or repeat the last one if no answer came. False if no snapshot is in progress."""
        sending = self._sending.get(peer)
        if sending is None:
            return False
        now = self._monotonic()
        if not sending.reading and (sending.sent is None or now - sending.sent >= 2 * self._settings.retransmit):
            self._read_and_send_chunk(peer, sending)
        return True

    def on_reply(self, peer: str, name: str, offset: int) -> None:
        sending = self._sending.get(peer)
        if sending is None or sending.meta.name != name or offset > sending.meta.size_bytes:
            return
        if offset != sending.offset or offset == 0:
            sending.offset = offset
            if offset < sending.meta.size_bytes and not sending.reading:
                self._read_and_send_chunk(peer, sending)

    def forget(self, peer: str) -> None:
        self._sending.pop(peer, None)

    def forget_all(self) -> None:
        self._sending.clear()

    def _read_and_send_chunk(self, peer: str, sending: _OutgoingSnapshot) -> None:
        sending.reading = True
        sending.sent = self._monotonic()
        offset = sending.offset
        length = min(self._settings.snapshot_chunk_bytes, sending.meta.size_bytes - offset)

        def on_read(data: bytes | None) -> None:
            if self._sending.get(peer) is not sending:
                return
            sending.reading = False
            # If this node has lost leadership meanwhile, sending the part in a newer term would claim leadership of it.
            if data is None or not self.core.is_leader or self.core.term != sending.term:
                self.forget(peer)
                return
            meta = sending.meta
            self._wire.post(
                peer,
                SnapshotChunk(
                    meta.name, meta.index, meta.term, meta.stamp_ms, meta.running_digest, meta.size_bytes, offset, data
                ),
            )

        self._snapshots.read(sending.meta, offset, length, on_read)


@dataclass(slots=True)
class _IncomingSnapshot:
    meta: SnapshotMeta
    stored: int = 0
    busy: bool = False


class SnapshotReceiver:
    """The follower's side. `installed(meta, configuration)` is called after journal and state were replaced."""

    def __init__(
        self,
        journal: Journal,
        wire: Wire,
        snapshots: Snapshots,
        follower: Follower,
        installed: Callable[[SnapshotMeta, Configuration], None],
    ) -> None:
        self._journal = journal
        self._wire = wire
        self._snapshots = snapshots
        self._follower = follower
        self._installed = installed
        self._receiving: _IncomingSnapshot | None = None
        self.core: Core  # set by the engine, which the core needs first

    def on_chunk(self, peer: str, term: int, chunk: SnapshotChunk) -> None:
        if not self._follower.follow(peer, term):
            return
        self._follower.record_leader_commit(chunk.index)
        meta = SnapshotMeta(
            chunk.index, chunk.index_term, chunk.stamp_ms, chunk.running_digest, chunk.size_bytes, chunk.name
        )
        if self._log_includes(meta):
            self._receiving = None
            self._wire.post(peer, AppendReply(True, meta.index), claims=True)
            return
        incoming = self._receiving
        if incoming is not None and incoming.busy:
            return
        if incoming is None or incoming.meta != meta:
            incoming = self._receiving = _IncomingSnapshot(meta)
            self._follower.filled_to = meta.index
        if chunk.offset != incoming.stored or not chunk.data:
            self._wire.post(peer, SnapshotReply(meta.name, incoming.stored))
            return
        self._store(peer, incoming, chunk.data)

    def _log_includes(self, meta: SnapshotMeta) -> bool:
        """Whether the log already holds the snapshot's last entry, so that the snapshot is not needed."""
        return meta.index <= self.core.commit_index or self._journal.term_at(meta.index) == meta.term

    def _store(self, peer: str, incoming: _IncomingSnapshot, data: bytes) -> None:
        incoming.busy = True

        def on_stored(stored: bool) -> None:
            if self._receiving is not incoming:
                return
            incoming.busy = False
            if not stored:
                self._receiving = None
                self._wire.post(peer, SnapshotReply(incoming.meta.name, 0))
                return
            incoming.stored += len(data)
            self._wire.post(peer, SnapshotReply(incoming.meta.name, incoming.stored))
            if incoming.stored >= incoming.meta.size_bytes:
                self._install(peer, incoming)

        self._snapshots.receive(incoming.meta, incoming.stored, data, on_stored)

    def _install(self, peer: str, incoming: _IncomingSnapshot) -> None:
        incoming.busy = True
        meta = incoming.meta

        def on_verified(file: VerifiedSnapshot | None) -> None:
            if self._receiving is incoming:
                self._receiving = None
            if file is None:
                self._wire.post(peer, SnapshotReply(meta.name, 0))
                return
            if not self._log_includes(meta):
                file.commit()
                self._journal.install(meta.index, meta.term)
                self.core.on_snapshot_installed(meta.index)
                self._installed(meta, file.configuration)
            self._wire.post(peer, AppendReply(True, meta.index), claims=True)

        self._snapshots.install(meta, on_verified)
