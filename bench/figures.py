"""Percentiles, medians over rounds, and processor time."""

import statistics
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

import psutil


def percentile(values: Sequence[float], percent: float) -> float:
    """The nearest-rank percentile. There is at least one value."""
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(len(ordered) * percent / 100))]


def median(values: Iterable[float]) -> float:
    return statistics.median(values)


@dataclass(frozen=True, slots=True)
class Spread:
    """The p50, the p99 and the maximum of many durations, in milliseconds."""

    p50_ms: float
    p99_ms: float
    max_ms: float

    @classmethod
    def of(cls, durations_s: Sequence[float]) -> Spread:
        return cls(
            percentile(durations_s, 50) * 1e3, percentile(durations_s, 99) * 1e3, percentile(durations_s, 100) * 1e3
        )


def processor_time_s(pid: int) -> float:
    """The processor time of a process so far, in seconds."""
    times = psutil.Process(pid).cpu_times()
    return float(times.user + times.system)


def core_wait_s(pid: int) -> float:
    """For how long a process's main thread has been ready to run, but without a core."""
    return int(Path(f"/proc/{pid}/schedstat").read_bytes().split()[1]) / 1e9


def pace_ms() -> float:
    """The processor time of a fixed piece of work. It shows when a virtual machine is slower than before."""
    began = time.thread_time()
    total = 0
    for number in range(20_000):
        total += number * number
    return (time.thread_time() - began) * 1e3


class StolenTime:
    """The processor time that a virtual machine wanted and its host gave to others, from now on."""

    def __init__(self) -> None:
        self._before = psutil.cpu_times()

    def share(self) -> float:
        """Of the time that the machine wanted."""
        user, system, stolen = (
            float(getattr(psutil.cpu_times(), name, 0) - getattr(self._before, name, 0))
            for name in ("user", "system", "steal")
        )
        return stolen / (user + system + stolen) if stolen else 0.0


class CpuMeter:
    """The processor time of some processes, in seconds."""

    def __init__(self, pids: Iterable[int]) -> None:
        self._pids = list(pids)
        self._before = self._used()

    def _used(self) -> float:
        return sum(processor_time_s(pid) for pid in self._pids)

    def used_s(self) -> float:
        """The processor time since the meter was created."""
        return self._used() - self._before


def medians(
    rounds: Sequence[dict[str, float]], combine: Callable[[Iterable[float]], float] = median
) -> dict[str, float]:
    """The median of each figure over the rounds."""
    return {name: combine([each[name] for each in rounds]) for name in rounds[0]}
