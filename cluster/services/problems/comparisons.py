"""The problems that the nodes have found by comparing their data with each other and with the backups. It is pure."""

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Final

from cluster.state.core.context import Reads
from cluster.state.members.comparisons import findings
from cluster.state.members.foreign_entries import ForeignEntry, foreign_entry
from cluster.state.members.membership import members_of
from cluster.state.members.other_uses import OtherUse, find_successor, other_uses
from cluster.state.site.acknowledgments import ACKNOWLEDGMENTS
from watchword.problems import critical, outage, warning
from watchword.v1.problems_pb2 import SiteProblem

AHEAD: Final = "archive_ahead"
SECOND_COPY: Final = "second_copy"
CASE: Final = "docs/disaster-recovery.md#the-nodes-have-different-data"
REVERT_CASE: Final = "docs/disaster-recovery.md#all-nodes-were-reverted-to-snapshots"
REPLACED_CASE: Final = "docs/disaster-recovery.md#the-site-went-on-without-these-nodes"
DECIDED_WITHIN_MS: Final = 5 * 60_000  # until then, a slower node may still show which of two hashes is right
MISSED_MS_MAX: Final = 86_400_000


def explain_foreign_entry(folder: str, index: int) -> str:
    """What a foreign entry in the backup folder means while nothing proves a revert, and the two ways out."""
    return (
        f"{folder} holds changes that this cluster does not have (entry {index}), so a copy of the nodes has run or all"
        " nodes were reverted to snapshots; no backups are made, and revoked users or used codes may be valid again:"
        " keep the present state with `watchword failover --only-this-source`, or restore from the folder"
        f" ({REVERT_CASE})"
    )


def _explain_revert(foreign: ForeignEntry) -> str:
    return (
        f"all nodes were reverted to snapshots, and sign no user in, because the backup folder of {foreign.node} holds"
        f" later changes (entry {foreign.index}): on that machine, run `watchword failover` to go on with the later"
        f" data, or `watchword failover --only-this-source` to stay at the reverted state ({REVERT_CASE})"
    )


def _describe_use(name: str, use: OtherUse) -> str:
    at = f"{datetime.fromtimestamp(use.used_ms // 1000, UTC):%Y-%m-%d %H:%MZ}"
    return f"the backup folder of {use.node} shows that incarnation {name} was in use at {at}, while this one was down"


def _find_late_uses(reads: Reads) -> Iterator[SiteProblem]:
    """The uses that were found too late for a hold. An acknowledgment doesn't expire here, since they are past."""
    for name, use in other_uses(reads).items():
        problem_id = f"{SECOND_COPY}:{name}"
        acknowledged = reads.read(ACKNOWLEDGMENTS, problem_id.encode())
        if use.was_paused and not use.holds and not (acknowledged and acknowledged.until_ms):
            text = (
                f"{_describe_use(name, use)}; its used codes and revoked users may be valid here: stop that copy, and"
                f" take over its revocations ({REPLACED_CASE}); then run: watchword acknowledge {problem_id}"
            )
            yield warning(SECOND_COPY, text, subject=name, since_ms=use.found_ms)


def find_record_problems(reads: Reads, now_ms: int) -> Iterator[SiteProblem]:
    yield from _find_late_uses(reads)
    foreign = foreign_entry(reads)
    if successor := find_successor(reads):
        name, use = successor
        text = (
            f"these nodes sign no user in, because {_describe_use(name, use)}: if that cluster still runs, let them"
            f" rejoin it; otherwise, on {use.node}, run `watchword failover` to go on with its data, or `watchword"
            f" failover --only-this-source` to stay with the data here ({REPLACED_CASE})"
        )
        yield outage(AHEAD, text, since_ms=use.found_ms)
    elif foreign is not None and foreign.is_revert:
        yield outage(AHEAD, _explain_revert(foreign), since_ms=foreign.found_ms)
    elif foreign is not None:
        text = explain_foreign_entry(f"the backup folder of {foreign.node}", foreign.index)
        yield critical(AHEAD, text, since_ms=foreign.found_ms)
    members = members_of(reads)
    found = {members[member_id].name: each for member_id, each in findings(reads).items()}
    for name, compared in found.items():
        if compared.is_outvoted:
            text = (
                f"{name}: its data differs from that of a majority of the nodes; stop it, run `watchword node recover"
                f" --although-good --dir NODE_DIR` on its machine, and start it again ({CASE})"
            )
            yield critical("records_differ", text, machine=name, since_ms=compared.differs_ms)
        if compared.missed_ms >= MISSED_MS_MAX:
            text = f"{name}: its data has not been compared for over a day; check that it is running, and check its log"
            yield warning("records_not_compared", text, machine=name)
    disputed = {name: each.differs_ms for name, each in found.items() if each.differs_ms and not each.is_outvoted}
    if disputed and now_ms >= (since_ms := min(disputed.values())) + DECIDED_WITHIN_MS:
        text = (
            f"the nodes have different data, and no majority confirms that of {', '.join(sorted(disputed))}: start the"
            f" nodes that are offline, or if all are running, restore the cluster ({CASE})"
        )
        yield critical("records_disputed", text, since_ms=since_ms)
