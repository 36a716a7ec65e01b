"""Describes the audit trail's changes in words. A kind from a newer release is shown under its own name."""

from typing import Final

from frontends.console.change_values import RULE_OPTIONS
from frontends.console.reports import COLUMNS
from frontends.web.languages import said, translated
from watchword.v1.events_pb2 import AuditEvent

CATEGORIES: Final = {
    "users": said("Users"),
    "helpdesk": said("Lockouts and helpdesk"),
    "methods": said("Methods"),
    "rules": said("Rules"),
    "configuration": said("Applications and settings"),
    "staff": said("Staff and roles"),
    "servers": said("Servers"),
}
KINDS: Final = {
    "users": {
        "user_added": said("User added"),
        "user_changed": said("User changed"),
        "user_renamed": said("User renamed"),
        "user_enabled": said("User enabled"),
        "user_disabled": said("User disabled"),
        "user_deleted": said("User deleted"),
        "many_users_deleted": said("Many users deleted"),
        "user_restored": said("User restored"),
        "user_forgotten": said("Former user’s name erased"),
        "user_left": said("User left the directory"),
        "group_joined": said("Added to a group"),
        "exempt_group_joined": said("Added to an exempt group"),
        "group_left": said("Removed from a group"),
        "group_rebind_requested": said("Rebinding of a group requested"),
        "group_rebound": said("Group bound to another directory entry"),
        "change_waits": said("Change awaits approval"),
        "change_rejected": said("Change rejected"),
        "account_bound": said("Microsoft account linked"),
        "user_marked_local": said("Marked as a local user"),
        "user_unmarked_local": said("No longer a local user"),
        "account_released": said("Microsoft account unlinked"),
        "sync_requested": said("Synchronization requested"),
        "connector_approved": said("Synchronization approved"),
    },
    "helpdesk": {
        "user_locked": said("User locked out"),
        "owned_user_locked": said("User locked out"),
        "owned_user_erased": said("User deleted"),
        "user_unlocked": said("User unlocked"),
        "user_blocked": said("User blocked"),
        "user_unblocked": said("User unblocked"),
        "bypass_issued": said("Bypass code issued"),
        "bypass_revoked": said("Bypass code revoked"),
        "caller_challenged": said("Caller verification started"),
        "caller_verified": said("Caller verified"),
        "caller_not_verified": said("Caller gave a wrong word"),
        "sign_in_reported": said("Fraud reported"),
        "fraud_report_reviewed": said("Fraud report reviewed"),
        "failure_budget_exhausted": said("Limit of failed sign-ins reached"),
        "password_spraying": said("Incorrect passwords for many users"),
        "mail_retried": said("Email sent again"),
    },
    "methods": {
        "token_added": said("Device added"),
        "token_confirmed": said("Device confirmed"),
        "offline_key_stored": said("Security key stored on a PC for offline logon"),
        "offline_key_renewed": said("Offline logon renewed"),
        "offline_key_refused": said("Offline logon not renewed"),
        "offline_key_deleted": said("Offline logon removed from a PC"),
        "passkey_linked": said("Passkey linked to the directory account"),
        "token_approved": said("Device approved"),
        "token_renamed": said("Device renamed"),
        "token_enabled": said("Device enabled"),
        "token_disabled": said("Device disabled"),
        "token_deleted": said("Device deleted"),
        "token_restored": said("Device restored"),
        "token_erased": said("Deleted device erased"),
        "token_resynchronised": said("Token resynchronized"),
        "token_assigned": said("Token assigned"),
        "token_unassigned": said("Token unassigned"),
        "many_tokens_deleted": said("Many tokens deleted or reported lost"),
        "token_numbered": said("Serial number set"),
        "token_classified": said("Kind of token recorded"),
        "tokens_exported": said("Tokens exported"),
        "password_changed": said("Expired password changed"),
        "pin_set": said("PIN set"),
        "pin_changed": said("PIN changed"),
        "recovery_codes_issued": said("Recovery codes issued"),
        "activation_issued": said("Activation code issued"),
        "phone_lost": said("Phone reported lost"),
        "phone_released": said("Phone allowed again"),
        "phones_confirmed": said("Phone number change confirmed"),
        "enrolment_requested": said("Setup link requested"),
        "setup_link_requested": said("Setup link requested"),
        "link_shown": said("Setup link shown"),
        "link_used": said("Setup link used"),
        "web_session_ended": said("Single sign-on session ended"),
        "user_disconnected": said("User disconnected"),
        "disconnect_failed": said("User could not be disconnected"),
        "disconnects_waiting": said("Disconnects waiting for approval"),
        "browser_forgotten": said("Remembered browser removed"),
    },
    "rules": {
        "rule_added": said("Rule added"),
        "rule_changed": said("Rule changed"),
        "rule_removed": said("Rule removed"),
        "rules_changed": said("Rules took effect"),
        "rules_waiting": said("Rules wait for the directory"),
        "permitted_groups_changed": said("Permitted groups took effect"),
        "permitted_groups_waiting": said("Permitted groups wait for the directory"),
        "group_methods_set": said("Group’s methods changed"),
    },
    "configuration": {
        "application_changed": said("Application saved"),
        "application_removed": said("Application removed"),
        "application_applied": said("Application saved"),
        "application_dropped": said("Application removed"),
        "saml_key_prepared": said("SAML key prepared"),
        "saml_key_activated": said("SAML key activated"),
        "settings_changed": said("Setting changed"),
        "branding_changed": said("Branding changed"),
        "site_changed": said("Site file changed"),
        "secret_set": said("Secret set"),
        "secret_removed": said("Secret removed"),
        "destination_added": said("Destination added"),
        "destination_removed": said("Destination removed"),
        "country_set": said("Country setting changed"),
        "country_closed": said("Country blocked automatically"),
    },
    "staff": {
        "console_opened": said("Signed in to the console"),
        "role_set": said("Role changed"),
        "api_key_added": said("API key added"),
        "api_key_revoked": said("API key revoked"),
        "client_added": said("Certificate issued"),
        "client_renewed": said("Certificate renewed"),
        "client_revoked": said("Certificate revoked"),
    },
    "servers": {
        "machine_added": said("Machine added"),
        "machine_changed": said("Machine changed"),
        "machine_removed": said("Machine removed"),
        "machine_certificate_issued": said("Certificate issued"),
        "holder_certified": said("Certificate renewed"),
        "authority_changed": said("Certificate authority changed"),
        "location_changed": said("Location changed"),
        "join_code_created": said("Join code created"),
        "join_code_redeemed": said("Join code used"),
        "join_code_revoked": said("Join code revoked"),
        "node_invited": said("Node invited"),
        "cluster_failed_over": said("Failover performed"),
        "cluster_restored": said("Cluster restored"),
        "member_added": said("Node added"),
        "member_removed": said("Node removed"),
        "member_kept": said("Node removal failed"),
        "leadership_transferred": said("Leader changed"),
        "cluster_version_raised": said("Upgrade completed"),
        "cluster_migrated": said("Changed by an upgrade"),
        "clock_accepted": said("Clock accepted"),
        "keys_rotated": said("Data keys rotated"),
        "kek_exchanged": said("Key encryption key replaced"),
        "backup_created": said("Backup created"),
        "backup_requested": said("Backup requested"),
        "retention_shortened": said("Backup retention shortened"),
        "drill_finished": said("Restore drill finished"),
        "kit_created": said("Recovery kit created"),
        "kit_verified": said("Recovery kit verified"),
        "break_in_changed": said("Record of a break-in changed"),
        "break_in_reviewed": said("Confirmed after a break-in"),
        "secret_retired": said("Exposed secret deleted"),
        "problem_acknowledged": said("Problem acknowledged"),
    },
}
ACTIVITIES: Final = {kind: label for labels in KINDS.values() for kind, label in labels.items()}
_AUTHORS: Final = {
    "person": said("console"),
    "client": said("certificate"),
    "key": said("API key"),
    "service": said("service"),
}
_USER_FIELDS: Final = {
    **COLUMNS,
    "given_name": said("First name"),
    "family_name": said("Last name"),
    "allowed": said("Allowed methods"),
    "method": said("Default sign-in method"),
    "pin_mode": said("PIN"),
    "notify": said("Change notification"),
    "barred": said("Lost phone"),
    **dict.fromkeys(("further_groups", "added_groups"), said("Groups")),
    **dict.fromkeys(("source", "source_id", "left_ms"), said("Directory")),
    "overrides": said("Overrides the directory"),
}
_REVISION: Final = said("Revision %(number)s")


def activity(event: AuditEvent) -> str:
    return translated(ACTIVITIES.get(event.kind, event.kind))


def author(event: AuditEvent) -> tuple[str, str]:
    """Return the name of the caller who made a change, and the kind of caller."""
    if event.by_user:
        return event.user_id, translated(said("console") if event.kind == "console_opened" else said("self-service"))
    kind, _, rest = event.client.partition("/")
    name = rest.partition("/")[0]
    if kind == "service" and "+" in name:  # all services of one process, which does not say which of them acted
        name = ""
    return name, translated(_AUTHORS.get(kind, said("node")))


def actor_of(event: AuditEvent) -> str:
    """Return who made a change, for a spreadsheet."""
    return f"person/{event.user_id or event.pseudonym}" if event.by_user else event.client


def details(event: AuditEvent) -> str:
    """Describe a change that has no old and new values."""
    if event.changes and event.kind != "drill_finished":
        return ""
    if event.kind in ("rules_changed", "rules_waiting", "site_changed") and event.subject.isdecimal():
        return translated(_REVISION) % {"number": event.subject}
    if event.kind == "rule_changed":
        return ", ".join(translated(RULE_OPTIONS.get(each, each)) for each in event.subject.split(", "))
    if event.kind.startswith("permitted_groups_"):
        lists = event.subject.split(" -> ")
        return " → ".join(translated(said("All users")) if each == "*" else each for each in lists)
    if event.changed:
        return ", ".join(dict.fromkeys(translated(_USER_FIELDS.get(each, each)) for each in event.changed))
    return "" if event.subject == event.application else event.subject
