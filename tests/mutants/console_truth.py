"""Mutants for what the console says about backups and users."""

from cluster.services.staff import user_history
from cluster.state.members import backups
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from watchword import health

_PAGES = "truthful_pages.py::test_"
_ROWS = (
    (
        "backup_requests_are_unlimited",
        backups.request_backup,
        " + BACKUP_REQUEST_PAUSE_MS",
        "",
        f"{_PAGES}only_an_operator_requests_a_backup_and_only_once_in_five_minutes",
        "pause between requests",
    ),
    (
        "users_page_lacks_refusals",
        user_history._is_missing,
        "not any(",
        "False and any(",
        f"{_PAGES}the_users_page_has_a_refusal_by_a_rate_limit",
        "the lists differ",
    ),
    (
        "failed_drill_is_ready",
        health.Health.readiness.fget,
        "if has_failed or",
        "if",
        "backups.py::test_only_a_tested_copy_that_survives_is_called_recoverable",
        "a failed drill counts",
    ),
)
MUTANTS = tuple(
    Mutant(name, "the console tells the truth", editing(*edit), Test(f"tests/console/test_{test}"), complaint)
    for name, *edit, test, complaint in _ROWS
)
