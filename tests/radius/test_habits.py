"""Sign-ins with what people always typed, and with what gateways really send."""

import asyncio
import base64
import socket
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest

from frontends.names import domains_of, full_name
from tests.support.radius.asking import ACCEPT, CHALLENGE, REJECT, SECRET, STATE, Gateway, access_request, proven
from tests.support.radius.freeradius import PASSWORD
from tests.support.radius.in_process import FakeCluster, client, serving, written
from tests.support.radius.openldap import SERVICE_PASSWORD, UMLAUTS, OpenLdap
from watchword.verification import Verification

CODE = "755224"
PROMPT, CLASS, FILTER_ID = 76, 25, 11
NO_ECHO, ECHO = bytes(4), b"\0\0\0\x01"


@pytest.fixture(scope="module")
def ldap(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OpenLdap]:
    started = OpenLdap(tmp_path_factory.mktemp("ldap"))
    yield started
    started.close()


def finding(directory: Path, ldap: OpenLdap, domains: str = 'CORP = ""\n') -> str:
    """A table [ldap] with an account that finds people by several attributes."""
    written(directory / "ldap-password", SERVICE_PASSWORD)
    return (
        f'[ldap]\nservers = ["{ldap.tls}"]\nca_file = "{ldap.ca_file}"\nbase = "dc=example"\n'
        'bind_name = "cn=service,dc=example"\npassword = "file:ldap-password"\n'
        f'name_attribute = ["displayName", "uid"]\n[domains]\n{domains}'
    )


async def signed_in(port: int, user: str, *typed: bytes | str) -> list[int]:
    """The codes of the answers to what a person types, in Latin-1 where it is text."""
    codes, state = [], None
    with Gateway() as gateway:
        for each in typed:
            packet = access_request("", "", state=state)
            packet[1] = [user.encode("latin-1")]
            packet[2] = [packet.PwCrypt(each if isinstance(each, bytes) else each.encode("cp1252"))]
            answer = await gateway.ask(packet, port)
            state = answer.get(STATE, [None])[0]
            codes.append(answer.code)
    return codes


async def test_passwords_in_latin_1(tmp_path: Path, ldap: OpenLdap) -> None:
    for check, password in (("ignored", b"\x81\0 anything"), ("ldap", UMLAUTS)):
        text = client(f'password = "{check}"') + finding(tmp_path, ldap)
        async with serving(tmp_path, text, FakeCluster(codes={CODE})) as running:
            assert await signed_in(running.port, "jmueller", password, CODE) == [CHALLENGE, ACCEPT], check


async def test_names_are_read_in_the_encoding_of_the_client(tmp_path: Path) -> None:
    async with serving(tmp_path, client('encoding = "cp1251"'), FakeCluster(codes={CODE})) as running:
        assert await signed_in(running.port, "иван".encode("cp1251").decode("latin-1"), CODE) == [ACCEPT]
    assert running.cluster.asked[0][0] == "иван"


async def test_passwords_are_read_in_the_encoding_of_the_client(tmp_path: Path, ldap: OpenLdap) -> None:
    for encoding, answer in (("cp858", CHALLENGE), ("latin-1", REJECT)):
        text = client('password = "ldap"', f'encoding = "{encoding}"') + finding(tmp_path, ldap)
        async with serving(tmp_path, text) as running:
            assert await signed_in(running.port, "jmueller", UMLAUTS.encode("cp858")) == [answer]


async def test_one_user_by_all_names(tmp_path: Path, ldap: OpenLdap) -> None:
    """The cluster is asked for the name that the directory connector gives, for every way to check the password."""
    names = ["jmueller", "CORP\\jmueller", "corp/JMUELLER", " jmueller ", "jörg.müller@example.test"]
    for check, typed in (("passcode", [CODE]), ("ignored", ["x", CODE]), ("ldap", [UMLAUTS, CODE])):
        text = client(f'password = "{check}"') + finding(tmp_path, ldap)
        async with serving(tmp_path, text) as running:
            for name in names:
                running.cluster.codes.add(CODE)
                assert (await signed_in(running.port, name, *typed))[-1] == ACCEPT, name
            assert {user for user, *_ in running.cluster.asked} == {"jörg.müller@example.test"}


@pytest.mark.parametrize("domains", ['"example.test" = ""\n', '"" = "example.test"\n'])
async def test_another_domain_makes_nobody_another_user(tmp_path: Path, ldap: OpenLdap, domains: str) -> None:
    """alice@example.test is not the person with the logon name alice."""
    for check in ("passcode", "ignored", "ldap"):
        text = client(f'password = "{check}"') + finding(tmp_path, ldap, domains)
        async with serving(tmp_path, text) as running:
            for name, password, user in (("alice@example.test", UMLAUTS, "asmith"), ("alice", PASSWORD, "alice")):
                running.cluster.codes.add(CODE)
                typed = [CODE] if check == "passcode" else [password, CODE]
                if check != "ldap" and full_name(name, domains_of(tomllib.loads(domains))) != name:
                    # With and without the domain these are two accounts, and we have checked neither's password.
                    assert await signed_in(running.port, name, typed[0]) == [REJECT], (check, name)
                    continue
                assert (await signed_in(running.port, name, *typed))[-1] == ACCEPT, (check, name)
                assert running.cluster.asked[-1][0] == user


async def test_an_address_of_two_users_is_not_that_of_a_third(tmp_path: Path, ldap: OpenLdap) -> None:
    for check, typed in (("passcode", CODE), ("ignored", "x"), ("ldap", UMLAUTS)):
        text = client(f'password = "{check}"') + finding(tmp_path, ldap, '"twins.test" = ""\n')
        async with serving(tmp_path, text, FakeCluster(codes={CODE})) as running:
            assert await signed_in(running.port, "jmueller@twins.test", typed) == [REJECT], check
        assert "ambiguous_name" in running.log.getvalue()


async def test_someone_whom_the_directory_does_not_know(tmp_path: Path, ldap: OpenLdap) -> None:
    """Users whom only operators maintain sign in under their own names, if the directory does not check passwords."""
    async with serving(tmp_path, client() + finding(tmp_path, ldap), FakeCluster(codes={CODE})) as running:
        assert await signed_in(running.port, "guest", CODE) == [ACCEPT]
        assert running.cluster.asked[0][0] == "guest"
    async with serving(tmp_path, client('password = "ldap"') + finding(tmp_path, ldap)) as running:
        assert await signed_in(running.port, "guest", PASSWORD) == [REJECT]
    assert "not_in_directory" in running.log.getvalue()


@pytest.mark.parametrize("user", ["expired", "locked"])
async def test_the_log_says_why_the_directory_refuses(tmp_path: Path, ldap: OpenLdap, user: str) -> None:
    async with serving(tmp_path, client('password = "ldap"') + finding(tmp_path, ldap)) as running:
        assert await signed_in(running.port, user, PASSWORD) == [REJECT]
    assert {"expired": "password_expired", "locked": "account_locked"}[user] in running.log.getvalue()


async def test_password_and_code_in_one_field(tmp_path: Path, ldap: OpenLdap) -> None:
    pair = [base64.b64encode(each.encode()).decode() for each in (UMLAUTS, CODE)]
    fields = [f"{UMLAUTS}{CODE}", f"{UMLAUTS},{CODE}", f"{UMLAUTS} 755 224", f"SCRV1:{pair[0]}:{pair[1]}"]
    text = client('password = "ldap"', 'code_in_password = "end"') + finding(tmp_path, ldap)
    async with serving(tmp_path, text) as running:
        for field in fields:
            running.cluster.codes.update({CODE, "755 224"})
            assert await signed_in(running.port, "jmueller", field) == [ACCEPT], field
            assert await signed_in(running.port, "jmueller", field.replace(UMLAUTS, "wrong")) != [ACCEPT]
            running.cluster.codes.clear()
            assert await signed_in(running.port, "jmueller", field) == [REJECT], "without a right code"
        running.cluster.codes.add(CODE)
        assert await signed_in(running.port, "jmueller", UMLAUTS, CODE) == [CHALLENGE, ACCEPT], "one after the other"


async def test_a_pin_and_a_code_as_openvpns_two_answers(tmp_path: Path) -> None:
    pair = [base64.b64encode(each).decode() for each in (b"2468", CODE.encode())]
    async with serving(tmp_path, client(), FakeCluster(codes={f"2468{CODE}"})) as running:
        assert await signed_in(running.port, "alice", f"SCRV1:{pair[0]}:{pair[1]}") == [ACCEPT]


async def test_users_without_a_token_during_the_roll_out(tmp_path: Path, ldap: OpenLdap) -> None:
    text = client('password = "ldap"', "require_token = false") + finding(tmp_path, ldap)
    cluster = FakeCluster(codes={CODE}, users={"alice"}, newcomers={"jörg.müller@example.test"})
    async with serving(tmp_path, text, cluster) as running:
        assert await signed_in(running.port, "jmueller", UMLAUTS) == [ACCEPT]
        assert await signed_in(running.port, "jmueller", "wrong") == [REJECT]
        assert await signed_in(running.port, "alice", PASSWORD, "wrong") == [CHALLENGE, REJECT]
        assert await signed_in(running.port, "room#2", PASSWORD) == [CHALLENGE], "not a user: another option"
    assert '"because": "no_token_yet"' in running.log.getvalue()


async def test_the_attributes_of_all_groups(tmp_path: Path) -> None:
    groups = '{ staff = { Class = "staff", Filter-Id = "a" }, "VPN – Admins " = { Class = "admins", Filter-Id = "a" } }'
    text = client('attributes = { Class = "all" }', f"groups = {groups}")
    accepted = Verification(
        accepted=True, reason="", advice="", token_id="", group="Staff; VPN\u00a0\u2011 Admins;unknown"
    )
    async with serving(tmp_path, text, FakeCluster(codes={CODE}, accepted=accepted)) as running:
        with Gateway() as gateway:
            answer = await gateway.sign_in(running.port, "alice", CODE)
    assert (answer[CLASS], answer[FILTER_ID]) == ([b"staff", b"admins"], [b"a"])
    assert running.log.getvalue().count("attributes_disagree") == 1
    assert '"name": "Class"' in running.log.getvalue()


async def test_attributes_that_an_acceptance_may_have_once(tmp_path: Path) -> None:
    given = {"a": (0, 1), "b": (28_800, 2), "c": (3_600, 3)}
    groups = ", ".join(
        f"{name} = {{ Session-Timeout = {s}, Port-Limit = {ports} }}" for name, (s, ports) in given.items()
    )
    accepted = Verification(accepted=True, reason="", advice="", token_id="", group="b; a; c")
    async with serving(
        tmp_path, client(f"groups = {{ {groups} }}"), FakeCluster(codes={CODE}, accepted=accepted)
    ) as running:
        with Gateway() as gateway:
            answer = await gateway.sign_in(running.port, "alice", CODE)
    assert (answer[27], answer[62]) == ([(3_600).to_bytes(4, "big")], [(2).to_bytes(4, "big")])


async def test_a_gateway_is_told_what_not_to_show(tmp_path: Path) -> None:
    """RFC 2869, section 5.10. A passcode may begin with a PIN."""
    due = Verification(accepted=True, reason="", advice="CHANGE_PIN", token_id="")
    prompts, state = [], None
    async with serving(tmp_path, client('password = "ignored"'), FakeCluster(codes={CODE}, accepted=due)) as running:
        with Gateway() as gateway:
            for typed in ("x", CODE, "1357", "1357"):
                answer = await gateway.sign_in(running.port, "alice", typed, state)
                state = answer[STATE][0]
                prompts.append(answer[PROMPT][0])
    assert prompts == [NO_ECHO, NO_ECHO, NO_ECHO, ECHO]


@pytest.mark.parametrize("listening", ["0.0.0.0", "::"])
async def test_answers_leave_from_the_address_that_was_asked(tmp_path: Path, listening: str) -> None:
    """A connected socket gets nothing from another address, as a gateway's firewall."""
    async with serving(tmp_path, client(), FakeCluster(codes={CODE}), listening) as running:
        packet = access_request("alice", CODE)
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asking:
            asking.bind(("127.0.0.1", 0))
            asking.setblocking(False)
            asking.connect(("127.0.0.2", running.port))
            asking.send(packet.RequestPacket())
            async with asyncio.timeout(10):
                data = await asyncio.get_running_loop().sock_recv(asking, 4096)
    assert proven(packet, data).code == ACCEPT


async def test_a_calling_station_that_is_not_utf_8(tmp_path: Path) -> None:
    async with serving(tmp_path, client(), FakeCluster(codes={CODE})) as running:
        packet = access_request("alice", CODE)
        packet[31] = [b"B\xfcro 7"]
        with Gateway() as gateway:
            assert (await gateway.ask(packet, running.port)).code == ACCEPT
        assert running.cluster.asked[0][3] == "B\ufffdro 7"
    assert SECRET not in running.log.getvalue()


def test_a_domain_may_be_configured_with_its_separator() -> None:
    domains = domains_of({"CORP\\": "", "@Sales": "sales.test"})
    assert [full_name(typed, domains) for typed in ("corp\\anna", "ben@sales")] == ["anna", "ben@sales.test"]
    assert full_name("corp\\anna", domains_of({"corp": "a.test", "@corp": "b.test", "@": "c.test"})) == "anna@a.test"
    assert full_name("anna", domains_of({"@": "c.test"})) == "anna"
