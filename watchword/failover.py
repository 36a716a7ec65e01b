"""Failover: the order, delays and timeouts of a call's attempts. It does no I/O; time and randomness are passed in.

All attempts of a call carry the same request id, so retries are safe: the cluster repeats its first response.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass, replace


@dataclass(frozen=True, slots=True)
class FailoverPolicy:
    """The limits of attempts and of the waits between them.

    `attempt_s_max` is shorter than a call, so that a node that hangs costs only a part of the call's time. The wait
    before a further round begins with `backoff_first_s` and doubles up to `backoff_s_max`. Half of it is random.
    After `hedge_s` without an answer, a call of a sign-in goes to the next node as well, and the first answer counts.
    """

    attempt_s_max: float = 2.5
    attempt_s_min: float = 0.05
    backoff_first_s: float = 0.05
    backoff_s_max: float = 1.0
    hedge_s: float = 1.0

    def __post_init__(self) -> None:
        assert 0 < self.attempt_s_min <= self.attempt_s_max
        assert 0 < self.backoff_first_s <= self.backoff_s_max

    def allowing(self, attempt_s: float) -> FailoverPolicy:
        """This policy with at least so much time for each attempt."""
        return replace(self, attempt_s_max=max(self.attempt_s_max, attempt_s))


class RetryBudget:
    """Limits how many calls of a client are retried after an overloaded node refused them.

    Each refusal takes one from the budget, and each answer returns a tenth. Below half of the budget, refused calls are
    not retried. Otherwise each would return up to ten times and prolong the overload (gRFC A6, "throttling").

    Hedged attempts have a budget of their own, to which each answer adds a twentieth. A refusal empties it.
    """

    MOST = 100.0
    ANSWER = 0.1
    ANSWER_FOR_HEDGES = 0.05

    def __init__(self) -> None:
        self._left = self._hedges = self.MOST

    def answered(self) -> None:
        self._left = min(self.MOST, self._left + self.ANSWER)
        self._hedges = min(self.MOST, self._hedges + self.ANSWER_FOR_HEDGES)

    def hedge(self) -> bool:
        """Count a hedged attempt, if one is allowed."""
        is_allowed = self._hedges >= 1.0
        if is_allowed:
            self._hedges -= 1.0
        return is_allowed

    def refused(self) -> bool:
        """Count a refusal; return whether to retry the call."""
        self._left = max(0.0, self._left - 1.0)
        self._hedges = 0.0
        return self._left > self.MOST / 2


class ReconnectBudget:
    """Limits how often the connection to one endpoint is replaced, since each TLS handshake costs a node time."""

    AT_ONCE = 8
    EVERY_S = 5.0

    def __init__(self) -> None:
        self._full_at = -math.inf  # when the whole budget is available again; each connection adds EVERY_S
        self._overloaded_at = -math.inf

    def overloaded(self, now: float) -> None:
        self._overloaded_at = now

    def take(self, now: float, *, is_silent: bool) -> bool:
        """Count a new connection, if one is allowed. A recent overload explains a silence, and so allows none."""
        is_explained = is_silent and now - self._overloaded_at < self.EVERY_S
        if is_explained or self._full_at - now > (self.AT_ONCE - 1) * self.EVERY_S:
            return False
        self._full_at = max(self._full_at, now) + self.EVERY_S
        return True


@dataclass(frozen=True, slots=True)
class Attempt:
    """One attempt: wait `delay_s`, then ask the endpoint with the index `endpoint`, for at most `timeout_s`."""

    endpoint: int
    delay_s: float
    timeout_s: float


class Failover:
    """The attempts of one call.

    The first attempt at each endpoint follows without a wait, beginning with the endpoint `first`. Later attempts, and
    those after an overloaded node, wait for a partly random time. `deadline` and each `now` are readings of the same
    monotonic clock. `random` returns values from 0 up to, but not including, 1. The first `attempts_min` attempts
    are made even after the deadline.
    """

    def __init__(
        self,
        policy: FailoverPolicy,
        endpoints: int,
        first: int,
        deadline: float,
        random: Callable[[], float],
        attempts_min: int = 0,
    ) -> None:
        assert 0 <= first < endpoints
        self._policy = policy
        self._endpoints = endpoints
        self._first = first
        self._deadline = deadline
        self._random = random
        self._attempts_min = attempts_min
        self._attempts = 0
        self._overloads = 0
        self._retry_after_s = 0.0

    def next(self, now: float) -> Attempt | None:
        """The next attempt, or None if the remaining time is too short for one."""
        delay_s = self._delay_s()
        left_s = self._deadline - now - delay_s
        if self._attempts < self._attempts_min:
            left_s = self._policy.attempt_s_max
        if left_s < self._policy.attempt_s_min:
            return None
        endpoint = (self._first + self._attempts) % self._endpoints
        self._attempts += 1
        return Attempt(endpoint, delay_s, min(left_s, self._policy.attempt_s_max))

    def failed(self, *, overloaded: bool = False, retry_after_s: float = 0.0) -> None:
        """Note that an attempt got no decision. `overloaded` says that the node's queue was full.

        The attempt may be older than this object: a call gets a new one when a name's addresses become known.
        """
        self._overloads += overloaded
        self._retry_after_s = max(retry_after_s, 0.0)
        if not overloaded and self._attempts < self._endpoints:
            self._retry_after_s = 0.0  # the wait that one node asks for does not apply to the next node

    def _delay_s(self) -> float:
        repeats = max(self._attempts - self._endpoints + 1, self._overloads, 0)
        if repeats == 0:
            return 0.0
        policy = self._policy
        backoff_s = min(policy.backoff_first_s * 2.0 ** min(repeats - 1, 32), policy.backoff_s_max)
        jittered_s = backoff_s * (0.5 + self._random() / 2)
        return max(jittered_s, min(self._retry_after_s, policy.backoff_s_max) * (1.0 + self._random() / 4))
