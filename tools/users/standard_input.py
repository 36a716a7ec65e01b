"""Lets `user import` read /dev/stdin, which is how a file gets into a container."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from connectors.imports.errors import FileRefused
from connectors.imports.tables.source import SourceFile

STANDARD_INPUT: Final = Path("/dev/stdin")
INPUT_BYTES_MAX: Final = 64 << 20


def open_source(file: Path, encoding: str) -> SourceFile:
    """Open a file to import. Standard input is kept in memory, since it is read several times. Raises FileRefused."""
    if file != STANDARD_INPUT:
        return SourceFile(file, encoding)
    data = sys.stdin.buffer.read(INPUT_BYTES_MAX + 1) if sys.stdin else b""
    if not data:
        raise FileRefused("standard input is empty", advice="redirect the file to it; `kubectl exec` also needs -i")
    if len(data) > INPUT_BYTES_MAX:
        problem = f"standard input is larger than {INPUT_BYTES_MAX >> 20} MiB"
        raise FileRefused(problem, advice="split it, or name a regular file")
    return SourceFile(file, encoding, data)


@contextmanager
def place_for_progress(file: Path) -> Iterator[Path]:
    """Give the path beside which the progress is stored. An import from standard input always starts at the top."""
    if file != STANDARD_INPUT:
        yield file
        return
    with TemporaryDirectory() as folder:
        yield Path(folder, file.name)
