"""Checks passwords by binding to an LDAP directory (RFC 4513), over TLS, and finds people by what they type."""

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, nullcontext
from typing import Any, TypeVar
from unicodedata import normalize

import bonsai

from connectors.ldap import new_client
from frontends.errors import AmbiguousName, NoDecision
from frontends.names import spelt
from frontends.password.access import LdapAccess
from frontends.password.options import LdapOptions
from frontends.password.refusals import refusal_of
from frontends.password.results import RefusedPassword, RightPassword
from watchword.names import normalised_name
from watchword.pem_files import pem_file

BASE, ONE_LEVEL, SUBTREE = 0, 1, 2  # scopes of a search
NEEDS_TLS = frozenset({8, 13})  # strongerAuthRequired, as Active Directory says it; confidentialityRequired
_AS_MEANT = str.maketrans("\u2019İ", "'i")
_PREFIXES = {"proxyaddresses": "smtp:"}  # that Exchange writes before each value

T = TypeVar("T")


class Directory:
    """The servers of one directory. The server that answered last is asked first."""

    def __init__(self, options: LdapOptions, access: LdapAccess) -> None:
        self._options = options
        self._access = access
        self._servers = [*options.servers]
        self._attributes = tuple(dict.fromkeys((*options.login_attributes, *options.name_attributes)))
        self._binds = asyncio.Semaphore(options.binds_max)
        parts = re.findall(r"(?i)(?:^|,)\s*DC\s*=\s*([^,]+)", options.base)
        self._domain = ".".join(parts).casefold()

    async def check(self, user: str, password: str, typed: str = "") -> RightPassword | RefusedPassword:
        """`typed`: as for `name_of`. Raises NoDecision if no server answers."""
        # A directory takes an empty password for an anonymous bind, which succeeds (RFC 4513, section 5.1.2). For
        # libldap, a text ends at a NUL.
        if not password or "\0" in password or not user.isprintable():
            return RefusedPassword()
        if self._options.bind_name:
            return await self._ask(lambda server: self._find_and_bind(server, (typed, user), password))
        return await self._ask(lambda server: self._bind(server, user, password))

    async def name_of(self, user: str, typed: str = "") -> str:
        """The name in the cluster of the person with the name `user`; empty if there is none, or several.

        `typed`: that name before `[domains]` changed its domain. A person who has it comes first: one person's
        thomas@corp.example without its domain may be another one's logon name.

        Raises NoDecision if no server answers, and AmbiguousName if several people have `typed`.
        """

        async def find(server: str) -> str:
            entry = await self._find(server, (typed, user))
            return "" if entry is None else self._name_in(entry)

        return await self._ask(find) if user.isprintable() else ""

    async def _ask(self, question: Callable[[str], Awaitable[T]]) -> T:
        """The answer of the first server that gives one. Raises NoDecision if there is none."""
        why = ""
        async with self._binds:
            for server in self._servers:
                try:
                    answer = await self._twice(question, server)
                except (bonsai.LDAPError, TimeoutError) as error:
                    why = "it demands TLS" if getattr(error, "code", 0) in NEEDS_TLS else type(error).__name__
                    continue
                self._servers = [server, *(other for other in self._servers if other != server)]
                return answer
        raise NoDecision(f"no directory answers ({why})")

    @staticmethod
    async def _twice(question: Callable[[str], Awaitable[T]], server: str) -> T:
        """Shortly after the start of a process, libldap sometimes fails one of several simultaneous connections."""
        try:
            return await question(server)
        except bonsai.ConnectionError:
            return await question(server)

    async def _bind(self, server: str, user: str, password: str) -> RightPassword | RefusedPassword:
        """Bind by the name that was typed, and look up the name in the cluster as this person."""
        template, attributes = self._options.bind_as, self._options.name_attributes
        # In a distinguished name, the user's name is escaped and stays one value (RFC 4514).
        name = template.replace("{user}", bonsai.escape_attribute_value(user) if "=" in template else user)
        try:
            async with self._connection(server, name, password) as connection:
                if not attributes:
                    return RightPassword()
                found = await self._search(connection, _any_of(attributes, [user]))
                return self._right(found[0]) if len(found) == 1 else RightPassword()
        except bonsai.LDAPError as error:
            return _refused(error)

    async def _find_and_bind(self, server: str, names: Sequence[str], password: str) -> RightPassword | RefusedPassword:
        """Find the person's entry by what was typed, and bind as this entry."""
        entry = await self._find(server, names)
        if entry is None:
            return RefusedPassword("not_in_directory")
        try:
            async with self._connection(server, str(entry.dn), password):
                return self._right(entry)
        except bonsai.LDAPError as error:
            return _refused(error)

    async def _find(self, server: str, names: Sequence[str]) -> Any:
        """The entry for the first of these names that is one person's; None if there is none. Raises AmbiguousName."""
        try:
            async with self._connection(server, self._options.bind_name, self._access.password) as connection:
                wanted = [name for name in dict.fromkeys(names) if name and name.isprintable()]
                for name in wanted:
                    entries = await self._entries(connection, name)
                    if len(entries) == 1:
                        return entries[0]
                    if entries and "@" in name and name != wanted[-1]:  # a name without a domain may get one
                        raise AmbiguousName
        except bonsai.AuthenticationError as error:
            raise NoDecision("the directory refuses ldap.bind_name, or its password") from error
        return None

    async def _entries(self, connection: Any, user: str) -> list[Any]:
        """The entries of the people who may type `user`."""
        typed = [user, *await self._without_domain(connection, user)]
        # Phones and Macs write another apostrophe, accents as characters of their own, and İ for a first i.
        typed += [plain for each in typed if (plain := normalize("NFC", each).translate(_AS_MEANT)) != each]
        entries = await self._search(connection, _any_of(self._attributes, typed))
        if len(entries) <= 1:
            return entries
        # One person's mail address may be another one's logon name. The earlier attribute counts.
        wanted = [normalised_name(each) for each in typed]
        for text in wanted:
            for attribute in self._attributes:
                found = [each for each in entries if text in map(normalised_name, _texts(each, attribute))]
                if found:
                    return found
        return entries

    async def _without_domain(self, connection: Any, user: str) -> list[str]:
        r"""The logon name, if the typed name has this domain: `alice` for `alice@corp.example` and `CORP\alice`.

        Active Directory takes every logon name with the domain's own names, also if the person's UPN is another one.
        """
        parts = re.fullmatch(r"([^\\/]+)[\\/]([^\\/]+)", user)
        name, _, domain = user.rpartition("@")
        domain, name = parts.groups() if parts else (domain, name)
        if not name or not self._domain:
            return []
        if domain.casefold() == self._domain:
            return [name]
        if "." in domain:  # it can't be the short name
            return []
        own = ",".join(f"DC={part}" for part in self._domain.split("."))
        condition = f"(&(nETBIOSName={bonsai.escape_filter_exp(domain)})(nCName={own}))"
        timeout, context = self._options.timeout_s, "configurationNamingContext"
        for root in await connection.search("", BASE, "(objectClass=*)", [context], timeout=timeout):
            for each in root.get(context, ()):  # none in other directories
                if await connection.search(f"CN=Partitions,{each}", ONE_LEVEL, condition, ["cn"], timeout=timeout):
                    return [name]
        return []

    def _right(self, entry: Any) -> RightPassword:
        """The result with all names of the entry. A former UPN often remains as an address, or as logon name@domain."""
        names = [name.strip() for attribute in self._attributes for name in _texts(entry, attribute)]
        domains = {self._domain, *(name.rpartition("@")[2] for name in names if "@" in name)} - {""}
        names += [f"{name}@{domain}" for name in names if "@" not in name for domain in sorted(domains)]
        return RightPassword(self._name_in(entry), tuple(filter(None, dict.fromkeys(names))))

    def _name_in(self, entry: Any) -> str:
        """The person's name in the cluster, as the directory connector reads it; empty if the entry has none."""
        names = (name for attribute in self._options.name_attributes for name in _texts(entry, attribute))
        return next(names, "").strip()

    async def _search(self, connection: Any, condition: str) -> list[Any]:
        entries = await connection.search(
            self._options.base,
            SUBTREE,
            condition,
            [*self._attributes],
            timeout=self._options.timeout_s,
        )
        return [entry for entry in entries if isinstance(entry, bonsai.LDAPEntry)]

    @asynccontextmanager
    async def _connection(self, server: str, name: str, password: str) -> AsyncIterator[Any]:
        """A connection that is bound by this name."""
        with nullcontext() if self._access.ca_file is None else pem_file(self._access.ca_file) as ca_file:
            client = new_client(
                server,
                allow_plain=self._options.allow_plain,
                ca_file=ca_file,
                name=name,
                password=password,
                attributes=self._attributes,
            )
            client.set_password_policy(True)  # then OpenLDAP tells expired passwords from wrong ones
            async with client.connect(is_async=True, timeout=self._options.timeout_s) as opened:
                connection, policy = opened if isinstance(opened, tuple) else (opened, None)
                if policy is not None and name != self._options.bind_name:
                    await self._check_not_reset(connection, name)
                yield connection

    async def _check_not_reset(self, connection: Any, name: str) -> None:
        """Raises LDAPError if the password must be changed. OpenLDAP accepts such a bind, and refuses what follows."""
        try:
            await connection.search(name, BASE, "(objectClass=*)", ["1.1"], timeout=self._options.timeout_s)
        except (bonsai.InsufficientAccess, bonsai.NoSuchObjectError, bonsai.InvalidDN) as error:
            if refusal_of(error.code, str(error)) == "password_must_be_changed":  # not all may read their own entry
                raise


def _refused(error: bonsai.LDAPError) -> RefusedPassword:
    """Why the directory refuses the person. Raises the error again if it says nothing about the person."""
    if isinstance(error, bonsai.InvalidDN):
        return RefusedPassword()
    because = refusal_of(error.code, str(error))
    if not because:
        raise error
    return RefusedPassword(because)


def _any_of(attributes: tuple[str, ...], values: list[str]) -> str:
    """An LDAP filter for entries that have one of the values in one of the attributes."""
    conditions = (
        f"({name}={_PREFIXES.get(name.lower(), '')}{bonsai.escape_filter_exp(value)})"
        for name in attributes
        for value in values
    )
    return f"(|{''.join(conditions)})"


def _texts(entry: Any, attribute: str) -> list[str]:
    return [text for value in entry.get(attribute, ()) if (text := spelt(value))]
