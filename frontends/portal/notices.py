"""The messages that a page shows about the result of the previous form."""

from collections.abc import Mapping
from typing import Final

from frontends.web import new_password
from frontends.web.first_factor import PASSWORD_EXPIRED
from frontends.web.languages import said
from frontends.web.second_factor import TOO_OFTEN
from watchword.v1 import self_service_pb2 as self_service

Pin = self_service.SetOwnPinResponse

# DONE holds the success messages, and WRONG the error messages.
DONE: Final[Mapping[str, str]] = {
    "all_set": said("You’re all set. Two-step verification now protects your account."),
    "app_added": said("Authenticator app added."),
    "further_app_added": said("Authenticator app added. If it replaces an old phone, remove the older entry."),
    "passkey_added": said("Passkey added."),
    "phone_app_added": said("Watchword app added. You can now approve sign-ins on your phone."),
    "phone_added": said("Phone number added."),
    "phone_replaced": said("Phone number changed."),
    "renamed": said("The device was renamed."),
    "removed": said("The sign-in method was removed."),
    "browser_forgotten": said("The browser is no longer remembered."),
    "session_ended": said("That browser is signed out."),
    "password_changed": said("Your password was changed."),
    "pin_set": said("Your new PIN is set."),
    "first_pin_set": said("Your PIN is set. When you sign in, enter it directly before the code."),
    "code_mailed": said("We sent a code to your email address. It may take a minute to arrive."),
    "confirmed": said("Your identity is verified. You can make changes now."),
    "saved": said("Your changes were saved."),
    "reported": said(
        "Thanks for your report. Your other sessions were signed out. Change your password now, and contact"
        " your helpdesk."
    ),
    "signed_out": said("You are signed out."),
}
WRONG: Final[Mapping[str, str]] = {
    "try_again": said("That code didn’t work. Wait for a new code and try again."),
    "too_often": TOO_OFTEN,
    "entry_too_often": said(
        "That didn’t work. Too many failed attempts will temporarily lock your account. Contact your helpdesk."
    ),
    "gone": said("This no longer exists, so nothing was changed."),
    "text_over": said("This code is no longer valid. Ask for a new one."),
    "passkey_failed": said("We couldn’t verify your passkey. Try again, or use another method."),
    "no_caller_check": said("Your helpdesk isn’t waiting for a word. Ask them to start the verification again."),
    "no_code": said("Enter your code."),
    "no_user": said("Enter your user name."),
    "password_wrong": said("That didn’t work. Check your password and try again."),
    "password_expired": PASSWORD_EXPIRED,
    "passwords_differ": new_password.DIFFERENT,
    **{outcome.name: text for outcome, text in (new_password.CORRECTABLE | new_password.FINAL).items()},
    "no_directory": said("We can’t check your password right now. Try again in a minute."),
    "session_over": said("Your session has expired. Sign in again."),
    "not_confirmed": said("That didn’t work. Check your entry. After several failed attempts, you’ll have to wait."),
    "not_mailed": said("We can’t send you another code right now. Try again in 15 minutes."),
    "not_by_oneself": said("In your organization, only the helpdesk can make this change."),
    "last_way": said("You can’t remove your only sign-in method. Add another one first."),
    "no_factor": said("Add a sign-in method before you create recovery codes."),
    "limit_reached": said("You’ve reached the maximum number of devices. Remove one first."),
    "code_wrong": said(
        "That code is incorrect. Make sure that you scanned the QR code on this page, and that your phone’s"
        " clock is correct."
    ),
    "code_used": said("This code has already been used. Wait up to 30 seconds for a new code."),
    "passkey_not_added": said("We couldn’t add the passkey. Try again."),
    "name_refused": said("Enter a shorter name, without invisible characters."),
    "number_refused": said("We can’t use this phone number. Check it, and include the country code, such as +49."),
    "number_barred": said("This number was reported lost. Ask your helpdesk to release it, or use a different number."),
    "method_closed": said("This method isn’t available now. Try another one, or contact your helpdesk."),
    "country_closed": said(
        "Your organization doesn’t allow calls or text messages to this number. Use a different number, or contact"
        " your helpdesk."
    ),
    "no_answer": said("We couldn’t reach you. Check the number and try again."),
    "not_reached": said("That didn’t work. Check your entry, and make sure that you have your phone with you."),
    "text_wrong": said("That code doesn’t match the text message. Check it, or start over."),
    "pins_differ": said("The PINs don’t match."),
    "pin_wrong": said("Your current PIN is incorrect."),
    "pin_no_pin": said("A PIN must be 4 to 16 digits."),
    "pin_too_short": said("This PIN is too short."),
    "pin_repeated": said("This PIN is easy to guess, because a digit is repeated. Choose another one."),
    "pin_sequential": said("This PIN is easy to guess, because its digits count up or down. Choose another one."),
    "pin_phone": said("This PIN is part of your phone number. Choose a different PIN."),
    "pin_recent": said("You’ve used this PIN before. Choose a different PIN."),
}
PIN_NOTICES: Final = {
    Pin.OUTCOME_WRONG: "pin_wrong",
    Pin.OUTCOME_NO_PIN: "pin_no_pin",
    Pin.OUTCOME_TOO_SHORT: "pin_too_short",
    Pin.OUTCOME_REPEATED: "pin_repeated",
    Pin.OUTCOME_SEQUENTIAL: "pin_sequential",
    Pin.OUTCOME_PHONE: "pin_phone",
    Pin.OUTCOME_RECENT: "pin_recent",
}
