"""Mutants for deleting and restoring users."""

from cluster.state import restored_state
from cluster.state.core.store import RESTORED
from cluster.state.staff.records import STAFF
from cluster.state.tokens import lost_phones
from cluster.state.users import deleted_users, former_users, restoring
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Simulation, Test
from tests.raft.remedies import replacing

PROMISE = "restoring a user revives no code and undoes no revocation"


def _row(name, patch, test, complaint):
    return Mutant(name, PROMISE, patch, Test(f"tests/state/test_deleted_users.py::test_{test}"), complaint)


def _without(module, name):
    return replacing(module, name, lambda *_: [])


MUTANTS = (
    Mutant(
        "reuse_codes_after_both_kinds_of_restore",
        PROMISE,
        editing(restored_state._StateConverter._convert_deleted_user, "devices=devices, ", ""),
        Simulation(severity=0.3, emphasis={"mistaken_deletion": 0.05}, source="copy", first=27),
        "accepted a code that was spent|a right code of .* was rejected",
    ),
    _row(
        "restore_a_staff_role",
        lambda patch: patch.setattr(STAFF, "of_user", RESTORED),
        "deleting_and_restoring_changes_only_the_declared_tables",
        "returned",
    ),
    _row(
        "restore_a_secret_that_was_imported_again",
        _without(deleted_users, "release_secret"),
        "a_device_that_was_given_out_meanwhile_does_not_return",
        "devices",
    ),
    _row(
        "restore_a_lost_phone",
        replacing(lost_phones, "_strip_deleted_users", lambda *_: []),
        "a_restore_undoes_no_revocation_from_before_or_after_the_deletion",
        "ACCEPTED",
    ),
    _row(
        "restore_without_the_directory",
        editing(restoring._await_directory, "enabled=False", "enabled=True"),
        "a_synchronized_user_waits_for_the_directory",
        "ACCEPTED",
    ),
    _row(
        "leave_the_codes_of_deleted_users_open",
        editing(restored_state._StateConverter._convert_deleted_user, "devices=devices, ", ""),
        "a_cluster_restore_closes_the_codes_of_deleted_users",
        "ACCEPTED",
    ),
    _row(
        "take_a_returning_user_for_a_new_one",
        _without(former_users, "follow_return"),
        "a_user_whom_the_directory_brings_back_keeps_a_block_and_gets_only_a_link",
        "the block is gone",
    ),
)
