"""Names and passwords at the portal and the console, which have their own sessions and policies."""

import asyncio
from contextlib import suppress
from pathlib import Path
from typing import Final
from uuid import uuid4

from frontends.errors import AmbiguousName, NoDecision
from frontends.password.access import ldap_accesses
from frontends.password.directories import Directories
from frontends.password.options import LdapTables, tables_of
from frontends.password.results import NO_ACCOUNT, RefusedPassword, RightPassword
from frontends.sign_in import password_changes
from frontends.sign_in.browser import WebSignIns
from frontends.sign_in.sign_in import ProtocolTurn, Proved, SignIn, SignInAddress, SignInApplication, WaitingScreen
from frontends.sign_in.tries import try_password
from watchword import errors
from watchword.first_factor_calls import ChangeProof
from watchword.internal_client import InternalClient
from watchword.methods import ALL
from watchword.names import normalised_name
from watchword.password_change import PasswordChange

LOOK_UP_S: Final = 5.0  # long enough to leave one silent server; staff must also get in while the directory is down


class Passwords:
    """Checks passwords. The cluster counts each attempt first, since directories lock accounts after failures."""

    def __init__(self, directory: Directories, shared: WebSignIns, application: str) -> None:
        self._directory = directory
        self._shared = shared
        self._application = SignInApplication(application, application, ALL, WaitingScreen.PAGE, needs_factor=True)

    @classmethod
    def from_options(cls, option: LdapTables, place: Path, shared: WebSignIns, application: str) -> Passwords:
        """Create the checker from the `[ldap]` tables. Raises ConfigurationError."""
        return cls(Directories(tables_of(option), ldap_accesses(option, place), shared.log), shared, application)

    async def account_of(self, typed: str) -> RightPassword:
        """The account with this logon name or email address. Without one, only the name in the cluster works."""
        with suppress(AmbiguousName, NoDecision, TimeoutError):
            async with asyncio.timeout(LOOK_UP_S):
                return await self._directory.look_up(typed, typed)
        return NO_ACCOUNT

    async def has_account(self, user: str) -> bool:
        """Raises NoDecision."""
        return await self._directory.has_account(normalised_name(user))

    async def refusal(
        self, user: str, password: str, address: SignInAddress, session: bytes = b""
    ) -> RefusedPassword | None:
        """Check the password of a user, who may have a `session` already. None means correct.

        Raises NoDecision if no directory responds.
        """
        user = normalised_name(user)
        sign_in = SignIn(self._shared, user, self._application, address, Proved.NOTHING, ProtocolTurn())
        found = await try_password(self._directory, _Allowance(self._shared.cluster, sign_in, session), user, password)
        if isinstance(found, RefusedPassword):
            return found
        return None if _is_name(user, found.name) else RefusedPassword()

    async def change(
        self, user: str, address: SignInAddress, proof: ChangeProof, entered: password_changes.NewPassword
    ) -> PasswordChange:
        """Change the expired password of a session's user. The new one confirms the session."""
        sign_in = SignIn(self._shared, user, self._application, address, Proved.NOTHING, ProtocolTurn())
        outcome = await password_changes.change(sign_in, self._directory, proof, entered)
        if outcome is not PasswordChange.ACCEPTED:
            return outcome
        with suppress(errors.Unavailable):
            if await self.confirm(proof.session, proof.directory_id):
                return outcome
        return PasswordChange.CHANGED

    async def confirm(self, session: bytes, directory_id: str = "") -> bool:
        """Confirm a session whose user has given the correct password in another step. Returns True on success."""
        cluster = self._shared.cluster
        request_id = uuid4().hex
        if not (
            await cluster.begin_password(session=session, directory_id=directory_id, request_id=request_id)
        ).allowed:
            return False
        await cluster.finish_password(request_id, session=session, directory_id=directory_id)
        return True


class _Allowance:
    """The calls of the portal and the console for one password. An accepted one also confirms the session."""

    def __init__(self, cluster: InternalClient, sign_in: SignIn, session: bytes) -> None:
        self._cluster = cluster
        self._user = sign_in.user
        self._session = session
        self._sign_in = sign_in
        self._directory_id = ""

    async def reserve(self, account: RightPassword, request_id: str) -> str:
        if not _is_name(self._user, account.name):
            await self.without_account()
            return "not_in_directory"
        self._directory_id = account.directory_id
        begun = await self._cluster.begin_password(
            session=self._session,
            user_id=self._user,
            directory_id=self._directory_id,
            user_address=self._sign_in.address.trusted,
            request_id=request_id,
        )
        return "" if begun.allowed and begun.user_id == self._user else "no_tries_left"

    async def release(self, request_id: str, accepted: RightPassword | None) -> None:
        is_own = accepted is not None and _is_name(self._user, accepted.name)
        await self._cluster.finish_password(
            request_id, session=self._session, user_id=self._user, directory_id=self._directory_id, asked=is_own
        )

    async def without_account(self) -> None:
        await self.reserve(RightPassword(), uuid4().hex)

    def refuse(self, why: str, account: RightPassword) -> None:
        self._sign_in.refuse(why, account if _is_name(self._user, account.name) else NO_ACCOUNT)


def _is_name(wanted: str, found: str) -> bool:
    """Whether the directory found this name, and not someone's email address. The cluster compares the account."""
    return not found or normalised_name(found) == normalised_name(wanted)
