"""Mutants for deleting and restoring tokens."""

from msgspec.structs import replace

from cluster.state import restored_state
from cluster.state.break_in import reviews
from cluster.state.sessions import own_devices
from cluster.state.tokens import lifecycle, restorable_tokens, restoring, used_codes
from factors.otp import STEP_NONE
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tests.raft.remedies import replacing

PROMISE = "no token is restored that was lost, removed by its owner or known from a break-in"
FINAL_REMOVAL = "a_final_removal_keeps_nothing"
LATER_EVENT = "a_later_event_erases_the_deleted_token"
BREAK_IN = "nothing_from_before_the_new_keys_of_a_break_in_returns"
PROPERTY = "tests/recovery/test_months.py::test_restores_in_a_row[0]"
WAS_KEPT = "the token was kept"


def _row(name, patch, test, complaint):
    return Mutant(name, PROMISE, patch, Test(f"tests/state/test_restored_tokens.py::test_{test}"), complaint)


def _without(module, name):
    return replacing(module, name, lambda *_: None)


MUTANTS = (
    _row(
        "keep_a_token_despite_final",
        editing(lifecycle.delete_token, "isinstance(command, EraseToken) or ", ""),
        f"{FINAL_REMOVAL}[final]",
        WAS_KEPT,
    ),
    _row(
        "keep_a_token_that_the_console_has_removed",
        editing(lifecycle.delete_token, " or context.person is not None", ""),
        f"{FINAL_REMOVAL}[console]",
        WAS_KEPT,
    ),
    _row(
        "keep_a_token_that_its_owner_has_removed",
        editing(
            own_devices.remove_device,
            "lifecycle.remove_token(transaction, command.token_id, token)",
            "lifecycle.delete_token(transaction, command, context)",
        ),
        f"{FINAL_REMOVAL}[owner]",
        WAS_KEPT,
    ),
    _row(
        "keep_a_deleted_token_after_a_loss",
        _without(restorable_tokens, "follow_lost_phone"),
        f"{LATER_EVENT}[loss]",
        WAS_KEPT,
    ),
    Mutant(
        "restore_a_lost_token_between_recoveries",
        PROMISE,
        _without(restorable_tokens, "follow_lost_phone"),
        Test(PROPERTY),
        "a token that was reported lost has returned",
    ),
    Mutant(
        "restore_a_token_with_its_first_counter",
        "no code works twice",
        replacing(used_codes, "bring_back", lambda _reads, token, *_: replace(token, counter=0, last_step=STEP_NONE)),
        Test(PROPERTY),
        "a used code works again",
    ),
    _row(
        "miss_a_loss_after_a_rename",
        _without(restorable_tokens, "follow_rename"),
        f"{LATER_EVENT}[loss_after_rename]",
        WAS_KEPT,
    ),
    _row(
        "miss_a_loss_of_the_same_directory_account",
        editing(restorable_tokens.follow_lost_phone, "names.add(deleted.user_id)", "pass"),
        f"{LATER_EVENT}[loss_of_same_account]",
        WAS_KEPT,
    ),
    _row(
        "restore_a_secret_that_another_user_has_lost",
        editing(lifecycle.remove_token, "restorable_tokens.erase_secret(transaction, token)", "pass"),
        "a_secret_that_another_user_has_lost_does_not_return",
        "the lost secret has returned",
    ),
    _row(
        "keep_deleted_tokens_in_a_restore",
        editing(restored_state._StateConverter._choose_conversions, "RESTORABLE_TOKENS.name: _drop_record,", ""),
        "a_restore_of_the_cluster_or_a_failover_erases_deleted_tokens",
        WAS_KEPT,
    ),
    _row(
        "keep_deleted_tokens_in_a_break_in",
        editing(reviews.change_break_in, "cleaning.empty_tables(transaction, RESTORABLE_TOKENS)", "pass"),
        f"{LATER_EVENT}[break_in]",
        WAS_KEPT,
    ),
    _row(
        "restore_a_token_during_a_break_in",
        editing(restoring.obstacle_to, "exposure.open_break_in(reads) is not None", "False"),
        BREAK_IN,
        "has returned during the break-in",
    ),
    _row(
        "keep_an_exposed_token_after_the_acceptance",
        editing(
            restorable_tokens._may_be_known_from_break_in,
            "reads.read(BREAK_IN, SINGLE)",
            "exposure.open_break_in(reads)",
        ),
        BREAK_IN,
        "an exposed token has returned",
    ),
    _row(
        "restore_a_token_for_a_namesake",
        editing(restorable_tokens.has_its_user, "identities.permanent_id(reads, user_id) == kept.permanent_id", "True"),
        "the_token_follows_its_user_and_never_goes_to_a_namesake",
        "a namesake has got the token",
    ),
)
