"""The demo's LDAP server, and the tables that the demo adds to a site."""

import asyncio
import os
from contextlib import closing
from pathlib import Path

import msgspec
import pytest

from connectors.directory.connection import Connection
from connectors.directory.options import Options
from connectors.directory.reading import reader_of
from connectors.ldap import Code, LdapError, Scope, connect_to_directory
from datastore.recipients import new_recovery_key, recipient_text
from demo.company import DevelopmentCompany
from demo.directory.entries import BASE, PASSWORD, SERVICE_ACCOUNT, entries_of
from demo.directory.server import LdapServer
from demo.files import DevelopmentDirectory
from frontends.ldap_proxy import frames
from frontends.ldap_proxy.frames import SEQUENCE, STRING, Message, Operation, element
from frontends.site import reading, services, texts
from tools.nodes.development_layout import Layout

KARLA = f"uid=karla,ou=Users,{BASE}"
PAGES = {
    "web": {"address": "https://localhost"},
    "portal": {},
    "console": {},
    "mail": {"sender": "watchword@example.org", "server": {"host": "localhost"}},
}


@pytest.fixture
async def port():
    with closing(
        await asyncio.start_server(LdapServer(entries_of(samples=True), PASSWORD).serve, "127.0.0.1")
    ) as server:
        yield server.sockets[0].getsockname()[1]


@pytest.fixture
async def session(port):
    async with connect_to_directory(f"ldap://127.0.0.1:{port}", ca_file=None, allow_plain=True, timeout_s=30) as opened:
        await opened.bind(SERVICE_ACCOUNT, PASSWORD)
        yield opened


def completed(tables, *, is_demo=True, had_users=False):
    place = DevelopmentDirectory(Path("/demo"), Layout(3, 7400))
    return DevelopmentCompany(
        place.path / "company", place=place, is_demo=is_demo, had_users=had_users
    ).add_missing_tables(tables, lambda: recipient_text(new_recovery_key(os.urandom).recipient))


@pytest.mark.parametrize(
    ("name", "password"), [(KARLA, "Demo"), (f"uid=nobody,ou=Users,{BASE}", PASSWORD), (BASE, PASSWORD)]
)
async def test_a_refused_bind_ends_the_right_to_search(session, name, password):
    await session.bind(KARLA.upper().replace(",", ", "), PASSWORD)
    with pytest.raises(LdapError, match="INVALID_CREDENTIALS"):
        await session.bind(name, password)
    with pytest.raises(LdapError, match="INSUFFICIENT_ACCESS_RIGHTS"):
        await session.search(BASE, Scope.SUBTREE, "(uid=*)", [])


@pytest.mark.parametrize(
    ("scope", "condition", "names"),
    [
        (Scope.SUBTREE, "(|(UID=Karla)(mail=lena@example.org))", {"Karla", "Lena"}),
        (Scope.SUBTREE, "(&(objectClass=person)(!(mail=*)))", {"Max"}),
        (Scope.SUBTREE, "(cn=ma*a r*i)", {"Maria Rossi"}),
        (Scope.SUBTREE, "(|(uid=arl*)(uid=*arl)(uid=kar*rla))", set()),
        (Scope.SUBTREE, "(&(uid>=karla)(uid<=lena))", {"Karla", "Lena"}),
        (Scope.SUBTREE, f"(member={KARLA})", {"Accounting", "Employees"}),
        (Scope.SUBTREE, f"(memberOf=cn=Managers,ou=Groups,{BASE})", {"Lena", "Priya Novak", "Grace Kim"}),
        (Scope.ONE_LEVEL, "(cn=*)", {"reader"}),
        (Scope.BASE, "(cn=*)", set()),
    ],
)
async def test_searching(session, scope, condition, names):
    found = await session.search(BASE, scope, condition, ["CN"])
    assert {each.text("cn") for each in found} == names
    assert all(each.values.keys() == {"cn"} for each in found)


@pytest.mark.parametrize("condition", ["(!" * 40 + "(cn=a)" + ")" * 40, f"(cn={'a' * 20_000})"], ids=["deep", "long"])
async def test_an_excessive_request_ends_the_connection(session, condition):
    with pytest.raises(ConnectionError):
        await session.search(BASE, Scope.SUBTREE, condition, [])


async def test_entries_can_be_compared_but_not_changed(port):
    async def result(frame):
        writer.write(frame)
        return (await reader.readexactly(14))[9]

    def is_in(group):
        assertion = element(SEQUENCE, element(STRING, b"member") + element(STRING, KARLA.encode()))
        return Message(b"\1", Operation.COMPARE, element(STRING, f"cn={group},ou=Groups,{BASE}".encode()) + assertion)

    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    with closing(writer):
        assert await result(is_in("IT").encode()) == Code.INSUFFICIENT_ACCESS_RIGHTS
        assert await result(frames.bind_frame(Message(b"\1", 0, b""), KARLA, PASSWORD.encode())) == Code.SUCCESS
        codes = [await result(is_in(each).encode()) for each in ("Accounting", "IT", "Pilots")]
        assert codes == [Code.COMPARE_TRUE, Code.COMPARE_FALSE, Code.NO_SUCH_OBJECT]
        assert await result(Message(b"\1", Operation.DELETE, KARLA.encode()).encode()) == Code.UNWILLING_TO_PERFORM


async def test_the_connector_finds_all_users_through_nested_groups(session):
    tables = services.validate_site_file(texts.with_tables("", completed(PAGES)).encode())
    assert {"directory", "backups", "alerts"} <= set(services.services_in(tables))
    options = msgspec.convert(reading.plain(services.all_options_of("directory", tables)[0]), Options)
    found = await reader_of(Connection(session, options.directory, "ldap://demo", None), options).members(
        f"cn=Employees,ou=Groups,{BASE}"
    )
    assert (len({each.id for each in found.entries if each.enabled}), found.problems) == (254, ())


def test_no_timer_or_limit_is_set():
    assert [
        value for table in completed(PAGES).values() for value in table.values() if type(value) in (int, float)
    ] == []


def test_what_a_site_already_has_is_kept():
    own = PAGES | {"backups": {"directory": "/mnt/own"}, "alerts": {"to": ["me@example.org"]}}
    for directory in ({"directory": {"base": "o=own"}}, {"directories": {"own": {}}}):
        assert completed(own | directory) == own | directory
    assert completed(PAGES, is_demo=False) == PAGES
    assert "items" not in completed(PAGES, had_users=True)["directory"]


def test_the_backup_folder_moves_with_the_demo():
    moved = completed({"backups": {"directory": "/former/company/backups", "keep_daily": 3}}, is_demo=False)
    assert moved == {"backups": {"directory": "/demo/company/backups", "keep_daily": 3}}
