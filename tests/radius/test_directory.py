"""Password checks by a directory, here a real OpenLDAP over TLS."""

import asyncio
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from frontends.errors import NoDecision
from frontends.password.access import LdapAccess
from frontends.password.directory import Directory
from frontends.password.options import LdapOptions
from frontends.password.results import RefusedPassword, RightPassword
from frontends.radius.errors import Discarded
from frontends.radius.typed import Typed
from tests.support.directory.openldap import BASE, READER_PASSWORD, Slapd
from tests.support.directory.scripted_ldap import answering, scripted_server
from tests.support.peers import Fault, faulty_peer
from tests.support.radius.asking import ACCEPT, CHALLENGE, REJECT, STATE, Gateway
from tests.support.radius.freeradius import PASSWORD
from tests.support.radius.in_process import FakeCluster, client, serving
from tests.support.radius.openldap import OpenLdap
from tests.support.services.certificates import Authority

GONE = "ldaps://127.0.0.1:1"


@pytest.fixture(scope="module")
def ldap(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OpenLdap]:
    started = OpenLdap(tmp_path_factory.mktemp("ldap"))
    yield started
    started.close()


def directory(ldap: OpenLdap, *servers: str, ca_file: Path | None = None, **options: object) -> Directory:
    found = LdapOptions(servers=servers, bind_as="uid={user},dc=example", **options)  # type: ignore[arg-type]
    return Directory(found, LdapAccess(ca_file or ldap.ca_file))


async def is_right(directory: Directory, user: str, password: str) -> bool:
    return isinstance(await directory.check(user, Typed(password.encode()).text), RightPassword)


async def test_a_password_then_a_code(tmp_path: Path, ldap: OpenLdap) -> None:
    text = client('password = "ldap"') + (
        f'[ldap]\nservers = ["{GONE}", "{ldap.tls}"]\nca_file = "{ldap.ca_file}"\nbind_as = "uid={{user}},dc=example"\n'
    )
    async with serving(tmp_path, text, FakeCluster(codes={"755224"})) as running:
        with Gateway() as gateway:
            for wrong in ("wrong", ""):
                assert (await gateway.sign_in(running.port, "alice", wrong)).code == REJECT
            asked = await gateway.sign_in(running.port, "alice", PASSWORD)
            assert asked.code == CHALLENGE
            assert (await gateway.sign_in(running.port, "alice", "755224", asked[STATE][0])).code == ACCEPT
        assert [passcode for _, passcode, *_ in running.cluster.asked] == ["755224"]


async def test_a_password_with_a_nul_is_wrong(ldap: OpenLdap) -> None:
    """Some servers end a text at a NUL, and this directory accepts an empty password for anybody."""
    checked = directory(ldap, ldap.tls)
    assert not await is_right(checked, "alice", "")
    for password in ("\0", "\0x", f"{PASSWORD}\0x"):
        with pytest.raises(Discarded):
            await is_right(checked, "alice", password)
    assert await is_right(checked, "alice", PASSWORD)


async def test_the_directory_itself_takes_no_text_that_a_server_may_cut_off(ldap: OpenLdap) -> None:
    found = LdapOptions(servers=(ldap.tls,), bind_as="uid={user},dc=example")
    checked = Directory(found, LdapAccess(ldap.ca_file))
    assert await checked.check("alice", PASSWORD) == RightPassword()
    for password in ("", "\0", f"{PASSWORD}\0"):
        assert await checked.check("alice", password) == RefusedPassword()


async def test_a_directory_that_demands_tls_is_named_as_the_cause(tmp_path: Path) -> None:
    with closing(Slapd(tmp_path, "")) as strict:
        options = LdapOptions(servers=(strict.url,), bind_as=f"cn={{user}},{BASE}", allow_plain=True)
        with pytest.raises(NoDecision, match="it demands TLS"):
            await Directory(options, LdapAccess(strict.ca_file)).check("watchword", READER_PASSWORD)


async def test_startls_and_names_with_commas(ldap: OpenLdap) -> None:
    checked = directory(ldap, ldap.plain)
    assert await is_right(checked, "a,b", PASSWORD)
    assert not await is_right(checked, "alice,dc=example", PASSWORD), "the user name changed the distinguished name"
    assert not await is_right(checked, "nobody", PASSWORD)
    assert not await is_right(checked, "alice\n", PASSWORD)


async def test_another_spelling_of_a_user_name(tmp_path: Path, ldap: OpenLdap) -> None:
    """The cluster is asked about the directory's spelling of the name. Otherwise, with `require_user_match = false`,
    another spelling would avoid the code."""
    text = client('password = "ldap"', "require_user_match = false") + (
        f'[ldap]\nservers = ["{ldap.tls}"]\nca_file = "{ldap.ca_file}"\nbind_as = "uid={{user}},dc=example"\n'
        'base = "dc=example"\nname_attribute = "uid"\n'
    )
    async with serving(tmp_path, text, FakeCluster(codes={"755224"}, users={"alice", "2021_1234"})) as running:
        with Gateway() as gateway:
            asked = await gateway.sign_in(running.port, "ALICE", PASSWORD)
            assert asked.code == CHALLENGE
            assert (await gateway.sign_in(running.port, "ALICE", "755224", asked[STATE][0])).code == ACCEPT
            assert running.cluster.asked[0][0] == "alice"
            number = await gateway.sign_in(running.port, "2021_1234", PASSWORD)
            assert number.code == CHALLENGE, "the name was changed to 20211234, which the cluster does not know"
            for nobody_in_the_cluster in ("a,b", "room#2"):
                assert (await gateway.sign_in(running.port, nobody_in_the_cluster, PASSWORD)).code == ACCEPT


@pytest.mark.parametrize(("code", "is_outage"), [(19, False), (53, False), (51, True), (123, True)])
async def test_a_locked_account_is_a_rejection_and_not_an_outage(code: int, is_outage: bool) -> None:
    """Otherwise one locked account would make a gateway wait. A result code that we don't know is never a success."""
    async with scripted_server(answering(bind=code)) as server:
        checked = Directory(LdapOptions((server,), bind_as="uid={user}", allow_plain=True), LdapAccess())
        if is_outage:
            with pytest.raises(NoDecision):
                await checked.check("alice", PASSWORD)
        else:
            assert await checked.check("alice", PASSWORD) == RefusedPassword("account_locked")


@pytest.mark.parametrize("fault", ["drops", "silent"])
async def test_others_are_served_while_a_directory_server_hangs(tmp_path: Path, ldap: OpenLdap, fault: Fault) -> None:
    with faulty_peer(fault) as peer:
        text = client('password = "ldap"') + (
            f'[ldap]\nservers = ["ldaps://127.0.0.1:{peer.port}", "{ldap.tls}"]\nca_file = "{ldap.ca_file}"\n'
            'bind_as = "uid={user},dc=example"\ntimeout_s = 2\n'
        )
        async with serving(tmp_path, text) as running:
            with Gateway() as first, Gateway() as second:
                waiting = asyncio.ensure_future(first.sign_in(running.port, "alice", PASSWORD))
                await asyncio.sleep(0)
                assert (await second.sign_in(running.port, "alice", "")).code == REJECT
                assert not waiting.done(), "the second request had to wait for the first"
                assert (await waiting).code == CHALLENGE
    (line,) = [each for each in running.log.getvalue().splitlines() if "directory_server_failed" in each]
    assert (f":{peer.port}" in line, "no answer within the timeout" in line) == (True, True)


async def test_the_settings_of_openldaps_tools_have_no_effect(monkeypatch: pytest.MonkeyPatch, ldap: OpenLdap) -> None:
    monkeypatch.setenv("LDAPTLS_REQCERT", "never")
    monkeypatch.setenv("LDAPTLS_CACERT", str(ldap.ca_file))
    with pytest.raises(NoDecision, match="its certificate is not trusted"):
        await Directory(LdapOptions((ldap.tls,), bind_as="uid={user}"), LdapAccess()).check("alice", PASSWORD)


async def test_plain_text_needs_an_option(ldap: OpenLdap) -> None:
    assert await is_right(directory(ldap, ldap.plain, allow_plain=True), "alice", PASSWORD)


async def test_a_directory_without_a_trusted_certificate_gets_no_password(tmp_path: Path, ldap: OpenLdap) -> None:
    other = tmp_path / "other.pem"
    other.write_bytes(Authority().certificate_pem)
    for server in (ldap.tls, ldap.plain):
        with pytest.raises(NoDecision):
            await is_right(directory(ldap, server, ca_file=other), "alice", PASSWORD)


async def test_a_password_that_must_be_changed_is_no_outage(ldap: OpenLdap) -> None:
    """OpenLDAP lets the person in, and then refuses every search."""
    looked_up = directory(ldap, ldap.tls, base="dc=example", name_attribute="uid")
    refused = await looked_up.check("reset", PASSWORD)
    assert refused == RefusedPassword("password_must_be_changed")
    bound_only = directory(ldap, ldap.tls)
    assert await bound_only.check("reset", PASSWORD) == refused
