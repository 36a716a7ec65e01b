"""The files that record a fence in a node's directory, and the words that explain it."""

import time
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import msgspec

from cluster.node.directory import FENCED
from cluster.node.errors import DataRefusedError
from cluster.node.histories.fence_rules import Fence, with_ignored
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
            f"{directory / FENCED}: this node was fenced, and the record of it can't be read; run"
            " `watchword rejoin`, or delete the file if no other cluster is running"
        ) from error


def write_fence(directory: Path, fence: Fence) -> None:
    replace_file(directory / FENCED, msgspec.json.encode(fence))


def read_lifted_fences(directory: Path) -> dict[str, int]:
    """The incarnations whose notices this node ignores: their numbers by their ids."""
    try:
        return msgspec.json.decode((directory / LIFTED).read_bytes(), type=dict[str, int])
    except OSError, msgspec.DecodeError:
        return {}


def write_lifted_fences(directory: Path, ignored: Mapping[str, int]) -> None:
    replace_file(directory / LIFTED, msgspec.json.encode(ignored))


def lift_fence(directory: Path, fence: Fence) -> None:
    write_lifted_fences(directory, with_ignored(read_lifted_fences(directory), fence.notice))
    (directory / FENCED).unlink()
    RealFiles().sync_directory(str(directory))


def _describe_origin(notice: Notice) -> str:
    at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(notice.at_ms / 1000))
    kind = "restore" if notice.is_restore else "failover"
    return f"a {kind} on {notice.name} began incarnation {notice.counter} at {at}"


def describe_fence(notice: Notice) -> str:
    return f"fenced: {_describe_origin(notice)}, which replaces this node"


def describe_second_copy(notice: Notice) -> str:
    return (
        f"another copy of this cluster is running at {notice.client_address}: {_describe_origin(notice)}; stop the copy"
        " that is not in use (docs/disaster-recovery.md#a-second-copy-of-the-cluster-is-running)"
    )


def fence_advice(directory: Path) -> str | None:
    """What to do if the node is fenced; otherwise None."""
    fence = read_fence(directory)
    return f"{describe_fence(fence.notice)}; let it join the new cluster with `watchword rejoin`" if fence else None
