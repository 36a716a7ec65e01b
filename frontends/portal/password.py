"""Checks users' passwords against the directory, within the cluster's rate limit."""

from pathlib import Path
from uuid import uuid4

from structlog.typing import FilteringBoundLogger

from frontends.password.access import ldap_accesses
from frontends.password.directories import Directories
from frontends.password.options import LdapTables, tables_of
from frontends.password.results import PASSWORD_MAX, RefusedPassword, RightPassword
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
        user, reserved, directory_id = normalised_name(user), "", ""

        async def reserve(account: RightPassword) -> str:
            nonlocal reserved, directory_id
            if not _is_name(user, account.name):
                return "not_in_directory"
            reserved, directory_id = uuid4().hex, account.directory_id  # also for a form that arrives twice
            begun = await self._cluster.begin_password(
                session=session, user_id=user, directory_id=directory_id, user_address=address, request_id=reserved
            )
            return "" if begun.allowed and begun.user_id == user else "no_tries_left"

        if not 0 < len(password) <= PASSWORD_MAX:
            return RefusedPassword()
        found = await self._directory.check(user, password, before_bind=reserve)
        if not reserved:
            await reserve(RightPassword())  # while the cluster is down, unknown names must fail like others
        if isinstance(found, RightPassword) and not _is_name(user, found.name):
            return RefusedPassword()
        refusal = found if isinstance(found, RefusedPassword) else None
        if refusal is None or refusal.is_expired:
            await self._cluster.finish_password(
                reserved, session=session, user_id=user, directory_id=directory_id, asked=refusal is None
            )
        return refusal

    async def confirm(self, session: bytes) -> bool:
        """Confirm a session whose user entered the correct password before a phone method. Returns True on success."""
        request_id = uuid4().hex
        if not (await self._cluster.begin_password(session=session, request_id=request_id)).allowed:
            return False
        await self._cluster.finish_password(request_id, session=session)
        return True


def _is_name(wanted: str, found: str) -> bool:
    """Whether the directory found this name, and not someone's email address. The cluster compares the account."""
    return not found or normalised_name(found) == normalised_name(wanted)
