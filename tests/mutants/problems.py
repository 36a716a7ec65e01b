"""Mutants for the list of problems, and for what counts as a backup."""

from agent.processes import Supervised
from cluster.node import repair_at_start
from cluster.node.backup.idle_entries import IdleEntries
from cluster.node.backup.mounts import Mounts
from cluster.node.backup.sharing import has_mark
from cluster.node.clock_wait import plan_wait_for_time_service
from cluster.node.cluster_views import surviving_point_ms
from cluster.node.storage.disk_forecast import daily_growth
from cluster.node.time_service import confirms
from cluster.services.problems import calls
from cluster.services.problems.front_ends import FrontEnds
from cluster.state import apply
from cluster.state.site.acknowledgments import list_in_effect
from connectors.outgoing import Failover
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.drill.stored_copies import find_stored_copies, read_for_drill
from tools.restore.memory import check_fits
from watchword.causes import mark_consequences
from watchword.problems import listed, outage_of_nodes

_LIST, _SHARING, _DRILL = "services/test_problems", "node/test_sharing", "tools/test_drill_stored"
_EXPIRES = "an_acknowledgment_expires_and_covers_no_later_failure"
_IDLE = "an_idle_site_writes_few_files_and_a_change_is_archived_at_once"
_CLOCK, _OUTAGES = "node/test_clock_wait", "services/test_outages"
_BOOT = "a_node_waits_for_a_running_time_service_only_after_a_boot"
_SERVES = "no_node_serves_only_if_every_running_one_says_so"
_RAISES = "DID NOT RAISE"

# The name, the function with the text to replace, and the test's file, name and complaint.
_ROWS = (
    (
        ("warn_after_an_import", daily_growth, "-1 - UNUSUAL_DAYS", "-1"),
        ("node/test_disk_forecast", "an_import_at_any_hour_causes_no_warning", "an import causes a warning"),
    ),
    (
        ("drill_without_memory", check_fits, "needed > available", "False"),
        ("tools/test_drill_memory", "a_file_is_not_loaded", "NOT_ENOUGH_MEMORY"),
    ),
    (
        ("repair_with_an_older_journal", repair_at_start._find_lossless_copy, " <= examined.last_index", ""),
        ("node/test_last_known_good", "an_older_journal_proves_nothing", "an entry is lost"),
    ),
    (
        ("hide_behind_an_acknowledgment", mark_consequences, " and not problem.acknowledged", ""),
        ("site/test_causes", "whatever_needs_attention_is_shown_or_has_a_cause_that_is", "is hidden for good"),
    ),
    (
        ("hide_for_good", list_in_effect, "now_ms < found.until_ms", "found.until_ms"),
        (_LIST, _EXPIRES, "lasts for good"),
    ),
    (
        ("hide_a_later_one", listed, "problem.since_ms <= at_ms[key]", "True"),
        (_LIST, _EXPIRES, "later failure is hidden"),
    ),
    (
        ("hide_a_critical_one", listed, "problem.severity != SEVERITY_CRITICAL", "True"),
        (_LIST, "an_acknowledgment_hides_neither_a_critical_problem_nor_another_machine", "too much is hidden"),
    ),
    (
        ("of_another_machine", calls._check_reported_problem, "machine=machine", "machine=given.machine"),
        (_LIST, "an_agent_reports_only_warnings_about_its_own_machine", "speaks for another"),
    ),
    (
        ("trust_an_old_mark", has_mark, "< within_ms", ">= 0"),
        (_SHARING, "only_a_recent_mark_of_another_member_proves_a_shared_folder", "an old mark counts"),
    ),
    (
        ("count_a_local_copy", surviving_point_ms, "folder is FolderKind.SHARED", "True"),
        (_SHARING, "the_recovery_point_counts_only_copies_that_survive", "on the machine counts"),
    ),
    (("archive_each_renewal", IdleEntries.note_archived_index, "+ WAIT_MS", ""), (_SHARING, _IDLE, "keeps writing")),
    (("delay_a_change", apply._changes_data, "return ", "return False  # "), (_SHARING, _IDLE, "a change waits")),
    (
        ("take_a_mount_point", Mounts.find_missing_mount, "self.expected", "()"),
        ("setup/test_problems", "a_mount_point_that_is_not_mounted_is_left_alone", _RAISES),
    ),
    (
        ("drill_skips_damage", read_for_drill, "if prepared.failures", "if False"),
        (_DRILL, "damaged_incomplete_and_foreign_copies_fail", _RAISES),
    ),
    (
        ("drill_a_local_copy", find_stored_copies, "not is_shared", "False"),
        (_DRILL, "a_local_folder_does_not_stand_in_for_the_share", _RAISES),
    ),
    (
        ("wait_for_good", plan_wait_for_time_service, " or uptime_s >= BOOT_S", ""),
        (_CLOCK, _BOOT, "the wrong node waits"),
    ),
    (
        ("never_wait", plan_wait_for_time_service, "if is_confirmed()", "if True"),
        (_CLOCK, _BOOT, "the wrong node waits"),
    ),
    (
        ("any_node_confirms", confirms, "serves(status.node) and ", ""),
        (_CLOCK, "only_a_serving_node_with_the_same_time_confirms_a_clock", "just as wrong confirms"),
    ),
    (
        ("fail_a_slow_check", Supervised.check, "problem.startswith(TOO_SLOW)", "False"),
        ("site/test_slow_machine", "slowness_is_no_failure_of_a_check_or_a_start", "slowness is a failure"),
    ),
    (("trust_the_quorum", outage_of_nodes, "if any(serves", "if True or any(serves"), (_OUTAGES, _SERVES, "is missed")),
    (("judge_unasked_nodes", outage_of_nodes, "node.id not in idle", "False"), (_OUTAGES, _SERVES, "a false alarm")),
    (
        ("restart_is_an_outage", FrontEnds.problems, ">= GRACE_MS", "> 0"),
        (_OUTAGES, "a_front_end_is_down_when_no_machine_has_run_it_for_longer_than_a_restart", "a restart is an"),
    ),
    (
        ("slow_answer_is_an_outage", Failover.are_down, ">= DOWN_S", ">= 0"),
        (_OUTAGES, "servers_are_down_only_while_all_keep_failing", "a slow answer is an outage"),
    ),
)

PROBLEMS = tuple(
    Mutant(f"problems_{name}", "OK can be trusted", editing(*edit), Test(f"tests/{file}.py::test_{test}"), complaint)
    for (name, *edit), (file, test, complaint) in _ROWS
)
