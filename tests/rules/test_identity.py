"""A name is resolved once, and rules, forwarding and exemptions apply to the user behind it."""

import time
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest
import tomli_w

from connectors.ldap import Scope, connect_to_directory
from tests.support.directory import openldap
from tests.support.directory.servers import ldif
from tests.support.ldap_proxy import proxy
from tests.support.radius import freeradius
from tests.support.radius.asking import ACCEPT, CHALLENGE, REJECT
from tests.support.radius.in_process import client, written
from tests.support.rules.directory import Connector
from tests.support.rules.examples import rule
from tests.support.rules.front_ends import asked, radius, table
from tests.support.rules.organization import Organization
from tests.support.state.fixtures import reloaded
from watchword.v1.people_pb2 import PRESENCE_REMOVED, PersonChange
from watchword.v1.settings_pb2 import Settings

NAMED = (
    '# users = ["anna"]\n'
    + rule("users = [ 'Anna', # [left]\n]", 'action = "deny"', name="anna")
    + rule('users = ["ben"]', 'action = "skip"', name="Kiosk")
)


async def with_named_users(org: Organization) -> Connector:
    connector = await Connector.of(org)
    for name in ("anna", "ben"):
        await connector.put(name, name)
    await org.apply(NAMED)
    return connector


async def kinds(org: Organization, *names: str, **options: object) -> list[str]:
    return [(await org.assess(each, "vpn", **options)).kind for each in names]


async def test_a_rule_follows_a_renamed_user_and_not_the_name(org: Organization) -> None:
    connector = await with_named_users(org)
    for name in ("anna", "ben"):
        await connector.put(f"{name}.new", name, name)
        await org.add(name)
    assert await kinds(org, "anna.new", "ben.new", "anna", "ben") == ["DENY", "ACCEPT", *["SECOND_FACTOR"] * 2]
    shown = (await org.operator.get_rules()).file.decode()
    assert shown == NAMED.replace("'Anna'", '"anna.new"').replace('"ben"', '"ben.new"')
    assert [len(await org.warnings(each, "renamed_user")) for each in (NAMED, shown)] == [2, 0]


async def test_a_deleted_users_entry_only_denies(org: Organization) -> None:
    await with_named_users(org)
    await org.add("deleted:ben")
    for name in ("anna", "ben"):
        await org.operator.delete_user(name)
        await org.add(name)
    for _ in range(2):
        assert await kinds(org, "anna", "ben", "deleted:ben") == ["DENY", "SECOND_FACTOR", "SECOND_FACTOR"]
        found = await org.operator.get_rules()
        assert [each.rule for each in found.warnings if each.kind == "deleted_user"] == ["anna", "Kiosk"]
        await org.apply(found.file.decode())


async def test_groups_follow_a_rename_and_end_with_the_account(org: Organization) -> None:
    connector = await with_named_users(org)
    await connector.store_groups({"anna": ["kiosk"], "ben": ["kiosk"]}, ["kiosk"])
    await connector.put("anna.new", "anna", "anna")
    gone = PersonChange(user_id="ben", source_id="ben", presence=PRESENCE_REMOVED)
    assert await org.role("connector").put_people([gone], lease=connector.lease) == [None]
    assert await org.role("connector").list_memberships("directory") == {"anna.new": {"kiosk"}}


async def test_a_waiting_list_in_an_unusual_file_follows_a_rename(org: Organization) -> None:
    connector = await with_named_users(org)
    await connector.store_groups({}, [])
    await org.apply('rules = [{name = "a", "users" = ["ben"], action = "deny"}, {name = "b", groups = ["new"]}]')
    await connector.put("benjamin", "ben", "ben")
    assert b'"benjamin"' in (await org.operator.get_rules()).file
    await connector.store_groups({}, ["new"])
    assert await kinds(org, "benjamin") == ["DENY"]


async def test_the_directory_id_decides_before_a_rename_is_synchronized(org: Organization) -> None:
    await with_named_users(org)
    await org.add("ben")
    assert await kinds(org, "anna.new", "ben", directory_id="anna") == ["DENY", "DENY"]
    assert await kinds(org, "ben.new", "ben.new@other.example", directory_id="ben") == ["ACCEPT", "NO_FACTOR"]
    assert await kinds(org, "ben", directory_id="newcomer") == ["SECOND_FACTOR"]


async def test_a_name_that_may_be_a_users_is_not_forwarded(org: Organization) -> None:
    connector = await Connector.of(org)
    await connector.put("olga.old@corp.example", "1")
    await connector.put("olga@corp.example", "1", "olga.old@corp.example")
    for name in ("olga@corp.example", "left@corp.example"):
        await org.add(name)
    await org.operator.delete_user("left@corp.example")
    await org.apply(rule('unenrolled = "forward"'))
    options = {"can_forward": True, "forward_unknown": True}
    for _ in range(2):
        assert set(await kinds(org, "olga", "CORP\\olga", "corp/olga", "olga.old", "left", **options)) == {"NO_FACTOR"}
        assert await kinds(org, "olga@lab.example", "nobody", **options) == ["FORWARD"] * 2
        assert await kinds(org, "olga", "olga.old", directory_id="2", **options) == ["FORWARD"] * 2
        org.node.state = reloaded(org.node.state)
    assert (await org.operator.explain_rules("olga", "vpn")).user_ambiguous


async def test_another_spelling_is_not_unenrolled_at_openid_connect_or_entra(org: Organization) -> None:
    await org.manage(oidc=["wiki"], entra=["microsoft"], portal=[])
    web, connector = await org.service("entra", "oidc"), await Connector.of(org)
    await connector.put("olga", "1")
    await org.add("olga")
    await org.add("olga@corp.example", token=False)
    assert [await connector.put("olga@lab.example", each) for each in ("", "1", "2")] == [*["SIMILAR_USER"] * 2, ""]
    await org.apply(rule('unenrolled = "enroll"'))
    for application in ("wiki", "microsoft"):
        found = [await org.assess(f"olga@{each}.example", application, client=web) for each in ("corp", "lab")]
        assert [each.kind for each in found] == ["NO_FACTOR", "ENROLL"]


@pytest.mark.long
async def test_gateways_recognize_a_user_who_was_just_renamed_in_the_directory(
    org: Organization, tmp_path: Path
) -> None:
    base, password, connector = openldap.BASE, freeradius.PASSWORD, await Connector.of(org)
    names = ("anna.new", "dave.new", "newbie", "olga")
    entries = [ldif(f"uid={each},{base}", "inetOrgPerson", cn=each, sn=each, userPassword=password) for each in names]
    (folder := tmp_path / "old").mkdir()
    with (
        closing(openldap.Slapd(tmp_path, "".join(entries))) as slapd,
        closing(freeradius.FreeRadius(folder, [9])) as old,
    ):
        async with connect_to_directory(slapd.url, ca_file=slapd.ca_file, allow_plain=False, timeout_s=30) as session:
            await session.bind(openldap.READER, openldap.READER_PASSWORD)
            for entry in await session.find(base, Scope.SUBTREE, "(uid=*.new)", ["uid", "entryUUID"]):
                await connector.put(entry.text("uid").removesuffix(".new"), entry.text("entryUUID"))
        await org.add("anna")
        await org.add("corp\\olga")
        await org.operator.disable_user("dave")
        await org.manage(radius=["vpn"])
        written(tmp_path / "reader", openldap.READER_PASSWORD)
        account = {"bind_name": openldap.READER, "password": "file:reader", "base": base, "name_attribute": "uid"}
        ldap = tomli_w.dumps(
            {"ldap": {"servers": [slapd.url], "ca_file": str(slapd.ca_file), "timeout_s": 30, **account}}
        )

        options = client('password = "ldap"', "require_user_match = false", "timeout_s = 30") + ldap
        async with radius(await org.service("radius"), tmp_path, options) as port:
            answers = [await asked(port, each, password) for each in names]
            assert [each.code for each in answers] == [CHALLENGE, CHALLENGE, ACCEPT, CHALLENGE]
            assert (await asked(port, "anna.new", org.code("anna"), after=answers[0])).code == ACCEPT

        await org.apply(rule('unenrolled = "forward"'))
        async with radius(org.frontend, tmp_path, client("timeout_s = 30") + ldap + table("forward", old)) as port:
            assert [(await asked(port, each, password)).code for each in names] == [REJECT, REJECT, ACCEPT, REJECT]
            assert (await asked(port, "anna.new", org.code("anna"))).code == ACCEPT

        server = SimpleNamespace(tls=slapd.url, ca_file=slapd.ca_file)
        async with proxy.running(tmp_path, server, org.frontend, time.time, ldap=account) as running:
            assert await running.bind(f"uid=anna.new,{base}", f"{password},{org.code('anna')}") == 0


@pytest.mark.parametrize("by_name", [False, True])
async def test_the_next_holder_of_a_name_gets_no_exemption_of_the_former(org: Organization, tmp_path: Path, by_name):
    name, password = f"uid=olga,{openldap.BASE}", freeradius.PASSWORD
    assert await (await Connector.of(org)).put("olga", "former-account") == ""
    await org.add("olga")
    await org.manage(radius=["vpn"])
    await org.operator.set_settings(Settings(passwords_by_name=by_name))
    written(tmp_path / "reader", openldap.READER_PASSWORD)
    account = {"bind_name": openldap.READER, "password": "file:reader", "base": openldap.BASE, "name_attribute": "uid"}
    with closing(openldap.Slapd(tmp_path, ldif(name, "inetOrgPerson", cn="o", sn="o", userPassword=password))) as slapd:
        ldap = {"servers": [slapd.url], "ca_file": str(slapd.ca_file), "timeout_s": 30, **account}
        options = client('password = "ldap"', 'exempt_networks = ["192.0.2.0/24"]', "timeout_s = 30")
        async with radius(await org.service("radius"), tmp_path, options + tomli_w.dumps({"ldap": ldap})) as port:
            assert (await asked(port, "olga", password, "192.0.2.7")).code == (ACCEPT if by_name else CHALLENGE)

        await org.operator.issue_bypass("olga", "lost phone", without_code=True)
        server = SimpleNamespace(tls=slapd.url, ca_file=slapd.ca_file)
        async with proxy.running(tmp_path, server, org.frontend, time.time, ldap=account) as running:
            assert (await running.bind(name, password) == 0) == by_name
