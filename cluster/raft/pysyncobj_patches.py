"""pysyncobj with its unsafe parts replaced. This is the only module that imports it.

It uses private names of pysyncobj, so `check_version` accepts only one exact version. Each replacement has a comment
with its reason, and development/pysyncobj.md lists them all.
"""

import _socket
import importlib.metadata
import logging
import socket
import zlib
from collections.abc import Sequence
from typing import Any, Final, Protocol

import pysyncobj.syncobj as _engine
from pysyncobj.config import SERIALIZER_STATE, SyncObjConf
from pysyncobj.node import Node
from pysyncobj.syncobj import SyncObj
from pysyncobj.transport import Transport

from cluster.raft.errors import SafetyViolation
from cluster.raft.log import EngineLog

# pysyncobj replaces this function by one for Windows, in the whole process and on every system. Restore it.
socket.inet_ntop = _socket.inet_ntop

PINNED_VERSION: Final = "0.3.17"
ENTRY_BYTES_MAX: Final = 4 * 1024 * 1024
FOLLOWER = 0
CANDIDATE = 1
LEADER = 2


def check_version() -> None:
    version = importlib.metadata.version("pysyncobj")
    if version != PINNED_VERSION:
        raise SafetyViolation(f"pysyncobj {version} is installed, but only {PINNED_VERSION} is supported")


class Seams(Protocol):
    """The tasks that the replaced parts of pysyncobj pass to our engine."""

    def monotonic(self) -> float: ...
    def random(self) -> float: ...
    def may_campaign(self) -> bool: ...
    def replicate(self) -> None: ...
    def apply_committed(self) -> bool: ...
    def became_leader(self) -> None: ...
    def send(self, member_id: str, message: dict[str, Any]) -> None: ...


class _Injected:
    """Clock and randomness for pysyncobj's module globals, taken from the engine that is called at the moment."""

    seams: Seams
    last: float = 0.0

    def monotonic(self) -> float:
        # Some loops in pysyncobj end only when time has passed, so time must advance at every call.
        self.last = max(self.last + 1e-9, self.seams.monotonic())
        return self.last

    def random(self) -> float:
        return self.seams.random()


_injected = _Injected()


class _NoSerializer:
    """Disables pysyncobj's own snapshots, which can replace the last good one by a half-written file."""

    def __init__(self, *_: object) -> None:
        pass

    def checkSerializing(self) -> tuple[int, None]:  # noqa: N802
        return SERIALIZER_STATE.NOT_SERIALIZING, None

    def getTransmissionData(self, _: object) -> tuple[bytes, bool, bool]:  # noqa: N802
        # "In progress" would make one tick spin for its whole period.
        return b"", True, True

    def setTransmissionData(self, _: object) -> bool:  # noqa: N802
        return False

    def cancelTransmisstion(self, _: object) -> None:  # noqa: N802
        pass

    def serialize(self, *_: object) -> None:
        raise SafetyViolation("the engine attempted to write a snapshot by itself")

    def deserialize(self) -> None:
        raise SafetyViolation("the engine attempted to read a snapshot by itself")


class _NoPickle:
    """Refuses pickle. No part of pysyncobj that we use needs it, so a call is a bug or an attack."""

    @staticmethod
    def loads(_: bytes) -> None:
        raise SafetyViolation("the engine attempted to unpickle bytes")

    @staticmethod
    def dumps(*_: object) -> None:
        raise SafetyViolation("the engine attempted to pickle an object")


class _NoPoller:
    def poll(self, _: float) -> None:
        pass

    def subscribe(self, *_: object) -> None:
        pass

    def unsubscribe(self, *_: object) -> None:
        pass


class _GlobalRandom:
    """Replaces the module `random`, of which pysyncobj uses one function."""

    @staticmethod
    def random() -> float:
        return _injected.random()


def _replace_module_names() -> None:
    replacements: dict[str, Any] = {
        "monotonicTime": _injected.monotonic,
        "random": _GlobalRandom,
        "createPoller": lambda _: _NoPoller(),
        "PIPE_NOTIFIER_ENABLED": False,
        "createJournal": lambda log: log,
        "Serializer": _NoSerializer,
        "pickle": _NoPickle,
        "logger": _silent_logger(),
    }
    for name, replacement in replacements.items():
        if not hasattr(_engine, name):
            raise SafetyViolation(f"pysyncobj.syncobj has no {name}")
        setattr(_engine, name, replacement)


def _silent_logger() -> logging.Logger:
    # It logs tracebacks of conditions for which we raise errors of our own.
    logger = logging.getLogger("pysyncobj.replaced")
    logger.disabled = True
    return logger


check_version()
_replace_module_names()


class Peer(Node):  # type: ignore[misc]
    """A member in pysyncobj's sets. Its hash, and so the order of these sets, is the same in every process."""

    def __hash__(self) -> int:
        return zlib.crc32(self.id.encode())


class GuardTransport(Transport):  # type: ignore[misc]
    """Passes pysyncobj's messages to our engine, and opens no connection."""

    ready = True

    def __init__(self, seams: Seams) -> None:
        super().__init__(None, None, ())
        self._seams = seams

    def send(self, node: Node, message: dict[str, Any]) -> bool:
        self._seams.send(node.id, message)
        return True

    def addNode(self, _: Node) -> None:  # noqa: N802
        raise SafetyViolation("the engine attempted to change the membership")

    def dropNode(self, _: Node) -> None:  # noqa: N802
        raise SafetyViolation("the engine attempted to change the membership")

    def destroy(self) -> None:
        pass


class Core(SyncObj):  # type: ignore[misc]
    """pysyncobj's timers, vote and commit rules and append handler, without the parts that break Raft."""

    def __init__(
        self,
        member_id: str,
        peers: list[str],
        log: EngineLog,
        applied_index: int,
        seams: Seams,
        *,
        election_timeout_min: float,
        election_timeout_max: float,
        heartbeat: float,
    ) -> None:
        self._seams = seams
        self._log = log
        self.enter()
        configuration = SyncObjConf(
            autoTick=False,
            useFork=False,
            appendEntriesUseBatch=False,
            dynamicMembershipChange=False,
            fullDumpFile=None,
            journalFile=log,
            appendEntriesPeriod=heartbeat,
            raftMinTimeout=election_timeout_min,
            raftMaxTimeout=election_timeout_max,
            leaderFallbackTimeout=election_timeout_max,
            connectionTimeout=2 * election_timeout_max,
            appendEntriesBatchSizeBytes=2 * ENTRY_BYTES_MAX,
            commandsWaitLeader=False,
        )
        super().__init__(
            Peer(member_id),
            [Peer(peer) for peer in peers],
            configuration,
            nodeClass=Peer,
            transport=GuardTransport(seams),
        )
        self._SyncObj__raftLastApplied = applied_index

    # -- entered from outside ----------------------------------------------------------------------------------------
    def enter(self) -> None:
        """Set this engine's clock and randomness in pysyncobj's globals. Call it before every other method."""
        _injected.seams = self._seams
        _injected.last = 0.0

    def step(self) -> None:
        self.doTick(0.0)

    def deliver(self, peer: str, message: dict[str, Any]) -> None:
        self._SyncObj__onMessageReceived(Peer(peer), message)

    def set_connected(self, peer: str, connected: bool) -> None:
        if connected:
            self._SyncObj__onNodeConnected(Peer(peer))
        else:
            self._SyncObj__onNodeDisconnected(Peer(peer))

    def set_other_voters(self, peers: Sequence[str]) -> None:
        """Set the other voters, and keep what is known of those that stay.

        pysyncobj's own `__updateClusterConfiguration` does the same, but sets no response time for a new peer.
        """
        nodes = {Peer(peer) for peer in peers}
        known: set[Peer] = self.otherNodes
        for node in known - nodes:
            self._SyncObj__raftNextIndex.pop(node, None)
            self._SyncObj__raftMatchIndex.pop(node, None)
            self._SyncObj__lastResponseTime.pop(node, None)
        for node in nodes - known:
            self._SyncObj__raftNextIndex[node] = self._log[-1].index + 1
            self._SyncObj__raftMatchIndex[node] = 0
            self._SyncObj__lastResponseTime[node] = _injected.monotonic()
        self._SyncObj__otherNodes = nodes

    def propose(self, data: bytes) -> None:
        """Append `data` as the leader's next entry, within this call. The engine's queue is empty before and after."""
        assert self.is_leader, "only a leader appends"
        before = self._log[-1].index
        self._applyCommand(data, None)
        while self._log[-1].index == before and self.is_leader:
            # pysyncobj takes nothing if this process was paused for 0.1 s between two of its clock readings: repeat.
            self._checkCommandsToApply()
        assert self._log[-1].index == before + 1, "the entry was not appended"

    def acknowledge(self, peer: str, index: int | None, *, heard: bool) -> None:
        """Report that the follower's log matches ours up to `index`; None if it is alive and no more is known.

        `heard` is False after a sync of our own disk. That is no sign of life from the follower, and must not keep a
        leader without followers in office.
        """
        node = Peer(peer)
        before = self._SyncObj__lastResponseTime.get(node)
        self.deliver(
            peer,
            {
                "type": "next_node_idx",
                "reset": False,
                "success": index is not None,
                "next_node_idx": 0 if index is None else index + 1,
            },
        )
        if not heard and before is not None:
            self._SyncObj__lastResponseTime[node] = before

    def request_transfer(self, peer: str) -> None:
        self.transferLeadership(Peer(peer))

    def step_down(self, term: int) -> None:
        """Follow a higher term (paper, section 5.1), which pysyncobj does not notice by itself."""
        if term > self.term:
            self._SyncObj__setCurrentTerm(term, None)
        self._SyncObj__setState(FOLLOWER)
        self._SyncObj__raftLeader = None
        self._SyncObj__transferInProgress = False

    def time_out_in(self, seconds: float) -> None:
        """Set the election timer."""
        self._SyncObj__raftElectionDeadline = _injected.monotonic() + seconds

    def forget_leader(self) -> None:
        self._SyncObj__raftLeader = None

    def clear_transfer(self) -> None:
        """End a failed transfer; otherwise heartbeats would no longer reset the election timer."""
        self._SyncObj__transferInProgress = False

    def on_snapshot_installed(self, index: int) -> None:
        """Continue after a snapshot: journal and state machine are at `index`."""
        self._SyncObj__raftLastApplied = index
        self._SyncObj__raftCommitIndex = max(index, self.commit_index)
        self._log.setRaftCommitIndex(self.commit_index)

    def advance_applied_index(self) -> int:
        """Advance last-applied, before the entry is applied, so that an error can't cause it to be applied twice."""
        self._SyncObj__raftLastApplied += 1
        return int(self._SyncObj__raftLastApplied)

    # -- its state ---------------------------------------------------------------------------------------------------
    @property
    def is_leader(self) -> bool:
        return bool(self._SyncObj__raftState == LEADER)

    @property
    def is_candidate(self) -> bool:
        return bool(self._SyncObj__raftState == CANDIDATE)

    @property
    def term(self) -> int:
        return int(self._SyncObj__raftCurrentTerm)

    @property
    def leader(self) -> str | None:
        leader = self._SyncObj__raftLeader
        return None if leader is None else str(leader.id)

    @property
    def commit_index(self) -> int:
        return int(self._SyncObj__raftCommitIndex)

    @property
    def applied_index(self) -> int:
        return int(self._SyncObj__raftLastApplied)

    @property
    def opening_index(self) -> int | None:
        """The index of this leader's own no-op."""
        index = self._SyncObj__noopIDx
        return None if index is None else int(index)

    # -- replaced by name --------------------------------------------------------------------------------------------
    def _SyncObj__connectedToAnyone(self) -> bool:  # noqa: N802
        # Called at each tick after the election timeout: the place for a pre-vote.
        return self._seams.may_campaign()

    def _SyncObj__sendAppendEntries(self) -> None:  # noqa: N802
        # `Replication` does this, since pysyncobj sends all unacknowledged entries again after every acknowledgement.
        self._SyncObj__newAppendEntriesTime = _injected.monotonic() + self.conf.appendEntriesPeriod
        self._seams.replicate()

    def _SyncObj__applyLogEntries(self) -> bool:  # noqa: N802
        # pysyncobj's own loop applies an entry again if apply or a callback raises, and passes no index.
        return self._seams.apply_committed()

    def _SyncObj__onBecomeLeader(self) -> None:  # noqa: N802
        self._seams.became_leader()
        super()._SyncObj__onBecomeLeader()

    def _SyncObj__tryLogCompaction(self) -> None:  # noqa: N802
        pass
