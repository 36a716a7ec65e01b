"""Checks users' passwords against the directory, within the cluster's rate limit."""

from pathlib import Path
from uuid import uuid4

from structlog.typing import FilteringBoundLogger

from frontends.errors import NoDecision
from frontends.password.access import ldap_accesses
from frontends.password.directories import Directories
from frontends.password.options import LdapTables, tables_of
from frontends.password.results import RefusedPassword
from watchword.names import normalised_name
from watchword.self_service_calls import SelfServiceCalls

PASSWORD_MAX = 1024


class Passwords:
    """Checks passwords. The cluster counts each attempt first, since directories lock accounts after failures."""

    def __init__(self, directory: Directories, cluster: SelfServiceCalls) -> None:
        self._directory = directory
        self._cluster = cluster

    @classmethod
    def of(cls, option: LdapTables, place: Path, cluster: SelfServiceCalls, log: FilteringBoundLogger) -> "Passwords":
        """Create the checker from the `[ldap]` tables. Raises ConfigurationError."""
        return cls(Directories(tables_of(option), ldap_accesses(option, place), log), cluster)

    async def check(self, password: str, request_id: str, *, session: bytes = b"", user: str = "") -> bool:
        """Whether `refusal` finds nothing wrong."""
        return await self.refusal(password, request_id, session=session, user=user) is None

    async def refusal(
        self, password: str, request_id: str, *, session: bytes = b"", user: str = ""
    ) -> RefusedPassword | None:
        """Check the password of the user of `session`, or of `user` if there is no session yet. None means correct.

        Raises NoDecision if no directory responds.
        """
        if not 0 < len(password) <= PASSWORD_MAX:
            return RefusedPassword()
        begun = await self._cluster.begin_password(session=session, user_id=user, request_id=request_id)
        if not begun.allowed:
            return RefusedPassword()
        try:
            found = await self._directory.check(begun.user_id, password)
        except NoDecision:
            await self._cluster.finish_password(request_id, session=session, user_id=user, asked=False)
            raise
        if isinstance(found, RefusedPassword):
            return found
        if not _is_name(begun.user_id, found.name):
            return RefusedPassword()
        await self._cluster.finish_password(request_id, session=session, user_id=user)
        return None

    async def confirm(self, session: bytes) -> bool:
        """Confirm a session whose user entered the correct password before a phone method. Returns True on success."""
        request_id = uuid4().hex
        if not (await self._cluster.begin_password(session=session, request_id=request_id)).allowed:
            return False
        await self._cluster.finish_password(request_id, session=session)
        return True


def _is_name(wanted: str, found: str) -> bool:
    """Whether the directory found the same user. Another user may have this name as an email address."""
    return not found or normalised_name(found) == normalised_name(wanted)
