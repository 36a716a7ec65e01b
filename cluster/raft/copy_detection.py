"""Decides which of two processes with the same member id must stop: the copy, not the original node."""

import math


class CopyDetection:
    """Counts the refusals in which peers report another process with this member ID. Times are monotonic seconds.

    Followers exchange no messages, so a follower can consider a member dead, accept its copy, and then refuse the
    original. The leader hears from every follower several times a second and is more reliable: while this process
    follows a leader, only the leader's refusals count.
    """

    def __init__(self, own: str, told_s: float, told_again_s: float) -> None:
        """Treat this process as the copy once refusals have lasted `told_s`, with gaps of at most `told_again_s`."""
        self._member_id = own
        self._told_s = told_s
        self._told_again_s = told_again_s
        self._since = -math.inf  # when the present series of refusals began
        self._last = -math.inf
        self.leader: str | None = None  # the member that this process follows, or its own id

    def record_refusal(self, by: str, now: float) -> bool:
        """Count a refusal by a peer, and return whether this process is the copy."""
        if self.leader not in (None, self._member_id, by):
            return False
        if now - self._last > self._told_again_s:
            self._since = now
        self._last = now
        return now - self._since >= self._told_s
