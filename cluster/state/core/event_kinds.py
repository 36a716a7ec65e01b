"""Every kind of event in the audit trail, declared once.

A new kind also needs a row in docs/events.md, and a label in frontends/console/change_labels.py unless it is routine.
The alerts connector imports this module, so it must not import the store or any handler.
"""

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from cluster.state.settings.declarations import NEEDING, Needs

NO_ALERT: Final = ""


class Kind(NamedTuple):
    """What is known about one kind of event."""

    alert: str  # the heading under which administrators are alerted, or NO_ALERT
    only_if: Callable[[str], bool] = lambda _subject: True  # limits the alert to some subjects
    # Users do this to their own accounts; a lockout or an email merely follows from that. It is part of the running
    # digest, so it never changes for a released kind.
    own: bool = False
    routine: bool = False  # a step of a sign-in, or background work: the console doesn't list it as a change


def _is_security_setting(subject: str) -> bool:
    return subject.partition("=")[0] not in NEEDING[Needs.SESSION]


# A message lists its alerts in this order, so the most urgent kinds come first.
EVENT_KINDS: Final[Mapping[str, Kind]] = {
    "cluster_failed_over": Kind("Failover"),
    "cluster_restored": Kind("Cluster restored"),
    "break_in_changed": Kind("Record of a break-in changed"),
    "sign_in_reported": Kind("Fraud reported", own=True),
    "user_blocked": Kind("User blocked"),  # this includes fraud that was reported in a call or in the app
    "many_users_deleted": Kind("Many users deleted"),
    "user_restored": Kind("Deleted user restored"),
    "token_restored": Kind("Deleted token restored"),
    "bypass_issued": Kind("Bypass code issued"),
    "role_set": Kind("Console role changed"),
    "client_added": Kind("Client certificate added"),
    "api_key_added": Kind("API key added"),
    "rules_changed": Kind("Access rules changed"),
    "permitted_groups_changed": Kind("Permitted groups changed"),
    "exempt_group_joined": Kind("User added to an exempt group"),
    "settings_changed": Kind("Security setting changed", only_if=_is_security_setting),
    "cluster_migrated": Kind("Changed by an upgrade"),
    "tokens_exported": Kind("Tokens exported"),
    "problem_acknowledged": Kind("Problem acknowledged"),
    "disconnect_failed": Kind("A user could not be disconnected"),
    "retention_shortened": Kind("Backup retention shortened"),
    "destination_added": Kind("Outside server or backup recipient added"),
    "destination_removed": Kind("Outside server or backup recipient removed"),
    "change_waits": Kind("Change waiting for approval"),
    "failure_budget_exhausted": Kind("Too many failed sign-ins"),
    "password_spraying": Kind("Wrong passwords for many users"),
    "user_locked": Kind("User locked out"),
    "verify": Kind(NO_ALERT),
    "user_unlocked": Kind(NO_ALERT),
    "bypass_revoked": Kind(NO_ALERT),
    "user_added": Kind(NO_ALERT),
    "user_enabled": Kind(NO_ALERT),
    "user_disabled": Kind(NO_ALERT),
    "user_deleted": Kind(NO_ALERT),
    "token_added": Kind(NO_ALERT, own=True),
    "token_confirmed": Kind(NO_ALERT, own=True),
    "token_resynchronised": Kind(NO_ALERT),
    "token_enabled": Kind(NO_ALERT),
    "token_disabled": Kind(NO_ALERT, own=True),
    "token_deleted": Kind(NO_ALERT, own=True),
    "token_erased": Kind(NO_ALERT),
    "token_assigned": Kind(NO_ALERT),
    "token_unassigned": Kind(NO_ALERT, own=True),
    "many_tokens_deleted": Kind("Many tokens deleted or reported lost"),
    "token_numbered": Kind(NO_ALERT),
    "token_classified": Kind(NO_ALERT),
    "pin_set": Kind(NO_ALERT, own=True),
    "password_changed": Kind(NO_ALERT, own=True),
    "pin_changed": Kind(NO_ALERT, own=True),
    "recovery_codes_issued": Kind(NO_ALERT, own=True),
    "client_revoked": Kind(NO_ALERT),
    "client_renewed": Kind(NO_ALERT),
    "api_key_revoked": Kind(NO_ALERT),
    "lease_acquired": Kind(NO_ALERT, routine=True),
    "lease_released": Kind(NO_ALERT, routine=True),
    "node_invited": Kind(NO_ALERT),
    "member_added": Kind(NO_ALERT),
    "member_removed": Kind(NO_ALERT),
    "member_kept": Kind(NO_ALERT),
    "leadership_transferred": Kind(NO_ALERT),
    "cluster_version_raised": Kind(NO_ALERT),
    "clock_accepted": Kind(NO_ALERT),
    "keys_rotated": Kind(NO_ALERT),
    "kek_exchanged": Kind(NO_ALERT),
    "backup_created": Kind(NO_ALERT),
    "backup_requested": Kind(NO_ALERT),
    "user_changed": Kind(NO_ALERT, own=True),
    "user_left": Kind(NO_ALERT),
    "user_renamed": Kind(NO_ALERT),
    "account_bound": Kind(NO_ALERT),
    "account_released": Kind(NO_ALERT),
    "user_marked_local": Kind(NO_ALERT),
    "user_unmarked_local": Kind(NO_ALERT),
    "passkey_linked": Kind(NO_ALERT),
    "offline_key_stored": Kind(NO_ALERT),
    "offline_key_renewed": Kind(NO_ALERT, routine=True),
    "offline_key_refused": Kind(NO_ALERT, routine=True),
    "offline_key_deleted": Kind(NO_ALERT),
    "sign_in_accepted": Kind(NO_ALERT),
    "mail_sent": Kind(NO_ALERT, routine=True),
    "mail_repeated": Kind(NO_ALERT, routine=True),
    "mail_failed": Kind(NO_ALERT, routine=True),
    "mail_withheld": Kind(NO_ALERT, routine=True),
    "mail_retried": Kind(NO_ALERT),
    "connector_approved": Kind(NO_ALERT),
    "sync_requested": Kind(NO_ALERT),
    "challenge_begun": Kind(NO_ALERT, routine=True),
    "challenge_refused": Kind(NO_ALERT),
    "phone_tried": Kind(NO_ALERT, routine=True),
    "challenge_ended": Kind(NO_ALERT),
    "reach_limited": Kind(NO_ALERT, routine=True),
    "country_set": Kind(NO_ALERT),
    "country_closed": Kind(NO_ALERT),
    "user_unblocked": Kind(NO_ALERT),
    "exempted": Kind(NO_ALERT),
    "session_opened": Kind(NO_ALERT, routine=True),
    "link_used": Kind(NO_ALERT, own=True),
    "enrolment_requested": Kind(NO_ALERT),
    "token_renamed": Kind(NO_ALERT, own=True),
    "group_methods_set": Kind(NO_ALERT),
    "group_joined": Kind(NO_ALERT),
    "group_left": Kind(NO_ALERT),
    "group_rebind_requested": Kind(NO_ALERT),
    "group_rebound": Kind(NO_ALERT),
    "activation_issued": Kind(NO_ALERT, own=True),
    "app_refused": Kind(NO_ALERT, routine=True),
    "console_opened": Kind(NO_ALERT, own=True),
    "user_forgotten": Kind(NO_ALERT),
    "session_confirmed": Kind(NO_ALERT, routine=True),
    "phone_lost": Kind(NO_ALERT),
    "phone_released": Kind(NO_ALERT),
    "phones_confirmed": Kind(NO_ALERT),
    "token_approved": Kind(NO_ALERT),
    "change_rejected": Kind(NO_ALERT),
    "link_shown": Kind(NO_ALERT),
    "setup_link_requested": Kind(NO_ALERT),
    "browser_remembered": Kind(NO_ALERT, routine=True),
    "user_disconnected": Kind(NO_ALERT),
    "disconnects_waiting": Kind(NO_ALERT),  # the problem `disconnects_wait` alerts
    "web_session_ended": Kind(NO_ALERT, routine=True),
    "browser_forgotten": Kind(NO_ALERT, own=True),
    "sign_in_refused": Kind(NO_ALERT),
    "refusals_limited": Kind(NO_ALERT, routine=True),
    "site_check_requested": Kind(NO_ALERT, routine=True),
    "kit_created": Kind(NO_ALERT),
    "kit_verified": Kind(NO_ALERT),
    "rules_waiting": Kind(NO_ALERT),
    "permitted_groups_waiting": Kind(NO_ALERT),
    "rule_added": Kind(NO_ALERT),
    "rule_changed": Kind(NO_ALERT),
    "rule_removed": Kind(NO_ALERT),
    "rule_reported": Kind(NO_ALERT, routine=True),
    "forwarded": Kind(NO_ALERT, routine=True),
    "site_changed": Kind(NO_ALERT),
    "branding_changed": Kind(NO_ALERT),
    "application_changed": Kind(NO_ALERT),
    "application_removed": Kind(NO_ALERT),
    "application_applied": Kind(NO_ALERT),
    "application_dropped": Kind(NO_ALERT),
    "drill_finished": Kind(NO_ALERT),
    "caller_challenged": Kind(NO_ALERT),
    "caller_verified": Kind(NO_ALERT),
    "caller_not_verified": Kind(NO_ALERT),
    "fraud_report_reviewed": Kind(NO_ALERT),
    "saml_key_prepared": Kind(NO_ALERT),
    "saml_key_activated": Kind(NO_ALERT),
    "secret_set": Kind(NO_ALERT),
    "secret_removed": Kind(NO_ALERT),
    "machine_added": Kind(NO_ALERT),
    "machine_changed": Kind(NO_ALERT),
    "machine_removed": Kind(NO_ALERT),
    "secrets_delivered": Kind(NO_ALERT, routine=True),
    "machine_certificate_issued": Kind(NO_ALERT),
    "join_code_created": Kind(NO_ALERT),
    "join_code_redeemed": Kind(NO_ALERT),
    "join_code_revoked": Kind(NO_ALERT),
    "location_changed": Kind(NO_ALERT),
    "authority_changed": Kind(NO_ALERT),
    "holder_certified": Kind(NO_ALERT),
    "break_in_reviewed": Kind(NO_ALERT),
    "secret_retired": Kind(NO_ALERT),
}


def causes_alert(kind: str, subject: str) -> bool:
    """Whether administrators are alerted to an event. A kind of a later release causes no alert."""
    declared = EVENT_KINDS.get(kind)
    return declared is not None and bool(declared.alert) and declared.only_if(subject)
