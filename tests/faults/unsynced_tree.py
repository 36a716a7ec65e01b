"""A tree of files that knows which data and names are durable, and the unsynced changes in their order.

Data is durable after a sync of its file. A name that was made, moved, linked or removed is durable after a sync of its
directory. Many file systems keep more, but none promises more. So here, a sync of a new file does not keep its name.
"""

import errno
import itertools
import os
import stat
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from random import Random

SECTOR = 512


@dataclass(frozen=True, slots=True)
class Written:
    offset: int
    data: bytes


@dataclass(frozen=True, slots=True)
class Cut:
    size: int


Change = Written | Cut


def apply(change: Change, data: bytearray) -> None:
    match change:
        case Cut(size):
            del data[size:]
            data.extend(bytes(size - len(data)))
        case Written(offset, new):
            data.extend(bytes(max(0, offset - len(data))))
            data[offset : offset + len(new)] = new


def torn(change: Change, random: Random) -> Change | None:
    """The part of a change that a power cut leaves: its first bytes, alone or followed by zeros from a sector on."""
    if isinstance(change, Cut):
        return None
    reached = random.randrange(len(change.data) + 1)
    if random.random() < 2 / 3:
        return Written(change.offset, change.data[:reached])
    reached = max(0, (change.offset + reached) // SECTOR * SECTOR - change.offset)
    return Written(change.offset, change.data[:reached] + bytes(len(change.data) - reached))


@dataclass(eq=False, slots=True)
class Inode:
    number: int
    mode: int
    data: bytearray = field(default_factory=bytearray)
    entries: dict[str, Inode] = field(default_factory=dict)
    durable_data: bytearray = field(default_factory=bytearray)
    durable_entries: dict[str, Inode] = field(default_factory=dict)
    unsynced: list[Change] = field(default_factory=list)
    modified_ns: int = field(default_factory=time.time_ns)

    @property
    def is_directory(self) -> bool:
        return stat.S_ISDIR(self.mode)

    def change(self, change: Change) -> None:
        apply(change, self.data)
        self.unsynced.append(change)
        self.modified_ns = time.time_ns()

    def keep(self, random: Random | None = None) -> None:
        """Makes all changes durable. With `random`, only the first few, the last of them in part."""
        kept: list[Change] = list(self.unsynced)
        if random is not None and kept:
            whole = random.randrange(len(kept))
            part = torn(kept[whole], random)
            kept = kept[:whole] + ([part] if part is not None else [])
        for change in kept:
            apply(change, self.durable_data)
        self.unsynced.clear()

    def lose(self) -> None:
        """Loses everything that is not durable."""
        self.unsynced.clear()
        self.data = bytearray(self.durable_data)
        self.entries = dict(self.durable_entries)


@dataclass(frozen=True, slots=True)
class Renaming:
    """One atomic change of names."""

    effects: tuple[tuple[Inode, str, Inode | None], ...]

    def concerns(self, directory: Inode) -> bool:
        return any(each is directory for each, _, _ in self.effects)

    def apply(self, *, durable: bool) -> None:
        for directory, name, inode in self.effects:
            entries = directory.durable_entries if durable else directory.entries
            if inode is None:
                entries.pop(name, None)
            else:
                entries[name] = inode


class Tree:
    """The tree. Paths are absolute. Errors are those of the system calls."""

    def __init__(self) -> None:
        self._numbers = itertools.count(1)
        self.root = Inode(next(self._numbers), stat.S_IFDIR | 0o700)
        self.unsynced: list[Renaming] = []
        self.syncs = self.failed_syncs = self.syncs_to_fail = 0
        self.failing = self.root  # syncs fail here and below
        self.cut_bytes = self.cut_names = 0  # lost or torn by power cuts

    def at(self, path: str) -> Inode:
        inode = self.root
        for name in path.split("/")[1:]:
            if not name:
                continue
            if name not in inode.entries:
                raise FileNotFoundError(errno.ENOENT, path)
            inode = inode.entries[name]
        return inode

    def place(self, path: str) -> tuple[Inode, str]:
        directory, _, name = path.rpartition("/")
        return self.at(directory), name

    def _rename(self, *effects: tuple[Inode, str, Inode | None]) -> None:
        renaming = Renaming(effects)
        renaming.apply(durable=False)
        self.unsynced.append(renaming)

    def make(self, path: str, mode: int) -> Inode:
        directory, name = self.place(path)
        if name in directory.entries:
            raise FileExistsError(errno.EEXIST, path)
        inode = Inode(next(self._numbers), mode)
        self._rename((directory, name, inode))
        return inode

    def remove(self, path: str) -> None:
        directory, name = self.place(path)
        if self.at(path).entries:
            raise OSError(errno.ENOTEMPTY, path)
        self._rename((directory, name, None))

    def move(self, source: str, target: str) -> None:
        inode, (old, old_name), (new, new_name) = self.at(source), self.place(source), self.place(target)
        if (there := new.entries.get(new_name)) is not None and there.entries:
            raise OSError(errno.ENOTEMPTY, target)
        self._rename((old, old_name, None), (new, new_name, inode))

    def link(self, source: str, target: str) -> None:
        if self.place(target)[1] in self.place(target)[0].entries:
            raise FileExistsError(errno.EEXIST, target)
        self._rename((*self.place(target), self.at(source)))

    def sync(self, inode: Inode) -> None:
        """Makes a file's data or a directory's names durable, or fails if a test ordered it.

        After a failure the changes count as synced, though they are lost: Linux behaves the same way.
        """
        self.syncs += 1
        fails = self.syncs_to_fail > 0 and any(inode is each for each in _reachable(self.failing, durable=False))
        if fails:
            self.syncs_to_fail -= 1
            self.failed_syncs += 1
        elif not inode.is_directory:
            inode.keep()
        for renaming in [each for each in self.unsynced if inode.is_directory and each.concerns(inode)]:
            self.unsynced.remove(renaming)
            if not fails:
                renaming.apply(durable=True)
        if fails:
            inode.unsynced.clear()
            raise OSError(errno.EIO, os.strerror(errno.EIO))

    def settle(self) -> None:
        """Makes everything durable."""
        for renaming in self.unsynced:
            renaming.apply(durable=True)
        self.unsynced.clear()
        for inode in _reachable(self.root, durable=False):
            inode.keep()

    def cut_power(self, random: Random | None) -> None:
        """Loses all unsynced changes; with `random`, only some of them."""
        everything = {*_reachable(self.root, durable=False), *_reachable(self.root, durable=True)}
        self.cut_names += len(self.unsynced)
        for renaming in self.unsynced:
            if random is not None and random.random() < 0.5:
                renaming.apply(durable=True)
        self.unsynced.clear()
        for inode in sorted(everything, key=lambda each: each.number):
            self.cut_bytes += sum(len(change.data) for change in inode.unsynced if isinstance(change, Written))
            if random is not None:
                inode.keep(random)
            inode.lose()


def _reachable(inode: Inode, *, durable: bool) -> Iterator[Inode]:
    yield inode
    for each in (inode.durable_entries if durable else inode.entries).values():
        yield from _reachable(each, durable=durable)
