"""Groups are followed by their permanent IDs, and all their names can be picked. With OpenLDAP and Samba."""

import asyncio
import json
from contextlib import asynccontextmanager, closing

import pytest

from cluster.state.rules.group_lists import LIST_PART_BYTES_MAX
from cluster.state.rules.records import GROUP_NAMES
from connectors.directory import active_directory, group_names
from connectors.directory.cluster import all_known
from connectors.directory.configuration import load_configuration
from connectors.directory.connection import read_from_any
from connectors.directory.reading import reader_of
from connectors.errors import DirectoryRefused, DirectoryUnavailable
from connectors.ldap_entries import LdapEntry
from tests.support.directory import examples, openldap, samba
from tests.support.directory.examples import GROUPS, PEOPLE, STAFF, VPN
from tests.support.directory.hidden import Connector, binary, domain
from tests.support.directory.servers import ldif, modification
from tests.support.rules.examples import rule
from tests.support.rules.organization import organization, problems, unmigrated_node
from watchword.v1.groups_pb2 import ListGroupsRequest

__all__ = ["domain"]  # fixtures

pytestmark = pytest.mark.timeout(300)
NAMESAKE = "a namesake took the group's place"
NO_ACCESS = bytes.fromhex("01000490 00000000 00000000 00000000 14000000 0400080000000000")  # an empty, protected DACL
LISTS = f"ou=lists,{openldap.BASE}"


def group(name, *members, below=GROUPS):
    return ldif(f"cn={name},{below}", "groupOfNames", member=[f"uid={each},{PEOPLE}" for each in members])


def renamed(entry, name):
    return f"dn: {entry}\nchangetype: modrdn\nnewrdn: cn={name}\ndeleteoldrdn: 1\n\n"


def deleted(entry):
    return f"dn: {entry}\nchangetype: delete\n\n"


async def actions(org, *names):
    """What the rules of `about` decide: "skip" for a member, "deny" for a possible one, and otherwise "-"."""
    found = []
    for name in names:
        kiosk, payroll = [(await org.operator.explain_rules(name, each)).action for each in ("kiosk", "payroll")]
        found.append("skip" if kiosk == 3 else "deny" if payroll == 2 else "-")
    return " ".join(found)


def about(name):
    exempt = rule('applications = ["kiosk"]', f'groups = ["{name}"]', 'action = "skip"')
    return exempt + rule('applications = ["payroll"]', f'groups = ["{name}"]', 'action = "deny"', name="Two")


async def listed(org, text=""):
    found = await org.operator.list_groups(ListGroupsRequest(text=text, with_unused=True))
    return [each.name for each in found.groups if each.source != "local"]


@asynccontextmanager
async def with_openldap(folder):
    """Anna is in Kiosks, which the rules name."""
    units = (ldif(each, "organizationalUnit") for each in (PEOPLE, GROUPS, LISTS))
    entries = "".join((*units, *map(examples.entry, ("anna", "berta")), group("Kiosks", "anna")))
    with closing(await asyncio.to_thread(openldap.Slapd, folder, entries)) as slapd:
        async with organization(folder) as org:
            text = examples.ldap(slapd).partition("[[items]]")[0] + f'[[items]]\nname = "all"\nbase = "{PEOPLE}"'
            connector = Connector(org, folder, openldap.READER_PASSWORD, text)
            await connector.sync()
            await org.apply(about("Kiosks"))
            await connector.sync()
            yield org, slapd, connector


async def test_a_group_survives_a_rename_and_a_namesake_and_is_gone_after_two_runs(tmp_path, capsys):
    async with with_openldap(tmp_path) as (org, slapd, connector):
        slapd.change(renamed(f"cn=Kiosks,{GROUPS}", "Terminals") + group("Kiosks", "berta"))
        await connector.sync()
        assert await actions(org, "anna", "berta") == "skip -", NAMESAKE
        assert problems(org) == ["group_renamed"]

        slapd.change(deleted(f"cn=Terminals,{GROUPS}"))
        await connector.sync(full=False)
        assert await actions(org, "anna", "berta") == "skip -", "one run was enough"
        await connector.sync(full=False)
        slapd.change(examples.entry("carl"))
        await connector.sync()
        assert await actions(org, "anna", "berta", "carl") == "deny - -", "a deleted group grants"
        assert problems(org) == ["group_gone"]
        assert "`watchword group rebind directory:kiosks`" in connector.status()

        assert await org.command("group", "rebind", "directory:Kiosks") == 0
        await connector.sync(full=False)
        assert (await actions(org, "anna", "berta"), problems(org)) == ("- skip", [])
        capsys.readouterr()
        assert await org.command("group", "show", "directory:kiosks", "--json") == 0
        shown = json.loads(capsys.readouterr().out)
        assert (shown["name"], shown["state"], shown["rules"]) == ("Kiosks", "ready", ["One", "Two"])


async def test_failed_runs_change_nothing_and_a_migration_binds_anew(tmp_path):
    async with with_openldap(tmp_path) as (org, slapd, connector):
        working = connector.text
        slapd.change(deleted(f"cn=Kiosks,{GROUPS}") + group("Kiosks", "berta"))
        for connector.text in (
            working.replace(slapd.url, "ldaps://127.0.0.1:1"),
            working + '\nfilter = "(uid=nobody)"',
        ):
            for _ in range(2):
                with pytest.raises((DirectoryRefused, DirectoryUnavailable)):
                    await connector.sync()
        assert await actions(org, "anna", "berta") == "skip -", "a failed run has counted"
        connector.text = working
        await connector.sync(by_names=True)
        assert await actions(org, "anna", "berta") == "- skip"


@pytest.mark.parametrize("written", ["Kiosks", pytest.param(f"cn=Kiosks,{GROUPS}", marks=pytest.mark.long)])
async def test_a_deleted_group_that_selects_users_is_gone_and_they_stay(tmp_path, written):
    async def after_two_runs(change):
        slapd.change(change)
        for _ in range(2):
            await connector.sync(full=False)
        pages = all_known(org.operator, "directory")
        return [each.user_id async for page in pages for each in page if each.person.enabled]

    async with with_openldap(tmp_path) as (org, slapd, connector):
        connector.text += f'\ngroups = ["{written}"]\n[[items]]\nname = "sales"\ngroups = ["Sales"]'
        with pytest.raises(DirectoryRefused, match="there is no group Sales"):  # this may be a typo
            await connector.sync()
        await after_two_runs(group("Sales", "berta") + examples.entry("carl"))

        users = await after_two_runs(deleted(f"cn=Kiosks,{GROUPS}") + deleted(f"cn=Sales,{GROUPS}"))
        assert (sorted(users), await actions(org, "anna")) == (["anna", "berta"], "skip"), "it was a guess"

        users = await after_two_runs(group("Sales", "berta"))
        assert (sorted(users), await actions(org, "anna")) == (["anna", "berta"], "deny")
        assert sorted(problems(org)) == ["directory_missing_group", "group_gone"]
        assert await after_two_runs(deleted(f"uid=anna,{PEOPLE}")) == ["berta"]


async def test_all_names_are_listed_and_only_changed_parts_are_stored(tmp_path, capsys):
    async with with_openldap(tmp_path) as (org, slapd, connector):
        slapd.change(group("Sales", "berta") + group("Ärzte", "anna") + group("sales", "anna", below=LISTS))
        unchanged = {key: org.node.state.read_packed(GROUP_NAMES, key) for key in org.node.state.keys(GROUP_NAMES)}
        await connector.sync(full=False)
        assert await listed(org) == [f"cn=Sales,{GROUPS}", f"cn=sales,{LISTS}", "Kiosks", "Ärzte"]
        assert await listed(org, "äRZ") == ["Ärzte"]
        assert await connector.members() == {"anna"}, "the members of an unused group are stored"
        assert all(org.node.state.read_packed(GROUP_NAMES, key) is each for key, each in unchanged.items())

        found = await org.operator.check_groups(["Acounting", "directory:ärzte", "Sales"])
        assert [(each.group, len(each.spellings)) for each in found] == [("acounting", 0), ("sales", 2)]
        await org.add("lena", group="Ärzte")
        assert await org.command("settings", "set", "protected_groups", "Ärzte") == 1, (
            "a name of two groups was accepted"
        )
        assert 'write "local:Ärzte" or "directory:Ärzte"' in " ".join(capsys.readouterr().err.split())
        assert await org.command("settings", "set", "protected_groups", "local:ärzte; local:Bord") == 0
        assert capsys.readouterr().err.count("exists nowhere") == 2
        assert problems(org) == ["group_missing"] * 2


def test_names_that_do_not_fit_are_left_out_and_the_list_says_so(monkeypatch):
    entries = [LdapEntry(f"cn={n}", {"cn": (f"{n}{'x' * 900}".encode(), b"a\nb")}) for n in range(40)]
    assert group_names.build_group_list_parts(entries)[1]
    monkeypatch.setattr(group_names, "part_of", lambda _: 0)
    parts, is_complete = group_names.build_group_list_parts(entries)
    assert (is_complete, len(parts[0]) <= LIST_PART_BYTES_MAX, "a\nb" in parts[0]) == (False, True, False)


@pytest.mark.long
async def test_active_directory_groups_are_followed_by_their_guids(domain, tmp_path):
    async with organization(tmp_path) as org:
        connector = Connector(org, tmp_path, samba.READER_PASSWORD, examples.active_directory(domain))
        domain.change(ldif(f"CN=Kiosks,{STAFF}", "group", sAMAccountName="old", member=f"CN=Anna,{STAFF}"))
        await connector.sync()
        await org.apply(about("directory:Kiosks"))
        await connector.sync()
        domain.change(renamed(f"CN=Kiosks,{STAFF}", "Terminals"))
        domain.change(ldif(f"CN=Kiosks,{STAFF}", "group", sAMAccountName="new", member=f"CN=Berta,{STAFF}"))
        await connector.sync(full=False)
        users = ("anna@example.test", "berta@example.test")
        assert await actions(org, *users) == "skip -", NAMESAKE
        assert {"Terminals", "new", "Domain Admins", "Inner (all)"} <= {*await listed(org)}
        domain.change(deleted(f"CN=Terminals,{STAFF}"))
        for _ in range(2):
            await connector.sync(full=False)
        assert await actions(org, *users) == "deny -"


async def read(connector, work):
    configuration = load_configuration(connector.file)
    return await read_from_any(configuration.access, lambda it: work(reader_of(it, configuration.options)))


@pytest.mark.long
async def test_members_from_another_forest_are_matched_by_their_sids(domain, tmp_path):
    (tmp_path / "b").mkdir()
    other = await asyncio.to_thread(samba.Domain, tmp_path / "b" / "dc", examples.domain_entries(), "second")
    with closing(other):
        async with organization(tmp_path, unmigrated_node()) as org:
            first = Connector(org, tmp_path, samba.READER_PASSWORD, examples.active_directory(domain))
            # Both domains have the same accounts, so the second one's users are named without the domain.
            text = 'lease = "directory-b"\n' + examples.active_directory(other)
            second = Connector(org, tmp_path / "b", samba.READER_PASSWORD, text.replace(f'["{VPN}"]', "[]"))
            second.text += f'base = "{STAFF}"\n[attributes]\nuser_name = ["employeeID"]'
            for name in ("Anna", "Berta", "Dora"):
                other.change(modification(f"CN={name},{STAFF}", "employeeID", f"b-{name}"))
            await second.sync()
            dora, inner = [
                await read(second, lambda reader, name=name: reader.read(name, ["objectSid"]))
                for name in (f"CN=Dora,{STAFF}", examples.INNER)
            ]
            sids = [active_directory.sid_text(each) for each in (dora, inner)]
            deleted_account = f"{sids[0].rpartition('-')[0]}-99999"
            members = [f"<SID={each}>" for each in (*sids, deleted_account)]
            domain.change(ldif(f"CN=Forest,{STAFF}", "group", groupType="-2147483644", member=members))
            await first.sync()
            await org.apply(about("directory:Forest"))
            await first.sync()
            assert "add each domain" in first.status()
            await second.sync()
            users = ("b-anna", "b-berta", "b-dora")
            assert (await actions(org, *users), "version has risen" in first.status()) == ("- - -", True)
            await org.raise_version()
            assert await actions(org, *users) == "- skip skip", "a foreign member was missed"
            assert "group_other_domain" not in problems(org)

            by_name = await read(second, lambda reader: reader.foreign_members([dora.name, "CN=x,DC=third"]))
            assert ([each.name for each in by_name.entries], by_name.resolved) == ([dora.name], 1)

            other.change(ldif(f"CN=Hidden,{STAFF}", "group", member=f"CN=Anna,{STAFF}"))
            other.change(modification(examples.INNER, "member", f"CN=Hidden,{STAFF}", how="add"))
            other.change(binary(f"CN=Hidden,{STAFF}", "nTSecurityDescriptor", NO_ACCESS))
            await second.sync()
            assert await actions(org, *users, "anna@example.test") == "deny skip skip -", "unknown was allowed"
            assert "possible members" in first.status()
