"""LDAP: password checks (RADIUS, portal and console), and the directory connector. The healthy server is OpenLDAP."""

import io
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from cluster.node.logs import make_logger
from connectors.directory.configuration import Access
from connectors.directory.connection import read_from_any
from connectors.directory.run_state import Memory
from connectors.errors import DirectoryUnavailable
from connectors.outgoing import Failover
from frontends.errors import NoDecision
from frontends.password.access import LdapAccess
from frontends.password.directories import Directories
from frontends.password.options import LdapOptions
from frontends.password.results import RightPassword
from tests.outside.adapter import TIMEOUT_S, Client, Connection, reported
from tests.support.radius.freeradius import PASSWORD
from tests.support.radius.openldap import SERVICE_PASSWORD, OpenLdap
from tools.users.directory_view import status_document, status_lines


@asynccontextmanager
async def working(scheme: str, directory: Path) -> AsyncIterator[int]:
    with closing(OpenLdap(directory)) as server:
        yield urlsplit(server.tls if scheme == "ldaps" else server.plain).port or 0


def ca_file(directory: Path) -> Path | None:
    return next(directory.glob("ca.pem"), None)


@asynccontextmanager
async def passwords(ports: list[int], directory: Path) -> AsyncIterator[Client]:
    servers = tuple(f"ldaps://127.0.0.1:{port}" for port in ports)
    options = LdapOptions(servers, bind_as="uid={user},dc=example", timeout_s=TIMEOUT_S)
    log = io.StringIO()
    directories = Directories([options], [LdapAccess(ca_file(directory))], make_logger(log, "warning"))

    async def request() -> bool:
        try:
            return await directories.check("alice", PASSWORD) == RightPassword()
        except NoDecision:
            return False

    yield Client(request, lambda: reported("ldap", ports[0]) if servers[0] in log.getvalue() else "")


@asynccontextmanager
async def connector(ports: list[int], directory: Path) -> AsyncIterator[Client]:
    servers = [f"ldap://127.0.0.1:{port}" for port in ports]
    access = Access(Failover(servers), "cn=service,dc=example", SERVICE_PASSWORD, ca_file(directory), False, TIMEOUT_S)

    async def request() -> bool:
        try:
            return await read_from_any(access, lambda opened: opened.read("dc=example", ["dc"])) is not None
        except DirectoryUnavailable:
            return False

    def status() -> str:
        document = status_document(Memory().with_failed_servers(access.servers.problems), "", running=False)
        return "".join(line for line in status_lines(document) if servers[0] in line)

    yield Client(request, status)


CONNECTIONS = [
    Connection("ldap-passwords", passwords, partial(working, "ldaps"), dialog=(b"", b"\x16\x03\x03\x00\x7a\x02")),
    Connection("ldap-connector", connector, partial(working, "ldap"), dialog=(b"", b"\x30\x0c\x02\x01\x01\x78")),
]
