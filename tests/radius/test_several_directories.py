"""Several directories for passwords, chosen by the user's domain. They are real OpenLDAP servers."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from frontends.errors import ConfigurationError
from tests.support.peers import faulty_peer
from tests.support.radius.asking import ACCEPT, CHALLENGE, REJECT, STATE, Gateway
from tests.support.radius.freeradius import PASSWORD
from tests.support.radius.in_process import client, configured, serving, written
from tests.support.radius.openldap import PEOPLE, SERVICE_PASSWORD, UMLAUTS, OpenLdap

CODE, LAB_PASSWORD = "755224", "of the lab"
FINDING = 'base = "dc=example"\nbind_name = "cn=service,dc=example"\npassword = "file:ldap-password"\n'
BINDING = 'base = "dc=example"\nbind_as = "uid={user},dc=example"\nname_attribute = "uid"\n'
LAB = 'domains = ["lab.test", "LAB"]\n'


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[OpenLdap, OpenLdap]]:
    """Both have the same accounts, but the second has LAB_PASSWORD instead of PASSWORD."""
    with (
        closing(OpenLdap(tmp_path_factory.mktemp("corp"))) as corp,
        closing(OpenLdap(tmp_path_factory.mktemp("lab"), PEOPLE.replace(PASSWORD, LAB_PASSWORD))) as lab,
    ):
        yield corp, lab


def table(server: OpenLdap, options: str, url: str = "") -> str:
    return f'[[ldap]]\nservers = ["{url or server.tls}"]\nca_file = "{server.ca_file}"\n{options}'


@pytest.mark.parametrize("how", [FINDING, BINDING], ids=["bind_name", "bind_as"])
async def test_each_domain_has_its_own_passwords_and_users(
    tmp_path: Path, servers: tuple[OpenLdap, OpenLdap], how: str
) -> None:
    written(tmp_path / "ldap-password", SERVICE_PASSWORD)
    text = client('password = "ldap"') + table(servers[0], how) + table(servers[1], how + LAB)
    async with serving(tmp_path, text) as running:
        with Gateway() as gateway:
            for typed, right, wrong, user in (
                ("alice", PASSWORD, LAB_PASSWORD, "alice"),
                ("alice@Lab.Test", LAB_PASSWORD, PASSWORD, "alice@lab.test"),
                ("lab\\alice", LAB_PASSWORD, PASSWORD, "alice@lab.test"),
            ):
                assert (await gateway.sign_in(running.port, typed, wrong)).code == REJECT, typed
                asked = await gateway.sign_in(running.port, typed, right)
                running.cluster.codes.add(CODE)
                assert (await gateway.sign_in(running.port, typed, CODE, asked[STATE][0])).code == ACCEPT, typed
                assert running.cluster.asked[-1][0] == user


async def test_a_directory_cannot_speak_for_a_user_of_another_one(
    tmp_path: Path, servers: tuple[OpenLdap, OpenLdap]
) -> None:
    """The lab's jmueller has the name jörg.müller@example.test, and that domain belongs to the other directory."""
    written(tmp_path / "ldap-password", SERVICE_PASSWORD)
    tables = table(servers[0], f'{FINDING}domains = ["example.test"]\n')
    tables += table(servers[1], f'{FINDING}{LAB}name_attribute = "displayName"\n')
    for check, reason in (("ldap", "name_outside_domains"), ("ignored", "name_outside_domains")):
        async with serving(tmp_path, client(f'password = "{check}"') + tables) as running:
            with Gateway() as gateway:
                answer = await gateway.sign_in(running.port, "jmueller@lab.test", UMLAUTS)
        assert answer.code == REJECT, "another directory's user was asked for a code"
        assert reason in running.log.getvalue()


async def test_a_password_goes_to_no_other_directory(tmp_path: Path, servers: tuple[OpenLdap, OpenLdap]) -> None:
    with faulty_peer("silent") as other:
        tables = table(servers[0], f'{BINDING}domains = ["corp.test"]\n', f"ldaps://127.0.0.1:{other.port}")
        async with serving(
            tmp_path, client('password = "ldap"') + tables + table(servers[1], BINDING + LAB)
        ) as running:
            with Gateway() as gateway:
                assert (await gateway.sign_in(running.port, "alice@lab.test", LAB_PASSWORD)).code == CHALLENGE
                for user in ("alice@lab.test", "alice@other.test", "alice"):
                    assert (await gateway.sign_in(running.port, user, PASSWORD)).code == REJECT
    assert (other.contacts, running.log.getvalue().count("no_directory_for_domain")) == (0, 2)


@pytest.mark.parametrize(("domains", "problem"), [("", "2 tables have no domains"), (LAB, "2 tables list lab")])
def test_a_domain_has_one_directory(tmp_path: Path, domains: str, problem: str) -> None:
    with pytest.raises(ConfigurationError, match=problem):
        configured(tmp_path, client() + 2 * f'[[ldap]]\nservers = ["ldaps://a"]\n{BINDING}{domains}')
