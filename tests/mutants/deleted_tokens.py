"""Mutants for deleting and restoring tokens."""

from msgspec.structs import replace

from cluster.node.restore.revocations import of_token_secrets, repeating
from cluster.state import restored_state
from cluster.state.app import store_app
from cluster.state.break_in import reviews
from cluster.state.sessions import own_devices
from cluster.state.sign_in import pins
from cluster.state.tokens import (
    ended_secrets,
    lifecycle,
    lost_phones,
    restorable_tokens,
    restoring,
    revoked_secrets,
    serial_numbers,
    token_ids,
    used_codes,
)
from cluster.state.users import deleted_users, details, ended_by_staff, ended_values, former_users, revoked_users
from cluster.state.users import restoring as user_restoring
from connectors.imports import plan, revival
from connectors.imports.drop_folder import folder, import_file
from connectors.imports.tokens import checks, ignored_cells, import_run, revoked_rows
from factors.otp import STEP_NONE
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tests.raft.remedies import replacing
from tools.users import import_dialog

PROMISE = "no token is restored that was lost, removed by its owner or known from a break-in"
FINAL_REMOVAL = "a_final_removal_keeps_nothing"
LATER_EVENT = "a_later_event_erases_the_deleted_token"
BREAK_IN = "nothing_from_before_the_new_keys_of_a_break_in_returns"
PROPERTY = "tests/recovery/test_months.py::test_restores_in_a_row[1]"
WAS_KEPT = "the token was kept"
REVIVED = "a revoked secret has returned"
ENABLED = "an import has enabled the user"
REVOKED_SECRET = "a_revoked_secret_returns_only_when_it_is_revived"
TWIN = "deleting_a_twin_does_not_make_a_lost_secret_restorable"
SECRET_RETURNED = "an import has brought back a secret"
REASSIGNED = "an import has repeated an ended assignment"
REJOINED = "an import has repeated an ended membership"
OVERRULED = "an import has overruled staff"
COMMANDS = "sign_in/test_repeated_imports"
BOTH_RECORDS = "a_state_with_both_records_opens_and_the_present_passkey_is_not_overwritten"


def _row(name, patch, test, complaint):
    return Mutant(name, PROMISE, patch, Test(f"tests/state/test_restored_tokens.py::test_{test}"), complaint)


def _revoked(name, patch, test, complaint, file="state/test_revoked"):
    return Mutant(name, "what was revoked stays revoked", patch, Test(f"tests/{file}.py::test_{test}"), complaint)


def _ended(name, patch, test, complaint, file="state/test_ended_by_staff"):
    return Mutant(name, "an import never overrides staff", patch, Test(f"tests/{file}.py::test_{test}"), complaint)


def _unique(name, patch, test, complaint):
    return Mutant(
        name, "no two tokens have one ID", patch, Test(f"tests/state/test_token_ids.py::test_{test}"), complaint
    )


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
            "lifecycle.revoke_token(transaction, command.token_id, token, context)",
            "lifecycle.delete_token(transaction, command, context)",
        ),
        f"{FINAL_REMOVAL}[owner]",
        WAS_KEPT,
    ),
    _row(
        "keep_a_deleted_token_after_a_loss",
        replacing(restorable_tokens, "find_for_lost_phone", lambda *_: []),
        f"{LATER_EVENT}[loss]",
        WAS_KEPT,
    ),
    Mutant(
        "restore_a_lost_token_between_recoveries",
        PROMISE,
        replacing(restorable_tokens, "find_for_lost_phone", lambda *_: []),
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
        editing(restorable_tokens.find_for_lost_phone, "names.add(deleted.user_id)", "pass"),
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
        editing(
            restored_state._StateConverter._choose_conversions,
            "_list_tables(Restore.EMPTIED),",
            "{*_list_tables(Restore.EMPTIED)} - {'restorable_tokens'},",
        ),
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
        editing(restoring.obstacle_to, "open_break_in(reads) is not None", "False"),
        BREAK_IN,
        "has returned during the break-in",
    ),
    _row(
        "keep_an_exposed_token_after_the_acceptance",
        editing(
            restorable_tokens._may_be_known_from_break_in,
            "reads.read(BREAK_IN, SINGLE)",
            "(found if (found := reads.read(BREAK_IN, SINGLE)) and not found.is_accepted else None)",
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
    _unique(
        "register_the_id_of_a_kept_passkey",
        editing(token_ids.is_taken, "reads.has(RESTORABLE_TOKENS, term) or ", ""),
        "the_id_of_a_kept_passkey_is_not_registered_again[token]",
        "a kept ID was given out again",
    ),
    _unique(
        "register_the_id_of_a_deleted_users_passkey",
        editing(token_ids.is_taken, " or reads.has(DELETED_USERS, term)", ""),
        "the_id_of_a_kept_passkey_is_not_registered_again[user]",
        "a kept ID was given out again",
    ),
    _unique(
        "overwrite_a_store_app",
        editing(store_app.enroll, "token_ids.is_taken(transaction, token_id, context)", "False"),
        "a_repeated_activation_code_overwrites_no_device",
        "a device was overwritten",
    ),
    _unique(
        "restore_a_token_over_a_present_one",
        editing(restoring.obstacle_to, "RestoreObstacle.ID_TAKEN if", "None if"),
        BOTH_RECORDS,
        "a device was overwritten",
    ),
    _unique(
        "erase_only_the_kept_one_of_two_passkeys",
        editing(lifecycle.erase_token, "token_ids.is_taken(transaction, kept.token_id, context)", "False"),
        BOTH_RECORDS,
        "the present passkey has stayed",
    ),
    _unique(
        "restore_a_user_with_a_stray_id",
        editing(user_restoring._put_device, "token.user_id != user_id", "False"),
        "a_user_who_was_deleted_with_a_stray_id_returns_without_it",
        "another user's passkey was restored",
    ),
    _revoked(
        "add_a_revoked_secret",
        editing(lifecycle._enroll, "isinstance(command, ReviveToken)", "True"),
        f"{REVOKED_SECRET}[lost-new]",
        f"token add: {REVIVED}",
    ),
    _revoked(
        "import_a_revoked_secret",
        editing(serial_numbers._revives, "return revives", "return True"),
        f"{REVOKED_SECRET}[final-new]",
        f"import: {REVIVED}",
    ),
    _revoked(
        "forget_the_deletions_from_before_the_upgrade",
        editing(revoked_secrets._is_revoked, "not is_kept and", "False and"),
        f"{REVOKED_SECRET}[final-upgraded]",
        REVIVED,
    ),
    _revoked("let_a_deleted_twin_outrank_a_loss", _without(revoked_secrets, "mark"), f"{TWIN}[user]", REVIVED),
    _revoked(
        "keep_the_twin_of_a_lost_token",
        editing(lifecycle.delete_restorably, "not revoked_secrets.is_marked(transaction, token)", "True"),
        f"{TWIN}[token]",
        f"kept: {REVIVED}",
    ),
    _revoked(
        "restore_a_user_with_a_revoked_secret",
        editing(user_restoring._put_device, "revoked_secrets.is_marked(transaction, token)", "False"),
        f"{TWIN}[user]",
        f"user restore: {REVIVED}",
    ),
    _revoked(
        "revive_a_secret_in_the_console",
        editing(serial_numbers._revives, "context.person is not None", "False"),
        "the_console_and_the_helpdesk_revive_nothing",
        REVIVED,
    ),
    _revoked(
        "forget_later_deletions_in_a_restore",
        editing(of_token_secrets.SecretComparison.compare, "for key in changed:", "for key in ():"),
        "a_restore_keeps_what_was_added_and_revoked_after_its_recovery_point[backup]",
        REVIVED,
    ),
    _revoked(
        "take_every_serial_number_for_hardware",
        editing(lost_phones._end_token, "if token.is_hardware or", "if token.serial or"),
        "a_loss_ends_each_token_by_its_kind",
        "the lost phone still works",
    ),
    _revoked(
        "spare_deleted_namesakes_in_a_loss",
        editing(lost_phones._strip_deleted_users, "context.command_version >= features.LOST_APPS", "False"),
        "user_restore_brings_back_nothing_of_a_lost_phone",
        REVIVED,
    ),
    _revoked(
        "restore_a_user_with_a_lost_number",
        replacing(deleted_users, "with_barred", lambda deleted, _numbers: deleted),
        "user_restore_brings_back_nothing_of_a_lost_phone",
        "the lost number works again",
    ),
    _revoked(
        "import_a_deleted_user_with_a_lost_number",
        replacing(former_users, "list_barred", lambda *_: []),
        "an_import_adds_a_deleted_user_as_disabled[0]",
        "the lost number works again",
    ),
    _revoked(
        "enable_any_user_in_an_import",
        _without(revoked_users, "must_stay_disabled"),
        "an_import_enables_only_whom_an_import_has_disabled[ImportUser]",
        ENABLED,
    ),
    _revoked(
        "let_an_import_take_over_the_disabling_by_staff",
        editing(revoked_users.note_disabling, "before.enabled or", "True or"),
        "an_import_enables_only_whom_an_import_has_disabled[ImportUser]",
        f"after repeating the decision: {ENABLED}",
    ),
    _revoked(
        "import_a_deleted_user_as_enabled",
        _without(revoked_users, "must_add_disabled"),
        "an_import_adds_a_deleted_user_as_disabled[31]",
        ENABLED,
    ),
    _revoked(
        "keep_an_imported_token_file",
        editing(import_file._import_tokens, "report.good and not work.has_skipped", "False"),
        "the_import_folder_deletes_a_token_file_once_every_row_is_imported",
        "the secrets were kept",
        "sign_in/test_repeated_imports",
    ),
    _revoked(
        "leave_a_kept_token_file_readable",
        _without(folder, "_make_private"),
        "the_import_folder_keeps_any_other_token_file_private",
        "others can read the secrets",
        "sign_in/test_repeated_imports",
    ),
    _ended(
        "import_a_restorable_secret",
        editing(ended_secrets.check_new_token, " or _was_deleted(reads, token)", ""),
        "an_ended_secret_returns_only_when_it_is_revived[deleted-False]",
        SECRET_RETURNED,
    ),
    _ended(
        "import_the_twin_of_a_disabled_token",
        editing(ended_secrets.follow_token, "after.status is TokenStatus.DISABLED", "False"),
        "an_ended_secret_returns_only_when_it_is_revived[disabled-False]",
        SECRET_RETURNED,
    ),
    _ended(
        "import_a_deleted_pending_token",
        editing(ended_secrets.follow_token, "not _was_deleted(transaction, token)", "False"),
        "a_deleted_pending_token_stays_deleted",
        SECRET_RETURNED,
    ),
    _ended(
        "repeat_an_ended_assignment",
        _without(ended_secrets, "check_assignment"),
        "an_ended_assignment_returns_only_when_it_is_revived[_reassign]",
        REASSIGNED,
    ),
    _ended(
        "know_a_former_holder_only_by_id",
        editing(ended_secrets.identify_holder, "for name in names]", "for name in names[:1]]"),
        "an_ended_assignment_returns_only_when_it_is_revived[_delete_and_add]",
        REASSIGNED,
    ),
    _ended(
        "forget_the_assignments_from_before_the_upgrade",
        _without(ended_secrets, "note_earlier_tokens"),
        "a_token_that_was_unassigned_before_the_upgrade_goes_to_nobody[False]",
        REASSIGNED,
    ),
    _ended(
        "forget_the_assignments_in_an_earlier_backup",
        editing(restored_state.reincarnate, "restored.commit_draft(draft)", "pass"),
        "a_token_that_was_unassigned_before_the_upgrade_goes_to_nobody[True]",
        REASSIGNED,
    ),
    _ended(
        "repeat_an_ended_membership",
        editing(ended_values.follow_user, "ended |= before - after", "pass"),
        "an_ended_membership_returns_only_when_it_is_revived[ending0-ImportUser]",
        REJOINED,
    ),
    _ended(
        "forget_ended_memberships_with_their_user",
        editing(former_users._keep_restrictions, "ended_values=ended.ended", "ended_values=()"),
        "ended_memberships_outlast_the_users_deletion[staff]",
        REJOINED,
    ),
    _ended(
        "lift_a_denial_by_leaving_out_its_group",
        editing(details._add_user, "if withheld_groups:", "if False:"),
        "ended_memberships_outlast_the_users_deletion[import]",
        "a rule that denies no longer reaches the user",
    ),
    _ended(
        "forget_ended_memberships_in_a_rename",
        replacing(ended_by_staff, "_key_before", lambda _transaction, _command, key: key),
        "a_rename_keeps_what_was_ended_and_its_old_name_admits_nobody",
        REJOINED,
    ),
    _ended(
        "import_a_former_name_as_enabled",
        editing(revoked_users.must_add_disabled, "resolver.find_renamed_users(reads, command.user_id)", "False"),
        "a_rename_keeps_what_was_ended_and_its_old_name_admits_nobody",
        "the former name is a second user",
    ),
    _ended(
        "set_a_field_back_in_an_import",
        editing(ended_values.select_values, "del selected[name]", "pass"),
        "an_import_sets_no_field_back[pin_mode-0-1]",
        OVERRULED,
    ),
    _ended(
        "import_a_removed_pin",
        editing(pins.import_pin, "ended_values.is_pin_ended(transaction, command.user_id)", "False"),
        "a_way_of_ending_that_no_list_has_is_covered",
        SECRET_RETURNED,
    ),
    _ended(
        "disable_what_staff_have_enabled_again",
        _without(ended_secrets, "note_disabled_by_import"),
        "an_import_disables_a_token_only_until_staff_have_enabled_it",
        OVERRULED,
    ),
    _ended(
        "forget_what_a_restore_has_ended_again",
        editing(repeating._commit, "ended_by_staff.follow(transaction, Barrier())", "pass"),
        "what_a_restore_revokes_again_stays_ended",
        REASSIGNED,
    ),
    _ended(
        "only_warn_of_a_token_that_the_file_revokes",
        editing(revoked_rows.RevokedRows.add, "self._to_disable.append((line, stored.token_id))", "pass"),
        "a_token_that_the_file_revokes_is_disabled_until_staff_enable_it[_privacyidea]",
        "a token that the file revokes still works",
        COMMANDS,
    ),
    _ended(
        "revive_the_whole_file",
        editing(revival.Revival.covers, "return bool(found)", "return True"),
        "revive_takes_serial_numbers_users_and_files",
        "a row was revived that nobody has named",
        COMMANDS,
    ),
    _ended(
        "revive_nothing_after_a_typo",
        _without(revival.Revival, "check_all_found"),
        "revive_needs_names_and_covers_only_their_rows",
        "a typo went unnoticed",
        COMMANDS,
    ),
    _ended(
        "accept_revive_without_names",
        editing(import_dialog.ImportDialog.__init__, 'options["revive"] is True', "False"),
        "revive_needs_names_and_covers_only_their_rows",
        "the import has another exit code",
        COMMANDS,
    ),
    _ended(
        "succeed_in_importing_nothing",
        editing(plan.Outcome.has_skipped_all.fget, "bool(self.skipped)", "False"),
        "an_import_that_skips_every_row_fails[options0]",
        "an import of nothing has succeeded",
        COMMANDS,
    ),
    _ended(
        "import_a_deleted_token_while_the_version_is_held",
        editing(import_run.TokenImport._why_ended, "isinstance(result, DeletedToken)", "False"),
        "while_the_version_is_held_an_import_adds_no_deleted_token_and_disables_a_revoked_one",
        "a deleted token has returned",
        COMMANDS,
    ),
    _ended(
        "drop_an_apps_counter",
        replacing(checks, "_with_last_step", lambda row: row),
        "an_apps_last_step_and_drift_are_stored[False-counter]",
        "a used code works again",
        COMMANDS,
    ),
    _ended(
        "list_a_column_that_is_not_stored",
        replacing(ignored_cells, "_why_ignored", lambda *_: ""),
        "a_column_is_listed_exactly_if_it_changes_the_token[drift-hotp]",
        "the plan doesn't say what is stored",
        "connectors/imports/test_stored_columns",
    ),
)
