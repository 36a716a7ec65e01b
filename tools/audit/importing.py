"""`watchword events import`: copies another node's trails into the directory of this machine's node.

A file's first line says whose it is, and so where it belongs. A repeated import adds only what is new, and never
replaces a line that is already here.
"""

import os
import shutil
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from cluster.node.events.imported_trails import IMPORTED, file_parts, imported_name
from cluster.node.events.lines import LINE_BYTES_MAX, Line, peek
from cluster.node.events.scan import scan
from cluster.node.events.trail import DIRECTORY, file_name, number_of
from cluster.services.audit.event_source import FilePart
from datastore.files import RealFiles
from datastore.folder_owner import call_as_owner
from tools.progress import Progress
from tools.session import Session
from watchword.errors import FailedPrecondition, InvalidArgument, NotFound
from watchword.paths import exists
from watchword.v1.events_pb2 import ReadEventsRequest

FILE_BYTES_MAX: Final = 2 << 30
FREE_BYTES_MIN: Final = 512 << 20  # a full disk would stop the node


class Importer:
    """Stores the files whose parts it is given. `files` counts those that are here now, and `added` the new ones."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._own = _latest_beginning(directory)
        self._data = bytearray()
        self.files = 0
        self.added = 0
        self.warnings = list[str]()

    def take(self, part: FilePart) -> None:
        if not part.offset:
            self.finish()
        self._data += part.data
        if len(self._data) > FILE_BYTES_MAX:
            raise InvalidArgument(f"a file is larger than {FILE_BYTES_MAX >> 30} GiB", advice="check the source")

    def finish(self) -> None:
        """Store the last file. A running node may be in the middle of a line, which is left out."""
        data = bytes(self._data[: self._data.rfind(b"\n") + 1])
        self._data = bytearray()
        if not data:
            return
        found = scan(lambda offset, length: data[offset : offset + length])
        begin = found.begin
        if begin is None or not IMPORTED.fullmatch(imported_name(begin)) or not number_of(file_name(begin.file)):
            self.warnings.append("a file was skipped, because its first line is damaged")
        elif begin.cluster != self._own.cluster:
            self.warnings.append("a file was skipped, because it is from another cluster")
        elif imported_name(begin) != imported_name(self._own):
            path = self._directory / imported_name(begin) / DIRECTORY / file_name(begin.file)
            if found.problem:
                self.warnings.append(f"{path}, line {found.lines + 1}, {found.problem}")
            call_as_owner(self._directory.stat(), partial(self._store, path, data))

    def _store(self, path: Path, data: bytes) -> None:
        present = path.read_bytes() if exists(path) else b""
        self.files += 1
        if present.startswith(data):
            return
        if not data.startswith(present):
            self.warnings.append(f"{path} was kept, although the source has other lines in that file")
            return
        if shutil.disk_usage(self._directory).free < FREE_BYTES_MIN + len(data):
            advice = "make room, and run the command again"
            raise FailedPrecondition(f"less than {FREE_BYTES_MIN >> 20} MiB would be left on the disk", advice=advice)
        for folder in (path.parent.parent, path.parent):
            folder.mkdir(mode=0o700, exist_ok=True)
        with open(unfinished := path.with_suffix(".tmp"), "wb", opener=partial(os.open, mode=0o600)) as file:
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
        unfinished.replace(path)
        for folder in path.parents[:3]:  # the other machine may be erased next
            RealFiles().sync_directory(str(folder))
        self.added += 1


def _latest_beginning(directory: Path) -> Line:
    """Read the first line of the newest audit file. It identifies the cluster, the incarnation and the node."""
    with suppress(OSError):
        for name in sorted(filter(number_of, os.listdir(directory / DIRECTORY)), reverse=True):
            with (directory / DIRECTORY / name).open("rb") as file:
                if begin := peek(file.readline(LINE_BYTES_MAX).rstrip(b"\n")):
                    return begin
    advice = "run this as root on a machine whose node has started, or add --dir NODE_DIR"
    raise FailedPrecondition(f"no node's audit trail can be read in {directory}", advice=advice)


async def import_trails(session: Session, source: str, directory: Path) -> Importer:
    """`source` is a node's name, or a folder if it has a slash. Raises WatchwordError, DatastoreError and OSError."""
    importer = Importer(directory)
    with Progress("files copied") as progress:
        if os.sep in source:
            os.listdir(source)  # to report why the folder can't be read
            for part in file_parts(Path(source)):
                importer.take(part)
                progress.count(importer.files)
        else:
            async with session.client(endpoint=await _address_of(session, source)) as client:
                async for response in client.read_events(ReadEventsRequest(files=True, only_new=True)):
                    importer.take(FilePart(response.file_offset, response.file_data))
                    progress.count(importer.files)
        importer.finish()
    if not importer.files and importer.warnings:
        advice = "name an unchanged copy of a trail of this cluster; copying in text mode changes the line ends"
        raise NotFound(f"nothing was imported from {source}: {importer.warnings[0]}", advice=advice)
    if not importer.files:
        advice = "run this on the machine that stays, or name a copy of the other node's directory"
        raise NotFound(f"{source} has supplied no audit trail of another node of this cluster", advice=advice)
    return importer


async def _address_of(session: Session, node: str) -> str:
    async with session.client() as client:
        status = await client.get_status()
    for member in (status.node, *status.peers):
        if node in (member.id, member.member_id):
            return member.address
    advice = "if it was removed, copy its directory to this machine, and give that path, such as ./node"
    raise NotFound(f"the cluster has no node {node}", advice=advice)
