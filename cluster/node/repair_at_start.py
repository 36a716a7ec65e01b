"""Replaces a damaged data file with the last known good copy, if the node's files prove that nothing is lost.

The proof has three parts. The copy and the whole journal are intact. The journal continues the copy. And the journal
reaches at least as far as the damaged file did, so it is not itself an older one. The node then applies the same
entries again, and keeps its term and its vote.
"""

from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path

from cluster.node.directory import DATA_FILE, EVENTS, RECOVERING, aside_suffix
from cluster.node.errors import DataRefusedError
from cluster.node.events.scan import scan
from cluster.node.events.trail import file_name, number_of
from cluster.node.storage.last_known_good import GoodCopy, examine
from cluster.node.storage.opened_node import OpenedNode
from datastore.errors import Damaged, DatastoreError
from datastore.files import Files
from datastore.generations import Generations, data_file_place
from datastore.header import Identity
from datastore.wrapping import KeyUnwrapper


def open_with_repair(
    open_files: Callable[[], OpenedNode], files: Files, directory: Path, keys: KeyUnwrapper, now_ms: int
) -> tuple[OpenedNode, Path | None]:
    """Open the node, and return it with the copy that has replaced a damaged data file, if any.

    Raises what `open_files` raises.
    """
    try:
        return open_files(), None
    except Damaged, DataRefusedError:
        if (copy := use_last_known_good(files, directory, keys, now_ms)) is None:
            raise
    return open_files(), copy


def use_last_known_good(files: Files, directory: Path, keys: KeyUnwrapper, now_ms: int) -> Path | None:
    """Set the damaged files aside, so that the copy is opened next. Returns its path; None if nothing was changed.

    The current file goes last. After a crash, a start therefore finds either the damage again, or the copy as the
    newest data file. Raises StorageFailed.
    """
    generations = Generations(files, str(directory))
    try:
        copy = _find_lossless_copy(files, directory, keys, generations)
    except DatastoreError:  # such as a wrong key or a missing audit trail; the caller reports the damage
        return None
    if copy is None:
        return None
    newer_paths = [generation.path for generation in generations.list_older() if generation.index > copy.index]
    for path in (*newer_paths, generations.path):
        generations.set_aside(path, aside_suffix(now_ms))
    return copy.path


def _find_lossless_copy(files: Files, directory: Path, keys: KeyUnwrapper, generations: Generations) -> GoodCopy | None:
    """Return the copy for which the module's proof holds, or None."""
    examined = examine(files, directory, keys)
    paths = [str(each.path) for each in examined.copies]
    if not paths or generations.path in paths or files.exists(str(directory / RECOVERING)):
        return None
    newest = examined.copies[0]
    if not newest.goes_on or paths[0] != f"{generations.path}.{newest.index}":
        return None
    reached = _find_reached_index(files, directory, newest.identity)
    return newest if reached is not None and newest.index <= reached <= examined.last_index else None


def _find_reached_index(files: Files, directory: Path, identity: Identity) -> int | None:
    """An index that the damaged file did not go beyond; None if nothing tells, or if it is another cluster's.

    If its header is damaged too, the audit trail tells, since no data file is published before that has reached it.
    """
    with suppress(Damaged):
        named, index = data_file_place(files, str(directory / DATA_FILE))
        return index if named == identity else None
    numbers = [number_of(name) for name in files.list(str(directory / EVENTS))]
    last = max(filter(None, numbers), default=0)
    with closing(files.open(str(directory / EVENTS / file_name(last)), writable=False)) as file:
        scanned = scan(file.read_at)
    is_own = scanned.begin is not None and scanned.begin.incarnation == identity.incarnation_id
    return scanned.place.entry if is_own and not scanned.problem else None
