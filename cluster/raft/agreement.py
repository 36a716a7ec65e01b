"""Compares state digests between members: the same index must give the same digest. Pure.

Members compare at checkpoints, every CHECKPOINT indices, since two members are rarely at the same index. After a
mismatch, every member announces its digest at that index until the mismatch is resolved.
"""

import enum
from collections import OrderedDict
from typing import Final

from cluster.raft.votes import majority

CHECKPOINT: Final = 16
CHECKPOINTS_KEPT: Final = 512


class DigestVerdict(enum.Enum):
    UNDECIDED = "undecided"
    EQUAL = "equal"
    DIFFERENT = "different"
    MINORITY = "minority"


class Agreement:
    """The digests of this member and its peers at recent checkpoints."""

    def __init__(self, members: int) -> None:
        self.members = members
        self._own: OrderedDict[int, bytes] = OrderedDict()
        self._theirs: OrderedDict[int, dict[str, bytes]] = OrderedDict()
        self._announcements = 0
        self.disputed_index: int | None = None

    def record_own_digest(self, index: int, digest: bytes) -> DigestVerdict:
        """Record this member's digest after `index`, and compare it with those of peers."""
        if index % CHECKPOINT:
            return DigestVerdict.UNDECIDED
        self._own[index] = digest
        while len(self._own) > CHECKPOINTS_KEPT:
            oldest, _ = self._own.popitem(last=False)
            self._theirs.pop(oldest, None)
            if oldest == self.disputed_index:
                self.disputed_index = None
        return self._compare_digests(index)

    def record_peer_digest(self, member: str, index: int, digest: bytes) -> DigestVerdict:
        """Record a peer's digest after `index`, and compare it with this member's."""
        if index % CHECKPOINT:
            return DigestVerdict.UNDECIDED
        if index not in self._own and self._own and index < next(iter(self._own)):
            return DigestVerdict.UNDECIDED
        self._theirs.setdefault(index, {})[member] = digest
        while len(self._theirs) > CHECKPOINTS_KEPT:
            self._theirs.popitem(last=False)
        return self._compare_digests(index)

    def next_announcement(self) -> tuple[int, bytes] | None:
        """The index and digest to send next: the disputed checkpoint, or the newest one if none is disputed.

        Every third call returns the newest checkpoint in any case: a dispute whose minority has left would otherwise
        hide the next one.
        """
        self._announcements += 1
        if self.disputed_index is not None and self.disputed_index in self._own and self._announcements % 3:
            return self.disputed_index, self._own[self.disputed_index]
        if not self._own:
            return None
        index = next(reversed(self._own))
        return index, self._own[index]

    def forget(self) -> None:
        """Forget this member's digests, after a snapshot replaced the state."""
        self._own.clear()
        self.disputed_index = None

    def _compare_digests(self, index: int) -> DigestVerdict:
        own = self._own.get(index)
        theirs = self._theirs.get(index)
        if own is None or not theirs:
            return DigestVerdict.UNDECIDED
        if all(digest == own for digest in theirs.values()):
            return DigestVerdict.EQUAL
        self.disputed_index = index
        votes_by_digest: dict[bytes, int] = {}
        for digest in theirs.values():
            votes_by_digest[digest] = votes_by_digest.get(digest, 0) + 1
        votes_by_digest.pop(own, None)
        if max(votes_by_digest.values()) >= majority(self.members):
            return DigestVerdict.MINORITY
        return DigestVerdict.DIFFERENT
