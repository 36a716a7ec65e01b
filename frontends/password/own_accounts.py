"""Recognizes the accounts in `bind_name`, with which Watchword itself reads a directory.

Wrong passwords would lock such an account, and then no user could sign in. So a password that is typed for one is sent
nowhere, unless a Watchword user has the name. Domains are ignored, because servers have many spellings for them, and a
namesake loses nothing unless that is no Watchword user either.
"""

from collections.abc import Awaitable, Callable, Iterable
from typing import Final
from unicodedata import category, normalize

from connectors.ldap_entries import canonical_name
from watchword.names import normalised_name

OWN_ACCOUNT: Final = "own_account"  # the reason for the log
IsUser = Callable[[str], Awaitable[bool]]


class OwnAccounts:
    """`is_user` asks the cluster whether an enabled user has exactly this name. Without it, none has."""

    def __init__(self, names: Iterable[str] = (), is_user: IsUser | None = None) -> None:
        self._short: set[str] = set()
        self._is_user = is_user
        self.add(names)

    def __bool__(self) -> bool:
        return bool(self._short)

    def add(self, names: Iterable[str]) -> None:
        self._short.update(filter(None, map(_short_name, names)))

    def has(self, *names: str) -> bool:
        """Whether one of these names may be that of an own account. A name may be a distinguished one."""
        return bool(self._short) and any(_short_name(each) in self._short for each in names)

    async def is_user(self, name: str) -> bool:
        return self._is_user is not None and await self._is_user(name)


def _short_name(name: str) -> str:
    """The name without domain or parents, and without all that a directory may ignore: case, accents and spaces."""
    name = normalize("NFKD", name).partition("\0")[0]
    if "=" in name:
        name = canonical_name(name).partition(",")[0].partition("=")[2]
    else:
        name = name.replace("/", "\\").rpartition("\\")[2].partition("@")[0]
    return normalised_name("".join(each for each in name if category(each)[0] not in "CMZ")).rstrip(".")
