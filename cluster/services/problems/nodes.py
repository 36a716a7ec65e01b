"""The problems of the cluster as a whole: its keys, locations, settings and backups. It is pure."""

from collections.abc import Iterator
from typing import Final

from watchword.problems import critical, notice, warning
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.keys_pb2 import KeyStatus
from watchword.v1.problems_pb2 import SiteProblem

BACKUP_OLD_MS: Final = 8 * 86_400_000
AUTHORITY_WARNING_MS: Final = 365 * 86_400_000
AUTHORITY_CRITICAL_MS: Final = 30 * 86_400_000


def find_status_problems(status: GetStatusResponse, created_ms: int, now_ms: int) -> Iterator[SiteProblem]:
    """`created_ms` is when the cluster was created."""
    if status.HasField("keys") and (text := rotation_line(status.keys)):
        yield warning("key_rotation_unfinished", text, since_ms=status.keys.rotated_ms)
    for setting in status.unsafe_settings:
        yield notice("unsafe_setting", setting.text, subject=setting.name)
    archive = status.node.archive
    scheduled_ms = now_ms - archive.backup_age_ms if archive.HasField("backup_age_ms") else 0
    if not status.node.HasField("archive"):  # another node may make the backups, and reports its own failures
        scheduled_ms = max((each.until_ms for each in status.leases if each.name == "node:backups"), default=0)
    made_ms = max(status.last_backup.made_ms, scheduled_ms)
    if max(made_ms, created_ms) < now_ms - BACKUP_OLD_MS:
        text = "no backup was made in the last week: run `watchword backup create DIR`, or check the schedule"
        yield warning("no_backup", text, since_ms=made_ms)
    for node in (status.node, *status.peers):
        if status.locations and not node.location:
            text = f"{node.id} has no location: run `watchword machine set {node.id} --location LOCATION`"
            yield notice("location_missing", text, machine=node.id)
    if status.preferred_location and all(each.name != status.preferred_location for each in status.locations):
        yield notice(
            "preferred_location_empty",
            f"no node is at the preferred location, {status.preferred_location}: add one there, or run"
            " `watchword settings set preferred_location LOCATION`",
        )


def find_authority_problems(until_ms: int, now_ms: int) -> Iterator[SiteProblem]:
    """Warn before the issuing CA expires at `until_ms`."""
    if until_ms - now_ms <= AUTHORITY_WARNING_MS:
        level = critical if until_ms - now_ms <= AUTHORITY_CRITICAL_MS else warning
        text = "the cluster's CA is expiring, which will stop all nodes and restores: run `watchword authority replace`"
        yield level("authority_ends", text, until_ms=until_ms)


def describe_awaited_nodes(keys: KeyStatus) -> str:
    """The names of the nodes that still use the old key."""
    return ", ".join(node.id for node in keys.nodes if not node.done) or "its last step"


def rotation_line(keys: KeyStatus) -> str:
    """What the rotation waits for, or what to do after it; empty if there is nothing to do."""
    if not keys.done:
        # A node without a data key number joined after the key change, and has no files under the old key.
        followed = any(node.data_key_number for node in keys.nodes if not node.done)
        old = keys.previous_kek_id or (keys.retired_kek_id if followed else "")
        still = f"; key-encryption key {old} is still needed" if old else ""
        return f"key rotation {keys.number} waits for {describe_awaited_nodes(keys)}{still}"
    if keys.retired_kek_id and any(keys.retired_kek_id in node.kek_ids for node in keys.nodes):
        return (
            f"no node needs key-encryption key {keys.retired_kek_id} any more: in each configuration, let `kek` name"
            f" {keys.kek_id} and remove the old key; keep the old key with the backups that were made under it"
        )
    return ""
