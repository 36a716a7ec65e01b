"""The explanation below each setting's label. docs/settings.md has the details."""

from typing import Final

from frontends.web.languages import said

HINTS: Final = {
    "lockout_failures": said("Used and expired codes count, too. A repeated code counts once."),
    "lockout_window_ms": said("A long period also stops attackers who guess slowly."),
    "lockout_duration_ms": said("The helpdesk can unlock a user earlier."),
    "hotp_look_ahead": said("How many codes a user may skip between two sign-ins."),
    "hotp_look_behind": said("These codes are rejected, and reported as used instead of incorrect."),
    "totp_window_steps": said("More steps tolerate inaccurate clocks, but make guessing easier."),
    "totp_look_behind_steps": said("These codes are rejected, and reported as expired instead of incorrect."),
    "resync_positions": said("How many codes are searched when the helpdesk resynchronizes a token."),
    "tokens_per_user_max": said("Apps, passkeys and hardware tokens count together."),
    "request_ids_max": said("When the limit is reached, requests are refused until earlier IDs expire."),
    "request_ids_kept_ms": said("A request that is repeated within this time counts only once."),
    "oath_pin": said("Users enter a PIN before each code. This protects applications that check no password."),
    "pin_length_min": said("The number of digits that a new PIN must have."),
    "pin_no_repeated": said("A new PIN can’t have three equal digits in a row."),
    "pin_no_sequential": said("A new PIN can’t have three digits in a row that count up or down."),
    "pin_no_phone": said("A new PIN is compared with all of the user’s phone numbers."),
    "pin_history": said("The current PIN counts as one. 0 allows all previous PINs."),
    "pin_max_age_ms": said("After this time, users must change their PIN when they sign in."),
    "version_rise_held": said(
        "After an upgrade, new features stay off, so that you can return to the previous release."
    ),
    "pin_initial_kept": said("Otherwise, users must replace the PIN from the email when they sign in."),
    "issuer": said("Apps show this name above the code. Accounts that were added earlier keep their name."),
    "call_expects": said(
        "Only #, a digit that the call names, or the number on the screen. A voicemail greeting can imitate # alone."
    ),
    "ring_ms": said("If the user doesn’t answer in this time, the backup phone is called."),
    "after_greeting_ms": said("If the user presses no key in this time, the backup phone is called."),
    "text_valid_ms": said("Increase it if text messages arrive late."),
    "reach_user_hour": said("This limits the costs and the disturbance that a stolen password can cause."),
    "reach_number_hour": said("Increase it if many users share one phone number."),
    "reach_country_hour": said("This limits the costs of toll fraud. It doesn’t apply to your home countries."),
    "reach_denials": said("This protects users from a flood of requests. Codes still work during the pause."),
    "fraud_block_days": said("The helpdesk can unblock the user earlier, for example after a password change."),
    "self_enrolment": said("Users without a working method get a setup link by email."),
    "self_devices": said("Users manage their own authenticator apps and passkeys."),
    "self_recovery_codes": said("Each recovery code allows one sign-in without a device."),
    "self_pin": said("A setup link always allows users to set a PIN."),
    "self_phones": said("Each new number is verified by a call or a text message."),
    "self_method": said("Applications such as VPNs try the default method first."),
    "self_notices": said("Users then notice if someone else changes their methods."),
    "self_link_ms": said("After this time, the user needs a new link."),
    "self_password_pause_ms": said(
        "Make it longer than the period in which your directory counts incorrect passwords."
    ),
    "passkey_domain": said("Passkeys work only in this domain. Changing it requires deleting all of them."),
    "passkey_origins": said("If it is empty, only the passkey domain itself may request passkeys."),
    "text_replies": said("Your SMS provider must deliver replies."),
    "app_address": said("Without this URL, users can’t use the Watchword app."),
    "app_number": said(
        "If it is off, gateways that can’t show a number can use the app, but one mistaken tap lets an attacker in."
    ),
    "app_question_ms": said("How long users have to answer in the Watchword app."),
    "push_services": said(
        "Notifications are sent only to these hosts and their subdomains. Separate them with spaces."
    ),
    "console_code_alone": said("Otherwise, staff need a passkey, or a code with their PIN or password."),
    "mobile_first": said("Text messages go to the first number. A change takes effect after a day."),
    "deleted_users_days": said("Their devices and PINs are kept this long. With 0, a deletion is final."),
    "keep_deleted_tokens": said("They are kept as long as deleted users. Removing a device in the console is final."),
    "former_names_days": said("Reports and the audit trail show these names. 0 keeps none."),
    "long_locks": said("From the 15th failed attempt on, the locks double. Turning this off ends them for all users."),
    "disconnects_max": said("This counts users who leave the permitted groups. With 0, only a directory is limited."),
    "failure_budget_hour": said("Above this number, the application refuses codes from new IP addresses."),
    "preferred_location": said("If it is empty, the location with the majority of the nodes is preferred."),
    "protected_groups": said("Use it for administrators, whose methods the helpdesk must not reset."),
    "passwords_by_name": said(
        "Leave it on only if one directory supplies the users and another checks their passwords."
    ),
    "follow_directory_lockout": said(
        "Each domain’s own threshold and observation window apply, if they are known. En"
        "tering a threshold turns this off."
    ),
    "directory_lockout_threshold": said(
        "Enter your directory’s value. Watchword’s pages try fewer passwords, so that they don’t lock accounts."
    ),
}
