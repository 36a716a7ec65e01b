"""The attributes by which LDAP directories disable an account. Pure."""

import calendar
import re
import time

from connectors.directory.active_directory import ACCOUNT_DISABLE, SECONDS_1601_TO_1970
from connectors.directory.options import DAY_S
from connectors.ldap_entries import LdapEntry

# Each attribute with the lowercase prefix of the value that means "disabled". In this order: 389 Directory Server and
# FreeIPA; OpenLDAP's password policy (a later time means a temporary lockout); PingDS and OpenDJ; eDirectory; Oracle
# Internet Directory.
DISABLED = {
    "nsAccountLock": "true",
    "pwdAccountLockedTime": "000001010000",
    "ds-pwp-account-disabled": "true",
    "loginDisabled": "true",
    "orclIsEnabled": "disabled",
}
EXPIRES = ("krbPrincipalExpiration", "pwdEndTime", "ds-pwp-account-expiration-time", "loginExpirationTime")
PASSWORD_EXPIRES = "krbPasswordExpiration"  # noqa: S105 - the name of an attribute
# The server itself ignores these, so they may be left over from a service that is gone.
SHADOW = "shadowExpire"
SAMBA = "sambaAcctFlags"
CONTROL = "userAccountControl"  # in a copy of Active Directory
STATES = {
    "inetUserStatus": ("inactive", "deleted"),
    "zimbraAccountStatus": ("closed", "locked"),
    "accountStatus": ("disabled", "deleted", "inactive", "noaccess"),
    "msDS-UserAccountDisabled": ("true",),
    "ibm-pwdAccountLocked": ("true",),
}
# Numeric expiry times, where 0 means never. Each has its unit in seconds, and the seconds from its epoch to 1970.
ENDS = {SHADOW: (DAY_S, 0), "sambaKickoffTime": (1, 0), "accountExpires": (1e-7, SECONDS_1601_TO_1970)}
ATTRIBUTES = (*DISABLED, *EXPIRES, *ENDS, SAMBA, CONTROL, *STATES)
# RFC 4517, section 3.3.13: minutes and seconds may be missing, and the zone may be another one.
_TIME = re.compile(r"([0-9]{10}(?:[0-9]{2}){0,2})(?:[.,][0-9]+)?(?:Z|([+-])([0-9]{2})([0-9]{2})?)")
_DIGITS_MAX = 19


def is_enabled(entry: LdapEntry, now_s: float) -> bool:
    """Whether an account is neither disabled nor expired."""
    is_expired = any(_is_past(entry.text(name), now_s) for name in EXPIRES)
    return not is_expired and not any(entry.text(name).lower().startswith(DISABLED[name]) for name in DISABLED)


def has_expired_password(entry: LdapEntry, now_s: float) -> bool:
    """Whether FreeIPA has marked the password as expired or temporary. By default, it still accepts binds with it."""
    return _is_past(entry.text(PASSWORD_EXPIRES), now_s)


def _is_past(text: str, now_s: float) -> bool:
    time_s = seconds_in(text)
    return time_s is not None and time_s <= now_s


def seconds_in(text: str) -> int | None:
    """An LDAP time as Unix time; None if it is none."""
    if not (found := _TIME.fullmatch(text)):
        return None
    digits, sign, hours, minutes = found.groups("0")
    year = int(digits[:4])
    (month, *rest) = (int(digits[at : at + 2] or 0) for at in range(4, 14, 2))
    ahead_s = (int(hours) * 3600 + int(minutes) * 60) * (-1 if sign == "-" else 1)
    # The year 0 is how OpenLDAP says "forever", and a date that doesn't exist must still end an account.
    return calendar.timegm((max(year, 1), min(max(month, 1), 12), *rest)) - ahead_s


def marks_of_others(entry: LdapEntry, now_s: float) -> tuple[str, ...]:
    """Return the attributes by which Unix logins, Samba or other services would consider the account disabled."""
    ends = tuple(
        name for name, (unit_s, before_s) in ENDS.items() if 0 < _number(entry, name) * unit_s <= now_s + before_s
    )
    states = tuple(name for name, barred in STATES.items() if entry.text(name).lower() in barred)
    flags = (SAMBA,) * ("D" in entry.text(SAMBA)) + (CONTROL,) * bool(_number(entry, CONTROL) & ACCOUNT_DISABLE)
    return ends + flags + states


def _number(entry: LdapEntry, name: str) -> int:
    text = entry.text(name)
    return int(text) if text.isdecimal() and len(text) <= _DIGITS_MAX else 0


def ldap_time(time_s: float) -> str:
    """Format a time in UTC as LDAP does (RFC 4517, section 3.3.13). The results sort in chronological order."""
    return time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time_s))
