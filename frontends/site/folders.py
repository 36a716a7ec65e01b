"""A folder of templates or voice prompts as one secret: a msgpack map from relative paths to contents."""

import re
from pathlib import Path, PurePosixPath
from typing import Final

import msgspec

from cluster.state.site.records import CONTENT_BYTES_MAX
from frontends.site.reading import SiteError
from watchword.paths import is_file, list_tree

FILES_MAX: Final = 1_000
# No part begins with a dot, so no path leads out of the folder.
_PATH: Final = re.compile(r"(?:[A-Za-z0-9_][A-Za-z0-9._-]{0,63}/){0,3}[A-Za-z0-9_][A-Za-z0-9._-]{0,63}")


def pack_folder(folder: Path) -> bytes:
    """The files below `folder`, except hidden ones. Raises SiteError or OSError."""
    files: dict[str, bytes] = {}
    size = 0
    for path in list_tree(folder, pattern="[!.]*"):
        relative = path.relative_to(folder)
        if is_file(path):
            size += path.stat().st_size
            if size > CONTENT_BYTES_MAX or len(files) == FILES_MAX:
                raise SiteError(f"{folder} has more than 1 MiB or {FILES_MAX:,} files", advice="remove some")
            files[relative.as_posix()] = path.read_bytes()
    value = msgspec.msgpack.encode(files, order="sorted")
    unpack_folder(str(folder), value)
    return value


def unpack_folder(name: str, value: bytes) -> dict[str, bytes]:
    """The files in the secret `name`, by their paths. Raises SiteError."""
    try:
        files = msgspec.msgpack.decode(value, type=dict[str, bytes])
    except msgspec.DecodeError, UnicodeDecodeError:
        raise SiteError(f"the secret {name} is not a folder", advice="store one with `secret set --file`") from None
    if not 0 < len(files) <= FILES_MAX or not all(map(_PATH.fullmatch, files)):
        raise SiteError(
            f"{name} is empty, or has a file with an unusable name",
            advice="use only letters, digits and . _ - in names, and at most three levels of folders",
        )
    if any(str(folder) in files for path in files for folder in PurePosixPath(path).parents):
        raise SiteError(f"{name} has a file and a folder with the same name", advice="rename one of them")
    return files
