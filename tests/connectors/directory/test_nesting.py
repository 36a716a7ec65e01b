"""Nested groups in Active Directory are followed by `memberOf`, and each group in use is read on its own."""

import asyncio
import re
from contextlib import closing
from itertools import pairwise
from random import Random

import pytest

from connectors.directory import domain_groups
from connectors.directory.active_directory import SID, sid_text
from connectors.directory.configuration import load_configuration
from connectors.directory.connection import read_from_any
from connectors.directory.reading import reader_of
from connectors.directory.run_state import unpack_memory
from connectors.ldap import Scope, Session
from connectors.ldap_entries import LdapEntry, escape_for_filter
from tests.support.directory import examples, samba
from tests.support.directory.examples import INNER, STAFF, VPN, person
from tests.support.directory.hidden import Connector, domain
from tests.support.directory.servers import ldif, modification
from tests.support.radius.in_process import written
from tests.support.rules.examples import rule
from tests.support.rules.organization import organization

__all__ = ["domain"]  # fixtures

pytestmark = pytest.mark.timeout(300)
IN_CHAIN = "1.2.840.113556.1.4.1941"
AUTHENTICATED_USERS = f"CN=S-1-5-11,CN=ForeignSecurityPrincipals,{samba.BASE}"
DOMAIN_LOCAL = "-2147483644"
GROUPS = [f"CN=Team (*) {number},{STAFF}" for number in range(12)]


def tangled_entries():
    """Groups that contain each other at random, a long chain, and a list that is no group."""
    random, users = Random(1), [f"CN=member{number},{STAFF}" for number in range(24)]
    listing = f"CN=List,{STAFF}"
    added = [ldif(STAFF, "organizationalUnit"), *(person(f"member{number}") for number in range(24))]
    added += [ldif(name, "group", member=users[2 * at : 2 * at + 2]) for at, name in enumerate(GROUPS)]
    added += [ldif(listing, "groupOfNames", member=users[0]), ldif(VPN, "group")]
    links = {*pairwise(GROUPS[:7]), (GROUPS[6], GROUPS[3]), (GROUPS[11], listing)}
    links |= {(random.choice(GROUPS[7:]), random.choice(GROUPS[4:])) for _ in range(6)}
    changes = (modification(group, "member", member, how="add") for group, member in sorted(links) if group != member)
    return "".join([*added, "MODIFY\n", *changes])


async def test_the_members_are_those_that_the_controller_finds_itself(tmp_path, monkeypatch):
    async def compare(connection):
        reader, sizes = reader_of(connection, configuration.options), set()
        for group in GROUPS:
            condition = f"(&(objectClass=user)(memberOf:{IN_CHAIN}:={escape_for_filter(group)}))"
            expected = sorted(each.name for each in await connection.search(STAFF, Scope.SUBTREE, condition, ["cn"]))
            found = await reader.members(group)
            assert (sorted(each.name for each in found.entries), found.problems) == (expected, ()), f"{group} differs"
            sizes.add(len(expected))
        assert max(sizes) >= 14

    monkeypatch.setattr(domain_groups, "NAMES_PER_SEARCH", 2)
    written(tmp_path / "password", samba.READER_PASSWORD)
    with closing(await asyncio.to_thread(samba.Domain, tmp_path / "dc", tangled_entries())) as tangled:
        for url, named_max in ((tangled.url, 500), (f"{tangled.url}:3269", 3)):  # the second is the global catalog
            monkeypatch.setattr(domain_groups, "NAMED_MEMBERS_MAX", named_max)
            text = 'profile = "unused"\n' + examples.active_directory(tangled).replace(tangled.url, url)
            configuration = load_configuration(written(tmp_path / "directory.toml", text))
            await read_from_any(configuration.access, compare)


class Forest:
    """A server with the links of a forest, since Samba has no child domains. It has entries only below the base."""

    def __init__(self, members, *, is_catalog):
        self.members, self.is_catalog = members, is_catalog

    async def read(self, name, _attributes):
        return LdapEntry(name, {"member;range=0-*": tuple(each.encode() for each in self.members[name])})

    async def search(self, base, _scope, filter_text, _attributes):
        named = re.findall(r"\(distinguishedName=(.*?)\)", filter_text)
        if parents := re.findall(r"\(memberOf=(.*?)\)", filter_text):
            named = [each for group in parents for each in self.members[group] if each in named or not named]
        values = {"objectclass": (b"top", b"group"), "grouptype": (b"8",)}
        return [LdapEntry(each, values) for each in named if each.endswith(base)]


@pytest.mark.parametrize(("is_catalog", "through"), [(False, ["CN=B,DC=two"]), (True, ["CN=B,DC=two", "CN=C,DC=two"])])
async def test_groups_are_followed_through_another_domain(is_catalog, through):
    chain = ["CN=A,DC=one", *through, "CN=D,DC=one"]
    forest = Forest({name: chain[at + 1 : at + 2] for at, name in enumerate(chain)}, is_catalog=is_catalog)
    nesting = await domain_groups.read_nesting(forest, "DC=one", chain[:1], {"one"})
    assert list(nesting.parents) == chain
    assert {each.trouble for each in nesting.problems} == {"other_domain"}


async def test_a_group_that_times_out_keeps_its_members_and_others_change(domain, tmp_path, monkeypatch):
    async def search(session, base, scope, filter_text, *more):
        filters.append(filter_text)
        if "(memberOf=CN=Slow," in filter_text and timeouts:
            timeouts.pop()
            session.close()  # the late answer would make it unusable
            raise TimeoutError
        return await in_time(session, base, scope, filter_text, *more)

    async def members():
        stored = await org.role("connector").list_memberships("directory")
        return {group: sorted(user[:4] for user, own in stored.items() if group in own) for group in names}

    in_time, filters, timeouts, names = Session.search, [], [], ("early", "slow", "tardy")
    monkeypatch.setattr(Session, "search", search)
    groups = [f"CN={name.title()},{STAFF}" for name in names]
    domain.change("".join(ldif(each, "group", member=f"CN=Anna,{STAFF}") for each in groups))
    async with organization(tmp_path) as org:
        text = examples.active_directory(domain, f"{domain.url}:{samba.LDAPS}")
        connector = Connector(org, tmp_path, samba.READER_PASSWORD, text)
        await org.apply_unchecked(rule('groups = ["early", "slow", "tardy"]'))
        await connector.sync()
        domain.change("".join(modification(each, "member", f"CN=Berta,{STAFF}") for each in groups))
        timeouts += ["at one server", "and at the other"] * 2  # for the changed members, and then for all
        await connector.sync(full=False)
        assert await members() == {"early": ["bert"], "slow": ["anna"], "tardy": ["bert"]}, "a group was not updated"
        assert re.findall(r'group "(\w+)": the search .*? \(no answer within', connector.status()) == ["slow"]
        assert unpack_memory((await org.operator.get_connector("directory")).memory).failed_servers == ()

        timeouts += ["at one server"]
        await connector.sync(full=False)
        assert await members() == {name: ["bert"] for name in names}
        assert "slow" not in connector.status()
    assert not [each for each in filters if IN_CHAIN in each]


async def test_a_run_of_changes_reads_other_members_only_if_a_membership_has_changed(domain, tmp_path, monkeypatch):
    async def search(session, base, scope, filter_text, attributes, page_size=0, take=None):
        async def noting(page, has_more):
            seen.update(each.name for each in page)
            await take(page, has_more)

        return await unseen(session, base, scope, filter_text, attributes, page_size, take and noting)

    async def after(*changes):
        """The members of each group, and whether an unchanged member's entry was read."""
        domain.change("".join(changes)) if changes else None
        seen.clear()
        assert not (await connector.sync(full=False)).full
        stored = await org.role("connector").list_memberships("directory")
        members = (sorted(user.partition("@")[0] for user, own in stored.items() if each in own) for each in names)
        return *map(" ".join, members), not seen.isdisjoint({user0, user1})

    unseen, seen, names = Session.search, set(), ("wiki", "kiosks")
    monkeypatch.setattr(Session, "search", search)
    wiki, team, kiosks, anna, carl, dora, user0, user1 = (
        f"CN={name},{STAFF}" for name in ("Wiki", "Team", "Kiosks", "Anna", "Carl", "Dora", "user0", "user1")
    )
    domain.change(ldif(team, "group", member=[user0, dora]) + ldif(wiki, "group", member=[team, anna]))
    domain.change(ldif(kiosks, "group", member=carl))
    async with organization(tmp_path) as org:
        connector = Connector(org, tmp_path, samba.READER_PASSWORD, examples.active_directory(domain))
        await org.apply_unchecked(rule('groups = ["wiki", "kiosks"]'))
        await connector.sync()
        (group,) = await read_from_any(
            load_configuration(connector.file).access, lambda each: each.search(kiosks, Scope.BASE, "(cn=*)", [SID])
        )
        primary = modification(carl, "primaryGroupID", sid_text(group).rpartition("-")[2])
        unchanged = ("anna dora user0", "carl", False)
        assert await after() == unchanged, "unchanged members were read"
        assert await after(modification(anna, "mail", "new@example.test")) == unchanged, "unchanged members were read"
        assert (await org.operator.get_user("anna@example.test")).user.person.mail == "new@example.test"

        missed = "a changed membership was missed"
        assert await after(modification(team, "member", user0, carl)) == ("anna carl user0", "carl", True), missed
        assert await after(modification(team, "member", user0, dora), primary) == ("anna dora user0", "carl", True)
        renamed = modification(dora, "userPrincipalName", "doris@example.test")
        assert await after(renamed) == ("anna doris user0", "carl", True), missed
        assert await after(f"dn: {dora}\nchangetype: delete\n\n") == ("anna user0", "carl", True), missed
        assert await after() == ("anna user0", "carl", False)
        await org.operator.delete_user("anna@example.test")  # this makes the groups of her name uncertain
        assert await after() == ("anna user0", "carl", True), missed


async def test_authenticated_users_count_as_nobody_and_status_names_the_group(domain, tmp_path):
    everyone, outer = f"CN=All,{STAFF}", f"CN=Outer,{STAFF}"
    domain.change(ldif(everyone, "group", groupType=DOMAIN_LOCAL, member=[AUTHENTICATED_USERS, f"CN=Anna,{STAFF}"]))
    domain.change(ldif(outer, "group", groupType=DOMAIN_LOCAL, member=everyone))
    async with organization(tmp_path) as org:
        connector = Connector(org, tmp_path, samba.READER_PASSWORD, examples.active_directory(domain))
        await connector.sync()
        await org.apply(rule('groups = ["Outer"]', 'action = "deny"'))
        await connector.sync()
        assert await connector.members() == {"anna"}
        assert 'the group "outer": a member such as Authenticated Users counts as nobody' in connector.status()

        await org.apply(rule('groups = ["local:vpn"]', 'action = "deny"'))
        connector.text = examples.grouped(connector.text, outer, INNER)
        await connector.sync()
        assert f'add Domain Users to "{everyone}"' in connector.status()

        domain.change(modification(everyone, "member", f"CN=Domain Users,CN=Users,{samba.BASE}"))
        await connector.sync(full=False)
        assert "Authenticated Users" not in connector.status()
        assert "dora" in await connector.enabled()
