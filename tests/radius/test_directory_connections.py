"""Reused connections to a real OpenLDAP."""

import asyncio
from contextlib import closing

import pytest

from frontends.password import connections
from frontends.password.access import LdapAccess
from frontends.password.directory import Directory
from frontends.password.options import LdapOptions
from frontends.password.results import RightPassword
from tests.support.radius.freeradius import PASSWORD
from tests.support.radius.openldap import SERVICE_PASSWORD, OpenLdap


async def test_a_connection_is_reused_only_after_a_finished_check(tmp_path, monkeypatch):
    async def opening(self, server, original=Directory._open):
        reader, writer = await original(self, server)
        writers.append(writer)
        return reader, writer

    async def is_right(password, **options):
        return isinstance(await directory.check("alice", password, **options), RightPassword)

    async def interrupt(_account):
        raise asyncio.CancelledError

    writers = []
    monkeypatch.setattr(Directory, "_open", opening)
    monkeypatch.setattr(connections, "IDLE_S", 60)
    with closing(OpenLdap(tmp_path)) as ldap:
        options = LdapOptions(servers=(ldap.tls,), base="dc=example", bind_name="cn=service,dc=example")
        directory = Directory(options, LdapAccess(ldap.ca_file, SERVICE_PASSWORD))
        assert [await is_right(each) for each in (PASSWORD, "wrong", PASSWORD)] == [True, False, True]
        assert len(writers) == 1

        writers[0].transport.abort()
        assert await is_right(PASSWORD), "a closed connection fails a sign-in"
        with pytest.raises(asyncio.CancelledError):
            await is_right(PASSWORD, before_bind=interrupt)
        assert [each.is_closing() for each in writers] == [True, True], "an interrupted connection is kept"

        monkeypatch.setattr(connections, "IDLE_S", 0)
        assert await is_right(PASSWORD)
        await asyncio.wait_for(writers[2].wait_closed(), 30)
