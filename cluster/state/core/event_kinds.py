"""Every kind of event in the audit trail, declared once.

The alerts, the console's labels, `events search --trace` and the table in docs/events.md follow from these.
The alerts connector and the console import this module, so it must not import the store or any handler.
"""

from collections.abc import Callable, Mapping
from enum import Enum, StrEnum, auto
from typing import Final, NamedTuple

from cluster.state.settings.declarations import NEEDING, Needs, said


class Category(StrEnum):
    """The groups by which the console filters its list of changes."""

    USERS = "users"
    HELPDESK = "helpdesk"
    METHODS = "methods"
    RULES = "rules"
    CONFIGURATION = "configuration"
    STAFF = "staff"
    SERVERS = "servers"


class Tracing(Enum):
    """What an event gives to whoever has caused it. `tools/audit/tracing.py` follows a stolen credential by this."""

    GRANTS_NOTHING = auto()  # it takes something away, or only reports
    ONLY_LISTED = auto()  # it can let somebody in, but no later event names what it has granted
    BY_FIELDS = auto()  # the trace reads the method of a sign-in, or the changed fields of a user
    BY_NAME = auto()  # the trace has a step for this kind
    # The trace can't follow these, and warns of them.
    COPIES_SECRETS = auto()
    ADMITS_MACHINE = auto()
    # These create an identity, whose name is the first word of the subject.
    CREATES_CLIENT = auto()
    CREATES_INVITATION = auto()
    CREATES_NODE = auto()
    # These give the user something, in place of what the user had before.
    SUPPLIES_ADDRESSES = auto()
    SUPPLIES_BYPASS = auto()
    SUPPLIES_RECOVERY_CODES = auto()
    SUPPLIES_LINK = auto()
    REPLACES_LINK = auto()  # with one that only the user gets
    ACTIVATES_TOKEN = auto()  # whoever causes it may have the token, such as a lost one that was disabled
    # After these, a device can be added in the user's own name for a while.
    OPENS_PORTAL = auto()
    OPENS_APP = auto()


class Kind(NamedTuple):
    """Everything that is known about one kind of event."""

    category: Category | None  # None for a sign-in, its steps and background work, which the console lists as no change
    label: str  # what has happened; if the kind has a category, the console shows and translates it
    tracing: Tracing
    alert: str = ""  # the heading under which administrators are alerted, if they are
    only_if: Callable[[str], bool] = lambda _subject: True  # limits the alert to some subjects
    # Users do this to their own accounts; a lockout or an email merely follows from that. It is part of the running
    # digest, so it never changes for a released kind.
    own: bool = False
    frequent: bool = False  # the console lists it only among the changes of one user
    # For docs/events.md, in Markdown.
    note: str = ""  # in parentheses after the label
    subject: str = ""  # what the event's `subject` holds


def _is_security_setting(subject: str) -> bool:
    return subject.partition("=")[0] not in NEEDING[Needs.SESSION]


# A message lists its alerts in this order, so the most urgent kinds come first.
EVENT_KINDS: Final[Mapping[str, Kind]] = {
    "cluster_failed_over": Kind(
        Category.SERVERS,
        said("Failover performed"),
        Tracing.ONLY_LISTED,
        alert="Failover",
        subject="The new incarnation, its first node, and the age of its data",
    ),
    "cluster_restored": Kind(
        Category.SERVERS,
        said("Cluster restored"),
        Tracing.ONLY_LISTED,
        alert="Cluster restored",
        subject="The new incarnation, its first node, and the age of its data",
    ),
    "break_in_changed": Kind(
        Category.SERVERS,
        said("Record of a break-in changed"),
        Tracing.ONLY_LISTED,
        alert="Record of a break-in changed",
        subject="`record` or `began`, with the [break-in's](break-in.md) beginning in milliseconds (0 if unknown),"
        " or `accept`",
    ),
    "sign_in_reported": Kind(
        Category.HELPDESK,
        said("Fraud reported"),
        Tracing.GRANTS_NOTHING,
        alert="Fraud reported",
        own=True,
        subject="The client of the reported sign-in",
    ),
    # This includes fraud that was reported in a call or in the app.
    "user_blocked": Kind(
        Category.HELPDESK, said("User blocked"), Tracing.GRANTS_NOTHING, alert="User blocked", subject="The reason"
    ),
    "many_users_deleted": Kind(
        Category.USERS,
        said("Many users deleted"),
        Tracing.GRANTS_NOTHING,
        alert="Many users deleted",
        note="apart from synchronization; at most once an hour",
        subject="`more than 10 in an hour`",
    ),
    "user_restored": Kind(
        Category.USERS,
        said("User restored"),
        Tracing.BY_NAME,
        alert="Deleted user restored",
        subject="What didn't return, such as `devices` or `staff_role`",
    ),
    "token_restored": Kind(
        Category.METHODS,
        said("Device restored"),
        Tracing.ACTIVATES_TOKEN,
        alert="Deleted token restored",
        subject="The serial number",
    ),
    "bypass_issued": Kind(
        Category.HELPDESK,
        said("Bypass code issued"),
        Tracing.SUPPLIES_BYPASS,
        alert="Bypass code issued",
        subject="The stated reason",
    ),
    "role_set": Kind(
        Category.STAFF,
        said("Role changed"),
        Tracing.BY_NAME,
        alert="Console role changed",
        subject="The console role, or `none`; also a helpdesk's `scope=`",
    ),
    "client_added": Kind(
        Category.STAFF,
        said("Certificate issued"),
        Tracing.CREATES_CLIENT,
        alert="Client certificate added",
        note="to a client",
        subject="The name; also a helpdesk's `scope=`, and a program's `application=`",
    ),
    "api_key_added": Kind(
        Category.STAFF,
        said("API key added"),
        Tracing.CREATES_CLIENT,
        alert="API key added",
        subject="The name and the roles; also a helpdesk's `scope=`, and a program's `application=`",
    ),
    "rules_changed": Kind(
        Category.RULES,
        said("Rules took effect"),
        Tracing.ONLY_LISTED,
        alert="Access rules changed",
        subject="The revision",
    ),
    "permitted_groups_changed": Kind(
        Category.RULES,
        said("Permitted groups took effect"),
        Tracing.ONLY_LISTED,
        alert="Permitted groups changed",
        subject="The old and the new groups of the `application`, where `*` is everyone",
    ),
    "exempt_group_joined": Kind(
        Category.USERS,
        said("Added to an exempt group"),
        Tracing.ONLY_LISTED,
        alert="User added to an exempt group",
        note="a rule with `skip` names the group; not by synchronization",
        subject="The user's new local groups",
    ),
    "settings_changed": Kind(
        Category.CONFIGURATION,
        said("Setting changed"),
        Tracing.ONLY_LISTED,
        alert="Security setting changed",
        only_if=_is_security_setting,
        subject="The setting and its value",
    ),
    "cluster_migrated": Kind(
        Category.SERVERS,
        said("Changed by an upgrade"),
        Tracing.GRANTS_NOTHING,
        alert="Changed by an upgrade",
        subject="The change, and the command that undoes it if it is a choice",
    ),
    "tokens_exported": Kind(
        Category.METHODS,
        said("Tokens exported"),
        Tracing.COPIES_SECRETS,
        alert="Tokens exported",
        subject="The recipients' IDs",
    ),
    "problem_acknowledged": Kind(
        Category.SERVERS,
        said("Problem acknowledged"),
        Tracing.GRANTS_NOTHING,
        alert="Problem acknowledged",
        subject="The problem's ID and the number of days; 0 withdraws the acknowledgment",
    ),
    "disconnect_failed": Kind(
        Category.METHODS,
        said("User could not be disconnected"),
        Tracing.GRANTS_NOTHING,
        alert="A user could not be disconnected",
        note="[details](disconnects.md)",
        subject="`refused`, `no_answer` or `shared_name`",
    ),
    "retention_shortened": Kind(
        Category.SERVERS,
        said("Backup retention shortened"),
        Tracing.GRANTS_NOTHING,
        alert="Backup retention shortened",
        subject="The lowered options of `[backups]`, with their old and new values",
    ),
    "destination_added": Kind(
        Category.CONFIGURATION,
        said("Destination added"),
        Tracing.ONLY_LISTED,
        alert="Outside server or backup recipient added",
        subject="The option and value of a backup recipient, backup destination or outside server in the site file",
    ),
    "destination_removed": Kind(
        Category.CONFIGURATION,
        said("Destination removed"),
        Tracing.GRANTS_NOTHING,
        alert="Outside server or backup recipient removed",
        subject="The option and value of a backup recipient, backup destination or outside server in the site file",
    ),
    "change_waits": Kind(
        Category.USERS,
        said("Change awaits approval"),
        Tracing.GRANTS_NOTHING,
        alert="Change waiting for approval",
        note="a change of a staff member",
        subject="The waiting fields",
    ),
    "failure_budget_exhausted": Kind(
        Category.HELPDESK,
        said("Limit of failed sign-ins reached"),
        Tracing.GRANTS_NOTHING,
        alert="Too many failed sign-ins",
        subject="The application",
    ),
    "password_spraying": Kind(
        Category.HELPDESK,
        said("Incorrect passwords for many users"),
        Tracing.GRANTS_NOTHING,
        alert="Wrong passwords for many users",
        subject="The number of users",
    ),
    "user_locked": Kind(Category.HELPDESK, said("User locked out"), Tracing.GRANTS_NOTHING, alert="User locked out"),
    "verify": Kind(None, "Sign-in", Tracing.BY_FIELDS),
    "owned_user_locked": Kind(
        Category.HELPDESK, said("User locked out"), Tracing.GRANTS_NOTHING, note="a [program's own user](program.md)"
    ),
    "owned_user_erased": Kind(
        Category.HELPDESK, said("User deleted"), Tracing.BY_NAME, note="a [program's own user](program.md), for good"
    ),
    "user_unlocked": Kind(Category.HELPDESK, said("User unlocked"), Tracing.ONLY_LISTED),
    "bypass_revoked": Kind(Category.HELPDESK, said("Bypass code revoked"), Tracing.GRANTS_NOTHING),
    "user_added": Kind(Category.USERS, said("User added"), Tracing.SUPPLIES_ADDRESSES),
    "user_enabled": Kind(Category.USERS, said("User enabled"), Tracing.ONLY_LISTED),
    "user_disabled": Kind(Category.USERS, said("User disabled"), Tracing.GRANTS_NOTHING),
    "user_deleted": Kind(Category.USERS, said("User deleted"), Tracing.BY_NAME),
    "token_added": Kind(
        Category.METHODS, said("Device added"), Tracing.ACTIVATES_TOKEN, own=True, subject="The serial number"
    ),
    "token_confirmed": Kind(Category.METHODS, said("Device confirmed"), Tracing.ACTIVATES_TOKEN, own=True),
    "token_resynchronised": Kind(Category.METHODS, said("Token resynchronized"), Tracing.ACTIVATES_TOKEN),
    "token_enabled": Kind(Category.METHODS, said("Device enabled"), Tracing.ACTIVATES_TOKEN),
    "token_disabled": Kind(Category.METHODS, said("Device disabled"), Tracing.GRANTS_NOTHING, own=True),
    "token_deleted": Kind(Category.METHODS, said("Device deleted"), Tracing.GRANTS_NOTHING, own=True),
    "token_erased": Kind(
        Category.METHODS, said("Deleted device erased"), Tracing.GRANTS_NOTHING, note="an earlier deletion became final"
    ),
    "token_assigned": Kind(Category.METHODS, said("Token assigned"), Tracing.BY_NAME, subject="The serial number"),
    "token_unassigned": Kind(
        Category.METHODS, said("Token unassigned"), Tracing.GRANTS_NOTHING, own=True, subject="The serial number"
    ),
    "many_tokens_deleted": Kind(
        Category.METHODS,
        said("Many tokens deleted or reported lost"),
        Tracing.GRANTS_NOTHING,
        alert="Many tokens deleted or reported lost",
        note="at most once an hour",
        subject="`more than 10 in an hour`",
    ),
    "token_numbered": Kind(
        Category.METHODS, said("Serial number set"), Tracing.GRANTS_NOTHING, subject="The serial number"
    ),
    "token_classified": Kind(
        Category.METHODS,
        said("Kind of token recorded"),
        Tracing.GRANTS_NOTHING,
        note="an import said whether it is hardware or an app",
    ),
    "pin_set": Kind(Category.METHODS, said("PIN set"), Tracing.ONLY_LISTED, own=True),
    "password_changed": Kind(
        Category.METHODS,
        said("Expired password changed"),
        Tracing.ONLY_LISTED,
        own=True,
        note="[in the directory](first-factor.md#let-users-change-an-expired-password)",
    ),
    "pin_changed": Kind(Category.METHODS, said("PIN changed"), Tracing.ONLY_LISTED, own=True),
    "recovery_codes_issued": Kind(
        Category.METHODS, said("Recovery codes issued"), Tracing.SUPPLIES_RECOVERY_CODES, own=True
    ),
    "client_revoked": Kind(Category.STAFF, said("Certificate revoked"), Tracing.GRANTS_NOTHING, subject="The name"),
    "client_renewed": Kind(Category.STAFF, said("Certificate renewed"), Tracing.ONLY_LISTED, subject="The name"),
    "api_key_revoked": Kind(Category.STAFF, said("API key revoked"), Tracing.GRANTS_NOTHING, subject="The name"),
    "lease_acquired": Kind(None, "Lease acquired", Tracing.GRANTS_NOTHING, subject="The lease and its epoch"),
    "lease_released": Kind(None, "Lease released", Tracing.GRANTS_NOTHING, subject="The lease and its epoch"),
    "node_invited": Kind(
        Category.SERVERS, said("Node invited"), Tracing.CREATES_INVITATION, subject="The invitation's ID"
    ),
    "member_added": Kind(Category.SERVERS, said("Node added"), Tracing.CREATES_NODE, subject="The member ID"),
    "member_removed": Kind(Category.SERVERS, said("Node removed"), Tracing.GRANTS_NOTHING, subject="The member ID"),
    "member_kept": Kind(Category.SERVERS, said("Node removal failed"), Tracing.GRANTS_NOTHING, subject="The member ID"),
    "leadership_transferred": Kind(
        Category.SERVERS, said("Leader changed"), Tracing.GRANTS_NOTHING, subject="The member ID"
    ),
    "cluster_version_raised": Kind(
        Category.SERVERS, said("Upgrade completed"), Tracing.GRANTS_NOTHING, subject="The version"
    ),
    "clock_accepted": Kind(Category.SERVERS, said("Clock accepted"), Tracing.GRANTS_NOTHING, subject="The member ID"),
    "keys_rotated": Kind(
        Category.SERVERS, said("Data keys rotated"), Tracing.ONLY_LISTED, subject="The key's number or ID"
    ),
    "kek_exchanged": Kind(
        Category.SERVERS, said("Key encryption key replaced"), Tracing.ONLY_LISTED, subject="The key's ID"
    ),
    "backup_created": Kind(
        Category.SERVERS,
        said("Backup created"),
        Tracing.COPIES_SECRETS,
        subject="The log entry, and the recipients' IDs",
    ),
    "backup_requested": Kind(
        Category.SERVERS, said("Backup requested"), Tracing.GRANTS_NOTHING, note="**Back up now** in the console"
    ),
    "user_changed": Kind(Category.USERS, said("User changed"), Tracing.BY_FIELDS, own=True),
    "user_left": Kind(Category.USERS, said("User left the directory"), Tracing.GRANTS_NOTHING),
    "user_renamed": Kind(Category.USERS, said("User renamed"), Tracing.BY_NAME),
    "account_bound": Kind(Category.USERS, said("Microsoft account linked"), Tracing.ONLY_LISTED, note="Entra ID"),
    "account_released": Kind(Category.USERS, said("Microsoft account unlinked"), Tracing.ONLY_LISTED, note="Entra ID"),
    "user_marked_local": Kind(Category.USERS, said("Marked as a local user"), Tracing.ONLY_LISTED),
    "user_unmarked_local": Kind(Category.USERS, said("No longer a local user"), Tracing.ONLY_LISTED),
    "passkey_linked": Kind(Category.METHODS, said("Passkey linked to the directory account"), Tracing.ONLY_LISTED),
    "offline_key_stored": Kind(
        Category.METHODS,
        said("Security key stored on a PC for offline logon"),
        Tracing.ONLY_LISTED,
        note="[details](plugins/windows.md#allow-offline-logon)",
    ),
    "offline_key_renewed": Kind(
        Category.METHODS,
        said("Offline logon renewed"),
        Tracing.ONLY_LISTED,
        frequent=True,
        note="[details](plugins/windows.md#allow-offline-logon)",
    ),
    "offline_key_refused": Kind(
        Category.METHODS,
        said("Offline logon not renewed"),
        Tracing.GRANTS_NOTHING,
        frequent=True,
        note="[details](plugins/windows.md#allow-offline-logon)",
        subject="The cause",
    ),
    "offline_key_deleted": Kind(
        Category.METHODS,
        said("Offline logon removed from a PC"),
        Tracing.GRANTS_NOTHING,
        note="[details](plugins/windows.md#allow-offline-logon)",
        subject="The cause",
    ),
    "sign_in_accepted": Kind(
        None,
        "Sign-in accepted",
        Tracing.BY_FIELDS,
        note="a SAML, OpenID Connect or Entra ID application gets an acceptance; the second factor has its own"
        " event before",
        subject="`password`, `passkey`, `pin` or `session`, if Watchword asked for the first factor",
    ),
    "mail_sent": Kind(None, "Email sent", Tracing.GRANTS_NOTHING),
    "mail_repeated": Kind(None, "Email repeated", Tracing.GRANTS_NOTHING),
    "mail_failed": Kind(None, "Email failed", Tracing.GRANTS_NOTHING),
    "mail_withheld": Kind(None, "Email withheld", Tracing.GRANTS_NOTHING),
    "mail_retried": Kind(Category.HELPDESK, said("Email sent again"), Tracing.GRANTS_NOTHING),
    "connector_approved": Kind(
        Category.USERS, said("Synchronization approved"), Tracing.ONLY_LISTED, subject="The name"
    ),
    "sync_requested": Kind(
        Category.USERS, said("Synchronization requested"), Tracing.GRANTS_NOTHING, subject="The name"
    ),
    "challenge_begun": Kind(
        None,
        "Call, text message or approval begun",
        Tracing.BY_FIELDS,
        subject="The ID of the call, text message or approval",
    ),
    "challenge_refused": Kind(None, "Call, text message or approval refused", Tracing.BY_FIELDS),
    "phone_tried": Kind(
        None, "Phone tried", Tracing.GRANTS_NOTHING, subject="The ID of the call, text message or approval"
    ),
    "challenge_ended": Kind(
        None,
        "Call, text message or approval ended",
        Tracing.BY_FIELDS,
        subject="The ID of the call, text message or approval",
    ),
    "reach_limited": Kind(
        None, "Hourly limit of calls and text messages reached", Tracing.GRANTS_NOTHING, subject="The country"
    ),
    "country_set": Kind(
        Category.CONFIGURATION, said("Country setting changed"), Tracing.ONLY_LISTED, subject="The country"
    ),
    "country_closed": Kind(
        Category.CONFIGURATION, said("Country blocked automatically"), Tracing.GRANTS_NOTHING, subject="The country"
    ),
    "user_unblocked": Kind(Category.HELPDESK, said("User unblocked"), Tracing.ONLY_LISTED),
    "exempted": Kind(
        None,
        "Sign-in without a second factor",
        Tracing.BY_FIELDS,
        note="`token_id` is `exempt-network`, `remembered-call`, `remembered-browser`, `bypass`, `rule-skip` or"
        " `rule-unenrolled`",
    ),
    "session_opened": Kind(
        None,
        "Signed in to the portal",
        Tracing.OPENS_PORTAL,
        subject="The proof, such as `code`, `link`, `pin` or `email`",
    ),
    "link_used": Kind(Category.METHODS, said("Setup link used"), Tracing.BY_NAME, own=True),
    "enrolment_requested": Kind(Category.METHODS, said("Setup link requested"), Tracing.REPLACES_LINK),
    "token_renamed": Kind(Category.METHODS, said("Device renamed"), Tracing.GRANTS_NOTHING, own=True),
    "group_methods_set": Kind(
        Category.RULES, said("Group’s methods changed"), Tracing.ONLY_LISTED, subject="The group and its methods"
    ),
    "group_joined": Kind(Category.USERS, said("Added to a group"), Tracing.ONLY_LISTED, subject="The local group"),
    "group_left": Kind(Category.USERS, said("Removed from a group"), Tracing.ONLY_LISTED, subject="The local group"),
    "group_rebind_requested": Kind(
        Category.USERS,
        said("Rebinding of a group requested"),
        Tracing.GRANTS_NOTHING,
        subject="The [directory group](groups.md#renamed-and-deleted-groups)",
    ),
    "group_rebound": Kind(
        Category.USERS,
        said("Group bound to another directory entry"),
        Tracing.ONLY_LISTED,
        subject="The [directory group](groups.md#renamed-and-deleted-groups)",
    ),
    "activation_issued": Kind(Category.METHODS, said("Activation code issued"), Tracing.OPENS_APP, own=True),
    "app_refused": Kind(
        None, "Request of the app refused", Tracing.BY_FIELDS, subject="`activation`, `visit` or `answer`"
    ),
    "console_opened": Kind(
        Category.STAFF,
        said("Signed in to the console"),
        Tracing.BY_NAME,
        own=True,
        subject="The proof, such as `code`, `link`, `pin` or `email`",
    ),
    "user_forgotten": Kind(Category.USERS, said("Former user’s name erased"), Tracing.ONLY_LISTED),
    "session_confirmed": Kind(
        None, "Session confirmed", Tracing.BY_FIELDS, subject="The proof, such as `code`, `link`, `pin` or `email`"
    ),
    "phone_lost": Kind(Category.METHODS, said("Phone reported lost"), Tracing.GRANTS_NOTHING),
    "phone_released": Kind(Category.METHODS, said("Phone allowed again"), Tracing.ONLY_LISTED),
    "phones_confirmed": Kind(Category.METHODS, said("Phone number change confirmed"), Tracing.ONLY_LISTED),
    "token_approved": Kind(Category.METHODS, said("Device approved"), Tracing.ACTIVATES_TOKEN),
    "change_rejected": Kind(Category.USERS, said("Change rejected"), Tracing.GRANTS_NOTHING),
    "link_shown": Kind(Category.METHODS, said("Setup link shown"), Tracing.SUPPLIES_LINK),
    "setup_link_requested": Kind(
        Category.METHODS,
        said("Setup link requested"),
        Tracing.REPLACES_LINK,
        note="on a sign-in page",
        subject="`email` or `page`",
    ),
    "browser_remembered": Kind(
        None, "Browser remembered", Tracing.ONLY_LISTED, subject="The browser's ID and the application"
    ),
    "user_disconnected": Kind(
        Category.METHODS,
        said("User disconnected"),
        Tracing.GRANTS_NOTHING,
        note="[details](disconnects.md)",
        subject="`ended` or `nothing_open` (not found by the gateway)",
    ),
    # The problem `disconnects_wait` causes the alert.
    "disconnects_waiting": Kind(
        Category.METHODS,
        said("Disconnects waiting for approval"),
        Tracing.GRANTS_NOTHING,
        subject="The ID for the approval, and the number of users",
    ),
    "web_session_ended": Kind(
        Category.METHODS,
        said("Single sign-on session ended"),
        Tracing.GRANTS_NOTHING,
        frequent=True,
        note="[details](single-sign-on.md)",
        subject="The session's ID, and `signed_out` or `account_changed`",
    ),
    "browser_forgotten": Kind(
        Category.METHODS,
        said("Remembered browser removed"),
        Tracing.GRANTS_NOTHING,
        own=True,
        subject="The browser's ID and the application",
    ),
    "sign_in_refused": Kind(
        None,
        "Sign-in refused",
        Tracing.BY_FIELDS,
        note="for [something other than a second factor](#refused-sign-ins), such as the password",
        subject="The exact cause, if `reason` is more general",
    ),
    "refusals_limited": Kind(
        None,
        "Refusals limited",
        Tracing.GRANTS_NOTHING,
        note="further ones in this hour get no event",
        subject="The reason",
    ),
    "site_check_requested": Kind(None, "Check of the site requested", Tracing.GRANTS_NOTHING, subject="The revision"),
    "kit_created": Kind(
        Category.SERVERS, said("Recovery kit created"), Tracing.ONLY_LISTED, subject="The name of the kit's certificate"
    ),
    "kit_verified": Kind(
        Category.SERVERS,
        said("Recovery kit verified"),
        Tracing.GRANTS_NOTHING,
        subject="The name of the kit's certificate",
    ),
    "rules_waiting": Kind(
        Category.RULES, said("Rules wait for the directory"), Tracing.GRANTS_NOTHING, subject="The revision"
    ),
    "permitted_groups_waiting": Kind(
        Category.RULES,
        said("Permitted groups wait for the directory"),
        Tracing.GRANTS_NOTHING,
        subject="The old and the new groups of the `application`, where `*` is everyone",
    ),
    "rule_added": Kind(
        Category.RULES,
        said("Rule added"),
        Tracing.ONLY_LISTED,
        note="with `rule`, and `application` if it names exactly one",
    ),
    "rule_changed": Kind(
        Category.RULES,
        said("Rule changed"),
        Tracing.ONLY_LISTED,
        note="with `rule`, and `application` if it names exactly one",
        subject="The changed options, or `order`",
    ),
    "rule_removed": Kind(
        Category.RULES,
        said("Rule removed"),
        Tracing.ONLY_LISTED,
        note="with `rule`, and `application` if it names exactly one",
    ),
    "rule_reported": Kind(
        None, "Report-only rule matched", Tracing.GRANTS_NOTHING, subject="What a `report_only` rule would have decided"
    ),
    "forwarded": Kind(None, "Sign-in forwarded to the previous RADIUS server", Tracing.BY_FIELDS),
    "site_changed": Kind(
        Category.CONFIGURATION, said("Site file changed"), Tracing.ONLY_LISTED, subject="The revision"
    ),
    "branding_changed": Kind(
        Category.CONFIGURATION,
        said("Branding changed"),
        Tracing.GRANTS_NOTHING,
        note="in the console",
        subject="The organization's name",
    ),
    "application_changed": Kind(
        Category.CONFIGURATION,
        said("Application saved"),
        Tracing.ONLY_LISTED,
        note="in the console",
        subject="The application",
    ),
    "application_removed": Kind(
        Category.CONFIGURATION,
        said("Application removed"),
        Tracing.GRANTS_NOTHING,
        note="in the console",
        subject="The application",
    ),
    "application_applied": Kind(
        Category.CONFIGURATION,
        said("Application saved"),
        Tracing.ONLY_LISTED,
        note="added or changed with a new site file",
        subject="The application",
    ),
    "application_dropped": Kind(
        Category.CONFIGURATION,
        said("Application removed"),
        Tracing.GRANTS_NOTHING,
        note="with a new site file",
        subject="The application",
    ),
    "drill_finished": Kind(
        Category.SERVERS,
        said("Restore drill finished"),
        Tracing.GRANTS_NOTHING,
        subject="`ok`, or the step that failed. Its `changes` have what was tested as new values, named like the"
        " columns of `watchword report drills`, with the recovery time as `recovery_ms`",
    ),
    "caller_challenged": Kind(
        Category.HELPDESK,
        said("Caller verification started"),
        Tracing.GRANTS_NOTHING,
        note="by the helpdesk",
        subject="`app`, `text_message` or `word`",
    ),
    "caller_verified": Kind(Category.HELPDESK, said("Caller verified"), Tracing.ONLY_LISTED, note="by a word"),
    "caller_not_verified": Kind(Category.HELPDESK, said("Caller gave a wrong word"), Tracing.GRANTS_NOTHING),
    "fraud_report_reviewed": Kind(Category.HELPDESK, said("Fraud report reviewed"), Tracing.GRANTS_NOTHING),
    "saml_key_prepared": Kind(
        Category.CONFIGURATION, said("SAML key prepared"), Tracing.ONLY_LISTED, subject="The application"
    ),
    "saml_key_activated": Kind(
        Category.CONFIGURATION, said("SAML key activated"), Tracing.ONLY_LISTED, subject="The application"
    ),
    "secret_set": Kind(Category.CONFIGURATION, said("Secret set"), Tracing.ONLY_LISTED, subject="The secret's name"),
    "secret_removed": Kind(
        Category.CONFIGURATION, said("Secret removed"), Tracing.GRANTS_NOTHING, subject="The secret's name"
    ),
    "machine_added": Kind(Category.SERVERS, said("Machine added"), Tracing.ADMITS_MACHINE, subject="The machine"),
    "machine_changed": Kind(
        Category.SERVERS, said("Machine changed"), Tracing.ONLY_LISTED, subject="The machine and its services"
    ),
    "machine_removed": Kind(Category.SERVERS, said("Machine removed"), Tracing.GRANTS_NOTHING, subject="The machine"),
    "secrets_delivered": Kind(
        None, "Secrets delivered to a machine", Tracing.ONLY_LISTED, subject="The machine and its services"
    ),
    "machine_certificate_issued": Kind(
        Category.SERVERS,
        said("Certificate issued"),
        Tracing.ONLY_LISTED,
        note="to a machine",
        subject="The machine and its services",
    ),
    "join_code_created": Kind(
        Category.SERVERS, said("Join code created"), Tracing.ADMITS_MACHINE, subject="What the code allows"
    ),
    "join_code_redeemed": Kind(
        Category.SERVERS, said("Join code used"), Tracing.ONLY_LISTED, subject="The machine's name and host"
    ),
    "join_code_revoked": Kind(
        Category.SERVERS, said("Join code revoked"), Tracing.GRANTS_NOTHING, subject="The code's ID"
    ),
    "location_changed": Kind(
        Category.SERVERS, said("Location changed"), Tracing.GRANTS_NOTHING, subject="The machine and its new location"
    ),
    "authority_changed": Kind(
        Category.SERVERS,
        said("Certificate authority changed"),
        Tracing.ONLY_LISTED,
        subject="The step of the [CA's replacement](break-in.md#a-disk-was-stolen)",
    ),
    "holder_certified": Kind(
        Category.SERVERS,
        said("Certificate renewed"),
        Tracing.ONLY_LISTED,
        note="under a new certificate authority",
        subject="The node, machine or client",
    ),
    "break_in_reviewed": Kind(
        Category.SERVERS, said("Confirmed after a break-in"), Tracing.ONLY_LISTED, subject="The list that was confirmed"
    ),
    "secret_retired": Kind(
        Category.SERVERS,
        said("Exposed secret deleted"),
        Tracing.GRANTS_NOTHING,
        subject="`recovery-codes`, `pins` or `deleted-user`",
    ),
}


def causes_alert(kind: str, subject: str) -> bool:
    """Whether administrators are alerted to an event. A kind of a later release causes no alert."""
    declared = EVENT_KINDS.get(kind)
    return declared is not None and bool(declared.alert) and declared.only_if(subject)
