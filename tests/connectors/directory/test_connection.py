"""The choice of the server, its errors, and responses that are split into pages or ranges."""

import socket

import pytest
import sansldap

from connectors.directory import domain_groups
from connectors.directory.configuration import Access
from connectors.directory.connection import Connection, read_from_any
from connectors.errors import DirectoryRefused, DirectoryUnavailable
from connectors.ldap import Scope
from connectors.ldap_entries import canonical_name, domain_of, escape_for_filter, standard_filter
from connectors.outgoing import Failover
from tests.support.directory.scripted_ldap import answering, scripted_server


def access_to(*servers: str, timeout_s: float = 20) -> Access:
    return Access(Failover(servers), "cn=reader", "secret", allow_plain=True, timeout_s=timeout_s)


async def names(connection: Connection) -> tuple[str, list[str]]:
    return connection.server, [each.name for each in await connection.search("dc=a", Scope.SUBTREE, "(uid=*)", ["uid"])]


@pytest.mark.parametrize("temporary", [51, 52])
async def test_the_next_server_is_read_if_one_is_busy(temporary: int) -> None:
    """A busy server may accept the login and then refuse the search."""
    async with scripted_server(answering(search=temporary)) as busy, scripted_server(answering()) as healthy:
        assert await read_from_any(access_to(busy, healthy), names) == (healthy, [])
        with pytest.raises(DirectoryUnavailable, match=f"{busy}: it "):
            await read_from_any(access_to(busy), names)


async def test_a_refused_login_is_not_repeated() -> None:
    async with scripted_server(answering(bind=49)) as first, scripted_server(answering()) as second:
        with pytest.raises(DirectoryRefused, match="refuses the account"):
            await read_from_any(access_to(first, second), names)


async def test_an_empty_page_is_not_the_end() -> None:
    """After a full page, a directory may not know yet that there are no further entries."""
    pages = ["ab", "", "c", ""]

    def script(codec: sansldap.LDAPServer, request: sansldap.LDAPMessage) -> None:
        if isinstance(request, sansldap.BindRequest):
            codec.bind_response(request.message_id)
            return
        for name in pages.pop(0):
            codec.search_result_entry(request.message_id, name, [])
        codec.search_result_reference(request.message_id, ["ldap://127.0.0.1/dc=elsewhere"])
        codec.search_result_done(
            request.message_id, controls=[sansldap.PagedResultControl(False, 0, b"x" * len(pages))]
        )

    async with scripted_server(script) as server:
        assert await read_from_any(access_to(server), names) == (server, ["a", "b", "c"])


async def test_a_large_group_is_read_in_ranges() -> None:
    ranges = {"member;range=0-*": ("member;range=0-1", [b"a", b"b"]), "member;range=2-*": ("member;range=2-*", [b"c"])}

    def script(codec: sansldap.LDAPServer, request: sansldap.LDAPMessage) -> None:
        if isinstance(request, sansldap.SearchRequest):
            codec.search_result_entry(
                request.message_id, "", [sansldap.PartialAttribute(*ranges[request.attributes[0]])]
            )
        answering()(codec, request)

    async with scripted_server(script) as server:
        members = await read_from_any(access_to(server), lambda opened: domain_groups._members(opened, "cn=g"))
    assert members == ["a", "b", "c"]


async def test_the_next_address_of_a_name_is_tried(monkeypatch: pytest.MonkeyPatch) -> None:
    async with scripted_server(answering()) as healthy:
        off = "127.0.0.2", int(healthy.rpartition(":")[2])
        with socket.create_server(off, backlog=0), socket.create_connection(off):  # its full queue drops packets
            found = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (each, 0)) for each in (off[0], "127.0.0.1")]
            monkeypatch.setattr(socket, "getaddrinfo", lambda *_: found)
            server = f"ldap://corp.test:{off[1]}"
            assert await read_from_any(access_to(server, timeout_s=3), names) == (server, [])


def test_names_are_compared_without_their_style() -> None:
    assert canonical_name(r"CN=M\C3\BCller\, Jo , OU=Room #2+L=x") == canonical_name(r"cn=müller\2c jo,l=X+ou=room #2")
    assert canonical_name(r"cn=a\,ou=b") != canonical_name("cn=a,ou=b")
    assert domain_of(r"CN=a\,DC=evil,DC=Corp, DC=example") == "corp.example"


def test_filters_may_be_written_as_for_ldapsearch() -> None:
    assert standard_filter("(&(!a:1.2.3:=2)( ! cn=a!)(! (sn=*)))") == "(&(!(a:1.2.3:=2))(!(cn=a!))(!(sn=*)))"
    assert standard_filter("(&\n  (cn=a b \\(c\\))\t(!(sn=*))\n)") == r"(&(cn=a b \28c\29)(!(sn=*)))"
    value = "a\\ (*) & \\(b "
    assert sansldap.LDAPFilter.from_string(standard_filter(f"(cn={escape_for_filter(value)})")).value == value.encode()
