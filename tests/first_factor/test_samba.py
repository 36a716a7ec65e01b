"""The complete sign-in against Active Directory (Samba), with its own lockout policy."""

import asyncio
import time
from contextlib import AsyncExitStack, closing
from http.cookiejar import CookieJar

import pytest

from cluster.state.first_factor.policies import WITHOUT_LOCKOUT, limit_of
from frontends.password.access import LdapAccess
from frontends.password.directory import Directory
from frontends.password.options import LdapOptions
from frontends.web import first_factor as pages
from tests.support.directory import samba
from tests.support.directory.examples import DISABLED, ENABLED, STAFF, active_directory
from tests.support.directory.hidden import COMPATIBLE, Connector, binary, domain
from tests.support.directory.servers import modification
from tests.support.directory.site import Site
from tests.support.end_to_end.running import SECRET_BYTES, Cluster, code
from tests.support.first_factor.directory import passkey_of
from tests.support.first_factor.wiki import Wiki, is_in, says
from tests.support.services.site import CSR, leaf_of
from watchword.v1.administration_pb2 import ROLE_FRONTEND, ROLE_SESSIONS, TOKEN_TYPE_HOTP
from watchword.v1.settings_pb2 import Settings

__all__ = ["domain"]
pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]
ANNA, USER, PASSWORD = f"CN=Anna,{STAFF}", "anna@example.test", "Correct-horse-1"
SPELLINGS = ("anna", "ANNA", USER, "EXAMPLE\\anna", "example.test\\Anna")


@pytest.fixture(autouse=True)
def policy(domain):
    domain.change(binary(ANNA, "unicodePwd", f'"{PASSWORD}"'.encode("utf-16-le")))
    domain.change(modification(samba.BASE, "lockoutThreshold", "5"))


def wiki_of(folder, cluster, domain):
    table = (
        f'servers = ["{domain.url}"]\nca_file = "{domain.ca_file}"\nbind_name = "{samba.READER}"\nbase = "{samba.BASE}"'
    )
    return Wiki.of(folder, cluster, table, samba.READER_PASSWORD)


async def test_two_hundred_wrong_passwords_do_not_lock_the_account(domain, tmp_path):
    async with AsyncExitStack() as stack:
        cluster = stack.enter_context(closing(Cluster.start(tmp_path / "cluster")))
        site = Site(cluster, tmp_path, "ad", samba.READER_PASSWORD)
        await site.sync(site.configured(active_directory(domain)))
        clients = [await stack.enter_async_context(cluster.client(30, node)) for node in (1, 2, 3)]
        await clients[0].add_token(USER, TOKEN_TYPE_HOTP, secret=SECRET_BYTES)
        wikis = [wiki_of(tmp_path, each, domain) for each in clients]
        for counter, name in enumerate(SPELLINGS):
            assert is_in(await wikis[0].send(await wikis[0].password(name, PASSWORD), code=code(counter)))

        for first in range(0, 200, 20):
            guesses = (
                wikis[number % 3].at(f"203.0.113.{number}").password(SPELLINGS[number % 5], f"Guess-{number}")
                for number in range(first, first + 20)
            )
            assert all(says(each, pages.WRONG) for each in await asyncio.gather(*guesses))
        assert says(await wikis[1].password("anna", "a typo"), pages.WRONG)
        assert is_in(await wikis[2].send(await wikis[1].password("anna", PASSWORD), code=code(5)))

    options = LdapOptions((domain.url,), bind_as="{user}", timeout_s=30)
    direct = Directory(options, LdapAccess(domain.ca_file))
    for number in range(5):
        await direct.check(USER, f"Guess-{number}")
    assert (await direct.check(USER, PASSWORD)).because == "account_locked", "the domain has no lockout policy"


async def test_the_state_of_the_account_counts_before_the_next_synchronization(domain, org, tmp_path):
    await Connector(org, tmp_path, samba.READER_PASSWORD, active_directory(domain)).sync()
    device = await passkey_of(org, USER)
    await org.operator.set_settings(Settings(directory_lockout_threshold=100))  # so that each guess reaches Samba
    wiki = wiki_of(tmp_path, org.frontend, domain)
    domain.change(modification(ANNA, "pwdLastSet", "0"))
    assert says(await wiki.password("anna", PASSWORD), pages.PASSWORD_EXPIRED)
    assert says(await wiki.password("anna", "a guess"), pages.WRONG)
    domain.change(modification(ANNA, "userPrincipalName", "married@example.test"))
    for attribute, barred, usual in (("userAccountControl", DISABLED, ENABLED), ("accountExpires", "1", "0")):
        assert is_in(await wiki.passkey(device))
        domain.change(modification(ANNA, attribute, barred))
        assert says(await wiki.passkey(device), pages.NOT_ENABLED)
        assert says(await wiki.password("anna", PASSWORD), pages.NOT_ENABLED)
        assert says(await wiki.password("anna", "a guess"), pages.WRONG)
        domain.change(modification(ANNA, attribute, usual))
    domain.change(modification(COMPATIBLE, "member"))  # hides the state from the service account
    assert says(await wiki.passkey(device), pages.NO_ANSWER)


async def test_a_session_waits_outside_the_logon_hours_and_outlasts_a_lockout(domain, org, tmp_path):
    await Connector(org, tmp_path, samba.READER_PASSWORD, active_directory(domain)).sync()
    await org.operator.add_token(USER, TOKEN_TYPE_HOTP, secret=SECRET_BYTES)
    with_sessions = await org.operator.add_client("pages", [ROLE_FRONTEND, ROLE_SESSIONS], CSR)
    wiki = Wiki(wiki_of(tmp_path, org.client(leaf_of(with_sessions)), domain).app, cookies=CookieJar())
    direct = Directory(LdapOptions((domain.url,), bind_as="{user}", timeout_s=30), LdapAccess(domain.ca_file))
    prompt = await wiki.send(await wiki.arrive("shared"), user="anna", password=PASSWORD)
    assert is_in(await wiki.send(prompt, code=code(0)))

    now = time.gmtime()
    hour = (now.tm_wday + 1) % 7 * 24 + now.tm_hour
    present = 1 << hour | 1 << (hour + 1) % 168  # the next hour may begin during the test
    for allowed, refusal in (((1 << 168) - 1 - present, "outside_logon_hours"), (present, "")):
        domain.change(binary(ANNA, "logonHours", allowed.to_bytes(21, "little")))
        assert getattr(await direct.check(USER, PASSWORD), "because", "") == refusal
        assert is_in(await wiki.arrive("shared")) == (not refusal), "the session disagrees with the domain controller"

    for number in range(5):
        await direct.check(USER, f"Guess-{number}")
    assert (await direct.check(USER, PASSWORD)).because == "account_locked"
    assert is_in(await wiki.arrive("shared")), "a stranger's guesses have ended the session"


async def test_the_connector_reads_the_policy_and_finds_accounts_with_their_own(domain, org, tmp_path):
    async def limit_after(change):
        domain.change(change)
        await connector.sync()
        return limit_of(org.node.state, USER.encode())

    connector = Connector(org, tmp_path, samba.READER_PASSWORD, active_directory(domain))
    await org.operator.set_settings(Settings(follow_directory_lockout=True))
    by_settings = limit_of(org.node.state, b"nobody")
    assert await limit_after(modification(samba.BASE, "lockOutObservationWindow", "-6000000000")) == (4, 11 * 60_000)
    assert await limit_after(modification(samba.BASE, "lockoutThreshold", "0")) == WITHOUT_LOCKOUT
    values = {
        **dict.fromkeys(("PasswordSettingsPrecedence", "PasswordHistoryLength", "MinimumPasswordLength"), 1),
        **dict.fromkeys(("PasswordReversibleEncryptionEnabled", "PasswordComplexityEnabled"), "FALSE"),
        **dict.fromkeys(("MaximumPasswordAge", "LockoutObservationWindow", "LockoutDuration"), -(10**13)),
        "MinimumPasswordAge": 0,
        "LockoutThreshold": 3,
        "PSOAppliesTo": f"CN=Domain Users,CN=Users,{samba.BASE}",
    }
    strict = f"dn: CN=Strict,CN=Password Settings Container,CN=System,{samba.BASE}\nchangetype: add\n"
    strict += "objectClass: msDS-PasswordSettings\n" + "".join(
        f"msDS-{name}: {each}\n" for name, each in values.items()
    )
    assert await limit_after(strict) == by_settings
    assert await limit_after(modification(COMPATIBLE, "member")) == by_settings, "the policy is hidden, and not gone"
