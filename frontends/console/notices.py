"""The messages that a page shows about the result of the previous form."""

from collections.abc import Mapping
from typing import Final

from frontends.web.first_factor import PASSWORD_EXPIRED
from frontends.web.languages import said
from frontends.web.second_factor import TOO_OFTEN
from watchword import errors

DONE: Final[Mapping[str, str]] = {
    "signed_out": said("You are signed out."),
    "unlocked": said("The user was unlocked."),
    "enabled": said("The user was enabled."),
    "disabled": said("The user was disabled, and can no longer sign in."),
    "blocked": said("The user was blocked. All sign-ins are denied."),
    "bypass_revoked": said("The bypass code was revoked."),
    "unblocked": said("The user was unblocked."),
    "phones_released": said("The phone number gets calls and text messages again."),
    "phones_confirmed": said("The phone number change is in effect."),
    "saved_but_delayed": said("Saved. The directory’s phone number change is still not in effect."),
    "link_sent": said("The link is being sent. It can be used once."),
    "marked_local": said("The user was marked as local."),
    "unmarked_local": said("The user is no longer marked as local."),
    "mail_retried": said("Delivery is being retried."),
    "session_ended": said("That browser is signed out."),
    "unremembered": said("The browser is no longer remembered."),
    "device_removed": said("The device was removed."),
    "token_taken_back": said("The token was unassigned, and is back in stock."),
    "device_enabled": said("The device was enabled."),
    "device_disabled": said("The device was disabled."),
    "in_step_but_locked": said("The device was resynchronized, but the user is still locked out. Select Unlock."),
    "device_in_step": said("The device was resynchronized."),
    "device_confirmed": said("The device was confirmed."),
    "device_given": said("The token was assigned to this user."),
    "person_changed": said("Saved."),
    "disconnecting": said("Approved. The users are being disconnected."),
    "approved": said("Approved. The synchronization continues within a minute."),
    "country_opened": said("Calls and text messages to this country are allowed again."),
    "settings_changed": said("The settings were saved for all nodes."),
    "person_added": said("The user was added."),
    "fraud_reviewed": said("The report was marked as reviewed."),
    "lost_done": said("The lost phone’s access was revoked."),
    "lost_link_sent": said("The lost phone’s access was revoked, and a setup link is on its way."),
    "lost_has_factor": said(
        "The lost phone’s access was revoked. No link was sent, because the user still has another method. With "
        "it, they can add a new phone in the portal."
    ),
    "lost_no_mail": said(
        "The lost phone’s access was revoked. No link was sent, because the user has no email address."
    ),
    "lost_no_link": said("The lost phone’s access was revoked, but no setup link could be sent."),
    "user_deleted": said("The user was deleted."),
    "branding_saved": said("The branding was saved. The machines apply the change within a minute."),
    "application_added": said("The application was added."),
    "application_saved": said("The application was saved."),
    "application_removed": said("The application was removed."),
    "secret_replaced": said("The new secret was saved."),
    "already_saved": said("This change has already been saved."),
    "permitted_saved": said("The permitted groups were saved, and are in effect."),
    "permitted_wait": said("The permitted groups were saved. They take effect when their members have been read."),
    "rules_saved": said("The rules were saved, and are in effect."),
    "rules_wait": said("The rules were saved. They take effect when their directory groups have been synchronized."),
}
WRONG: Final[Mapping[str, str]] = {
    "backup_too_soon": said("A backup was already requested in the last five minutes."),
    "try_again": said("The user name or code is incorrect. Wait for the next code, and try again."),
    "passkey_failed": said("The passkey couldn’t be verified. Try again, or use another method."),
    "no_code": said("Enter your user name and your code."),
    "no_role": said("You have no role in this console. Ask an operator to assign one."),
    "not_approved": said("An operator must approve this device before you can use it here."),
    "code_alone": said("A code alone is not enough here. Sign in with a passkey, or enter your PIN before the code."),
    "account_restricted": said(
        "The directory does not accept a password for this account, as for members of Protected Users. "
        "Sign in with a passkey."
    ),
    "password_wrong": said("The password is incorrect. Try again."),
    "password_expired": PASSWORD_EXPIRED,
    "no_directory": said("Your password can’t be checked at the moment. Try again in a minute."),
    "session_over": said("Your session has expired. Sign in again."),
    "has_account": said("The directory has an account with this name, so the user can’t be local."),
    "account_unknown": said("The console can’t ask the directory. Try again, or run “watchword user local USER”."),
    "proof_needed": said("To create a bypass code, confirm your identity."),
    "not_allowed": said("Your role doesn’t allow this action."),
    "protected_user": said("Only an operator can change this user, who is in a protected group."),
    "protection_pending": said("Only an operator can change this user until the protected groups are synchronized."),
    "outside_scope": said("This user isn’t in a group that you manage. Ask the user’s helpdesk or an operator."),
    "no_user": said("This user doesn’t exist."),
    "has_factor": said(
        "No link was sent, because this user already has a sign-in method. For a lost phone, use “Lost phone…”."
    ),
    "address_unreviewed": said("No link was sent, because the email address awaits a review after a break-in."),
    "proof_exposed": said("An intruder may have your sign-in method. Have an operator replace or confirm it."),
    "no_mail": said("This user has no email address."),
    "user_disabled": said("This user is disabled. Enable the user first."),
    "codes_differ": said(
        "These are not two consecutive codes from this device. If it has a serial number, check that too."
    ),
    "clock_was_ahead": said(
        "The device’s clock was ahead, and its codes up to that time are used up. A resync can’t bring them back."
    ),
    "codes_skipped": said(
        "A restore has skipped this code. Press the token’s button repeatedly, or wait a few minutes, and try again."
    ),
    "codes_locked": said("Too many wrong codes or PINs were entered. Unlock the user, and try again."),
    "code_wrong": said("This code is not from this device."),
    "no_token": said("There is no token with this serial number."),
    "token_taken": said("This token is assigned to another user. Search for its serial number to see who."),
    "reason_missing": said("Enter a reason for the audit trail."),
    "not_saved": said("Your changes were not saved. Check your entries."),
    "run_over": said("This synchronization no longer needs approval. Review the page again."),
    "no_such_group": said("There is no such group. A local group disappears with its last member."),
    "group_name": said("Enter the name of one group: at most 128 bytes, without a semicolon."),
    "nobody_chosen": said("Select at least one user."),
    "list_over": said("This selection has expired. Select the users again."),
    "nothing_changed": said("There is nothing to change."),
    "phones_still_delayed": said(
        "Nothing was changed. To put the directory’s phone number change into effect now, confirm it."
    ),
    "certificate_needed": said("This is only possible on the command line, with a certificate."),
    "mail_gone": said("This email is no longer queued."),
    "passkey_needed": said("To make this change, confirm your identity with a passkey."),
    "changed_meanwhile": said(
        "Something was changed in the meantime, so nothing was saved. Review the page and try again."
    ),
    "review_again": said("Somebody else has saved a change in the meantime. Review yours again."),
    "rule_gone": said("Somebody else has removed or renamed this rule. You can add your entries as a new rule."),
    "secret_kept": said(
        "This page was outdated, so it changed nothing. A secret is shown only once. If you lack it, replace it again."
    ),
    "gone": said("This no longer exists, so nothing was changed."),
    "no_country": said("Enter a country code with two letters, such as DE or US, and choose the file again."),
    "reason_refused": said("Enter a shorter reason, without tabs or invisible characters."),
    "too_often": TOO_OFTEN,
    "no_application": said("This application doesn’t exist."),
    "application_fixed": said("This application can only be changed on the command line."),
    "rules_shut_out": said("The rules were not saved, because no operator could sign in to the console with them."),
    "device_gone": said("The user no longer has this device."),
    "check_input": said("Check your entries."),
    "user_exists": said("A user with this name already exists."),
    "similar_user": said("This may be another spelling of an existing user’s name. Add it on the command line."),
    "import_too_large": said("This file is too large for the console. Import it on the command line."),
    "import_refused": said(
        "This file can’t be imported. Check that its first row has column headings, as in the example."
    ),
    "import_interrupted": said(
        "The import stopped, because too many emails are queued. Repeat it later to import the remaining users."
    ),
    "tokens_refused": said("This file can’t be imported. If it is encrypted, enter its password or key."),
    "tokens_with_pins": said("This file also has PINs or phone numbers. Import it on the command line."),
    "upload_over": said("This upload has expired. Upload the file again."),
    "other_name": said("The user was not deleted, because you entered a different name."),
    "site_full": said("There is no room for more uploads. Try again in ten minutes."),
    "not_upgraded": said("This is available once all nodes are upgraded."),
}
# The notice for each error reason from the cluster.
REFUSED: Final[Mapping[str, str]] = {
    "NO_SUCH_USER": "no_user",
    "SYNCHRONIZED_USER": "has_account",
    "HAS_FACTOR": "has_factor",
    "ADDRESS_UNREVIEWED": "address_unreviewed",
    "PROOF_EXPOSED": "proof_exposed",
    "NO_MAIL_ADDRESS": "no_mail",
    "USER_DISABLED": "user_disabled",
    "NO_SUCH_TOKEN": "no_token",
    "TOKEN_ASSIGNED": "token_taken",
    "NOT_ALLOWED": "not_allowed",
    "PROTECTED_USER": "protected_user",
    "PROTECTION_PENDING": "protection_pending",
    "OUTSIDE_SCOPE": "outside_scope",
    "NO_SUCH_MAIL": "mail_gone",
    "CERTIFICATE_NEEDED": "certificate_needed",
    "NO_SUCH_SERIAL_NUMBER": "no_token",
    "BACKUP_TOO_SOON": "backup_too_soon",
    "SITE_CHANGED": "changed_meanwhile",
    "OTHER_PHONES": "changed_meanwhile",
    "RULES_CHANGED": "changed_meanwhile",
    "RULES_SHUT_OUT": "rules_shut_out",
    "BRANDING_FIXED": "certificate_needed",
    "SITE_FULL": "site_full",
    "NO_SUCH_CONNECTOR": "changed_meanwhile",
    "APPLICATION_FIXED": "application_fixed",
    "CLUSTER_VERSION": "not_upgraded",
}
# The reasons that lead to a sign-in page instead of a notice.
_NEED_A_PROOF: Final = frozenset({"SESSION_OVER", "PASSWORD_NEEDED", "PASSKEY_NEEDED"})
# The notice for any other refusal. Only an error of none of these kinds is an outage.
_BY_KIND: Final = {
    errors.InvalidArgument: "check_input",
    errors.NotFound: "gone",
    errors.AlreadyExists: "changed_meanwhile",
    errors.FailedPrecondition: "changed_meanwhile",
}


def notice_for(error: errors.WatchwordError) -> str:
    """Return the notice for a refusal. There is none for an outage, or if the user must sign in again."""
    if error.reason in _NEED_A_PROOF:
        return ""
    return REFUSED.get(error.reason) or next((_BY_KIND[kind] for kind in _BY_KIND if isinstance(error, kind)), "")
