"""Checks users' passwords against the directory, within the cluster's rate limit."""

from pathlib import Path
from uuid import uuid4

from structlog.typing import FilteringBoundLogger

from frontends.password.access import ldap_accesses
from frontends.password.directories import Directories
from frontends.password.options import LdapTables, tables_of
from frontends.password.results import RefusedPassword, RightPassword
from frontends.sign_in.tries import try_password
from watchword.names import normalised_name
from watchword.self_service_calls import SelfServiceCalls


class Passwords:
    """Checks passwords. The cluster counts each attempt first, since directories lock accounts after failures."""

    def __init__(self, directory: Directories, cluster: SelfServiceCalls) -> None:
        self._directory = directory
        self._cluster = cluster

    @classmethod
    def of(cls, option: LdapTables, place: Path, cluster: SelfServiceCalls, log: FilteringBoundLogger) -> "Passwords":
        """Create the checker from the `[ldap]` tables. Raises ConfigurationError."""
        return cls(Directories(tables_of(option), ldap_accesses(option, place), log), cluster)

    async def refusal(
        self, user: str, password: str, *, session: bytes = b"", address: str = ""
    ) -> RefusedPassword | None:
        """Check the password of a user, who has a `session` or else only an IP `address`. None means correct.

        Raises NoDecision if no directory responds.
        """
        user = normalised_name(user)
        found = await try_password(self._directory, _Allowance(self._cluster, user, session, address), user, password)
        if isinstance(found, RefusedPassword):
            return found
        return None if _is_name(user, found.name) else RefusedPassword()

    async def confirm(self, session: bytes) -> bool:
        """Confirm a session whose user entered the correct password before a phone method. Returns True on success."""
        request_id = uuid4().hex
        if not (await self._cluster.begin_password(session=session, request_id=request_id)).allowed:
            return False
        await self._cluster.finish_password(request_id, session=session)
        return True


class _Allowance:
    """The calls of the portal and the console for one password. An accepted one also confirms the session."""

    def __init__(self, cluster: SelfServiceCalls, user: str, session: bytes, address: str) -> None:
        self._cluster, self._user, self._session, self._address = cluster, user, session, address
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
            user_address=self._address,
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


def _is_name(wanted: str, found: str) -> bool:
    """Whether the directory found this name, and not someone's email address. The cluster compares the account."""
    return not found or normalised_name(found) == normalised_name(wanted)
