"""Checks passwords by binding to an LDAP directory (RFC 4513) over TLS, and finds users by their sign-in name.

A check moves on to the next server only until the user's password has been sent, since each server would count a wrong
one. So it waits longer for that answer than for any other: a domain controller may have to ask another one first.
"""

import asyncio
import re
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, closing, contextmanager
from dataclasses import replace
from pathlib import PurePath
from unicodedata import normalize

from structlog.typing import FilteringBoundLogger

from connectors.directory import account_marks, active_directory
from connectors.ldap import (
    GLOBAL_CATALOG_PORTS,
    Code,
    LdapError,
    Scope,
    Session,
    endpoint_of,
    look_up_ahead,
    open_connection,
)
from connectors.ldap_entries import LdapEntry, domain_of, escape_for_filter, escape_for_name
from connectors.outgoing import Failover, NoServerAnswered, ServerFailed, problem_of
from connectors.reporting import DIRECTORY
from frontends.errors import AmbiguousName, BindNotChecked, BindUnanswered, NoDecision
from frontends.names import spelt
from frontends.password import account_state
from frontends.password.access import LdapAccess
from frontends.password.account_state import AccountStatus
from frontends.password.connections import AccountRefused, Connections
from frontends.password.domains import split_domain
from frontends.password.options import BIND_ATTRIBUTES, BIND_S, LdapOptions
from frontends.password.own_accounts import OWN_ACCOUNT, OwnAccounts
from frontends.password.refusals import is_barred, is_unchecked, refusal_of, refusal_of_change
from frontends.password.results import BeforeBind, RefusedPassword, RightPassword
from watchword.names import normalised_name
from watchword.password_change import PasswordChange
from watchword.toml_files import MANAGED

# After so many unanswered passwords in a row, and with no other server left, pages send none for a while.
UNANSWERED_MAX = 3
PAUSE_S = 30.0
PROBE_S = 10.0  # between two attempts to reach the servers while all have failed
SLOW_SHARE = 1 / 3  # of `timeout_s`, for all requests of a check together
_AS_MEANT = str.maketrans("\u2019İ", "'i")
_PREFIXES = {"proxyaddresses": "smtp:"}  # the prefix that Exchange adds to each value
_UUID = "entryUUID"  # an entry's permanent ID, by the standard
_GUID = "objectGUID"  # the same in Active Directory
_IS_GUID = re.compile("[0-9a-f]{32}")
_NO_ACCOUNTS = frozenset({b"contact", b"group"})  # Active Directory's entries with an email address and no password


class Directory:
    """The servers of one directory. Server failures and recoveries are logged to `log`.

    `own` has the accounts of all directories of the program, since one may be in another's domain.
    """

    def __init__(
        self,
        options: LdapOptions,
        access: LdapAccess,
        log: FilteringBoundLogger | None = None,
        own: OwnAccounts | None = None,
    ) -> None:
        self._own = OwnAccounts([options.bind_name]) if own is None else own
        self._options = options
        self._access = access
        self._log = log
        self._servers = Failover(options.servers, DIRECTORY, slow_s=options.timeout_s * SLOW_SHARE)
        self._logged: dict[str, str] = {}
        named = (*options.login_attributes, *options.name_attributes)
        self._attributes = tuple(dict.fromkeys(filter(None, named)))
        further = (*BIND_ATTRIBUTES, "objectClass", _UUID, _GUID, account_marks.PASSWORD_EXPIRES)
        self._wanted = tuple(dict.fromkeys((*self._attributes, *further, *account_state.PASSWORD_TIMES)))
        self._binds = asyncio.Semaphore(options.binds_max)
        self._connections = Connections(self._session, options.bind_name, access.password)
        self._domain = domain_of(options.base)
        self._listed = {each.casefold() for each in options.domains}
        self._unanswered = 0
        self._paused_until_s = 0.0
        self._refusal = _account_refusal(options.password or "")
        self._probing: asyncio.Task[None] | None = None
        look_up_ahead(options.servers)

    async def check(
        self, user: str, password: str, typed: str = "", *, before_bind: BeforeBind | None = None
    ) -> RightPassword | RefusedPassword:
        """Check a password. `typed` is the name before `[domains]` changed it; an account that has it comes first.

        A password for Watchword's own account is sent only if that is a user's, which `before_bind` decides if given.

        Raises:
            BindUnanswered: the password was sent, and the result is unknown.
            NoDecision: the password was not sent, because no server answers.
            AmbiguousName: several accounts have the name.
        """
        # A directory treats an empty password as an anonymous bind, which succeeds (RFC 4513, section 5.1.2). Some
        # directories truncate a password at a NUL.
        if not password or "\0" in password or not user.isprintable():
            return RefusedPassword()
        if before_bind and time.monotonic() < self._paused_until_s:  # an outage must not use up the users' tries
            raise NoDecision("the directory has not answered the latest passwords")
        if self._options.bind_name:
            return await self._ask(lambda server: self._find_and_bind(server, (typed, user), password, before_bind))
        if not before_bind and self._own.has(user) and not await self._own.is_user(user):
            return RefusedPassword(OWN_ACCOUNT)
        return await self._ask(lambda server: self._bind(server, user, password, before_bind))

    async def look_up(self, user: str, typed: str = "") -> RightPassword:
        """Look up an account's names and ID, without a password. They are empty if no account matches.

        Raises NoDecision if no server answers, and AmbiguousName if `user` and `typed` match more than one account:
        a gateway or an upstream server may have checked the password of any of them.
        """

        async def find(server: str) -> RightPassword:
            async with self._service_session(server) as session:
                names = _searchable((typed, user))
                found = {each.name: each for name in names for each in (await self._matches(session, name))[0]}
            if len(found) > 1:
                raise AmbiguousName
            return next(map(self._build_right_password, found.values()), RightPassword())

        return await self._ask(find) if user.isprintable() and self._options.bind_name else RightPassword()

    async def find_account(self, name: str) -> tuple[str, RightPassword] | None:
        """Find the entry for the name in a bind, which may be a DN. Returns its DN, and the user's names.

        Raises NoDecision if no server answers, and AmbiguousName if another entry has the same name in the cluster: its
        password would then go with this user's second factor.
        """

        async def find(server: str) -> tuple[str, RightPassword] | None:
            async with self._service_session(server) as session:
                entry = await (self._read(session, name) if "=" in name else self._find(session, _searchable([name])))
                if entry is None or not (own := self._name_in(entry)):
                    return None
                matches, _ = await self._matches(session, own)
            namesakes = [each.name for each in matches if normalised_name(self._name_in(each)) == normalised_name(own)]
            if len(namesakes) > 1:
                raise AmbiguousName
            # None: outside of `base`.
            return (entry.name, self._build_right_password(entry)) if namesakes == [entry.name] else None

        return await self._ask(find)

    async def own_names(self) -> list[str]:
        """All names of the account in `bind_name`, which may be outside `base`. Raises NoDecision."""
        name = self._options.bind_name
        parts = filter(None, self._domain.split("."))
        top = ",".join(f"DC={escape_for_name(each)}" for each in parts) or self._options.base

        async def find(server: str) -> list[str]:
            async with self._service_session(server) as session:
                try:
                    if "=" in name:
                        entries = await session.find(name, Scope.BASE, "(objectClass=*)", BIND_ATTRIBUTES)
                    else:
                        entries = await self._search(session, BIND_ATTRIBUTES, [name, split_domain(name)[0]], top)
                except LdapError as error:
                    if error.code in {Code.BUSY, Code.UNAVAILABLE}:
                        raise
                    return []  # the account may not read its own entry, and the server has not failed
            return [each for entry in entries for each in _bind_names(entry)]

        return await self._ask(find) if name else []

    async def state_of(self, directory_id: str, now_s: float) -> AccountStatus:
        """The state of the account with this permanent ID.

        Raises NoDecision if no server answers, or if the service account may not read whether it is enabled.
        """
        is_guid = _IS_GUID.fullmatch(directory_id)
        condition = _with_id(directory_id)
        wanted = (
            *(active_directory.ATTRIBUTES if is_guid else account_marks.ATTRIBUTES),
            *account_state.PASSWORD_STATE,
        )

        async def read(server: str) -> AccountStatus | None:
            async with self._service_session(server) as session:
                entries = await session.find(self._options.base, Scope.SUBTREE, condition, wanted)
            if len(entries) != 1:
                return AccountStatus(is_enabled=False)
            entry = entries[0]
            is_catalog = endpoint_of(server)[2] in GLOBAL_CATALOG_PORTS
            if not is_guid:
                enabled = account_marks.is_enabled(entry, now_s)
            elif (known := active_directory.entry_of(entry, now_s, is_catalog=is_catalog).enabled) is None:
                return None
            else:
                enabled = known
            limits = account_state.must_change(entry, now_s), account_state.is_outside_hours(entry, now_s)
            return AccountStatus(enabled, account_state.password_ms_of(entry), *limits)

        state = await self._ask(read) if self._options.bind_name else None
        if state is None:
            raise NoDecision("ldap.bind_name is missing, or may not read whether accounts are enabled")
        return state

    async def change_password(self, directory_id: str, old: str, new: str) -> tuple[PasswordChange, str]:
        """Change an account's password in Active Directory, and bind with the new one at the same server.

        The old password is the permission. The bind is needed because even a disabled account can change its password.
        Returns the outcome, and the reason unless that is ACCEPTED.
        """
        outcome = PasswordChange.NOT_SENT

        async def change(server: str) -> tuple[PasswordChange, str]:
            nonlocal outcome
            async with self._service_session(server) as session:
                entries = await session.find(self._options.base, Scope.SUBTREE, _with_id(directory_id), self._wanted)
                if len(entries) != 1:
                    return PasswordChange.REFUSED, "not_in_directory"
                name = entries[0].name
                outcome = PasswordChange.UNKNOWN
                try:
                    await session.swap_value(
                        name, "unicodePwd", _encode_for_windows(old), _encode_for_windows(new), timeout_s_min=BIND_S
                    )
                    outcome = PasswordChange.CHANGED
                    await session.bind(name, new, timeout_s_min=BIND_S)
                except LdapError as error:
                    if outcome is PasswordChange.UNKNOWN:
                        return refusal_of_change(error.diagnosis)
                    return outcome, refusal_of(error.code, error.diagnosis, error.policy) or "directory_error"
                except (ServerFailed, OSError) as error:
                    self._note_unanswered(server, problem_of(error))
                    raise BindUnanswered(problem_of(error)) from None  # the next server would count the old password
                return PasswordChange.ACCEPTED, ""

        if not self._options.change_passwords:
            return PasswordChange.REFUSED, "change_refused"
        try:
            return await self._ask(change)
        except NoDecision:
            return outcome, "no_directory" if outcome is PasswordChange.NOT_SENT else "change_not_answered"

    async def connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Open a connection to the first server that responds. Raises NoDecision if none does."""
        return await self._ask(self._open)

    async def _read(self, session: Session, name: str) -> LdapEntry | None:
        try:
            return next(iter(await session.find(name, Scope.BASE, "(objectClass=*)", self._wanted)), None)
        except LdapError as error:
            if error.code in {Code.BUSY, Code.UNAVAILABLE}:
                raise
            return None  # servers have several codes for a name that they don't understand

    async def _ask[T](self, question: Callable[[str], Awaitable[T]]) -> T:
        """Return the result from the first server that responds. Raises NoDecision if none does."""
        async with self._binds:
            try:
                return await self._servers.ask(question, None)
            except NoServerAnswered as error:
                raise NoDecision(f"no directory answers ({error})") from None
            finally:
                self._log_changes()
                if self._servers.have_all_failed() and (self._probing is None or self._probing.done()):
                    self._probing = asyncio.create_task(self._probe())

    async def _probe(self) -> None:
        """Tell an outage from a slow answer, and notice its end, without waiting for the next sign-in.

        If a server answers the first time, its failure was brief or has another cause, and only sign-ins can tell.
        """
        has_failed = False
        while True:
            await asyncio.sleep(PROBE_S)
            if not self._servers.have_all_failed():
                return
            servers = self._servers.list_servers()
            problems = dict(zip(servers, await asyncio.gather(*map(self._probe_server, servers)), strict=True))
            if not all(problems.values()):
                break
            if self._servers.have_all_failed():  # a sign-in may have succeeded meanwhile
                has_failed = True
                for server, problem in problems.items():
                    self._servers.failed(server, problem)
        for server, problem in problems.items():
            if has_failed and not problem:
                self._servers.record_answer(server)
        self._log_changes()

    async def _probe_server(self, server: str) -> str:
        """Why the server doesn't answer, or "". It reads the root entry without a bind, so it can lock no account."""
        try:
            with closing(await self._session(server)) as session:
                await self._read(session, "")
        except (ServerFailed, OSError) as error:
            return problem_of(error)
        return ""

    def _log_changes(self) -> None:
        before = self._logged
        self._logged = self._servers.list_avoided_servers()
        if self._log is None:
            return
        for server, problem in self._logged.items() - before.items():
            self._log.warning("directory_server_failed", server=server, problem=problem)
        for server in before.keys() - self._logged.keys():
            self._log.info("directory_server_recovered", server=server)

    async def _bind(
        self, server: str, user: str, password: str, before_bind: BeforeBind | None
    ) -> RightPassword | RefusedPassword:
        """Bind with the name that the user entered, and look up the user's cluster name on that connection."""
        template = self._options.bind_as
        attributes = self._options.name_attributes
        short, domain = split_domain(user)
        if domain not in self._listed or template == "{user}":
            short = user
        name = template.replace("{user}", escape_for_name(short) if "=" in template else short)
        with closing(await self._session(server)) as session, self._timing(server, session):
            if before_bind and (because := await before_bind(RightPassword())):
                return RefusedPassword(because)

            async def find() -> list[LdapEntry]:
                return await self._search(session, attributes, [user, short])

            return await self._send_password(server, session, name, password, find)

    async def _find_and_bind(
        self, server: str, names: Sequence[str], password: str, before_bind: BeforeBind | None
    ) -> RightPassword | RefusedPassword:
        """Find the user's entry with the service account, and then bind as that entry."""
        async with self._service_session(server) as session:
            entry = await self._find(session, _searchable(names))
            if entry is None:
                return RefusedPassword("not_in_directory")
            account = self._build_right_password(entry)
            if before_bind and (because := await before_bind(account)):
                return RefusedPassword(because, account=account)
            if account.is_own and not before_bind and not await self._own.is_user(account.name or names[-1]):
                return RefusedPassword(OWN_ACCOUNT, account=account)

            async def find() -> list[LdapEntry]:
                return [entry]

            found = await self._send_password(server, session, entry.name, password, find)
            if isinstance(found, RightPassword):
                return found
            is_changeable = self._options.change_passwords and found.is_expired and bool(account.directory_id)
            return replace(found, account=account, is_changeable=is_changeable)

    async def _send_password(
        self, server: str, session: Session, name: str, password: str, find: Callable[[], Awaitable[list[LdapEntry]]]
    ) -> RightPassword | RefusedPassword:
        """Bind as the user, and then `find` the user's entry. Raises BindUnanswered, which ends the failover."""
        loop = asyncio.get_running_loop()
        leaving = loop.call_later(self._options.timeout_s, self._servers.failed, server, "no answer within the timeout")
        try:
            await session.bind(name, password, timeout_s_min=BIND_S)
            result = self._result_after_bind(await find())
        except (ServerFailed, OSError) as error:
            if (refusal := _refusal(error)) is None:
                self._note_unanswered(server, problem_of(error))
                is_uncounted = isinstance(error, LdapError) and is_unchecked(error.diagnosis)
                raise (BindNotChecked if is_uncounted else BindUnanswered)(
                    f"the directory did not check a password ({server}: {problem_of(error)})"
                ) from None
            result = refusal
        finally:
            leaving.cancel()
        self._unanswered = 0
        self._paused_until_s = 0.0
        return result

    def _note_unanswered(self, server: str, problem: str) -> None:
        self._servers.failed(server, problem)
        self._unanswered += 1
        if self._unanswered >= UNANSWERED_MAX and self._servers.problems.keys() >= set(self._options.servers):
            self._paused_until_s = time.monotonic() + PAUSE_S

    def _result_after_bind(self, found: list[LdapEntry]) -> RightPassword | RefusedPassword:
        if len(found) != 1:
            return RightPassword()
        if account_marks.has_expired_password(found[0], time.time()):
            return RefusedPassword("password_expired", account=self._build_right_password(found[0]))
        return self._build_right_password(found[0])

    async def _find(self, session: Session, names: Sequence[str]) -> LdapEntry | None:
        """Return the entry for the first name that matches exactly one user, or None. Raises AmbiguousName."""
        has_matches = False
        for name in names:
            entries = self._choose_best_matches(*await self._matches(session, name))
            if len(entries) == 1:
                return entries[0]
            has_matches = has_matches or bool(entries)
            if entries and "@" in name:  # only a name without a domain may be resolved by adding one
                break
        if has_matches:
            raise AmbiguousName
        return None

    async def _matches(self, session: Session, user: str) -> tuple[list[LdapEntry], list[str]]:
        """All accounts that `user` may mean, and the spellings that were searched for."""
        short, domain = split_domain(user)
        spellings = _spellings(user)
        entries = await self._search(session, self._attributes, spellings)
        # Active Directory accepts any logon name with one of its domain's names, even if the account has another UPN.
        if domain and (not self._options.base or await self._is_own(session, domain)):
            further = await self._search(session, self._attributes, _spellings(short))
            entries += [each for each in further if self._options.base or domain_of(each.name) == domain]
            spellings += _spellings(short)
        return [*{each.name: each for each in entries}.values()], spellings

    def _choose_best_matches(self, entries: list[LdapEntry], spellings: list[str]) -> list[LdapEntry]:
        """Choose among matches by the order of spellings and attributes. An email address may also be a logon name."""
        for text in map(normalised_name, spellings if len(entries) > 1 else ()):
            for attribute in self._attributes:
                if found := [each for each in entries if text in map(normalised_name, _texts(each, attribute))]:
                    return found
        return entries

    async def _is_own(self, session: Session, domain: str) -> bool:
        """Whether this is a DNS or NetBIOS name of the directory's domain."""
        if domain == self._domain or domain in self._listed:
            return True
        if "." in domain or not self._domain:
            return False
        own = ",".join(f"DC={part}" for part in self._domain.split("."))
        condition = f"(&(nETBIOSName={escape_for_filter(domain)})(nCName={escape_for_filter(own)}))"
        context = "configurationNamingContext"
        for root in await session.find("", Scope.BASE, "(objectClass=*)", [context]):
            for naming_context in _texts(root, context):  # none in other directories
                if await session.find(f"CN=Partitions,{naming_context}", Scope.ONE_LEVEL, condition, ["cn"]):
                    return True
        return False

    def _build_right_password(self, entry: LdapEntry) -> RightPassword:
        """Build the result with all of the entry's names. A former UPN often survives as an alias or as name@domain."""
        names = [name.strip() for attribute in self._attributes for name in _texts(entry, attribute)]
        own = self._domain or domain_of(entry.name)
        domains = {own, *(name.rpartition("@")[2] for name in names if "@" in name)} - {""}
        names += [f"{name}@{domain}" for name in names if "@" not in name for domain in sorted(domains)]
        directory_id = entry.text(_UUID) or entry.value(_GUID).hex()
        is_own = self._own.has(*_bind_names(entry))
        others = tuple(filter(None, dict.fromkeys(names)))
        password_ms = account_state.password_ms_of(entry) if self._options.bind_name else 0  # or it can't be read later
        return RightPassword(self._name_in(entry), others, directory_id, is_own, password_ms)

    def _name_in(self, entry: LdapEntry) -> str:
        """The user's name in the cluster, as the directory connector reads it; empty if the entry has none.

        With several domains, a name gets its domain if it has none, since another domain may have the same name.
        """
        names = (name for attribute in self._options.name_attributes for name in _texts(entry, attribute))
        name = next(names, "").strip()
        domain = next(iter(self._options.domains), "") if self._options.base else domain_of(entry.name)
        return f"{name}@{domain}" if name and domain and not split_domain(name)[1] else name

    async def _search(
        self, session: Session, attributes: Sequence[str], values: Sequence[str], base: str = ""
    ) -> list[LdapEntry]:
        """The accounts that have one of the values in one of the attributes."""
        conditions = "".join(
            f"({name}={_PREFIXES.get(name.lower(), '')}{escape_for_filter(value)})"
            for name in filter(None, attributes)
            for value in dict.fromkeys(values)
        )
        if not conditions:
            return []
        entries = await session.find(base or self._options.base, Scope.SUBTREE, f"(|{conditions})", self._wanted)
        return [each for each in entries if _NO_ACCOUNTS.isdisjoint(each.values.get("objectclass", ()))]

    @asynccontextmanager
    async def _service_session(self, server: str) -> AsyncIterator[Session]:
        try:
            async with self._connections.borrow_session(server) as session:
                for refusing_server in [
                    server for server, why in self._servers.problems.items() if why == self._refusal
                ]:
                    self._servers.record_answer(refusing_server)
                with self._timing(server, session):
                    yield session
        except AccountRefused:
            self._servers.refused(server, self._refusal)  # none is asked during the pause
            raise NoDecision("the directory refuses the service account") from None

    @contextmanager
    def _timing(self, server: str, session: Session) -> Iterator[None]:
        began_s = time.monotonic() - (earlier_s := session.take_waited_s())  # the bind of the service account
        yield
        if waited_s := earlier_s + session.take_waited_s():
            self._servers.record_duration(server, began_s, waited_s)

    async def _session(self, server: str) -> Session:
        return Session(*await self._open(server), self._options.timeout_s)

    async def _open(self, server: str) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        options = self._options
        ca_file = self._access.ca_file
        look_up_ahead(options.servers)
        return await open_connection(
            server, ca_file=ca_file, allow_plain=options.allow_plain, timeout_s=options.timeout_s
        )


def _account_refusal(password_source: str) -> str:
    """How a refused service account is reported. An agent names the password's file after the secret."""
    fix = "correct its password"
    if password_source.endswith(MANAGED):
        fix = f"store its password with `watchword secret set {PurePath(password_source).stem}`"
    return f"it refuses the service account ({fix}, and unlock the account)"


def _refusal(error: Exception) -> RefusedPassword | None:
    """The reason for a refused bind. None if the error is not about the user."""
    if isinstance(error, LdapError) and (because := refusal_of(error.code, error.diagnosis, error.policy)):
        return RefusedPassword(because, is_barred(error.diagnosis))
    return None


def _bind_names(entry: LdapEntry) -> list[str]:
    return [entry.name, *(name for attribute in BIND_ATTRIBUTES for name in _texts(entry, attribute))]


def _encode_for_windows(password: str) -> bytes:
    return f'"{password}"'.encode("utf-16-le")


def _with_id(directory_id: str) -> str:
    """The search filter for an entry's permanent ID."""
    if _IS_GUID.fullmatch(directory_id):
        return "({}={})".format(_GUID, re.sub("..", r"\\\g<0>", directory_id))
    return f"({_UUID}={escape_for_filter(directory_id)})"


def _searchable(names: Sequence[str]) -> list[str]:
    return [name for name in dict.fromkeys(names) if name and name.isprintable()]


def _spellings(name: str) -> list[str]:
    """Return the name's spellings. Phones and Macs may use a curly apostrophe, combining accents, or an initial İ."""
    return [*dict.fromkeys((name, normalize("NFC", name).translate(_AS_MEANT)))]


def _texts(entry: LdapEntry, attribute: str) -> list[str]:
    return [text for value in entry.values.get(attribute.lower(), ()) if (text := spelt(value))]
