"""Detects a peer that came back with an older copy of its files. Pure.

Such a member would vote a second time in a term, and would lack entries that it has acknowledged. Each frame carries
the term and the last log index with which the sender's process started. If they are behind what an earlier process of
that member has reached, the files are an older copy.
"""

from collections import OrderedDict
from dataclasses import dataclass, field
from typing import Final

_SESSIONS_KEPT: Final = 16


@dataclass(slots=True)
class PeerHistory:
    """What this node has seen of one peer since this node's own start.

    `term` is the highest term in the peer's frames; a peer sends a term only after it is on its disk.
    `acknowledged_index` is the highest index that the peer had on its disk in `acknowledged_term`. As a follower the
    peer acknowledged it; as a leader it sent its own synced index.
    """

    term: int = 0
    acknowledged_term: int = 0
    acknowledged_index: int = 0
    _sound: OrderedDict[bytes, None] = field(default_factory=OrderedDict)

    def admit(self, session: bytes, start_term: int, start_index: int, term: int) -> bool:
        """Whether to accept a frame: False if the sender's process came back with an older copy.

        The first frame decides for the whole session. Late frames of an earlier, sound session are accepted: their
        claims were on disk, and the network may deliver them after the frames of the next session.
        """
        if session not in self._sound:
            if self._is_behind(start_term, start_index):
                return False
            self._sound[session] = None
            if len(self._sound) > _SESSIONS_KEPT:
                self._sound.popitem(last=False)
        self.term = max(self.term, term)
        return True

    def distrust(self, session: bytes) -> None:
        """Check this session's next frame like a first one, because a VM snapshot has resumed an older process."""
        self._sound.pop(session, None)

    def _is_behind(self, start_term: int, start_index: int) -> bool:
        return start_term < self.term or (
            start_term == self.term == self.acknowledged_term and start_index < self.acknowledged_index
        )

    def record_acknowledgment(self, term: int, index: int) -> None:
        if term > self.acknowledged_term:
            self.acknowledged_term = term
            self.acknowledged_index = index
        elif term == self.acknowledged_term:
            self.acknowledged_index = max(self.acknowledged_index, index)
