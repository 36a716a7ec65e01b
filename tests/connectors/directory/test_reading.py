"""A directory whose entries have no readable id is refused."""

from collections.abc import Sequence
from typing import Any

import pytest

from connectors.directory.account_marks import is_enabled, marks_of_others
from connectors.directory.options import DirectoryOptions, ItemOptions, Options
from connectors.directory.reading import ActiveDirectory, Ldap, check_ids
from connectors.errors import DirectoryRefused
from connectors.ldap_entries import LdapEntry


class WithoutIds:
    """A directory that returns people without the attribute that identifies them."""

    server, is_catalog = "ldap://one", False

    async def read(self, name: str, _attributes: Sequence[str]) -> LdapEntry:
        return LdapEntry(name, {})

    async def search(self, *_: object) -> list[LdapEntry]:
        return [LdapEntry(f"uid={name}", {"uid": (name.encode(),)}) for name in ("anna", "berta")]

    async def search_and_convert(self, *arguments: Any) -> Any:
        return arguments[-1](await self.search())


@pytest.mark.parametrize("kind", [ActiveDirectory, Ldap])
async def test_entries_without_an_id_are_refused(kind: Any) -> None:
    """Otherwise all would be one person, and new people would get the tokens of departed ones."""
    directory = DirectoryOptions("ldap", ("ldap://one",), "cn=reader", "file:password", base="dc=example")
    options = Options(profile="client.toml", directory=directory, items=(ItemOptions("all"),))
    found = await kind(WithoutIds(), options, frozenset()).all_entries()
    with pytest.raises(DirectoryRefused, match="no entry has an entryUUID or objectGUID"):
        check_ids(found)


@pytest.mark.parametrize(
    ("attribute", "value", "enabled"),
    [
        ("nsAccountLock", "TRUE", False),
        ("nsAccountLock", "false", True),
        ("pwdAccountLockedTime", "000001010000Z", False),
        ("pwdAccountLockedTime", "20240703100000Z", True),  # for a while, after wrong passwords
        ("pwdAccountLockedTime", "00000101000000Z", False),
        ("loginDisabled", "TRUE", False),
        ("krbPrincipalExpiration", "20240703094639Z", False),
        ("krbPrincipalExpiration", "20240703094641Z", True),
        ("orclIsEnabled", "DISABLED", False),
        ("loginExpirationTime", "20200101000000Z", False),
        ("pwdEndTime", "20200101000000Z", False),
        ("ds-pwp-account-expiration-time", "20200101000000.000Z", False),
        *(("pwdEndTime", past, False) for past in ("202001010000Z", "2020010100Z", "20240703114639+0200")),
        *(("pwdEndTime", later, True) for later in ("20240703054641-0400", "20240703151641+0530", "never")),
        ("cn", "x", True),
    ],
)
def test_accounts_that_ldap_servers_have_disabled(attribute: str, value: str, enabled: bool) -> None:
    entry = LdapEntry("uid=anna", {attribute.lower(): (value.encode(),)})
    assert is_enabled(entry, 1_720_000_000.0) is enabled


@pytest.mark.parametrize(
    ("attribute", "value", "is_marked"),
    [
        *(("shadowExpire", days, days == "1") for days in ("1", "0", "-1", "99999", "9" * 5_000)),
        *(("sambaKickoffTime", time, time == "900000000") for time in ("900000000", "0", "2147483647")),
        *(("accountExpires", time, time[:2] == "12") for time in ("125000000000000000", "0", "9223372036854775807")),
        *(("userAccountControl", "514", True), ("userAccountControl", "66048", False)),
        *(("inetUserStatus", "Inactive", True), ("zimbraAccountStatus", "active", False)),
        *(("sambaAcctFlags", "[DU         ]", True), ("sambaAcctFlags", "[UX         ]", False)),
    ],
    ids=lambda value: str(value)[:15],
)
def test_marks_of_other_programs_disable_nobody(attribute: str, value: str, is_marked: bool) -> None:
    entry = LdapEntry("uid=anna", {attribute.lower(): (value.encode(),)})
    assert (is_enabled(entry, 1e9), marks_of_others(entry, 1e9)) == (True, (attribute,) * is_marked)
