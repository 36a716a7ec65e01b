"""Sends this member's digests to its peers, and compares theirs (`agreement` has the rules).

Followers normally send to the leader only. A follower that differs from its leader could then never learn the digests
of the others, so during a dispute every member sends its digest to all others.
"""

import math
from collections.abc import Callable

from cluster.raft.agreement import Agreement, DigestVerdict
from cluster.raft.errors import Diverged
from cluster.raft.membership import Membership


class Digests:
    """Sends a digest to each peer every `interval` seconds at most."""

    def __init__(
        self,
        membership: Membership,
        interval: float,
        monotonic: Callable[[], float],
        log_event: Callable[..., None],
    ) -> None:
        self._membership = membership
        self._interval = interval
        self._monotonic = monotonic
        self._log_event = log_event
        self._agreement = Agreement(len(membership.configuration.members))
        self._announced_at: dict[str, float] = {}

    @property
    def disputed_index(self) -> int | None:
        return self._agreement.disputed_index

    def record_own_digest(self, index: int, digest: bytes) -> None:
        """Record this member's digest after `index`. Raises Diverged if a majority has another one."""
        self._act_on_verdict(self._agreement.record_own_digest(index, digest), index, "")

    def record_peer_digest(self, peer: str, index: int, digest: bytes) -> None:
        """Record a peer's digest after `index`. Raises Diverged if a majority differs from this member."""
        self._act_on_verdict(self._agreement.record_peer_digest(peer, index, digest), index, peer)

    def take_digest_for(self, peer: str) -> tuple[int, bytes] | None:
        """The digest for the next frame to `peer`, or None if it is not due yet."""
        if not self._is_due(peer):
            return None
        self._announced_at[peer] = self._monotonic()
        return self._agreement.next_announcement()

    def list_peers_awaiting_digest(self) -> list[str]:
        """The peers that must get a digest during a dispute, even if no other frame is due."""
        if self._agreement.disputed_index is None:
            return []
        return [peer for peer in self._membership.others if self._is_due(peer)]

    def on_configuration_changed(self) -> None:
        self._agreement.members = len(self._membership.configuration.members)

    def forget(self) -> None:
        """Forget this member's digests, after a snapshot replaced the state."""
        self._agreement.forget()

    def _is_due(self, peer: str) -> bool:
        return self._monotonic() - self._announced_at.get(peer, -math.inf) >= self._interval

    def _act_on_verdict(self, verdict: DigestVerdict, index: int, peer: str) -> None:
        if verdict is DigestVerdict.MINORITY:
            self._log_event("state_diverged", index=index, peer=peer)
            raise Diverged(index)
        if verdict is DigestVerdict.DIFFERENT:
            self._log_event("digests_differ", index=index, peer=peer)
