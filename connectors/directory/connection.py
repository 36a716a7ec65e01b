"""Connections to the directory's servers (LDAP, RFC 4511): encrypted, authenticated, with a timeout for each step."""

import time
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager

from connectors.directory.configuration import Access
from connectors.errors import DirectoryRefused, DirectoryUnavailable
from connectors.ldap import (
    GLOBAL_CATALOG_PORTS,
    Code,
    InvalidFilter,
    LdapError,
    Scope,
    Session,
    connect_to_directory,
    endpoint_of,
    look_up_ahead,
)
from connectors.ldap_entries import LdapEntry
from connectors.outgoing import NoServerAnswered
from connectors.pace import Pace
from watchword.problems import ACCOUNT_REFUSED

TEMPORARY = frozenset({Code.BUSY, Code.UNAVAILABLE})


class Connection:
    """A connection to one server. Its methods raise DirectoryRefused if the server refuses a request."""

    def __init__(self, session: Session, access: Access, server: str, pace: Pace | None) -> None:
        self.server = server
        self._session = session
        self._access = access
        self._pace = pace
        self.is_catalog = endpoint_of(server)[2] in GLOBAL_CATALOG_PORTS

    async def search(self, base: str, scope: Scope, filter_text: str, attributes: Sequence[str]) -> list[LdapEntry]:
        """All matching entries. They are read page by page, and the timeout is per page."""
        return await self.search_and_convert(base, scope, filter_text, attributes, lambda page: page)

    async def search_and_convert[Read](
        self,
        base: str,
        scope: Scope,
        filter_text: str,
        attributes: Sequence[str],
        convert: Callable[[list[LdapEntry]], Iterable[Read]],
    ) -> list[Read]:
        """As `search`, but only what `convert` makes of each page is kept. An incomplete search returns nothing."""
        found = list[Read]()
        began_s = time.thread_time()

        async def take(page: list[LdapEntry], has_more: bool) -> None:
            nonlocal began_s
            found.extend(convert(page))
            if has_more and self._pace is not None:
                await self._pace.pause_after_work(time.thread_time() - began_s)
                began_s = time.thread_time()

        with _refusals(self.server, base):
            await self._session.search(base, scope, filter_text, attributes, self._access.page_size, take)
        return found

    async def read(self, name: str, attributes: Sequence[str]) -> LdapEntry | None:
        """The entry with this distinguished name; None if there is none."""
        with _refusals(self.server, name):
            entries = await self._session.find(name, Scope.BASE, "(objectClass=*)", attributes)
        return entries[0] if entries else None


async def read_from_any[Read](
    access: Access, read: Callable[[Connection], Awaitable[Read]], pace: Pace | None = None
) -> Read:
    """The result of `read` from the first server that answers completely. Raises DirectoryUnavailable if none does.

    A refused login is not tried on the other servers, since some directories would lock the account. With
    `pace`, searches yield to sign-ins between their pages.
    """

    async def ask(server: str) -> Read:
        async with connect_to_directory(
            server, ca_file=access.ca_file, allow_plain=access.allow_plain, timeout_s=access.timeout_s
        ) as session:
            with _refusals(server, "bind"):
                await session.bind(access.bind_name, access.password)
            return await read(Connection(session, access, server, pace))

    look_up_ahead(access.servers.list_servers())
    try:
        return await access.servers.ask(ask, None)
    except NoServerAnswered as error:
        raise DirectoryUnavailable(
            f"the directory can't be reached ({error})",
            advice="check that it runs, and that its certificate has this name and is signed by ca_file",
        ) from None


@contextmanager
def _refusals(server: str, what: str) -> Iterator[None]:
    """Convert refusals that another server would repeat. The server's own text is left out, since it may name users."""
    try:
        yield
    except InvalidFilter as error:
        raise DirectoryRefused(
            f"the filter for {what} is not valid ({error})", advice="write it like (department=Sales)"
        ) from None
    except LdapError as error:
        if error.code in TEMPORARY:
            raise
        if error.code == Code.INVALID_CREDENTIALS or error.policy is not None:
            raise DirectoryRefused(
                f"{server} {ACCOUNT_REFUSED}",
                advice="correct bind_name and password (each space and quotation mark in its file counts), or unlock "
                "the account in the directory",
            ) from None
        if error.code == Code.SIZE_LIMIT_EXCEEDED:
            raise DirectoryRefused(
                f"{server} returns only a part of {what}", advice="raise the account's size limit in the directory"
            ) from None
        if error.code == Code.INVALID_DN_SYNTAX:
            raise DirectoryRefused(
                f"{what} is not a distinguished name", advice="write all of it, such as OU=Staff,DC=example,DC=com"
            ) from None
        raise DirectoryRefused(f"{server} refuses the request for {what}: {error}") from None
