"""Mutants for what is said about backups. Most bring back a fault of release 0.6.0."""

from cluster.node.backup import periods
from cluster.node.backup.file_cache import FileCache
from cluster.node.backup.schedule import BackupSchedule
from cluster.node.restore import damage
from datastore.backups import listing, retention
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.drill import stored_copies

TRUE = "what is said about backups, a restore delivers"
_MONTHS = "months.py::test_months[2]"
_LOSS = "losses.py::test_a_loss_outlasts_restarts_and_a_failover_until_the_files_return"

_ROWS = (
    ("period_trusts_a_read_file", FileCache.get_or_read, " or known[0] != version", "", _MONTHS, "ends too early"),
    (
        "period_shrinks_unnoticed",
        periods.find_lost_spans,
        "each.backup_ms > pruned_until_ms",
        "False",
        _LOSS,
        "not reported",
    ),
    (
        "pruning_is_a_loss",
        periods.find_lost_spans,
        "each.backup_ms > pruned_until_ms",
        "True",
        _MONTHS,
        "without damage",
    ),
    (
        "foreign_file_is_ours",
        listing.list_directory,
        "_begins_like_ours(files, path)",
        "True",
        "months.py::test_foreign_files_do_not_fail_a_drill",
        "drill fails",
    ),
    (
        "drill_ignores_the_root",
        stored_copies.read_for_drill,
        "prepare(request,",
        "prepare(RestoreRequest(request.source, type(request.keys)(request.keys.opening), request.wanted),",
        "months.py::test_a_kit_from_before_a_new_authority_passes_no_drill",
        "the restore refuses",
    ),
    (
        "pruning_widens_a_gap",
        retention._find_irreplaceable,
        "not is_reached or ",
        "",
        "losses.py::test_one_changed_bit_makes_a_gap_that_pruning_does_not_widen",
        "has grown",
    ),
    (
        "manual_backup_postpones",
        BackupSchedule._due_in_s,
        "seen.scheduled.created_ms",
        "seen.newest.created_ms",
        "losses.py::test_manual_backups_do_not_postpone_the_schedule",
        "postponed",
    ),
    (
        "renamed_files_pass",
        damage.describe_damage,
        "recovered.hiding",
        "()",
        "preparation.py::test_renamed_files_fail_the_tests_and_warn_a_restore",
        "are ignored",
    ),
)
MUTANTS = tuple(
    Mutant(name, TRUE, editing(*edit), Test(f"tests/recovery/test_{test}"), complaint)
    for name, *edit, test, complaint in _ROWS
)
