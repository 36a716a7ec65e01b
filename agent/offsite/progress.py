"""How far a machine's off-site copy is: what the service tells its agent, and the age that follows. It is pure."""

import re
from collections import deque
from dataclasses import dataclass
from typing import Final

SAMPLES_MAX: Final = 2_000
_LINE: Final = re.compile(
    r"Copied up to entry ([0-9]{1,16}) of incarnation ([0-9a-f-]{1,19}|none)\."
    r"(?: Warning: ([^.]*)\.)?(?: Problem: (.*))?"
)


@dataclass(frozen=True, slots=True)
class Progress:
    """The copies of this machine alone restore the cluster up to `index`. `weakness`: see `Store.weakness`."""

    incarnation: str = "none"
    index: int = 0
    weakness: str = ""
    problem: str = ""

    def line(self) -> str:
        """The service's status, which `systemctl status` also shows."""
        more = f" Warning: {self.weakness}." * bool(self.weakness) + f" Problem: {self.problem}" * bool(self.problem)
        return f"Copied up to entry {self.index} of incarnation {self.incarnation}.{more}"


def progress_in(line: str) -> Progress:
    found = _LINE.fullmatch(line)
    return Progress(found[2], int(found[1]), found[3] or "", found[4] or "") if found else Progress()


class Freshness:
    """Finds the latest moment at which the cluster had no entry that the copies lack.

    So the copies of an idle cluster stay fresh, and they grow old when the node's archive stops, whatever rclone says.
    """

    def __init__(self) -> None:
        self._incarnation = ""
        self._samples: deque[tuple[int, float]] = deque(maxlen=SAMPLES_MAX)
        self.as_of_s: float | None = None

    def note(self, incarnation: str, index: int, now_s: float) -> None:
        """The cluster had committed no entry after `index` at this time."""
        if incarnation != self._incarnation:
            self._incarnation = incarnation
            self.as_of_s = None
            self._samples.clear()
        self._samples.append((index, now_s))

    def take(self, progress: Progress) -> None:
        while self._samples and progress.incarnation == self._incarnation and self._samples[0][0] <= progress.index:
            self.as_of_s = self._samples.popleft()[1]
