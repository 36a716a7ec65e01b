"""Finds out whom a typed name stands for."""

from typing import Protocol

from frontends.errors import AmbiguousDomain
from frontends.names import Domains, spellings
from frontends.password.own_accounts import OwnAccounts
from frontends.password.results import RefusedPassword, RightPassword
from watchword.password_change import PasswordChange


class UserLookup(Protocol):
    """A directory in which a user's name in the cluster can be looked up. See `Directory.look_up`."""

    async def look_up(self, user: str, typed: str) -> RightPassword: ...

    async def read_own_names(self, user: str) -> None: ...


class PasswordCheck(Protocol):
    """A directory that checks passwords. See `Directory.check`."""

    async def check(self, user: str, password: str, typed: str) -> RightPassword | RefusedPassword: ...

    async def change_password(self, user: str, directory_id: str, old: str, new: str) -> tuple[PasswordChange, str]: ...


class AccountNames:
    """Resolves names by the option `domains`, and in the directory if there is one to look them up in."""

    def __init__(self, domains: Domains, lookup: UserLookup | None, own: OwnAccounts | None = None) -> None:
        self._own = own
        self.domains = domains
        self._lookup = lookup

    def spellings(self, *names: str) -> tuple[str, ...]:
        """All names that the cluster may have for the account with these names."""
        return tuple(sorted({spelling for each in names if each for spelling in spellings(each, self.domains.table)}))

    async def look_up(self, name: str) -> RightPassword:
        """The directory's account for a user whose password Watchword has not checked there; empty if it has none.

        Raises NoDecision or AmbiguousName, and AmbiguousDomain unless the directory knows the name with such a domain.
        """

        async def find(user: str) -> RightPassword:
            return await self._lookup.look_up(user, name) if self._lookup else RightPassword()

        if self.domains.is_ambiguous(name) and not (await find(name)).name:
            raise AmbiguousDomain
        return await find(self.domains.full_name(name))

    async def is_only_own(self, typed: str) -> bool:
        """Whether the name may be that of Watchword's own account, and is no user's. Raises as `look_up` does."""
        if not self._own:
            return False
        user = self.domains.full_name(typed)
        if self._lookup:
            await self._lookup.read_own_names(user)
        return self._own.has(typed, user) and not await self._own.is_user((await self.look_up(typed)).name or user)

    async def identify(self, typed: str, checked: RightPassword, *, by_directory: bool) -> RightPassword:
        """Complete the result of a password check. The name stays empty if only the typed one is known.

        If users are looked up, the directory's name is used unchanged, because the directory connector imports the same
        name. Any other name is treated like a typed one.
        """
        name = self.domains.full_name(checked.name) if checked.name else ""
        found = checked if by_directory else await self.look_up(checked.name or typed)
        others = self.spellings(checked.name, typed, *checked.others, *found.others)
        return RightPassword((found.name if self._lookup else "") or name, others, found.directory_id)
