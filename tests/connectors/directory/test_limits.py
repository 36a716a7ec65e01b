"""Disabled accounts take effect at once. Many vanished entries, removed numbers and disconnects need an approval."""

import asyncio
from contextlib import closing

import pytest

from cluster.state.invariants import find_violations
from connectors.errors import DirectoryRefused
from demo.directory.server import LdapServer
from tests.support.directory.hidden import Connector
from tests.support.rules.organization import organization
from watchword.v1.disconnects_pb2 import DISCONNECT_RESULT_ENDED, FinishedDisconnect
from watchword.v1.settings_pb2 import Settings

BASE = "dc=example"
USERS = [f"user{number}" for number in range(20)]
MANY = USERS[:6]
OTHERS = USERS[6:12]
SITE = """[directory]
kind = "ldap"
servers = ["ldap://127.0.0.1:{port}"]
allow_plain = true
bind_name = "cn=reader,dc=example"
password = "file:password"
[[items]]
name = "all"
filter = "(objectClass=person)"
"""


class Accounts(LdapServer):
    def __init__(self):
        self.accounts = {name: {"mobile": [f"+4917139200{number:02}"]} for number, name in enumerate(USERS)}
        self.publish()

    def change(self, names, **values):
        for name in names:
            self.accounts[name] |= values
        self.publish()

    def delete(self, names):
        self.accounts = {name: values for name, values in self.accounts.items() if name not in names}
        self.publish()

    def publish(self):
        entries = {
            "": {"objectClass": ["top"], "namingContexts": [BASE]},
            BASE: {"objectClass": ["domain"]},
            f"cn=reader,{BASE}": {"objectClass": ["applicationProcess"]},
        }
        for name, values in self.accounts.items():
            present = {attribute: value for attribute, value in values.items() if value}
            entries[f"cn={name},{BASE}"] = {"objectClass": ["person"], "entryUUID": [name], "uid": [name], **present}
        super().__init__(entries, "secret")


@pytest.fixture
def accounts():
    return Accounts()


@pytest.fixture
async def connector(tmp_path, accounts):
    """All users are synchronized, and connected to a VPN."""
    with closing(await asyncio.start_server(accounts.serve, "127.0.0.1", 0)) as server:
        async with organization(tmp_path) as org:
            await org.operator.set_settings(Settings(disconnects_max=5))
            await org.manage(radius=["vpn"])
            made = Connector(org, tmp_path, "secret", SITE.format(port=server.sockets[0].getsockname()[1]))
            made.departures_max = 5
            made.gateway = await org.service("radius")
            await made.sync()
            for name in USERS:
                assert await made.gateway.record_signed_in(name, "vpn", name.encode(), bytes(4))
            yield made
            assert not [*find_violations(org.node.state)]


async def disconnected(connector):
    taken = (await connector.gateway.take_disconnects(["vpn"], ())).disconnects
    answers = [FinishedDisconnect(disconnect_id=each.disconnect_id, result=DISCONNECT_RESULT_ENDED) for each in taken]
    await connector.gateway.take_disconnects(["vpn"], answers)
    return sorted(each.name.decode() for each in taken)


async def with_numbers(connector):
    return {user.user_id for user in (await connector.org.operator.list_users()).users if user.person.phone}


async def test_many_disabled_accounts_are_refused_at_once_and_their_disconnects_wait(connector, accounts):
    operator = connector.org.operator
    accounts.change([*MANY, "user19"], nsAccountLock=["TRUE"])
    assert (await connector.sync()).waiting is None
    assert await connector.enabled() == {*USERS} - {*MANY, "user19"}
    assert await disconnected(connector) == [], "users were disconnected without an approval"

    accounts.change(["user19"], nsAccountLock=[])
    await connector.sync()
    (problem,) = [each for each in await operator.list_problems() if each.name == "disconnects_wait"]
    assert problem.count == len(MANY)
    await operator.approve_connector("directory", problem.run)
    assert await disconnected(connector) == MANY, "a disabled user stays connected"


async def test_a_few_disabled_accounts_are_disconnected_at_once(connector, accounts):
    accounts.change(MANY[:5], nsAccountLock=["TRUE"])
    await connector.sync()
    assert await disconnected(connector) == MANY[:5]


async def test_disabled_accounts_take_effect_while_the_run_waits(connector, accounts):
    accounts.delete(OTHERS)
    accounts.change(MANY, nsAccountLock=["TRUE"])
    accounts.change(MANY[:1], uid=["renamed"])
    waiting = (await connector.sync()).waiting
    assert waiting.departures == len(OTHERS)
    assert await connector.enabled() == {*USERS} - {*MANY}, "a disabled account still signs in"

    await connector.org.operator.approve_connector("directory", waiting.run)
    await connector.sync()
    assert await connector.enabled() == {*USERS} - {*MANY, *OTHERS}


async def test_disabled_accounts_take_effect_while_the_numbers_are_hidden(connector, accounts):
    accounts.change(USERS, mobile=[])
    accounts.change(MANY, nsAccountLock=["TRUE"])
    with pytest.raises(DirectoryRefused, match="no entry has any"):
        await connector.sync()
    assert await connector.enabled() == {*USERS} - {*MANY}
    assert await with_numbers(connector) == {*USERS}


async def test_an_item_that_disables_its_users_waits(connector):
    connector.text += "enabled = false\n"
    assert (await connector.sync()).waiting.departures == len(USERS)
    assert await connector.enabled() == {*USERS}


async def test_an_item_disables_a_user_whose_new_name_is_taken(connector, accounts):
    await connector.org.add("taken")
    connector.text = connector.text.replace(
        "[[items]]", '[[items]]\nname = "off"\nfilter = "(title=off)"\nenabled = false\n[[items]]'
    )
    accounts.change(MANY[:1], uid=["taken"], title=["off"])
    assert (await connector.sync()).problems, "the name was not refused"
    assert MANY[0] not in await connector.enabled(), "a user whom an item disables still signs in"


async def test_many_removed_numbers_wait_for_an_approval(connector, accounts):
    accounts.change(MANY, mobile=[])
    waiting = (await connector.sync()).waiting
    assert await with_numbers(connector) == {*USERS}, "the numbers were removed without an approval"
    assert "lost a phone number" in connector.status()

    await connector.org.operator.approve_connector("directory", waiting.run)
    await connector.sync()
    assert await with_numbers(connector) == {*USERS} - {*MANY}


async def test_numbers_and_departures_each_have_the_limit_and_leavers_numbers_do_not_count(connector, accounts):
    accounts.change(MANY[:5], mobile=[])
    accounts.change(OTHERS, mobile=[], nsAccountLock=["TRUE"])
    accounts.delete(USERS[-5:])
    assert (await connector.sync()).waiting is None
