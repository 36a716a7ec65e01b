"""The JSON document of a restore or a failover. `statements` derives the text for people from it."""

from collections import defaultdict
from collections.abc import Sequence
from typing import Any

from cluster.node.bootstrap import CONFIGURATION_FILE
from cluster.node.certificates.checks import fingerprint
from cluster.node.restore.plan import RestorePlan
from cluster.node.restore.restored_node import PROFILE_FILE, Restoration
from cluster.node.restore.revocations.choice import Choice
from cluster.node.restore.revocations.model import Revocation, Target
from cluster.node.restore.state_copy import RecoveredState
from cluster.services.site.file_facts import applications_in
from cluster.services.site.stored_file import site_file
from cluster.state.apply import State
from cluster.state.clients import reads as client_reads
from cluster.state.clients.reads import operators
from cluster.state.tokens.records import TOKENS
from cluster.state.users import reads as user_reads
from tools.restore.differences import UndoneChange
from tools.restore.later_histories import HistoryEnd
from tools.restore.revocation_counts import rows_of
from tools.restore.site_folder import backup_folder_of

LISTED_MAX = 20


def build_restore_document(
    recovered: RecoveredState,
    plan: RestorePlan,
    restoration: Restoration,
    now_ms: int,
    ends: Sequence[HistoryEnd],
    choice: Choice,
) -> dict[str, Any]:
    """Build the report for --json, which docs/backup-reference.md describes."""
    closed = restoration.closed
    position = recovered.state.position
    lost_s = max(0, now_ms - position.stamp_ms) // 1000
    folder = backup_folder_of(restoration.state)
    refused = {revocation.target for revocation in restoration.refused}
    kept = [revocation for revocation in choice.kept if revocation.target not in refused]
    undone = [*choice.undone, *restoration.refused]
    return {
        "cluster_id": restoration.identity.cluster_id,
        "incarnation": restoration.identity.incarnation_counter,
        "incarnation_id": restoration.identity.incarnation_id,
        "name": plan.node.name,
        "member_id": restoration.member_id,
        "config": str(plan.directory / CONFIGURATION_FILE),
        "profile": str(plan.directory / PROFILE_FILE) if plan.operator else None,
        "kek": plan.kek_spec,
        "source": {
            "kind": recovered.kind,
            "file": recovered.file,
            "passed_over": list(recovered.passed_over),
            "unrecognized": list(recovered.unrecognized),
        },
        "continued_from": list(recovered.continued_from),
        "index": position.index,
        "term": position.term,
        "recovery_point": position.stamp_ms,
        "recovery_point_seconds": lost_s,
        "entries_lost": recovered.entries_left_out,
        "users": user_reads.user_count(restoration.state),
        "counts": _count_records(restoration.state),
        "counter_jump": closed.counter_jump,
        "skipped_codes": closed.skipped_max,
        "hotp_tokens": [{"user": user, "token": token} for user, token in closed.jumped],
        "totp_from": closed.totp_from_ms,
        "totp_wait_seconds": count_seconds_until(closed.totp_from_ms, now_ms),
        "stopped_at": closed.stopped_ms,
        "closed_tokens": [{"user": user, "token": token} for user, token in closed.shut],
        "recovery_codes": [{"user": user, "codes": codes} for user, codes in closed.recovery_codes],
        "bypasses": [{"user": user, "until": until_ms} for user, until_ms in closed.bypasses],
        "one_time_codes": "kept" if plan.options.keep_one_time_codes else "closed",
        "former_nodes": closed.former_members,
        "fences_former_nodes": plan.options.failover or plan.options.sends_notice,
        "invitations": closed.invitations,
        "leases": closed.leases,
        "migrated": list(closed.migrated),
        "operators": sorted(operators(restoration.state)),
        "root_sha256": fingerprint(client_reads.issuing_key(restoration.state).root_certificate),
        "backup_folder": str(folder) if folder else None,
        "kept_revocations": rows_of(kept),
        "undone_revocations": rows_of(undone),
        "offered_revocations": rows_of(choice.offered),
        **_describe_undone_changes([end for end in ends if end.is_of_site], undone),
    }


def count_seconds_until(totp_from_ms: int, now_ms: int) -> int | None:
    """For how long time-based tokens are still refused. None if there are none."""
    return max(0, round((totp_from_ms - now_ms) / 1000)) if totp_from_ms else None


def _count_records(state: State) -> dict[str, int]:
    count = len(applications_in(site_file(state)))
    return {"users": user_reads.user_count(state), "tokens": state.count(TOKENS), "applications": count}


def format_counts(counts: dict[str, int]) -> str:
    return ", ".join(f"{count:,} {what.removesuffix('s') if count == 1 else what}" for what, count in counts.items())


def _describe_undone_changes(ends: Sequence[HistoryEnd], undone: Sequence[Revocation]) -> dict[str, Any]:
    """List each undone change once, as proven if any history proves it. Without histories, both values are None."""
    if not ends:
        return {"undone": None, "compared_until": None}
    callers = defaultdict[Target, set[str]](set)
    for revocation in undone:
        callers[revocation.target].add(revocation.caller)
    rows: dict[UndoneChange, dict[str, Any]] = {}
    proven_first = sorted(ends, key=lambda end: not end.is_proven)
    for end in proven_first:
        for change in end.undone:
            # The other revocations are kept, only offered, or were lifted later.
            own_callers = sorted({caller for target in change.targets for caller in callers[target]})
            if change not in rows and (own_callers or not change.targets):
                rows[change] = {
                    "kind": change.kind,
                    "subject": change.subject,
                    "text": change.text,
                    "user": change.user,
                    "is_addition": change.is_addition,
                    "incarnation": end.incarnation,
                    "may_be_forged": not end.is_proven,
                    "callers": own_callers,
                }
    return {"undone": [*rows.values()], "compared_until": max(end.stamp_ms for end in ends)}
