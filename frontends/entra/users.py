"""Maps Microsoft accounts to the cluster's users.

An account is identified by its tenant ID and object ID, which are never reassigned. A file may bind accounts to users.
The cluster binds any other account of our tenant at its first sign-in, to the user whose name is its user principal
name.
"""

import csv
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from structlog.typing import FilteringBoundLogger

from frontends.entra.asked import ASK_HELPDESK, EntraUser, NotAsked, other_tenant
from frontends.entra.options import EntraOptions
from frontends.errors import ConfigurationError
from frontends.sign_in.browser import WebSignIns
from frontends.web.languages import said
from watchword.names import normalised_name
from watchword.text_files import UnusableFile, read_limited, text_of

HEADER = ("tenant_id", "object_id", "user")
FILE_BYTES_MAX = 64 << 20
QUIET_S = 2
UNKNOWN = said("Your Microsoft account isn’t registered for two-step verification.")


class Match(NamedTuple):
    """The user for an account. Unless `is_bound`, the match rests only on the account's name."""

    user: str
    is_bound: bool


@dataclass(frozen=True, slots=True)
class BoundUsers:
    """The bindings from the file. `users` is keyed by tenant ID and object ID."""

    users: Mapping[tuple[str, str], str] = field(default_factory=dict)
    names: frozenset[str] = frozenset()

    @classmethod
    def from_bindings(cls, users: Mapping[tuple[str, str], str]) -> BoundUsers:
        return cls(users, frozenset(map(normalised_name, users.values())))

    async def match(self, person: EntraUser, options: EntraOptions, sign_ins: WebSignIns) -> Match:
        """Find the user whose second factor the account needs. Raises NotAsked or WatchwordError."""
        if (listed := self.users.get((person.tenant_id, person.object_id))) is not None:
            return Match(listed, is_bound=True)
        if person.other_issuer:
            raise other_tenant()
        # A name alone is weak evidence: it may have been reassigned to another user or to a guest.
        if options.only_bound_people or person.tenant_id != options.tenant_id.lower():
            raise not_bound()
        match = Match(*await sign_ins.user_of_account(person.account, person.upn))
        if not match.user:
            raise bound_otherwise() if person.upn else not_bound()
        if normalised_name(match.user) in self.names:
            raise bound_otherwise()
        return match


def not_bound() -> NotAsked:
    return NotAsked("not_bound", UNKNOWN, ASK_HELPDESK)


def bound_otherwise() -> NotAsked:
    return NotAsked("bound_otherwise", UNKNOWN, ASK_HELPDESK)


class UsersFile:
    """The bindings file, which is reloaded when it changes. If it is then invalid, the old bindings stay in use.

    It is not read while it may still be being written, since a truncated name could be another user's.
    """

    def __init__(self, path: Path | None, log: FilteringBoundLogger) -> None:
        """Load the file. Raises ConfigurationError."""
        self._path = path
        self._log = log
        self._seen: tuple[int, int] | None = None
        self._people = BoundUsers()
        self._refresh()

    def people(self) -> BoundUsers:
        try:
            self._refresh()
        except ConfigurationError as error:
            self._log.warning("people_unreadable", why=str(error))
        return self._people

    def _refresh(self) -> None:
        if self._path is None:
            return
        try:
            status = self._path.stat()
            seen = (status.st_mtime_ns, status.st_size)
            if seen != self._seen and (self._seen is None or time.time() - status.st_mtime >= QUIET_S):
                self._seen = seen
                self._people = BoundUsers.from_bindings(read_bindings(self._path))
        except OSError as error:
            raise ConfigurationError(
                f"entra.people_file: {self._path} can't be read ({error.strerror}); put the file there"
            ) from error


def read_bindings(path: Path) -> dict[tuple[str, str], str]:
    """Read the bindings, keyed by tenant and object ID. Accepts CSV from spreadsheets. Raises ConfigurationError."""
    where = f"entra.people_file: {path}"
    try:
        lines = text_of(read_limited(path, FILE_BYTES_MAX)).splitlines() or [""]
    except UnusableFile as error:
        raise ConfigurationError(f"{where}: {error}; {error.advice or 'put the file there'}") from error
    reader = csv.reader(lines, delimiter=";" if ";" in lines[0] else ",")
    rows = ((reader.line_num, [cell.strip() for cell in row]) for row in reader)
    if tuple(next(rows)[1]) != HEADER:
        raise ConfigurationError(f"{where} must begin with the line {','.join(HEADER)}")
    users: dict[tuple[str, str], str] = {}
    for number, row in rows:
        if not any(row):
            continue
        if len(row) != len(HEADER) or not all(row):
            raise ConfigurationError(f"{where}, line {number}: not a tenant id, an object id and a user; correct it")
        tenant, account, user = row
        if users.setdefault((tenant.strip("{}").lower(), account.strip("{}").lower()), user) != user:
            raise ConfigurationError(f"{where}, line {number}: this account has another user above; remove one")
    return users
