"""LDAP filters for Active Directory, and the meaning of its attributes. Pure.

Active Directory numbers all changes (uSNChanged). Sources: [MS-ADTS] 2.2.16 (userAccountControl), 3.1.1.1.9
(uSNChanged); [MS-ADA3] 2.120 (primaryGroupID); [MS-DTYP] 2.4.2 (SIDs).
"""

import re
from collections.abc import Collection, Iterable

from connectors.directory.users import Entry
from connectors.ldap_entries import LdapEntry, domain_of

ID = "objectGUID"
SID = "objectSid"
PRIMARY_GROUP = "primaryGroupID"
GROUP_TYPE = "groupType"
CHANGED = "uSNChanged"
OWN_POLICY = "msDS-ResultantPSO"  # a user's fine-grained password policy
ATTRIBUTES = (ID, SID, PRIMARY_GROUP, "userAccountControl", "accountExpires")
USERS = "(objectCategory=person)(objectClass=user)"
GROUPS = "(objectClass=group)"
CONTAINERS = "(|(objectClass=organizationalUnit)(objectClass=container))"
ACCOUNT_DISABLE = 0x2
GLOBAL_GROUP = 0x2
NEVER = 0x7FFF_FFFF_FFFF_FFFF
SECONDS_1601_TO_1970 = 11_644_473_600
# An account or group of another forest. Other SIDs are well-known identities, such as Authenticated Users.
_FOREIGN = re.compile(r"CN=(S-1-5-21(?:-[0-9]+)+),CN=ForeignSecurityPrincipals,", re.IGNORECASE)
_WELL_KNOWN = re.compile(r"CN=S-1-(?!5-21-)[0-9-]+,CN=ForeignSecurityPrincipals,", re.IGNORECASE)
_ESCAPED_BYTE = r"\\\1"
_NUMBER = re.compile(r"-?[0-9]{1,19}")


def with_primary(sids: Iterable[bytes]) -> str:
    """Build a filter for users whose primary group may be one of these. Other domains reuse the same group numbers."""
    return f"(|{''.join(f'({PRIMARY_GROUP}={number})' for number in sorted({_last_number(sid) for sid in sids}))})"


def primary_group(entry: LdapEntry) -> bytes:
    """Return the SID of a user's primary group, usually Domain Users. Neither `member` nor `memberOf` lists it."""
    number = entry.text(PRIMARY_GROUP)
    return entry.value(SID)[:-4] + int(number).to_bytes(4, "little") if number.isdecimal() else b""


def _last_number(sid: bytes) -> int:
    return int.from_bytes(sid[-4:], "little")


def is_global(group: LdapEntry) -> bool:
    return bool((number_in(group, GROUP_TYPE) or 0) & GLOBAL_GROUP)


def stranger(member: str, domains: Collection[str]) -> str:
    """The SID or distinguished name of a group's member that is outside these domains; empty for any other member."""
    if found := _FOREIGN.match(member):
        return found[1]
    return "" if domain_of(member) in domains else member


def is_well_known(member: str) -> bool:
    """Whether a member is an identity such as Authenticated Users, which Windows gives to users at their logon."""
    return bool(_WELL_KNOWN.match(member))


def newer(number: int) -> str:
    """Build a filter for entries that changed after the given update sequence number."""
    return f"({CHANGED}>={number + 1})"


def id_of(entry: LdapEntry) -> str:
    return entry.value(ID).hex()


def with_id(entry_id: str) -> str:
    """A filter for the entry with this result of `id_of`. It is empty for the ID of another kind of directory."""
    return f"({ID}={re.sub('(..)', _ESCAPED_BYTE, entry_id)})" if re.fullmatch("[0-9a-f]{32}", entry_id) else ""


def sid_text(entry: LdapEntry) -> str:
    """An entry's SID as text, such as S-1-5-21-1-2-3."""
    sid = entry.value(SID)
    numbers = (int.from_bytes(sid[start : start + 4], "little") for start in range(8, len(sid), 4))
    return "-".join(map(str, ("S-1", int.from_bytes(sid[2:8], "big"), *numbers)))


def entry_of(entry: LdapEntry, now_s: float, *, is_catalog: bool = False) -> Entry:
    """Convert a user's entry. It needs the current time, since an account expires without a change of its entry."""
    return Entry(id_of(entry), entry.texts(), _is_enabled(entry, now_s, is_catalog), entry.name)


def _is_enabled(entry: LdapEntry, now_s: float, is_catalog: bool) -> bool | None:
    """Every user has both attributes, so a missing one is hidden. Only a global catalog has no `accountExpires`."""
    control = number_in(entry, "userAccountControl")
    expires = number_in(entry, "accountExpires")
    if control and control & ACCOUNT_DISABLE:
        return False
    if expires and expires != NEVER and expires / 10**7 - SECONDS_1601_TO_1970 <= now_s:
        return False
    return None if control is None or (expires is None and not is_catalog) else True


def number_in(entry: LdapEntry, name: str) -> int | None:
    """The number; None if the attribute is missing, is not readable for this account, or has more than 64 bits."""
    text = entry.text(name)
    return int(text) if _NUMBER.fullmatch(text) else None
