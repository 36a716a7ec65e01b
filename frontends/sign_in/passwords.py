"""The password on the sign-in page of SAML and OpenID Connect, and at plug-ins."""

import asyncio
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from frontends.errors import AmbiguousName, BindUnanswered, NoDecision
from frontends.password.access import ldap_accesses
from frontends.password.directories import Directories
from frontends.password.options import LdapTables, tables_of
from frontends.password.results import NO_ACCOUNT, RefusedPassword, RightPassword
from frontends.sign_in.browser import BrowserSignIn, WebSignIns
from frontends.sign_in.sign_in import SignIn
from frontends.sign_in.tries import RefusalPace, try_password
from watchword import errors
from watchword.client import Client
from watchword.first_factor_calls import CodeIdentity


class CheckedPassword(NamedTuple):
    """The user whose password was correct. `expiry` is the directory's refusal if it must be changed."""

    user: str
    directory_id: str
    permanent_id: str
    expiry: RefusedPassword | None = None
    password_ms: int = 0


class PagePasswords:
    """Checks passwords at the directories of the `[ldap]` tables. Raises ConfigurationError."""

    def __init__(self, ldap: LdapTables, folder: Path, shared: WebSignIns) -> None:
        self.directories = Directories(tables_of(ldap), ldap_accesses(ldap, folder), shared.log)
        self._shared = shared
        self._pace = RefusalPace()

    async def identify(self, sign_in: BrowserSignIn, name: str, passcode: str) -> CodeIdentity | None:
        """Verify a code before the password. A correct code gives the user further password tries."""
        account = NO_ACCOUNT
        with suppress(AmbiguousName):
            account = await self.directories.look_up(name, sign_in.question.shown)
        described = replace(sign_in.described, user_id=account.name or name)
        request_id = sign_in.turn.id_for("verify")
        try:
            return await sign_in.shared.cluster.identify_by_code(
                described, account.directory_id, passcode, request_id=request_id
            )
        except errors.InvalidArgument:  # too long, or with control characters
            return None

    async def check(
        self, sign_in: SignIn, name: str, password: str, typed: str, *, familiar: bool, logon: bool = False
    ) -> CheckedPassword | RefusedPassword:
        """The sign-in has a user only after a passkey or a code. Raises NoDecision and WatchwordError.

        `familiar` opens the tries that are kept for familiar addresses. `logon` uses the count of Windows logon.
        """
        began_s = asyncio.get_running_loop().time()
        own = _Allowance(self._shared.cluster, sign_in, name, familiar=familiar, logon=logon)
        try:
            found = await try_password(self.directories, own, name, password, typed, logon=logon)
        except BindUnanswered as error:
            if sign_in.user:
                raise
            self._shared.log.warning("no_directory", why=str(error))
            found = RefusedPassword("bind_not_answered")  # another page would show that the account was found
        except NoDecision, errors.WatchwordError:
            await self._pace.wait(began_s, sign_in.shared.admission)
            raise
        if isinstance(found, RightPassword):
            sign_in.shared.admission.note_user(own.user)
            return CheckedPassword(own.user, found.directory_id, own.permanent_id, password_ms=found.password_ms)
        if found.is_expired and found.account.directory_id:
            return CheckedPassword(own.user, found.account.directory_id, own.permanent_id, found)
        await self._pace.wait(began_s, sign_in.shared.admission)
        return found


class _Allowance:
    """A front end's calls for one password. They also name the account's `user`, and that user's `permanent_id`."""

    def __init__(self, cluster: Client, sign_in: SignIn, name: str, *, familiar: bool, logon: bool) -> None:
        self._cluster = cluster
        self._sign_in = sign_in
        self._name = name
        self._familiar = familiar
        self._logon = logon
        self.user = self.permanent_id = ""

    async def reserve(self, account: RightPassword, request_id: str) -> str:
        self.user = account.name or self._name  # for a release, if the answer is lost
        answer = await self._cluster.reserve_password_try(
            self.user,
            account.directory_id,
            request_id=request_id,
            user_address=self._sign_in.address.trusted,
            passkey_user_id=self._sign_in.user,
            familiar=self._familiar,
            logon=self._logon,
        )
        self.user = answer.user_id
        return "" if answer.allowed else "no_tries_left" if self.user else "account_not_synchronized"

    async def release(self, request_id: str, accepted: RightPassword | None) -> None:
        self.permanent_id = await self._cluster.release_password_try(self.user, request_id, accepted=bool(accepted))

    async def without_account(self) -> None:
        await self._cluster.get_permanent_id(self._name)

    def refuse(self, why: str, account: RightPassword) -> None:
        self._sign_in.with_user(self._name).refuse(why, account)
