"""Every metric of a node, declared once. `exposition` supplies the values, and docs/metrics.md lists these."""

from collections.abc import Mapping
from enum import StrEnum, auto
from typing import Final, NamedTuple

PREFIX: Final = "watchword_"


class MetricType(StrEnum):
    GAUGE = auto()
    COUNTER = auto()  # its exported name ends in _total
    HISTOGRAM = auto()


GAUGE: Final = MetricType.GAUGE
COUNTER: Final = MetricType.COUNTER
HISTOGRAM: Final = MetricType.HISTOGRAM


class Declaration(NamedTuple):
    """Everything that is known about one metric, except its value."""

    type: MetricType
    about: str  # its HELP line, and the beginning of its row in the manual
    labels: tuple[str, ...] = ()
    details: str = ""  # the rest of that row, in Markdown


# By their section of the manual, and by their names without PREFIX.
SECTIONS: Final[Mapping[str, Mapping[str, Declaration]]] = {
    "Cluster metrics": {
        "serving": Declaration(GAUGE, "1 if this node answers sign-ins."),
        "fenced": Declaration(
            GAUGE,
            "1 if a failover has replaced this node's cluster.",
            details="Also after a restore. The node then exports only this and `watchword_serving`.",
        ),
        "quorum": Declaration(GAUGE, "1 if a leader is known that a majority follows."),
        "failure_tolerance": Declaration(
            GAUGE,
            "Additional voter failures that the cluster tolerates.",
            details="Exported by the leader, and as 0 without a quorum.",
        ),
        "location_loss_survived": Declaration(
            GAUGE,
            "1 if sign-ins would continue without this location.",
            labels=("location",),
            details="Exported by the leader. See [locations](locations.md).",
        ),
        "location_loss_survived_when_healthy": Declaration(
            GAUGE,
            "1 if sign-ins would continue without this location, with all nodes online.",
            labels=("location",),
            details="Exported by the leader.",
        ),
        "site_problems": Declaration(
            GAUGE,
            "Problems of the whole site that are not acknowledged.",
            labels=("name", "severity", "machine"),
            details="See [monitoring](monitoring.md).",
        ),
        "problems": Declaration(GAUGE, "Problems of this node; `watchword status` names each."),
        "members": Declaration(GAUGE, "Members of the cluster."),
        "role": Declaration(
            GAUGE,
            "1 for the role that this node has.",
            labels=("role",),
            details="That is `leader`, `follower`, `candidate` or `non-voter`.",
        ),
        "term": Declaration(GAUGE, "Raft's term."),
        "leader_changes": Declaration(COUNTER, "Changes of the leader that this node saw."),
        "elections": Declaration(COUNTER, "Elections that this node started."),
        "peer_connected": Declaration(
            GAUGE,
            "1 if this node hears that peer; absent if it cannot know.",
            labels=("peer",),
            details="Connected followers don't export it for each other.",
        ),
        "info": Declaration(GAUGE, "Always 1; the version of the software.", labels=("version",)),
    },
    "Sign-in metrics": {
        "decisions": Declaration(
            COUNTER,
            "Sign-ins that this node decided, by decision and reason.",
            labels=("decision", "reason"),
            details="Each counts once. Wrong passwords are decided by the front ends.",
        ),
        "challenges": Declaration(
            COUNTER,
            "Calls and text messages that ended or were refused in the whole cluster, by method and reason.",
            labels=("method", "reason"),
            details="Approvals count too.",
        ),
        "failure_budget_used_ratio": Declaration(
            GAUGE,
            "Failed sign-ins without a password in the current clock hour, divided by failure_budget_hour.",
            labels=("application",),
        ),
        "call_seconds": Declaration(
            HISTOGRAM,
            "Time from receiving a call to answering it.",
            labels=("method",),
            details="Streams are left out.",
        ),
        "calls": Declaration(
            COUNTER,
            "Calls that this node answered, by method and status.",
            labels=("method", "status"),
            details="This includes those on `Calls.Stream`.",
        ),
        "calls_in_flight": Declaration(
            GAUGE,
            "Calls that are not answered yet.",
            labels=("service",),
            details="At most 384 calls of `Verify`. One certificate gets at most three quarters of each limit.",
        ),
        "client_connections": Declaration(
            GAUGE,
            "Open connections on the client port.",
            details="They are counted every 5 seconds. With several listening addresses, the fullest one counts."
            " Absent if it is unknown.",
        ),
        "client_connections_max": Declaration(
            GAUGE,
            "Connections at which this node refuses new clients.",
            details="See [troubleshooting](troubleshooting.md#a-node-runs-out-of-connections).",
        ),
        "commit_seconds": Declaration(HISTOGRAM, "Time from proposing a command to applying it on this node."),
        "unanswered": Declaration(COUNTER, "Commands that got no answer at this node, by cause.", labels=("cause",)),
        "commands_unanswered": Declaration(
            GAUGE, "Commands that wait for their answer at this node.", details="At most 10,000."
        ),
        "front_end_table_used_ratio": Declaration(
            GAUGE,
            "How full a front end's table has been.",
            labels=("client", "table"),
            details="It covers the last 30 seconds, from 0 to 1. See [the limits](failures.md#limits-under-overload).",
        ),
        "groups_in_flight": Declaration(GAUGE, "Groups handed to the leader and not applied here yet."),
        "groups_per_entry": Declaration(HISTOGRAM, "Groups in one entry of the log."),
        "commands_per_group": Declaration(HISTOGRAM, "Commands in one group."),
        "request_ids": Declaration(GAUGE, "Requests that are remembered."),
        "request_ids_max": Declaration(
            GAUGE,
            "Requests that may be remembered.",
            details="Above half of them, each client is limited to its share.",
        ),
        "table_records": Declaration(GAUGE, "Records in a replicated table that has a limit.", labels=("table",)),
        "table_records_max": Declaration(
            GAUGE,
            "Records that a replicated table may hold.",
            labels=("table",),
            details="See [table limits](#table-limits).",
        ),
        "phone_connector": Declaration(
            GAUGE,
            "1 if a voice or SMS connector is running. Absent if there has never been one.",
            labels=("lease",),
            details="`lease` is `voice`, `texts`, or `push` for the app's connector.",
        ),
        "phone_outcomes": Declaration(
            GAUGE,
            "Outcomes of calls, text messages and app approvals in the current clock hour.",
            labels=("method", "outcome"),
            details="They are counted for the whole cluster. A typed text code counts as `PRESSED`.",
        ),
        "phone_outcome_seconds": Declaration(
            GAUGE,
            "Total duration of these sign-ins.",
            labels=("method", "outcome"),
            details="See `watchword_phone_outcomes`.",
        ),
        "phone_lines": Declaration(GAUGE, "Calls that the trunks can carry at a time."),
        "phone_lines_free": Declaration(GAUGE, "Additional calls that the trunks can carry now."),
        "phone_countries_closed": Declaration(
            GAUGE, "Countries blocked automatically because of a low acceptance rate."
        ),
        "users": Declaration(GAUGE, "Users."),
        "tokens": Declaration(GAUGE, "Tokens."),
    },
    "Storage metrics": {
        "sync_seconds": Declaration(
            HISTOGRAM, "Duration of one sync of the journal.", details="A 99th percentile above 0.1 means a slow disk."
        ),
        "commit_index": Declaration(GAUGE, "The last entry known to be committed."),
        "applied_index": Declaration(GAUGE, "The last entry applied."),
        "last_index": Declaration(GAUGE, "The last entry in the log."),
        "synced_index": Declaration(GAUGE, "The last entry on this node's disk."),
        "lag_entries": Declaration(GAUGE, "Committed entries that this node has not applied."),
        "peer_lag_entries": Declaration(GAUGE, "Entries that a peer lacks, according to the leader.", labels=("peer",)),
        "journal_tail_bytes": Declaration(GAUGE, "Entries of the journal that are held in memory."),
        "data_file_bytes": Declaration(GAUGE, "Size of the current data file."),
        "data_file_index": Declaration(GAUGE, "The last entry that the current data file holds."),
        "data_file_age_seconds": Declaration(GAUGE, "Age of the current data file."),
        "snapshots_written": Declaration(COUNTER, "Data files that this node wrote."),
        "snapshots_installed": Declaration(
            COUNTER,
            "Snapshots that this node installed from a peer.",
            details="Each is a gap in this node's audit trail.",
        ),
        "damage_found": Declaration(
            COUNTER,
            "Files that were damaged, missing, or changed by another program.",
            labels=("file",),
            details="`file` is `data_file`, `generation` or `journal`.",
        ),
        "damage_mended": Declaration(COUNTER, "Damaged files that this node repaired.", labels=("file",)),
        "damaged_files": Declaration(GAUGE, "Files that are damaged and not repaired yet."),
        "set_aside_files": Declaration(
            GAUGE,
            "Damaged files that this node kept beside the repaired ones.",
            details="Their names are `NAME.damaged-…`.",
        ),
        "read_back_age_seconds": Declaration(GAUGE, "Time since all files were last read back from the disk."),
        "digest_mismatches": Declaration(
            COUNTER,
            "Digests of peers that differed from this node's.",
            details="A digest covers commands and their results. This is a defect: keep all nodes' directories, and"
            " report it.",
        ),
        "digest_disputed": Declaration(GAUGE, "1 while the digests of two nodes differ and no majority has decided."),
        "key_rotation": Declaration(GAUGE, "The number of the latest rotation of keys."),
        "key_rotation_waits": Declaration(GAUGE, "Members that have not followed the latest rotation."),
    },
    "Backup metrics": {
        "recovery_point_seconds": Declaration(GAUGE, "Seconds of changes at risk if all nodes were lost now."),
        "offsite_age_seconds": Declaration(
            GAUGE,
            "Seconds of changes that are not copied off site yet.",
            details="This is the age of the newest [off-site copy](offsite.md). Absent without `[backups.offsite]`.",
        ),
        "archive_index": Declaration(GAUGE, "The last archived entry, according to this node."),
        "archive_lag_seconds": Declaration(GAUGE, "How long the oldest entry that is not archived has waited."),
        "surviving_recovery_point_seconds": Declaration(
            GAUGE,
            "Seconds of changes that no copy outside this machine has; +Inf without such a copy.",
            details="See [backups](backups.md).",
        ),
        "archive_failing": Declaration(GAUGE, "1 while this node cannot write the archive."),
        "backup_failing": Declaration(GAUGE, "1 while this node cannot write scheduled backups."),
        "backup_age_seconds": Declaration(GAUGE, "Age of the newest verified backup in the directory."),
        "backups_written": Declaration(COUNTER, "Scheduled backups that this node wrote and verified."),
        "last_backup_age_seconds": Declaration(
            GAUGE, "Time since the latest backup that an operator asked for (`watchword backup create`)."
        ),
        "site_health": Declaration(
            GAUGE,
            "0 if the site is healthy, 1 with a warning, 2 if users cannot sign in.",
            details="This is the verdict of `status --check`, as this node sees it.",
        ),
        "restorable_from_timestamp_seconds": Declaration(GAUGE, "The earliest restorable time."),
        "restorable_gaps": Declaration(GAUGE, "Gaps in the period that the backup folder can restore."),
        "last_drill_timestamp_seconds": Declaration(GAUGE, "When the last drill ended, passed or not."),
    },
    "Other metrics": {
        "clock_offset_seconds": Declaration(GAUGE, "This node's wall clock minus the median of a majority's."),
        "peer_clock_offset_seconds": Declaration(GAUGE, "A peer's wall clock minus this node's.", labels=("peer",)),
        "clock_trusted": Declaration(
            GAUGE, "0 after a jump of the wall clock: this node proposes nothing.", details="It can't be the leader."
        ),
        "certificate_days_left": Declaration(GAUGE, "Whole days until this node's certificate expires."),
        "events_failing": Declaration(GAUGE, "1 while the audit trail cannot be written."),
        "events_waiting": Declaration(GAUGE, "Events that are not durable in the audit trail yet."),
        "events_written": Declaration(COUNTER, "Lines written to the audit trail."),
        "events_index": Declaration(GAUGE, "The entry up to which the audit trail is durable."),
        "scrapes_refused": Declaration(
            COUNTER, "Requests to the metrics port that were refused.", details="Refused connections count too."
        ),
    },
}
METRICS: Final = {name: each for section in SECTIONS.values() for name, each in section.items()}
