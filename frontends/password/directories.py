"""Sends each password to one directory only: the one that is responsible for the user's domain."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from structlog.typing import FilteringBoundLogger

from frontends.errors import AmbiguousName, NameOutsideDomains, NoDecision
from frontends.password.access import LdapAccess
from frontends.password.account_state import AccountStatus
from frontends.password.directory import Directory
from frontends.password.domains import responsible
from frontends.password.options import LdapOptions
from frontends.password.own_accounts import OwnAccounts
from frontends.password.results import BeforeBind, RefusedPassword, RightPassword
from watchword.password_change import PasswordChange


class Directories:
    """All directories of a program, with the same methods as `Directory`.

    A directory is trusted only for the users of its own domains. Otherwise its administrator could give an account the
    name of another directory's user, and that account's password would be combined with that user's second factor.
    """

    def __init__(
        self,
        tables: Sequence[LdapOptions],
        accesses: Sequence[LdapAccess],
        log: FilteringBoundLogger | None = None,
        own: OwnAccounts | None = None,
    ) -> None:
        self._tables = tables
        self._own = OwnAccounts() if own is None else own
        self._own.add(each.bind_name for each in tables)
        self._directories = [Directory(*each, log, self._own) for each in zip(tables, accesses, strict=True)]
        self._read: set[int] = set()

    async def read_own_names(self, user: str) -> None:
        """Learn all names of the own account in the user's directory, once, before another server checks a password.

        A directory that doesn't answer is asked again the next time. Its users can't be looked up meanwhile either.
        """
        if (index := responsible(self._tables, user)) is not None and index not in self._read:
            with suppress(NoDecision):
                self._own.add(await self._directories[index].own_names())
                self._read.add(index)

    async def check(
        self, user: str, password: str, typed: str = "", *, before_bind: BeforeBind | None = None
    ) -> RightPassword | RefusedPassword:
        index = responsible(self._tables, user)
        if index is None:
            return RefusedPassword("no_directory_for_domain")
        found = await self._directories[index].check(user, password, typed, before_bind=before_bind)
        if isinstance(found, RightPassword) and not self._owns(index, found.name):
            return RefusedPassword("name_outside_domains")
        if isinstance(found, RefusedPassword) and not self._owns(index, found.account.name):
            return replace(found, account=RightPassword(), is_changeable=False)
        return found

    async def look_up(self, user: str, typed: str = "") -> RightPassword:
        index = responsible(self._tables, user)
        if index is None:
            return RightPassword()
        found = await self._directories[index].look_up(user, typed)
        if not self._owns(index, found.name):
            raise NameOutsideDomains
        return found

    async def has_account(self, user: str) -> bool:
        """Whether an account has this name, even a disabled one. Raises NoDecision if that can't be found out."""
        index = responsible(self._tables, user)
        if index is not None and not self._tables[index].bind_name:
            raise NoDecision("without ldap.bind_name, accounts can't be looked up")
        try:
            found = await self.look_up(user)
        except AmbiguousName:
            return True
        return bool(found.directory_id or found.others)

    async def state_of(self, user: str, directory_id: str, now_s: float) -> AccountStatus:
        index = responsible(self._tables, user)
        if index is None:
            raise NoDecision("no directory checks the passwords of this domain")
        return await self._directories[index].state_of(directory_id, now_s)

    async def change_password(self, user: str, directory_id: str, old: str, new: str) -> tuple[PasswordChange, str]:
        index = responsible(self._tables, user)
        if index is None:
            return PasswordChange.REFUSED, "no_directory_for_domain"
        return await self._directories[index].change_password(directory_id, old, new)

    def _owns(self, index: int, name: str) -> bool:
        return not name or responsible(self._tables, name) == index
