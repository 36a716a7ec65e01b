"""The form for a new password, which the sign-in page and the portal share.

It asks for the old password again, so that no password is sealed into a form or a cookie.
"""

from collections.abc import Callable, Mapping
from typing import Final

from frontends.sign_in.password_changes import NewPassword
from frontends.web.languages import said
from watchword.password_change import PasswordChange

DIFFERENT: Final = said("The new passwords don’t match.")
NO_TRIES: Final = said(
    "There were too many incorrect passwords. Try again later, or ask your helpdesk to unlock your account."
)
# After these outcomes, the form is shown again.
CORRECTABLE: Final = {
    PasswordChange.WRONG_PASSWORD: said("Your current password is incorrect."),
    PasswordChange.AGAINST_POLICY: said(
        "This password doesn’t meet your organization’s requirements. Choose a longer, more complex one that you"
        " haven’t used before."
    ),
    PasswordChange.NO_TRIES_LEFT: NO_TRIES,
    PasswordChange.NOT_SENT: said("We can’t change your password right now. Try again in a minute."),
}
# After these, the user is asked for the password as usual.
FINAL: Final = {
    PasswordChange.NOT_ALLOWED: said(
        "You can’t change your password in this sign-in. Sign in again, or contact your helpdesk."
    ),
    PasswordChange.REFUSED: said("Your password can’t be changed here. Contact your helpdesk."),
    PasswordChange.CHANGED: said(
        "Your password was changed, but we couldn’t sign you in. Try again with the new password, or contact your"
        " helpdesk."
    ),
    PasswordChange.UNKNOWN: said(
        "We couldn’t confirm the change. Sign in with your new password. If that doesn’t work, use the old one."
    ),
}


def parse_new_password(form: Mapping[str, str], form_id: Callable[[str, str], str]) -> NewPassword | None:
    """None if the new password and its confirmation differ. `form_id` derives the form's ID from both passwords."""
    old = form.get("old_password", "")
    new = form.get("new_password", "")
    return NewPassword(old, new, form_id(old, new)) if new == form.get("new_password_again") else None
