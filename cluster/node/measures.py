"""Counters and histograms of a node. Counting is cheap; the text for Prometheus is made when it is requested."""

from bisect import bisect_left
from collections import Counter
from collections.abc import Sequence
from typing import Final

# From a sync of a fast disk to the longest deadline.
SECONDS: Final = (0.0005, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.125, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0)
SIZES: Final = (1, 2, 4, 8, 16, 32, 64, 128, 256, 512)


class Histogram:
    """The number of values in each bucket. `bounds` are the buckets' inclusive upper ends, in rising order."""

    __slots__ = ("bounds", "counts", "total")

    def __init__(self, bounds: Sequence[float]) -> None:
        assert list(bounds) == sorted(set(bounds)), "the bounds of buckets rise"
        self.bounds = tuple(bounds)
        self.counts = [0] * (len(self.bounds) + 1)
        self.total = 0.0

    def observe(self, value: float) -> None:
        self.counts[bisect_left(self.bounds, value)] += 1
        self.total += value

    def buckets(self) -> list[tuple[str, float]]:
        """Each upper bound, up to +Inf, with the number of values that do not exceed it, as Prometheus wants them."""
        buckets = []
        below = 0
        for bound, count in zip((*map(str, self.bounds), "+Inf"), self.counts, strict=True):
            below += count
            buckets.append((bound, float(below)))
        return buckets


class Measures:
    """Everything that a node counts since its start. Only the event loop's thread changes it."""

    def __init__(self) -> None:
        self.decisions = Counter[str]()  # by reason
        # Calls and text messages that ended in the cluster, by method and reason.
        self.challenges = Counter[tuple[str, str]]()
        self.unanswered = Counter[str]()  # by cause
        self.commit_seconds = Histogram(SECONDS)
        self.call_seconds: dict[str, Histogram] = {}  # by method
        self.calls = Counter[tuple[str, str]]()  # by method and status
        self.groups_per_entry = Histogram(SIZES)
        self.commands_per_group = Histogram(SIZES)
        self.sync_seconds = Histogram(SECONDS)
        self.leader_changes = 0
        self.elections = 0
        self.digest_mismatches = 0
        self.snapshots_installed = 0
        self.scrapes_refused = 0
        self.damage_found = Counter[str]()  # by kind of file, like `damage_mended`
        self.damage_mended = Counter[str]()
        self.damaged_files = 0  # not repaired yet
        self.set_aside_files = 0
        self.read_back_ms: int | None = None  # time of the last complete read of all files

    def record_call(self, method: str, status: str, seconds: float | None) -> None:
        """Count an answered call. `method` ("/package.Service/Method") exists, which bounds the number of counters."""
        self.calls[method, status] += 1
        if seconds is None:
            return
        histogram = self.call_seconds.get(method)
        if histogram is None:
            histogram = self.call_seconds[method] = Histogram(SECONDS)
        histogram.observe(seconds)
