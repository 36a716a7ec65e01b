"""The problem of backups that have vanished. It is pure."""

from collections.abc import Iterator
from datetime import UTC, datetime

from cluster.state.core.context import Reads
from cluster.state.members.backup_folders import LOST, open_losses
from cluster.state.members.membership import members_of
from watchword.problems import warning
from watchword.v1.problems_pb2 import SiteProblem


def find_folder_problems(reads: Reads) -> Iterator[SiteProblem]:
    """One problem stands for all nodes, since they usually share the folder."""
    members = members_of(reads)
    found = {members[key].name: each for key, each in open_losses(reads).items()}
    if lost := [span for each in found.values() for span in each.lost]:
        first = min(span.from_ms for span in lost)
        last = max(max(span.until_ms, span.backup_ms) for span in lost)
        text = (
            f"files in the backup folder of {', '.join(sorted(found))} have vanished or are damaged, so times between"
            f" {_moment(first)} and {_moment(max(first, last))} can no longer be restored: find out why, and bring"
            " them back from the file server's snapshots; to accept the loss, run:"
            f" watchword acknowledge {LOST}"
        )
        yield warning(LOST, text, since_ms=max(each.lost_ms for each in found.values()))


def _moment(at_ms: int) -> str:
    return f"{datetime.fromtimestamp(at_ms // 1000, UTC):%Y-%m-%d %H:%MZ}"
