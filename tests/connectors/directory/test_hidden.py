"""A directory that hides attributes from the account enables no user and empties no group, and `status` says so."""

import asyncio
from contextlib import closing

import pytest

from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.rules.known_groups import Purpose, membership
from connectors.directory.active_directory import entry_of
from connectors.directory.hidden_members import certain_users
from connectors.directory.options import AttributeOptions, ItemOptions
from connectors.directory.plan import KnownUser, plan
from connectors.directory.users import Entry, UserDetails
from connectors.errors import DirectoryRefused
from connectors.ldap_entries import LdapEntry
from frontends.password.access import LdapAccess
from frontends.password.directory import Directory
from frontends.password.options import LdapOptions
from frontends.password.results import RefusedPassword
from tests.support.directory import examples, openldap, samba
from tests.support.directory.examples import DISABLED, GROUPS, INNER, PEOPLE, STAFF, VPN, done
from tests.support.directory.hidden import COMPATIBLE, Connector, binary, domain
from tests.support.directory.servers import ldif, modification
from tests.support.rules.examples import rule
from tests.support.rules.organization import organization

__all__ = ["domain"]  # fixtures

pytestmark = pytest.mark.timeout(300)
NO_ACCESS = bytes.fromhex("01000490 00000000 00000000 00000000 14000000 0400080000000000")  # an empty, protected DACL


async def test_a_hardened_domain_enables_no_user_and_empties_no_group(domain, tmp_path):
    everyone = f'[[items]]\nname = "staff"\nbase = "{STAFF}"\nfilter = "(|(cn=Carl)(cn=user0))"'
    async with organization(tmp_path) as org:
        connector = Connector(org, tmp_path, samba.READER_PASSWORD, examples.active_directory(domain) + everyone)
        await org.apply_unchecked(rule('groups = ["VPN"]'))
        await connector.sync()
        domain.change(modification(f"CN=user0,{STAFF}", "userAccountControl", DISABLED))
        domain.change(modification(INNER, "member", f"CN=user1,{STAFF}", how="delete"))
        await connector.sync()
        enabled, members = await connector.enabled(), await connector.members()
        assert ("anna" in enabled, enabled & {"carl", "user0", "user1"}) == (True, set())

        domain.change(modification(COMPATIBLE, "member"))
        domain.change(modification(INNER, "member", f"CN=user1,{STAFF}", f"CN=Dora,{STAFF}", how="add"))
        hardened = await connector.sync()
        assert await connector.enabled() <= enabled, "an account with a hidden state was enabled"
        assert await connector.members() == members | {"user1", "dora"}, "a group lost its members"
        assert done(hardened) == {}, "a user with a hidden state was changed"
        assert "Read all properties" in connector.status(), "the missing right is not named"
        options = LdapOptions((domain.url,), bind_name=samba.READER, base=samba.BASE, timeout_s=30)
        passwords = Directory(options, LdapAccess(domain.ca_file, samba.READER_PASSWORD))
        domain.change(binary(f"CN=Carl,{STAFF}", "unicodePwd", '"Password-1"'.encode("utf-16-le")))
        assert await passwords.check("carl", "Password-1") == RefusedPassword("account_disabled")

        domain.change(modification(COMPATIBLE, "member", f"CN=watchword,CN=Users,{samba.BASE}"))
        await connector.sync(full=False)
        assert await connector.enabled() == enabled | {"user1", "dora"}, "the new right was not noticed"
        assert "hides" not in connector.status()


async def test_hidden_and_foreign_members_are_reported(domain, tmp_path):
    async with organization(tmp_path) as org:
        text = examples.active_directory(domain) + 'filter = "(!cn=user7)"'  # as Windows scripts write it
        connector = Connector(org, tmp_path, samba.READER_PASSWORD, text)
        members = [VPN, "<SID=S-1-5-21-1111-2222-3333-1105>"]
        domain.change(ldif(f"CN=Forest,{STAFF}", "group", groupType="-2147483644", member=members))
        await org.apply_unchecked(rule('groups = ["Forest"]'))
        await connector.sync()
        assert "members from other domains" in connector.status(), "foreign members were not reported"
        members = await connector.members()
        assert members - await connector.enabled() == {"carl", "user7"}

        domain.change(binary(INNER, "nTSecurityDescriptor", NO_ACCESS))
        domain.change(modification(f"CN=user0,{STAFF}", "userAccountControl", DISABLED))
        assert done(await connector.sync()) == {"disable": ["user0"]}, "exactly the disabled member leaves"
        assert await connector.members() == members, "a group lost its members"
        assert "hides members" in connector.status()

        connector.text = text.replace("(!cn=user7)", "(cn=a")
        with pytest.raises(DirectoryRefused, match="items VPN: the filter is not valid"):
            await connector.sync()


async def test_an_ldap_group_with_hidden_members_is_not_empty(tmp_path):
    staff, unix = f"cn=staff,{GROUPS}", f"cn=unix,{GROUPS}"
    entries = [
        *(ldif(each, "organizationalUnit") for each in (PEOPLE, GROUPS)),
        *map(examples.entry, ("anna", "berta", "carl")),
        ldif(staff, "groupOfNames", member=f"uid=anna,{PEOPLE}"),
        ldif(unix, "posixGroup", gidNumber="100", memberUid="carl"),
    ]
    with closing(await asyncio.to_thread(openldap.Slapd, tmp_path, "".join(entries))) as slapd:
        async with organization(tmp_path) as org:
            text = examples.ldap(slapd) + '[[items]]\nname = "other"\nfilter = "(uid=berta)"'
            connector = Connector(org, tmp_path, openldap.READER_PASSWORD, text)
            await org.apply_unchecked(rule('groups = ["staff", "unix"]'))
            await connector.sync()
            slapd.change(modification(staff, "description", "hidden") + modification(unix, "memberUid"))
            await connector.sync()
            assert await connector.members() == {"anna"}, "a group lost its members"
            assert "anna" in await connector.enabled(), "a hidden member has left"

            await org.apply_unchecked(rule(f'groups = ["{staff}"]'))
            await connector.sync()
            reported = (await org.role("connector").get_wanted_groups("directory")).reported
            assert [each.known for each in reported if each.name == staff] == [False], "an unread group is known"


async def test_hidden_members_do_not_get_the_values_of_the_next_item(tmp_path):
    staff = f"cn=staff,{GROUPS}"
    entries = [
        *(ldif(each, "organizationalUnit") for each in (PEOPLE, GROUPS)),
        *map(examples.entry, ("anna", "berta")),
        ldif(staff, "groupOfNames", member=f"uid=anna,{PEOPLE}"),
        ldif(f"cn=unix,{GROUPS}", "posixGroup", gidNumber="100"),
    ]
    with closing(await asyncio.to_thread(openldap.Slapd, tmp_path, "".join(entries))) as slapd:
        async with organization(tmp_path) as org:
            text = examples.ldap(slapd) + f'enabled = false\n[[items]]\nname = "all"\nbase = "{PEOPLE}"'
            connector = Connector(org, tmp_path, openldap.READER_PASSWORD, text)
            await connector.sync()
            assert await connector.enabled() == {"berta"}

            slapd.change(examples.entry("carl"))
            slapd.change(modification(staff, "description", "hidden"))
            assert done(await connector.sync()) == {}, "the next item decided"

            slapd.change(modification(staff, "description"))
            await connector.sync()
            assert await connector.enabled() == {"berta", "carl"}


def test_only_the_group_of_a_hidden_item_keeps_its_last_members():
    hidden, visible = ItemOptions("hidden", group="contractors"), ItemOptions("visible", group="suspended")
    entries = [Entry(name, {"uid": (name,)}) for name in ("anna", "berta", "new")]
    known = [
        KnownUser("anna", "anna", UserDetails(group="contractors", further_groups="admins")),
        KnownUser("berta", "berta", UserDetails(group="admins")),
    ]
    found = certain_users(
        [(hidden, []), (visible, entries)], {hidden: entries}, AttributeOptions(user_name=("uid",)), known
    )
    assert {key: (each.person.group, each.person.further_groups) for key, each in found.people.items()} == {
        "anna": ("suspended", "contractors"),
        "berta": ("suspended", ""),
        "new": ("suspended", ""),
    }
    assert [each.user_id for each in plan(found.people, known, now_ms=1, remove_after_ms=1)] == ["anna", "berta"]


async def test_rules_find_the_members_of_a_dynamic_group_that_lists_none(tmp_path):
    dynamic = f"cn=dynamic,{GROUPS}"
    entries = [
        *(ldif(each, "organizationalUnit") for each in (PEOPLE, GROUPS)),
        *map(examples.entry, ("anna", "berta", "carl")),
        ldif(f"cn=staff,{GROUPS}", "groupOfNames", member=[f"uid=anna,{PEOPLE}", dynamic]),
        ldif(f"cn=unix,{GROUPS}", "posixGroup", gidNumber="100"),
        ldif(dynamic, "groupOfURLs", memberURL=f"ldap:///{PEOPLE}??sub?(uid=%62erta)"),
    ]
    with closing(await asyncio.to_thread(openldap.Slapd, tmp_path, "".join(entries))) as slapd:
        async with organization(tmp_path) as org:
            connector = Connector(org, tmp_path, openldap.READER_PASSWORD, examples.ldap(slapd))
            await org.apply_unchecked(rule('groups = ["staff"]'))
            await connector.sync()
            assert await connector.members() == {"anna", "berta"}, "a dynamic member was missed"

            slapd.change(modification(dynamic, "memberURL", f"ldap://other.example/{PEOPLE}"))
            await connector.sync()
            assert await connector.members() == {"anna", "berta"}, "a group lost its members"
            (reported,) = (await org.role("connector").get_wanted_groups("directory")).reported
            assert "hides members" in reported.problem

            slapd.change(modification(dynamic, "memberURL", f"ldap:///uid=carl,{PEOPLE}"))
            await connector.sync()
            assert await connector.members() == {"anna", "carl"}


async def test_the_next_holder_of_a_name_has_groups_after_one_run(tmp_path):
    entries = [
        *(ldif(each, "organizationalUnit") for each in (PEOPLE, GROUPS)),
        examples.entry("anna"),
        *(ldif(f"cn={name},{GROUPS}", "posixGroup", gidNumber="1", memberUid="anna") for name in ("staff", "unix")),
    ]
    with closing(await asyncio.to_thread(openldap.Slapd, tmp_path, "".join(entries))) as slapd:
        async with organization(tmp_path) as org:
            connector = Connector(org, tmp_path, openldap.READER_PASSWORD, examples.ldap(slapd))
            await connector.sync()
            await org.apply_unchecked(rule('groups = ["staff"]'))
            slapd.change(f"dn: uid=anna,{PEOPLE}\nchangetype: delete\n\n{examples.entry('anna')}")
            assert done(await connector.sync()) == {"remove": ["anna"], "add": ["anna"]}
            assert await connector.members() == {"anna"}, "the new user has no groups"


async def test_a_user_who_arrives_while_a_group_is_unreadable_may_be_a_member(tmp_path):
    async def standing(name):
        kinds = [(await org.assess(name, application)).kind for application in ("wiki", "vpn")]
        state = org.node.state
        return membership(
            state, SourcedGroup.parse("directory:staff"), name, state.position.stamp_ms, Purpose.HELPDESK
        ).name, *kinds

    staff = f"cn=staff,{GROUPS}"
    entries = [
        *(ldif(each, "organizationalUnit") for each in (PEOPLE, GROUPS)),
        *map(examples.entry, ("anna", "berta")),
        ldif(staff, "groupOfNames", member=f"uid=anna,{PEOPLE}"),
        ldif(f"cn=unix,{GROUPS}", "posixGroup", gidNumber="1"),
    ]
    with closing(await asyncio.to_thread(openldap.Slapd, tmp_path, "".join(entries))) as slapd:
        async with organization(tmp_path) as org:
            text = examples.ldap(slapd) + '[[items]]\nname = "all"\nfilter = "(uid=*)"\npin_mode = true'
            connector = Connector(org, tmp_path, openldap.READER_PASSWORD, text)
            skip = rule('groups = ["staff"]', 'applications = ["vpn"]', 'action = "skip"', name="Two")
            await connector.sync()
            await org.apply(rule('groups = ["staff"]', 'applications = ["wiki"]', 'action = "deny"') + skip)
            await connector.sync()
            slapd.change(modification(staff, "description", "hidden"))
            slapd.change(f"dn: uid=anna,{PEOPLE}\nchangetype: modrdn\nnewrdn: uid=anne\ndeleteoldrdn: 1\n")
            slapd.change(examples.entry("anna"))
            for _ in range(2):
                await connector.sync()
                assert await standing("anna") == ("POSSIBLY", "DENY", "NO_FACTOR"), "unknown was allowed"
            assert await standing("berta") == ("NO", "NO_FACTOR", "NO_FACTOR")
            slapd.change(modification(staff, "description"))
            await connector.sync()
            assert await standing("anna") == ("YES", "DENY", "ACCEPT")


def test_a_global_catalog_has_no_expiry_dates():
    entry = LdapEntry("CN=Anna", {"useraccountcontrol": (b"512",)})
    assert [entry_of(entry, 0, is_catalog=each).enabled for each in (True, False)] == [True, None]
