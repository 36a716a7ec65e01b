"""What a directory shows about an account and the age of its password. It is pure."""

from typing import Final, NamedTuple

from connectors.directory import account_marks, active_directory
from connectors.ldap_entries import LdapEntry

_LAST_SET: Final = "pwdLastSet"  # Active Directory's; a global catalog lacks it
# In this order: OpenLDAP's password policy, PingDS and eDirectory; FreeIPA; 389 Directory Server.
_CHANGED: Final = ("pwdChangedTime", "krbLastPwdChange", "pwdUpdateTime")
PASSWORD_TIMES: Final = (_LAST_SET, *_CHANGED)
_COMPUTED = "msDS-User-Account-Control-Computed"
_EXPIRED_FLAG = 0x80_0000
_RESET: Final = "pwdReset"
_HOURS = "logonHours"
_HOURS_OF_WEEK = 7 * 24  # one bit for each hour, from Sunday 00:00 UTC
_SUNDAY_TO_1970_H: Final = 4 * 24
PASSWORD_STATE: Final = (*PASSWORD_TIMES, _COMPUTED, _RESET, _HOURS, account_marks.PASSWORD_EXPIRES)


class AccountStatus(NamedTuple):
    """`is_enabled`: it exists, and is neither disabled nor expired. `password_ms` is as in `password_ms_of`."""

    is_enabled: bool
    password_ms: int = 0
    must_change: bool = False
    is_outside_hours: bool = False


def password_ms_of(entry: LdapEntry) -> int:
    """The last change of the password, in Unix milliseconds; 0 if the entry shows none."""
    if last_set := active_directory.number_in(entry, _LAST_SET):
        return max(last_set // 10_000 - active_directory.SECONDS_1601_TO_1970 * 1000, 0)
    return max(0, *(account_marks.seconds_in(entry.text(each)) or 0 for each in _CHANGED)) * 1000


def is_outside_hours(entry: LdapEntry, now_s: float) -> bool:
    """Whether Active Directory's logon hours forbid a sign-in now. An account without them has no limit."""
    allowed = entry.value(_HOURS)
    hour = (int(now_s) // 3600 + _SUNDAY_TO_1970_H) % _HOURS_OF_WEEK
    return bool(allowed) and not int.from_bytes(allowed, "little") >> hour & 1


def must_change(entry: LdapEntry, now_s: float) -> bool:
    """Whether the password has expired, or must be changed at the next sign-in. A lockout is ignored."""
    flags = active_directory.number_in(entry, _COMPUTED) or 0
    if active_directory.number_in(entry, _LAST_SET) == 0 or flags & _EXPIRED_FLAG:
        return True
    return entry.text(_RESET).lower() == "true" or account_marks.has_expired_password(entry, now_s)
