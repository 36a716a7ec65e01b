"""Tries the outside connections of one program, in a child of the agent. No message is sent and no phone is called.

Each result is a line of JSON on standard error. Every connection is first announced as not checked, so one that
hangs or crashes never counts as working. Each service's declaration names the function that lists its connections.
"""

import asyncio
import json
import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import httpx
import msgspec

from cluster.state.site.declarations import BY_COMMAND, ROUTES
from connectors.ldap import Code, LdapError, connect_to_directory
from connectors.outgoing import HttpClientSettings, ServerFailed, http_client, problem_of
from connectors.sms import smpp_session
from connectors.sms.pdus import Command, Status
from watchword.errors import WatchwordError

if TYPE_CHECKING:
    from connectors.mail.configuration import Server

PROBE_S: Final = 20.0
CLOSING_S: Final = 1.0  # with TLS 1.3, a server refuses a client's certificate only after the handshake


class NotChecked(Exception):
    """The connection can't be tried. The message says why."""


@dataclass(frozen=True, slots=True)
class Probe:
    """`attempt` returns a remark, which may be empty, if the connection works."""

    kind: str
    server: str
    attempt: Callable[[], Awaitable[str]]


def probe(command: list[str], file: Path) -> int:
    probes_of = globals()[BY_COMMAND[" ".join(command)].probe]
    probes = {(each.kind, each.server): each for each in probes_of(file)}.values()
    for unfinished in probes:
        _tell(unfinished, "not checked", "the check did not finish")

    async def run_all() -> None:
        await asyncio.gather(*map(_run, probes))

    asyncio.run(run_all())
    return 0


def _tell(probe: Probe, state: str, detail: str) -> None:
    line = json.dumps({"kind": probe.kind, "server": probe.server, "state": state, "detail": detail})
    print(line, file=sys.stderr, flush=True)


async def _run(probe: Probe) -> None:
    try:
        async with asyncio.timeout(PROBE_S):
            _tell(probe, "ok", await probe.attempt())
    except NotChecked as why:
        _tell(probe, "not checked", str(why))
    except WatchwordError as error:
        _tell(probe, "failed", str(error))
    except (ServerFailed, OSError, UnicodeError, httpx.HTTPError) as error:
        _tell(probe, "failed", problem_of(error))


def front_end(file: Path) -> Iterator[Probe]:
    options = json.loads(file.read_bytes())
    for table in (options, *(options.get(service, {}) for service in ROUTES)):
        for directory_options in table.get("ldap", ()):
            yield from _password_checks(directory_options, file.parent)
    if "upstream" in options:
        yield Probe("radius", "upstream", partial(_skip, "this needs a user's password"))


def directory(file: Path) -> Iterator[Probe]:
    from connectors.directory.configuration import load_configuration

    access = load_configuration(file).access
    account = _Account(access.bind_name, access.password, access.ca_file, access.allow_plain)
    yield from account.probes(access.servers.list_servers())


def calls(file: Path) -> Iterator[Probe]:
    for trunk in json.loads(file.read_bytes())["trunk"]:
        yield Probe("sip", trunk["server"], partial(_skip, "SIP trunks are not probed; make a test call"))


def push(_: Path) -> Iterator[Probe]:
    yield Probe("push", "push services", partial(_skip, "push services are not probed"))


async def _skip(why: str) -> str:
    raise NotChecked(why)


class _Account:
    """A directory's account. After one refusal it is not tried on further servers, since that could lock it."""

    def __init__(self, name: str, password: str, ca_file: Path | None, allow_plain: bool) -> None:
        self._name = name
        self._password = password
        self._connected = partial(connect_to_directory, ca_file=ca_file, allow_plain=allow_plain, timeout_s=PROBE_S / 4)
        self._binding = asyncio.Lock()
        self._is_refused = False

    def probes(self, servers: list[str]) -> list[Probe]:
        return [Probe("directory", each, partial(self._bind, each)) for each in servers]

    async def _bind(self, server: str) -> str:
        async with self._connected(server) as session, self._binding:
            if not self._name:
                return "connected, without a bind: bind_as needs a user's password"
            if self._is_refused:
                raise NotChecked("another server has refused the account")
            try:
                await session.bind(self._name, self._password)
            except LdapError as error:
                if error.code != Code.INVALID_CREDENTIALS and error.policy is None:
                    raise
                self._is_refused = True
                raise ServerFailed("it refuses the account; check bind_name and password") from None
        return ""


def _password_checks(table: dict[str, Any], base: Path) -> list[Probe]:
    from frontends.password.access import ldap_access
    from frontends.password.options import LdapOptions

    options = msgspec.convert(table, LdapOptions)
    access = ldap_access(options, base)
    return _Account(options.bind_name, access.password, access.ca_file, options.allow_plain).probes([*options.servers])


def mail(file: Path) -> Iterator[Probe]:
    from connectors.mail.configuration import load_configuration

    yield _mail_server(load_configuration(file).server)


def alerts(file: Path) -> Iterator[Probe]:
    from connectors.alerts.channels import Email
    from connectors.alerts.configuration import load_configuration

    for name, channel in load_configuration(file).channels.items():
        if isinstance(channel, Email):
            yield _mail_server(channel.server)
        else:
            yield Probe(name, name, partial(_skip, "only a message can test it; run `watchword alerts test`"))


def _mail_server(server: Server) -> Probe:
    from connectors.mail.delivery import MailServer

    async def log_in() -> str:
        connection = MailServer(server)
        await connection.open()
        await connection.close()
        return ""

    return Probe("mail", f"{server.host}:{server.port}", log_in)


def texts(file: Path) -> Iterator[Probe]:
    from connectors.sms.configuration import load_configuration
    from connectors.sms.http import Http
    from connectors.sms.smpp import Smpp

    for provider in load_configuration(file).accounts().providers:
        if isinstance(provider, Smpp):
            for host in provider.access.hosts:
                attempt = partial(_bind_smpp, replace(provider.access, hosts=(host,)))
                yield Probe("smpp", f"{provider.system_id}@{host}", attempt)
        elif isinstance(provider, Http):
            yield Probe("sms provider", provider.origin, partial(_reach, provider.origin, provider.access))


async def _bind_smpp(access: smpp_session.Access) -> str:
    """Bind as a transmitter, which takes no replies or receipts away from the connector."""
    session = smpp_session.Session(access, Command.BIND_TRANSMITTER, lambda _message: None)
    session.open()
    try:
        if await session.connection() is not None:
            return ""
        problem = session.problem.removeprefix(f"{access.hosts[0]}: ")
    finally:
        await session.close()
    if Status.ESME_RALYBND.name in problem:
        raise NotChecked("it allows no further session beside the connector's")
    raise ServerFailed(problem)


async def _reach(origin: str, access: HttpClientSettings) -> str:
    async with http_client(access) as client:
        await client.head(origin)
    return "the host answers; only a message can test the account"


def offsite(file: Path) -> Iterator[Probe]:
    url = json.loads(file.read_bytes())["url"]
    yield Probe("sftp" if url.startswith("sftp:") else "s3", url, partial(_try_storage, file))


async def _try_storage(file: Path) -> str:
    from agent.offsite.access import StoreFailed
    from agent.offsite.copying import load_access
    from agent.offsite.store import Store

    with Store(load_access(file), file.parent) as store:
        try:
            weakness = await asyncio.to_thread(store.weakness)
        except StoreFailed as error:
            raise ServerFailed(error.explained()) from error
    return f"warning: {weakness}" if weakness else "the account can add files, and can't delete them"


def syslog(file: Path) -> Iterator[Probe]:
    from connectors.syslog.configuration import load_configuration

    where = load_configuration(file)

    async def connect() -> str:
        reader, writer = await asyncio.open_connection(where.host, where.port, ssl=where.tls)
        try:
            with suppress(TimeoutError):
                if not await asyncio.wait_for(reader.read(1), CLOSING_S):
                    raise ServerFailed("it closes the connection; check whether it trusts the client certificate")
        finally:
            writer.transport.abort()
        return ""

    yield Probe("syslog", where.options.server, connect)
