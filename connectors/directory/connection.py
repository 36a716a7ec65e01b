"""Connections to the directory's servers (LDAP, RFC 4511): encrypted, authenticated, with a timeout for each step."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from enum import IntEnum
from pathlib import Path
from typing import Any, TypeVar

from connectors.directory.configuration import Access
from connectors.directory.people import LdapEntry
from connectors.errors import ConfigurationError, DirectoryRefused, DirectoryUnavailable
from watchword.pem_files import pem_file

try:
    import bonsai
    import bonsai.errors

    from connectors.ldap import new_client
except ModuleNotFoundError as missing:
    # An optional dependency: it has to be compiled, and only connectors need it.
    raise ConfigurationError(
        "bonsai, the LDAP library, is not installed",
        advice="in the directory of the release, run: sh packaging/install.sh --connectors",
    ) from missing

TEMPORARY = frozenset({51, 52})  # busy, unavailable (RFC 4511, appendix A.2)

Read = TypeVar("Read")


class Scope(IntEnum):
    """RFC 4511, section 4.5.1.2."""

    BASE = 0
    ONE_LEVEL = 1
    SUBTREE = 2


class Connection:
    """A connection to one server. Raises DirectoryUnavailable without an answer, DirectoryRefused for a refusal."""

    def __init__(self, connection: Any, access: Access, server: str) -> None:
        self.server = server
        self._connection = connection
        self._access = access

    async def search(self, base: str, scope: Scope, filter_text: str, attributes: Sequence[str]) -> list[LdapEntry]:
        """All matching entries. They are read page by page, and the timeout is per page."""
        found: list[LdapEntry] = []
        loop, timeout_s = asyncio.get_running_loop(), self._access.timeout_s
        with converted_errors(self.server, base):
            async with asyncio.timeout(timeout_s) as limit:
                pages = await self._connection.paged_search(
                    base, int(scope), filter_text, list(attributes), page_size=self._access.page_size
                )
                async for entry in pages:
                    limit.reschedule(loop.time() + timeout_s)
                    found.append(_found(entry))
        return found

    async def read(self, name: str, attributes: Sequence[str]) -> LdapEntry | None:
        """The entry with this distinguished name; None if there is none."""
        with converted_errors(self.server, name):
            async with asyncio.timeout(self._access.timeout_s):
                try:
                    entries = await self._connection.search(name, int(Scope.BASE), "(objectClass=*)", list(attributes))
                except bonsai.NoSuchObjectError:
                    return None
        return _found(entries[0]) if entries else None


async def read_from_any(
    access: Access, attributes: Sequence[str], read: Callable[[Connection], Awaitable[Read]]
) -> Read:
    """The result of `read` from the first server that answers completely.

    A refused login is not tried on the other servers, since some directories would lock the account.
    """
    with pem_file(access.ca_file) if access.ca_file else nullcontext() as ca_file:
        return await _read_from_any(access, ca_file, attributes, read)


async def _read_from_any(
    access: Access, ca_file: Path | None, attributes: Sequence[str], read: Callable[[Connection], Awaitable[Read]]
) -> Read:
    failures: list[DirectoryUnavailable] = []
    for server in access.servers:
        client = new_client(
            server,
            allow_plain=access.allow_plain,
            ca_file=ca_file,
            name=access.bind_name,
            password=access.password,
            attributes=attributes,
        )
        connection = client.connect(is_async=True, timeout=access.timeout_s)
        try:
            with converted_errors(server, "bind"):
                await connection
            return await read(Connection(connection, access, server))
        except DirectoryUnavailable as error:
            failures.append(error)
        finally:
            connection.close()
    raise DirectoryUnavailable("; ".join(error.message for error in failures), advice=failures[0].advice)


@contextmanager
def converted_errors(server: str, what: str) -> Iterator[None]:
    """Convert the directory's errors to those of `connectors.errors`, without its own text if that may have names."""
    try:
        yield
    except bonsai.AuthenticationError as error:
        raise DirectoryRefused(
            f"{server} refuses the account",
            advice="correct bind_name and password (each blank and quotation mark in its file counts), or unlock the "
            "account in the directory",
        ) from error
    except bonsai.ConnectionError as error:
        raise DirectoryUnavailable(
            f"{server} can't be reached ({error})",
            advice="check that it runs, and that its certificate has this name and is signed by ca_file",
        ) from error
    except (TimeoutError, bonsai.errors.TimeoutError) as error:
        raise DirectoryUnavailable(f"{server} doesn't answer in time") from error
    except bonsai.SizeLimitError as error:
        raise DirectoryRefused(
            f"{server} returns only a part of {what}", advice="raise the account's size limit in the directory"
        ) from error
    except bonsai.InvalidDN as error:
        raise DirectoryRefused(
            f"{what} is no distinguished name", advice="write all of it, such as OU=Staff,DC=example,DC=com"
        ) from error
    except bonsai.LDAPError as error:
        if error.code in TEMPORARY:
            raise DirectoryUnavailable(f"{server} is too busy to read {what} ({error.hexcode:#x})") from error
        kind = type(error).__name__
        raise DirectoryRefused(f"{server} answers {kind} ({error.hexcode:#x}) for {what}") from error


def escaped(value: str) -> str:
    """The value, escaped for a filter (RFC 4515, section 3)."""
    return str(bonsai.escape_filter_exp(value))


def canonical_name(name: str) -> str:
    """A distinguished name in a form that can be compared: case and spaces don't matter for people and groups."""
    try:
        parts = bonsai.LDAPDN(name).rdns
    except ValueError:  # bonsai can't parse it
        return name.casefold()
    return ",".join(
        "+".join(sorted(f"{kind.strip().casefold()}={' '.join(value.casefold().split())}" for kind, value in part))
        for part in parts
    )


def _found(entry: Any) -> LdapEntry:
    values = {name.lower(): tuple(map(_bytes, value)) for name, value in entry.items() if name != "dn"}
    return LdapEntry(str(entry.dn), values)


def _bytes(value: object) -> bytes:
    """Values that were not requested as raw bytes are texts or numbers."""
    return value if isinstance(value, bytes) else str(value).encode()
