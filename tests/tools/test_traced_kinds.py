"""A new kind of event is either followed in `tools/audit/tracing.py`, or listed here with the reason why it is not."""

import ast
import inspect

from cluster.state.core.event_kinds import EVENT_KINDS
from tools.audit import tracing

# The trace reads their fields: the method of a sign-in, or the changed fields of a user.
BY_FIELDS = """app_refused challenge_begun challenge_ended challenge_refused exempted forwarded session_confirmed
    sign_in_accepted sign_in_refused user_changed verify"""
# These can let somebody in, but no later event names what they have granted. The operator reverses them.
ONLY_LISTED = """account_bound account_released application_applied application_changed authority_changed
    break_in_changed break_in_reviewed browser_remembered caller_verified client_renewed cluster_failed_over
    cluster_restored connector_approved country_set destination_added exempt_group_joined group_joined group_left
    group_methods_set group_rebound holder_certified join_code_redeemed kek_exchanged keys_rotated kit_created
    machine_certificate_issued machine_changed offline_key_renewed offline_key_stored passkey_linked
    password_changed permitted_groups_changed phone_released phones_confirmed pin_changed pin_set
    rule_added rule_changed
    rule_removed rules_changed saml_key_activated saml_key_prepared secret_set secrets_delivered settings_changed
    site_changed user_enabled user_forgotten user_marked_local user_unblocked user_unlocked user_unmarked_local"""
# These take something away, or only report.
GRANTING_NOTHING = """api_key_revoked application_dropped application_removed backup_requested branding_changed
    browser_forgotten bypass_revoked caller_challenged caller_not_verified change_rejected change_waits
    client_revoked clock_accepted cluster_version_raised country_closed destination_removed disconnect_failed
    disconnects_waiting drill_finished failure_budget_exhausted fraud_report_reviewed group_rebind_requested
    join_code_revoked kit_verified leadership_transferred lease_acquired lease_released location_changed
    machine_removed mail_failed mail_repeated mail_retried mail_sent mail_withheld many_users_deleted member_kept
    member_removed offline_key_deleted offline_key_refused password_spraying permitted_groups_waiting phone_lost
    phone_tried problem_acknowledged reach_limited refusals_limited retention_shortened rule_reported rules_waiting
    secret_removed secret_retired sign_in_reported site_check_requested sync_requested token_deleted token_disabled
    token_classified
    token_numbered token_renamed token_unassigned user_blocked user_disabled user_disconnected user_left user_locked
    web_session_ended many_tokens_deleted token_erased cluster_migrated"""


def test_every_kind_of_event_is_classified():
    texts = {each.value for each in ast.walk(ast.parse(inspect.getsource(tracing))) if isinstance(each, ast.Constant)}
    others = f"{BY_FIELDS} {ONLY_LISTED} {GRANTING_NOTHING}".split()
    assert sorted((*texts.intersection(EVENT_KINDS), *others)) == sorted(EVENT_KINDS)
