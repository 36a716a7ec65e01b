"""Maps a directory's refusal of a bind to a reason code for the log.

Most directories answer with one code (invalidCredentials) for several reasons, and explain it in the message.
"""

import re
from typing import Final

from frontends.password.results import OTHER_COMPUTER
from watchword.password_change import PasswordChange

INVALID_NAME = 34
INVALID_CREDENTIALS = 49
INSUFFICIENT_ACCESS = 50
# Some directories return these codes for a locked or disabled account: constraintViolation, unwillingToPerform.
ACCOUNT_REFUSED: Final = frozenset({19, 53})
# The errors of a password policy (draft-behera-ldap-password-policy).
_BY_POLICY: Final = {0: "password_expired", 1: "account_locked", 2: "password_must_be_changed"}
# Active Directory's Windows error code, in hexadecimal digits.
_WINDOWS: Final = re.compile(r"\bdata ([0-9a-f]+)", re.IGNORECASE)
_BY_WINDOWS_CODE: Final = {
    "525": "not_in_directory",
    "52e": "wrong_password",
    "52f": "account_restricted",
    "530": "outside_logon_hours",
    "531": OTHER_COMPUTER,
    "532": "password_expired",
    "533": "account_disabled",
    "568": "too_many_groups",
    "569": "account_restricted",  # the account may not log on over the network
    "701": "account_expired",
    "773": "password_must_be_changed",
    "775": "account_locked",
}
_NO_LOGON_SERVER: Final = "51f"  # such as a read-only domain controller that reaches no other one
# Patterns in the messages of other directories, such as 389 Directory Server and OpenLDAP. The first match wins.
_BY_MESSAGE: Final = (
    (re.compile(r"password.{0,20}expired", re.IGNORECASE), "password_expired"),
    (re.compile(r"restricted to bind|must.{0,20}(change|reset)", re.IGNORECASE), "password_must_be_changed"),
    (re.compile(r"inactivated|disabled", re.IGNORECASE), "account_disabled"),
    (re.compile(r"account.{0,20}expired", re.IGNORECASE), "account_expired"),
    (re.compile(r"locked|retry limit", re.IGNORECASE), "account_locked"),
)
# The Windows error code at the start of Active Directory's answer to a password change.
_OF_CHANGES: Final = {
    "00000056": (PasswordChange.WRONG_PASSWORD, "wrong_password"),
    "0000052D": (PasswordChange.AGAINST_POLICY, "new_password_refused"),  # too short, simple, recent or young
    "00000775": (PasswordChange.REFUSED, "account_locked"),
}


def refusal_of_change(message: str) -> tuple[PasswordChange, str]:
    """The outcome of a refused password change, and its reason."""
    return _OF_CHANGES.get(message[:8].upper(), (PasswordChange.REFUSED, "change_refused"))


def is_barred(message: str) -> bool:
    """Whether Active Directory calls the account disabled or expired. Unlike others, it checks the password first."""
    found = _WINDOWS.search(message)
    return found is not None and _BY_WINDOWS_CODE.get(found[1]) in {"account_disabled", "account_expired"}


def is_unchecked(message: str) -> bool:
    """Whether Active Directory says that no domain controller has checked the password."""
    found = _WINDOWS.search(message)
    return found is not None and found[1].lower() == _NO_LOGON_SERVER


def refusal_of(code: int, message: str, policy: int | None = None) -> str:
    """Return the reason for an LDAP result `code` (RFC 4511), or an empty string if it is not about the user."""
    if policy is not None:
        return _BY_POLICY.get(policy, "account_restricted")
    if code == INVALID_NAME:
        return "wrong_password"
    if code not in {INVALID_CREDENTIALS, INSUFFICIENT_ACCESS, *ACCOUNT_REFUSED} or is_unchecked(message):
        return ""
    if (found := _WINDOWS.search(message)) and code == INVALID_CREDENTIALS:
        return _BY_WINDOWS_CODE.get(found[1].lower(), "wrong_password")
    if because := next((because for pattern, because in _BY_MESSAGE if pattern.search(message)), ""):
        return because
    if code in ACCOUNT_REFUSED:
        return "account_locked"
    return "wrong_password" if code == INVALID_CREDENTIALS else ""
