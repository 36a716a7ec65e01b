"""The errors of consensus. All but ChangeRefused and FrameRefused stop the node; none is retried."""


class RaftError(Exception):
    """The base of all errors in this package."""


class SafetyViolation(RaftError):
    """A Raft safety property (paper, figure 3) is violated on this node, which stops before it does harm."""


class RolledBack(RaftError):
    """This node runs on an older copy of its files: its peers have seen it acknowledge more."""

    def __init__(self, told_by: str) -> None:
        super().__init__(
            f"member {told_by} has seen this node acknowledge entries that its journal lacks: its files are an "
            "older copy. Run `watchword node recover --dir NODE_DIR` on this machine"
        )
        self.told_by = told_by


class RemovedFromCluster(RaftError):
    """The configuration no longer lists this node."""

    def __init__(self) -> None:
        super().__init__(
            "this node was removed from the cluster. To rejoin, it must join as a new member with an empty directory"
        )


class AnotherProcess(RaftError):
    """Two processes use the same member id, and could vote twice."""

    def __init__(self) -> None:
        super().__init__(
            "another process uses this node's member id: the node's directory, or a copy of it, is in use on "
            "another machine too. Stop one of them, and never run a copy of a node"
        )


class ChangeRefused(RaftError):
    """A change of members is not allowed now, for `reason`. Nothing was changed, and the node goes on."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


class Diverged(RaftError):
    """This node's state differs from what a majority computed from the same log."""

    def __init__(self, index: int) -> None:
        super().__init__(
            f"the state after log index {index} differs from the majority's. Keep this directory for analysis, "
            "remove this member from the cluster and let it join again with an empty directory"
        )
        self.index = index


class FrameRefused(RaftError):
    """A peer sent bytes that are not a frame of this protocol, cluster and incarnation.

    `reason` is one of a fixed set of words, so that a log line never holds the peer's bytes.
    """

    def __init__(self, reason: str) -> None:
        super().__init__(f"frame refused: {reason}")
        self.reason = reason
