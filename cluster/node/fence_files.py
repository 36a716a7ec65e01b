"""The files that record a fence in a node's directory, and the words that explain it."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Final

import msgspec

from cluster.node.directory import FENCED
from cluster.node.errors import DataRefusedError
from cluster.node.fence_rules import Fence
from cluster.raft.fence_notice import Notice
from datastore.files import RealFiles
from datastore.private_files import replace_file

LIFTED: Final = "fences-lifted"


def read_fence(directory: Path) -> Fence | None:
    """Return the node's fence, or None. Raises DataRefusedError if its file is unreadable: it may be fenced."""
    try:
        return msgspec.json.decode((directory / FENCED).read_bytes(), type=Fence)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.DecodeError) as error:
        raise DataRefusedError(
            f"{directory / FENCED}: this node was fenced by a failover, and the record of it can't be read; run"
            " `watchword rejoin`, or delete the file if no other cluster is running"
        ) from error


def write_fence(directory: Path, fence: Fence) -> None:
    replace_file(directory / FENCED, msgspec.json.encode(fence))


def read_lifted_fences(directory: Path) -> dict[str, int]:
    """The incarnations whose notices this node ignores: their numbers by their ids."""
    try:
        return msgspec.json.decode((directory / LIFTED).read_bytes(), type=dict[str, int])
    except (OSError, msgspec.DecodeError):
        return {}


def lift_fence(directory: Path, fence: Fence) -> None:
    ignored = read_lifted_fences(directory) | {fence.notice.incarnation_id: fence.notice.counter}
    replace_file(directory / LIFTED, msgspec.json.encode(ignored))
    (directory / FENCED).unlink()
    RealFiles().sync_directory(str(directory))


def describe_fence(notice: Notice) -> str:
    at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(notice.at_ms / 1000))
    return f"fenced: a failover on {notice.name} began incarnation {notice.counter} at {at}, which replaces this node"


def fence_advice(directory: Path) -> str | None:
    """What to do if the node is fenced; otherwise None."""
    fence = read_fence(directory)
    return f"{describe_fence(fence.notice)}; let it join the new cluster with `watchword rejoin`" if fence else None
