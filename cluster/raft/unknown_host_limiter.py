"""Rate-limits TLS handshakes on the peer port, since they take time from the event loop that runs Raft."""

import math


class UnknownHostLimiter:
    """Limits the rate of connections from hosts that are not members.

    It is a token bucket, with a burst of `at_once` and a rate of `a_second`.
    """

    def __init__(self, at_once: int, a_second: float) -> None:
        self._hosts: set[str] = set()
        self._at_once = float(at_once)
        self._a_second = a_second
        self._tokens = self._at_once
        self._refilled_at = -math.inf

    def add(self, host: str) -> None:
        self._hosts.add(host)

    def admits(self, host: str, now: float) -> bool:
        """Whether a connection from `host` is allowed at `now`, in monotonic seconds."""
        if host in self._hosts:
            return True
        self._tokens = min(self._at_once, self._tokens + (now - self._refilled_at) * self._a_second)
        self._refilled_at = now
        if self._tokens < 1.0:
            return False
        self._tokens -= 1.0
        return True
