"""Warns when the node's disk will be full within 30 days at the last week's rate.

The node notes the free space after each hour that it has run, so the files of other programs count too. No sample has a
time: a jump of the clock changes nothing, and what was written while the node was stopped counts as a single step.
"""

import asyncio
import shutil
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import Annotated, Final

import msgspec

from cluster.node.directory import FREE_SPACE
from cluster.node.problems import Problems
from datastore.private_files import replace_file

FILLING: Final = "disk_filling"
WARNING_DAYS: Final = 30
ENDING_DAYS: Final = 35  # so that a forecast near the limit does not come and go
WEEK: Final = 7
DAY: Final = 24  # samples
SAMPLES: Final = (WEEK + 1) * DAY
SAMPLE_S: Final = 3_600.0
CHECK_S: Final = 60.0
FILE_BYTES_MAX: Final = 32 * SAMPLES
UNUSUAL_DAYS: Final = 2  # an import may reach into a second day
_Samples = list[Annotated[int, msgspec.Meta(ge=0, le=(1 << 63) - 1)]]


def daily_growth(samples: Sequence[int]) -> float | None:
    """Return the bytes that the disk has lost each day of the last week, or None if there are too few samples.

    A day's free space is its highest, which leaves out temporary files. The result is the lower of two rates: the
    week's balance, in which a weekly cleanup counts, and one in which no day counts for more than the third busiest.
    """
    if len(samples) < SAMPLES:
        return None
    days = [max(samples[first:][:DAY]) for first in range(-SAMPLES, 0, DAY)]
    losses = [before - after for before, after in pairwise(days)]
    usual_max = sorted(losses)[-1 - UNUSUAL_DAYS]
    capped_losses = [max(0, min(loss, usual_max)) for loss in losses]
    return min(sum(losses), sum(capped_losses)) / WEEK


def filling_problem(samples: Sequence[int], free_bytes: int, *, is_reported: bool = False) -> str | None:
    """Return the problem for `status`, or None. `is_reported`: it was a problem at the previous check."""
    growth = daily_growth(samples)
    if growth is None or growth <= 0:
        return None
    days = max(free_bytes, *samples[-DAY:]) / growth
    if days >= (ENDING_DAYS if is_reported else WARNING_DAYS):
        return None
    when = f"in about {days:.0f} days" if days >= 2 else "within two days"
    return (
        f"the disk will be full {when}, which stops this node: {free_bytes >> 20:,} MiB are free, and it has lost"
        f" {growth / (1 << 20):,.0f} MiB a day in the last week; enlarge the disk, free up space, or limit the audit"
        " trail with events.keep_files"
    )


class DiskForecast:
    """Keeps the samples in the node's directory, so that they outlast a restart. Without that file, it begins anew."""

    def __init__(self, directory: Path, monotonic: Callable[[], float]) -> None:
        self._directory = directory
        self._monotonic = monotonic
        self._sampled_s = monotonic()
        self._samples: list[int] | None = None
        self._problem: str | None = None

    async def run(self, problems: Problems) -> None:
        """Run until cancelled."""
        while True:
            problems.set(FILLING, await asyncio.to_thread(self.check))
            await asyncio.sleep(CHECK_S)

    def check(self) -> str | None:
        """Take a sample if one is due, and return the problem. Blocks on the disk."""
        if self._samples is None:
            self._samples = self._read_samples()
        with suppress(OSError):  # the scrub and `disk_nearly_full` report a disk that can't be used
            free_bytes = shutil.disk_usage(self._directory).free
            is_due = self._monotonic() >= self._sampled_s + SAMPLE_S
            if is_due:
                self._sampled_s = self._monotonic()
                self._samples = [*self._samples, free_bytes][-SAMPLES:]
            self._problem = filling_problem(self._samples, free_bytes, is_reported=self._problem is not None)
            if is_due:
                replace_file(self._directory / FREE_SPACE, msgspec.json.encode(self._samples))
        return self._problem

    def _read_samples(self) -> list[int]:
        with suppress(OSError, msgspec.DecodeError), (self._directory / FREE_SPACE).open("rb") as file:
            return msgspec.json.decode(file.read(FILE_BYTES_MAX), type=_Samples)
        return []
