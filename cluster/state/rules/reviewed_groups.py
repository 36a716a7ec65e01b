"""Has the connectors follow the directory groups of a change that is being reviewed, so that it shows real numbers.

Nothing uses these groups yet, so their members decide no sign-in. After REVIEWED_MS, the connectors drop them again.
"""

from collections.abc import Collection
from itertools import accumulate
from typing import Final

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.rules import memberships
from cluster.state.rules.commands import ReadGroups
from cluster.state.rules.records import DIRECTORY_REPORTS, REVIEWED_GROUPS, ReviewedGroup

REVIEWED_MS: Final = 15 * 60 * 1000
_BYTES_MAX: Final = 16_000
# A connector reports on these and on all groups in use in one request, which must never become too large.
_REPORT_BYTES_MAX: Final = 40_000
_OVERHEAD_BYTES: Final = 16  # of each group


def current(reads: Reads, now_ms: int) -> list[SourcedGroup]:
    stored = reads.read(REVIEWED_GROUPS, SINGLE) or ()
    return [SourcedGroup(each.lease, each.name) for each in stored if now_ms < each.until_ms]


def add_to_groups_in_use(reads: Reads, now_ms: int, in_use: Collection[SourcedGroup]) -> list[SourcedGroup]:
    """The groups in use, and the current ones for which a connector's report has room."""
    return [*in_use, *select_fitting(current(reads, now_ms), _REPORT_BYTES_MAX - sum(map(_size, in_use)))]


def select_fitting(groups: list[SourcedGroup], bytes_max: int = _BYTES_MAX) -> list[SourcedGroup]:
    """As many of the first groups as can be followed at a time."""
    return [each for each, size in zip(groups, accumulate(map(_size, groups)), strict=True) if size <= bytes_max]


def _size(group: SourcedGroup) -> int:
    return len(str(group).encode()) + _OVERHEAD_BYTES


@handles(ReadGroups)
def read_groups(transaction: Transaction, command: ReadGroups, context: Context) -> Result:
    """The groups of earlier reviews make room, so that no review can keep another one from reading its groups."""
    wanted = [SourcedGroup(*each) for each in command.groups]
    if select_fitting(wanted) != wanted or not all(
        transaction.read_packed(DIRECTORY_REPORTS, each.source.encode()) is not None
        and memberships.is_group(each.name, context.command_version)
        for each in wanted
    ):
        raise Refused(Code.INVALID_ARGUMENT, "groups")
    ends = dict.fromkeys(wanted, context.now_ms + REVIEWED_MS)
    for reviewed in transaction.read(REVIEWED_GROUPS, SINGLE) or ():
        if context.now_ms < reviewed.until_ms:
            ends.setdefault(SourcedGroup(reviewed.lease, reviewed.name), reviewed.until_ms)
    transaction.write(
        REVIEWED_GROUPS, SINGLE, tuple(ReviewedGroup(*each, ends[each]) for each in select_fitting([*ends]))
    )
    return RESULT_OK
