"""The directory connector follows the groups that rules name, in a real OpenLDAP."""

from pathlib import Path

from connectors.directory.configuration import load_configuration
from connectors.directory.reading import GroupMembers
from connectors.directory.rule_groups import follow_groups, memberships_of
from connectors.directory.users import Entry
from tests.rules.entries import BASE, ENTRIES
from tests.support.directory import openldap
from tests.support.radius.in_process import written
from tests.support.rules.examples import rule
from tests.support.rules.organization import Organization
from watchword.v1.people_pb2 import HeldLease, PersonChange
from watchword.v1.rules_pb2 import RuleGroup


async def test_groups_are_followed_and_keep_their_members_while_unreadable(org: Organization, tmp_path: Path) -> None:
    slapd = openldap.Slapd(tmp_path, "".join(ENTRIES))
    try:
        written(tmp_path / "password", openldap.READER_PASSWORD)
        (tmp_path / "directory.toml").write_text(
            f'profile = "unused"\n[directory]\nkind = "ldap"\nservers = ["{slapd.url}"]\nca_file = "{slapd.ca_file}"\n'
            f'bind_name = "{openldap.READER}"\npassword = "file:password"\n[[items]]\nname = "all"'
        )
        configuration, connector = load_configuration(tmp_path / "directory.toml"), org.role("connector")
        lease = HeldLease(name="directory", epoch=(await connector.acquire_lease("directory", 3600)).epoch)

        async def follow() -> tuple[dict[str, frozenset[str]], list[str]]:
            await follow_groups(connector, configuration, lease)
            warnings = (await org.operator.get_rules(only_warnings=True)).warnings
            return await connector.list_memberships("directory"), [each.subject for each in warnings]

        await org.apply_unchecked(rule(f'groups = ["vpn", "CN=wiki,{BASE}", "only a label"]'))
        members = {"anna": {"vpn"}, "ben": {"vpn"}, "carl": {f"cn=wiki,{BASE}"}}
        assert await follow() == (members, [])
        assert not (await org.operator.list_users()).users
        slapd.change(f"dn: cn=VPN,{BASE}\nchangetype: delete\n")
        assert await follow() == (members, ["vpn"])
    finally:
        slapd.close()
    assert await follow() == (members, [f"cn=wiki,{BASE}", "only a label", "vpn"])
    await org.apply("")
    assert await follow() == ({}, [])


def test_an_entry_with_the_name_of_another_user_gives_that_user_no_group() -> None:
    found = {"vpn": GroupMembers([Entry("namesake", {"uid": ("Anna",)}), Entry("renamed", {"uid": ("benjamin",)})])}
    users = {"real": "anna", "renamed": "ben"}
    assert memberships_of(found, {}, ["uid"], users) == {"ben": {"vpn"}, "benjamin": {"vpn"}}


def test_a_member_whose_entry_has_a_new_id_may_still_be_one() -> None:
    found = {"vpn": GroupMembers([Entry("new", {"uid": ("anna",)})])}
    stored = memberships_of(found, {"anna": frozenset({"vpn"})}, ["uid"], {"old": "anna"})
    assert memberships_of(found, stored, ["uid"], {"old": "anna"}) == {"anna": {"POSSIBLY vpn"}}, "unknown was allowed"
    assert memberships_of(found, stored, ["uid"], {"new": "anna"}) == {"anna": {"vpn"}}


async def test_the_groups_of_another_directory_do_not_count(org: Organization) -> None:
    connector = org.role("connector")
    for name in ("own", "other"):
        lease = HeldLease(name=name, epoch=(await connector.acquire_lease(name, 3600)).epoch)
        await connector.put_memberships(name, lease.epoch, {"anna": [name]})
        await connector.report_groups(name, lease.epoch, [RuleGroup(name=name, known=True, exists=True)])
        if name == "own":
            assert await connector.put_people([PersonChange(user_id="anna", source_id="1")], lease=lease) == [None]
    assert (await org.operator.explain_rules("anna", "vpn")).groups == ["own"]
