"""No front end sends a password that is typed for the account in `bind_name`, unless that account is shared."""

import asyncio
from contextlib import closing

import pytest
import tomli_w

from cluster.services.problems import own_accounts
from frontends.password.own_accounts import OwnAccounts
from frontends.sign_in import tries
from tests.support.ldap_proxy.proxy import Application
from tests.support.rules.directory import Connector
from tests.support.rules.fixtures import org
from tests.support.sign_in import paths, servers
from tests.support.sign_in.attempts import Attempt
from tests.support.sign_in.company import Person, company
from tests.support.sign_in.directory import SERVICE_PASSWORD, Account
from watchword.methods import CODE

__all__ = ["org"]

SENT = "a stranger's password has reached the directory"


@pytest.fixture
async def firm(tmp_path, monkeypatch):
    monkeypatch.setattr(tries, "REFUSED_AFTER_S", 0.0)
    async with company(tmp_path) as made:
        yield made


def as_bind_name(firm, account):
    """The front ends have not started yet."""
    account.chosen, firm.ldap["bind_name"] = SERVICE_PASSWORD, account.distinguished_name
    firm.directory.accounts += [account] * (account not in firm.directory.accounts)
    firm.directory.publish()
    return account


async def test_no_front_end_sends_a_password_for_the_own_account(firm):
    own, user = as_bind_name(firm, Account("reader")), await firm.hire(CODE)
    guesser = Person(own.name, Account("reader"))  # with another password
    for name in ("CORP\\Reader", own.mail, own.distinguished_name.upper()):
        for path in ("radius-ask", "ldap", "windows", "saml"):
            assert not await paths.sign_in(path, Attempt(firm, guesser, CODE, name))
            assert own.wrong_passwords == 0, f"{SENT}: {path}, {name}"
        tab = paths.Tab(firm, "203.0.113.9")
        await tab.open("/")
        await tab.enter(user=name)
        await tab.open("/phone")
        await tab.press("//button[@name='call']", secret="a guess")
        assert own.wrong_passwords == 0, f"{SENT}: the portal, {name}"
    for name, password in ((own.logon, SERVICE_PASSWORD), (user.user, "a guess")):
        assert await paths.gateway_of("radius-ask", Attempt(firm, user, CODE, name))(password) is False
    assert await paths.sign_in("radius-ask", Attempt(firm, user, CODE, user.user))


async def test_the_account_keeps_working_for_its_user_and_for_an_application_that_lists_it(firm, monkeypatch):
    person = await firm.hire(CODE)
    own = as_bind_name(firm, person.account)
    for path in ("radius-ask", "windows", "saml", "ldap"):
        assert await paths.sign_in(path, Attempt(firm, person, CODE, own.logon)), path
    await firm.org.operator.disable_user(person.user)
    for path in ("radius-ask", "windows", "ldap"):
        assert not await paths.sign_in(path, Attempt(firm, Person(own.name, Account(own.logon)), CODE, own.logon))
    assert own.wrong_passwords == 0, SENT
    monkeypatch.setitem(servers.APPLICATIONS["ldap"], "ldap", {"service_accounts": [own.distinguished_name]})
    port = await firm.machine("listing").port("ldap")
    with closing(Application(*await asyncio.open_connection("127.0.0.1", port), 1 << 20)) as connection:
        assert await connection.bind(own.distinguished_name, SERVICE_PASSWORD) == 0


@pytest.mark.parametrize(
    ("bind_name", "typed", "is_own"),
    [
        ("watchword@corp.example", "CORP/WatchWord ", True),
        ("CORP\\watchword", "wátch\u200bword@other.example", True),
        ("CN=Watchword,OU=Services,DC=corp", "\uff57atchword", True),
        ("CN=Watchword\\, MFA,DC=corp", "cn = watchword\\2c mfa,dc=corp", True),
        ("CN=Watchword\\, MFA,DC=corp", "CN=Doe\\, Jane,DC=corp", False),
        ("watchword@corp.example", "watchword2@corp.example", False),
        ("", "@corp.example", False),
    ],
)
def test_spellings(bind_name, typed, is_own):
    assert OwnAccounts([bind_name]).has(typed) == is_own


async def test_status_advises_a_separate_account(org):
    def advice(**options):
        site = {
            "directory": {"bind_name": "Watchword@corp.example"},
            "applications": {"nas": {"kind": "ldap", **options}},
        }
        accounts = own_accounts.own_accounts_in(tomli_w.dumps(site).encode())
        return " ".join(each.text for each in own_accounts.problems(accounts, org.node.state))

    assert not advice(service_accounts=["CN=nas,DC=corp"])
    for option in ("service_accounts", "checked_service_accounts"):
        assert "the LDAP application nas lists it" in advice(**{option: ["CN=watchword,DC=corp"]})
    await (await Connector.of(org)).put("watchword@corp.example", "1")
    assert "it is an enabled Watchword user's" in advice()
    await org.operator.disable_user("watchword@corp.example")
    assert not advice()
