"""The shared mount for archives and backups: a separate disk, which outlasts every machine.

It may be full, unavailable or slow, and its own machine may lose its power.
"""

import errno

from datastore.errors import NotFound, StorageFailed
from tests.simulation.world import World
from tests.support.datastore.memory_files import MemoryFiles

BACKUPS = "/backups"
AT_ONCE_S = (0.0005, 0.05)  # how long one piece of work takes without faults
AFTERWARDS_S = 2.5  # after a fault, the time within which the nodes try again


class Mount(MemoryFiles):
    """The mount and its faults. It blocks all work until `hangs_until_s`."""

    def __init__(self, world: World) -> None:
        super().__init__(world.random("mount"))
        self._world = world
        self.away = self.full = False
        self.hangs_until_s = 0.0
        self._troubled_s: float | None = None
        self.make_directory(BACKUPS)

    @property
    def in_trouble(self) -> bool:
        trouble = self.away or self.full or self.hangs_until_s > self._world.now
        if trouble:
            self._troubled_s = self._world.now
        return trouble

    @property
    def is_well(self) -> bool:
        return not self.in_trouble and (self._troubled_s is None or self._world.now - self._troubled_s >= AFTERWARDS_S)

    @property
    def was_always_well(self) -> bool:
        return not self.in_trouble and self._troubled_s is None

    def work_s(self) -> float:
        """How long a piece of work takes if it begins now."""
        return max(0.0, self.hangs_until_s - self._world.now) + self.chance.uniform(*AT_ONCE_S)

    def set_trouble(self, kind: str, *, present: bool) -> None:
        """Begins or ends a fault. `kind` is "away" or "full". The time is kept for `is_well`."""
        self._troubled_s = self._world.now
        setattr(self, kind, present)

    def mend(self) -> None:
        self.away = self.full = False
        self.hangs_until_s = self._world.now


class Mounted(MemoryFiles):
    """The mount as one machine uses it. The machine may lose its own power at any operation."""

    def __init__(self, mount: Mount, own: MemoryFiles) -> None:
        super().__init__(mount.chance)
        self._mount, self._own = mount, own
        self._directories = mount._directories

    def enter(self, operation: str, path: str) -> None:
        if self._mount.away:
            raise StorageFailed(path, operation, OSError(errno.ESTALE, "away"))
        self._own.enter(operation, path)

    def list(self, directory: str) -> list[str]:
        self.enter("list", directory)
        return super().list(directory)

    def check_directory(self, path: str) -> None:
        if self._mount.away:
            raise NotFound(path)
        super().check_directory(path)

    def take_space(self, size: int) -> int:
        return size // 2 if self._mount.full else size
