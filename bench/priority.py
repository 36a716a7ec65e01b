"""Who goes first in a bench. Linux shares processor time among sessions first, as among systemd's services.

These are autogroups (sched(7)). They are weighted in steps of `nice`; ten steps are about a factor of ten.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

# As the units in packaging/ have it by CPUWeight=.
NODE: Final = -10
CONNECTOR: Final = 7
WEB: Final = 10
# What would be on other machines. It doesn't wait for the nodes, or takes no time from them.
FIRST: Final = -15
LAST: Final = 19


def weigh(pid: int, niceness: int) -> None:
    """Set the weight of a process's session. Only root may raise it."""
    with suppress(OSError):  # other systems have no autogroups
        Path(f"/proc/{pid}/autogroup").write_text(str(niceness), encoding="ascii")


@contextmanager
def weighing(niceness: int) -> Iterator[None]:
    """Set the weight of this process's session for a while."""
    weigh(os.getpid(), niceness)
    try:
        yield
    finally:
        weigh(os.getpid(), 0)
