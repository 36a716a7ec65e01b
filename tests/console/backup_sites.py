"""What the nodes of a new site, of a year-old one and of a damaged one say about their backups."""

from unittest.mock import AsyncMock

from tests.support.console.fake import NOW_MS
from watchword.problems import warning
from watchword.v1.cluster_pb2 import NODE_ROLE_FOLLOWER, NODE_ROLE_LEADER, GetStatusResponse
from watchword.v1.console_pb2 import ListChangesResponse
from watchword.v1.site_pb2 import Drill, ListMachinesResponse

HOUR_MS, DAY_MS = 3_600_000, 86_400_000
GAP = (NOW_MS - 100 * HOUR_MS, NOW_MS - 73 * HOUR_MS)


def report(cluster, monkeypatch, case):
    """Let the substitute for the cluster report a case. Returns its status, site and problems, which can be changed."""
    first_ms = NOW_MS - {"new": 600_000, "year": 360 * DAY_MS, "gap": 14 * DAY_MS}[case]
    status = GetStatusResponse(wall_ms=NOW_MS, quorum=True, node={"id": "vpn-1", "role": NODE_ROLE_LEADER})
    status.node.commit_index = status.node.applied_index = 900
    for name, index in (("vpn-2", 900), ("vpn-3", 860)):
        status.peers.add(id=name, role=NODE_ROLE_FOLLOWER, applied_index=index, serving=True)
    archive, site, problems = status.node.archive, ListMachinesResponse(), []
    archive.folder, archive.backup_age_ms, archive.surviving_recovery_point_ms = "shared", 600_000, 2_000
    archive.restorable.directory = "/mnt/backups"
    for first, last in (
        [(first_ms, GAP[0]), (GAP[1], NOW_MS - 2_000)] if case == "gap" else [(first_ms, NOW_MS - 2_000)]
    ):
        archive.restorable.parts.add(from_ms=first, until_ms=last)
        kept = ((HOUR_MS, 24), (DAY_MS, 7), (7 * DAY_MS, 4), (30 * DAY_MS, 12))
        times = {first, *(NOW_MS - 600_000 - step * number for step, count in kept for number in range(count))}
        archive.restorable.backups_ms.extend(sorted(each for each in times if first <= each <= last))
    site.kit.client, site.kit.verified, site.kit.until_ms = "recovery-kit", True, NOW_MS + 900 * DAY_MS
    trail = ListChangesResponse()
    for at_ms in range(NOW_MS - 5 * HOUR_MS, first_ms, -DAY_MS)[:100]:
        has_failed = case == "gap" and GAP[0] < at_ms < GAP[1]
        trail.changes.add(at_ms=at_ms, subject="restore" if has_failed else "ok", client="client/root@vpn-1")
    if case != "new":
        site.last_drill.CopyFrom(Drill(at_ms=NOW_MS - 5 * HOUR_MS, recovery_ms=4_200))
        site.offsite.age_ms, site.offsite.confirmed = 12_000, True
        site.machines.add().report.programs.add(name="offsite", addresses=["s3://example/watchword"])
    if case == "year":
        trail.coverage.searched_since_ms = trail.changes[-1].at_ms
        archive.restorable.earlier_kit_before_ms = NOW_MS - 300 * DAY_MS
    if case == "gap":
        problems.append(warning("backups_lost", "files in the backup folder of vpn-1 have vanished or are damaged"))
    for name, answer in {
        "get_status": status,
        "list_machines": site,
        "list_problems": problems,
        "list_changes": trail,
    }.items():
        monkeypatch.setattr(cluster, name, AsyncMock(return_value=answer))
    return status, site, problems
