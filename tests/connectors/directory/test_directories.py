"""Real directories with a real node: new, changed and departed people, and approvals."""

import asyncio
import gc
import re
import ssl
import warnings
from pathlib import Path

import pytest

from connectors.directory import preview, reading
from connectors.directory.configuration import Configuration
from connectors.directory.connection import Connection, read_from_any
from connectors.directory.users import Trouble
from connectors.errors import DirectoryRefused, DirectoryUnavailable
from tests.support.directory import openldap, samba
from tests.support.directory.examples import (
    DISABLED,
    GROUPS,
    INNER,
    PEOPLE,
    STAFF,
    VPN,
    active_directory,
    domain,
    done,
    entry,
    grouped,
    ldap,
    person,
    slapd,
    until_the_next_second,
)
from tests.support.directory.servers import ldif, modification
from tests.support.directory.site import Site
from tests.support.end_to_end.running import Cluster
from tests.support.peers import faulty_peer
from tools.main import run
from watchword.v1.administration_pb2 import USER_STATE_DISABLED, USER_STATE_ENABLED

__all__ = ["domain", "slapd"]  # fixtures

pytestmark = pytest.mark.timeout(240)


async def test_active_directory_from_first_run_to_removal(
    cluster: Cluster, domain: samba.Domain, tmp_path: Path
) -> None:
    site = Site(cluster, tmp_path, "ad", samba.READER_PASSWORD)
    # The first server is dead: the second is asked.
    configuration = site.configured(active_directory(domain, "ldaps://127.0.0.1:9"))
    first = await site.sync(configuration)
    many = [f"user{number}" for number in range(8)]
    assert done(first) == {"add": ["anna", "berta", *many]}, "members of nested groups too, and nobody who is disabled"
    assert [(each.who, each.where) for each in first.problems] == [("berta@example.test", "telephoneNumber")]
    users = await site.users()
    anna, berta = users["anna@example.test"].person, users["berta@example.test"].person
    assert (anna.phone, anna.backup_phone, anna.mail) == ("+491711234567", "+4930901820x12", "anna@example.test")
    assert (anna.group, anna.language, berta.language) == ("vpn", "de", "fr-CH")

    # The next run reads only changes, and keeps what an operator has changed in the cluster.
    async with site.client() as client:
        await client.add_user("dora@example.test")
        await client.disable_user("berta@example.test")
        token_id = (await client.add_token("anna@example.test", 1, secret=b"12345678901234567890")).token_id
    domain.change(modification(f"CN=Anna,{STAFF}", "userPrincipalName", "anna.b@example.test"))
    domain.change(modification(f"CN=Berta,{STAFF}", "telephoneNumber", "+1 212 555 0100"))
    domain.change(modification(f"CN=user0,{STAFF}", "userAccountControl", DISABLED))
    changed = await site.sync(configuration)
    assert (changed.full, done(changed)) == (False, {"change": ["anna.b", "berta", "user0"]})
    users = await site.users()
    assert users["user0@example.test"].state == USER_STATE_DISABLED
    assert (users["berta@example.test"].state, users["berta@example.test"].person.phone) == (
        USER_STATE_DISABLED,
        "+12125550100",
    )
    async with site.client() as client:
        assert [token.token_id for token in await client.list_tokens("anna.b@example.test")] == [token_id]
    assert done(await site.sync(configuration)) == {}

    # Changed groups need a full comparison. Dora exists in the cluster already, and is kept from now on.
    domain.change(modification(VPN, "member", f"CN=Anna,{STAFF}", how="delete"))
    domain.change(modification(INNER, "member", f"CN=Dora,{STAFF}", how="add"))
    moved = await site.sync(configuration)
    assert (moved.full, done(moved)) == (True, {"disable": ["anna.b"], "add": ["dora"]})
    assert (await site.users())["anna.b@example.test"].state == USER_STATE_DISABLED

    # If the directory returns nobody, nothing is changed, whatever the limit.
    nobody = active_directory(domain).replace("groups =", 'filter = "(cn=nobody)"\ngroups =')
    with pytest.raises(DirectoryRefused, match="the items select no users"):
        await site.sync(site.configured(nobody, "departures_max = 1000"))
    assert (await site.users())["user1@example.test"].state == USER_STATE_ENABLED

    # The group loses all other members. This needs an operator's approval.
    domain.change(modification(INNER, "member", f"CN=Dora,{STAFF}"))
    waits = await site.sync(configuration)
    assert waits.waiting is not None
    assert waits.waiting.departures == 7, "user0 and Berta could not sign in before"
    assert (await site.users())["user1@example.test"].state == USER_STATE_ENABLED
    approve = ["directory", "approve", "--lease", "ad", "--profile", str(cluster.directory / "client.toml")]
    assert await asyncio.to_thread(run, [*approve, "another"]) == 1
    assert await asyncio.to_thread(run, approve) == 0
    assert len(done(await site.sync(configuration))["disable"]) == 9
    domain.change(modification(VPN, "member", f"CN=Anna,{STAFF}"))
    back = await site.sync(site.configured(active_directory(domain), "remove_after_days = 0\ndepartures_max = 100"))
    assert done(back)["change"] == ["anna.b"]
    assert (await site.users()).keys() == {"anna.b@example.test", "dora@example.test"}, "the others are removed"


async def test_errors_of_a_domain_controller(cluster: Cluster, domain: samba.Domain, tmp_path: Path) -> None:
    site = Site(cluster, tmp_path, "refused", samba.READER_PASSWORD)
    text = active_directory(domain)

    async def fails(configuration: Configuration, error: type[Exception], message: str) -> None:
        with pytest.raises(error, match=message):
            await site.sync(configuration)

    await fails(site.configured(text.replace("CN=VPN", "CN=VPM")), DirectoryRefused, "there is no CN=VPM")
    other = tmp_path / "other.pem"
    other.write_bytes(cluster.profile.ca_file.read_bytes())
    await fails(
        site.configured(text.replace(str(domain.ca_file), str(other))), DirectoryUnavailable, "can't be reached"
    )
    site.password = "wrong"
    await fails(site.configured(text), DirectoryRefused, "refuses the account")
    async with site.client() as client:
        connector = await client.get_connector("refused")
    assert connector is not None
    assert b"refuses the account" in connector.memory


async def test_primary_groups_count_and_a_deleted_group_is_noticed(
    cluster: Cluster, domain: samba.Domain, tmp_path: Path
) -> None:
    """Active Directory lists a person's primary group neither in `member` nor in `memberOf`."""
    remote, inner, other = (f"CN={name},{STAFF}" for name in ("Remote", "Remote inner", "Remote other"))
    domain.change("".join(map(person, ("Paul", "Petra", "Quinn"))))
    domain.change(ldif(inner, "group", sAMAccountName="inner2", member=f"CN=Petra,{STAFF}"))
    domain.change(ldif(other, "group", sAMAccountName="other2", member=f"CN=Quinn,{STAFF}"))
    domain.change(ldif(remote, "group", sAMAccountName="remote2", member=[f"CN=Paul,{STAFF}", inner, other]))
    site = Site(cluster, tmp_path, "primary", samba.READER_PASSWORD)
    configuration = site.configured(active_directory(domain).replace(VPN, remote))
    assert done(await site.sync(configuration)) == {"add": ["paul", "petra", "quinn"]}

    async def read(connection: Connection) -> list[str]:
        groups = [await connection.read(name, ["objectSid"]) for name in (remote, inner)]
        return [str(int.from_bytes(group.value("objectSid")[-4:], "little")) for group in groups if group]

    numbers = await read_from_any(configuration.access, read)
    for name, number in zip(("Paul", "Petra"), numbers, strict=True):
        domain.change(modification(f"CN={name},{STAFF}", "primaryGroupID", number))
    assert done(await site.sync(configuration)) == {}
    domain.change(modification(f"CN=Paul,{STAFF}", "telephoneNumber", "030 901820"))
    changed = await site.sync(configuration)
    assert (changed.full, done(changed)) == (False, {"change": ["paul"]})
    assert done(await site.sync(configuration, full=True)) == {}

    domain.change(f"dn: {other}\nchangetype: delete\n")
    assert done(await site.sync(configuration)) == {"disable": ["quinn"]}

    everybody = site.configured(active_directory(domain).replace(VPN, f"CN=Domain Users,CN=Users,{samba.BASE}"))
    found = done(await site.sync(everybody))
    assert {"dora", "quinn"} <= {*found["add"], *found["change"]}, "all are in Domain Users, and none is disabled"
    assert "disable" not in found


async def test_groups_of_a_domain_can_have_short_names(cluster: Cluster, domain: samba.Domain, tmp_path: Path) -> None:
    """By either of a group's two names, if it is the only one with that name. `base` may have people only."""
    domain.change("".join(map(person, ("Rita", "Ruth"))))
    sales, abroad = f"CN=Sales (EU),{STAFF}", f"CN=abroad,{STAFF}"
    domain.change(ldif(sales, "group", sAMAccountName="sales-eu", member=f"CN=Rita,{STAFF}"))
    domain.change(ldif(abroad, "group", sAMAccountName="travel", member=f"CN=Ruth,{STAFF}"))
    site = Site(cluster, tmp_path, "short", samba.READER_PASSWORD)
    text = active_directory(domain, further=f'base = "CN=Users,{samba.BASE}"')
    text = text.replace("groups =", f'base = "{STAFF}"\ngroups =')
    assert done(await site.sync(site.configured(grouped(text, "sales (eu)", "TRAVEL")))) == {"add": ["rita", "ruth"]}
    assert done(await site.sync(site.configured(grouped(text, "sales-eu", abroad)))) == {}

    domain.change(ldif(f"CN=travel,{STAFF}", "group", sAMAccountName="travel2"))
    with pytest.raises(DirectoryRefused, match="items VPN: 2 groups have the name travel") as raised:
        await site.sync(site.configured(grouped(text, "travel")))
    assert f'such as "{abroad}"' in raised.value.advice
    configuration = site.configured(grouped(text, "VPN users"))
    with pytest.raises(DirectoryRefused, match="items VPN: there is no group VPN users") as raised:
        await site.sync(configuration)
    assert "`watchword directory groups`" in raised.value.advice
    assert (sales, "") in await preview.groups(configuration, "sales"), "the command that the error names"
    with pytest.raises(DirectoryRefused, match="Staff is not a distinguished name"):
        await site.sync(site.configured(text.replace(f'"{STAFF}"', '"Staff"')))


# LDAP


async def test_ldap_with_nested_groups(cluster: Cluster, slapd: openldap.Slapd, tmp_path: Path) -> None:
    site = Site(cluster, tmp_path, "ldap", openldap.READER_PASSWORD)
    configuration = site.configured(ldap(slapd))
    assert done(await site.sync(configuration)) == {"add": ["2021_17", "anna", "berta", "carl"]}
    anna = (await site.users())["anna"]
    assert (anna.person.phone, anna.person.mail, anna.person.pin_mode) == ("+491711234567", "anna@example.org", True)
    # Entries that changed in the last minutes are read again, including groups. Nothing has changed.
    again = await site.sync(configuration)
    assert (again.full, done(again)) == (True, {})
    slapd.change(modification(f"uid=anna,{PEOPLE}", "mobile"))
    slapd.change(f"dn: uid=berta,{PEOPLE}\nchangetype: delete\n")
    changed = await site.sync(configuration, full=True)
    assert done(changed) == {"change": ["anna"], "disable": ["berta"]}
    assert not (await site.users())["anna"].person.phone

    short = grouped(ldap(slapd), "Staff", "unix")
    assert done(await site.sync(site.configured(short), full=True)) == {}

    plain = site.configured(ldap(slapd, "allow_plain = true"))
    with pytest.raises(DirectoryRefused, match="for bind"):
        await site.sync(plain)
    with warnings.catch_warnings():
        warnings.simplefilter(
            "ignore", ResourceWarning
        )  # of the LDAP library, which leaves a pair of sockets to Python
        with pytest.raises(DirectoryUnavailable):
            await site.sync(site.configured(ldap(slapd, "timeout_s = 10")))  # its certificate is not trusted
        gc.collect()


async def test_the_primary_group_of_unix(cluster: Cluster, slapd: openldap.Slapd, tmp_path: Path) -> None:
    account = {"objectClass": "posixAccount", "uidNumber": "1000", "homeDirectory": "/"}
    slapd.change(entry("paula", **account, gidNumber="500") + entry("quinn", **account, gidNumber="501"))
    slapd.change(ldif(f"cn=optics,{GROUPS}", "posixGroup", gidNumber="500"))
    site = Site(cluster, tmp_path, "lab", openldap.READER_PASSWORD)
    assert done(await site.sync(site.configured(grouped(ldap(slapd), "optics")))) == {"add": ["paula"]}


async def test_a_moved_directory(cluster: Cluster, slapd: openldap.Slapd, tmp_path: Path) -> None:
    """The steps in docs/directory.md. Tilda is not in the new directory."""
    entries, names = entry("rita") + entry("sven"), ["rita", "sven", "tilda"]
    slapd.change(entries + entry("tilda") + ldif(f"cn=moved,{GROUPS}", "posixGroup", gidNumber="600", memberUid=names))
    site = Site(cluster, tmp_path, "moved", openldap.READER_PASSWORD)
    configuration = site.configured("departures_max = 0\n" + grouped(ldap(slapd), "moved"))
    await site.sync(configuration)
    before = await site.users()
    slapd.change("".join(f"dn: uid={name},{PEOPLE}\nchangetype: delete\n\n" for name in before) + entries)
    await site.sync(configuration)
    for allowed in (0, 1):
        configuration = site.configured(f"departures_max = {allowed}\n" + grouped(ldap(slapd), "moved"))
        refused = await site.sync(configuration, full=True)
        assert (refused.waiting is not None, refused.replaced, await site.users()) == (True, 2, before)
        if not allowed:
            own = (await site.sync(configuration, by_names=True)).waiting
            assert (own.departures, own.run != refused.waiting.run) == (1, True), "its approval would remove all three"
    moved = await site.sync(configuration, by_names=True)
    assert (moved.waiting, done(moved)) == (None, {"change": ["rita", "sven"], "disable": ["tilda"]})
    assert moved.problems == ()
    for name, user in (await site.users()).items():
        assert (user.created_ms, user.source.id != before[name].source.id) == (before[name].created_ms, name != "tilda")
    assert done(await site.sync(configuration, full=True)) == {}


async def test_only_changes_are_read_from_ldap_unless_an_items_group_changed(
    cluster: Cluster, slapd: openldap.Slapd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reading, "OVERLAP_S", 0)  # otherwise everything counts as changed for five minutes
    office = f"cn=office,{GROUPS}"
    slapd.change("".join(entry(name, mobile="0171 1234567") for name in ("emil", "frida", "gerd")))
    slapd.change(ldif(office, "groupOfNames", member=[f"uid={name},{PEOPLE}" for name in ("emil", "frida")]))
    site = Site(cluster, tmp_path, "office", openldap.READER_PASSWORD)
    configuration = site.configured(re.sub("groups = .*", f'groups = ["{office}"]', ldap(slapd)))
    await asyncio.to_thread(until_the_next_second)
    first = await site.sync(configuration)
    assert (first.full, done(first)) == (True, {"add": ["emil", "frida"]})

    for name in ("emil", "gerd"):  # Gerd is in no group
        slapd.change(modification(f"uid={name},{PEOPLE}", "mobile", "0171 7654321"))
    await asyncio.to_thread(until_the_next_second)
    changed = await site.sync(configuration)
    assert (changed.full, changed.people, done(changed)) == (False, 1, {"change": ["emil"]}), (
        "unchanged people were read"
    )
    assert (await site.users())["emil"].person.phone == "+491717654321"
    nothing = await site.sync(configuration)
    assert (nothing.full, nothing.people, done(nothing)) == (False, 0, {})

    slapd.change(ldif(f"cn=choir,{GROUPS}", "groupOfNames", member=f"uid=emil,{PEOPLE}"))
    assert not (await site.sync(configuration)).full, "another group has caused a full comparison"

    # The entries of people don't show their groups.
    slapd.change(modification(office, "member", *(f"uid={name},{PEOPLE}" for name in ("frida", "gerd"))))
    moved = await site.sync(configuration)
    assert (moved.full, done(moved)) == (True, {"add": ["gerd"], "disable": ["emil"]}), "a changed group was missed"
    assert (await site.users())["emil"].state == USER_STATE_DISABLED


async def test_a_deleted_group_a_disabled_account_and_an_entry_without_an_id(
    cluster: Cluster, slapd: openldap.Slapd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reading, "OVERLAP_S", 0)
    outer, inner = (f"cn={name},{GROUPS}" for name in ("outer", "inner"))
    names = ("hanna", "ida", "jan", "kai")
    slapd.change("".join(entry(name, objectClass="extensibleObject") for name in names))
    slapd.change(ldif(inner, "groupOfNames", member=f"uid=hanna,{PEOPLE}"))
    slapd.change(ldif(outer, "groupOfNames", member=[inner, *(f"uid={name},{PEOPLE}" for name in names[1:])]))
    slapd.change(modification(f"uid=kai,{PEOPLE}", "employeeType", "older"))
    site = Site(cluster, tmp_path, "older", openldap.READER_PASSWORD)
    exported = tmp_path / "ca.cer"  # as Windows exports it
    exported.write_bytes(ssl.PEM_cert_to_DER_cert(slapd.ca_file.read_text()))
    text = ldap(slapd).replace(str(slapd.ca_file), str(exported))
    configuration = site.configured(re.sub("groups = .*", f'groups = ["{outer}"]', text))
    await asyncio.to_thread(until_the_next_second)
    first = await site.sync(configuration)
    assert done(first) == {"add": ["hanna", "ida", "jan"]}
    assert [(each.who, each.trouble) for each in first.problems] == [("kai", Trouble.NO_ID)]

    # An entry whose id can no longer be read does not disable the person.
    slapd.change(modification(f"uid=ida,{PEOPLE}", "employeeType", "older"))
    slapd.change(modification(f"uid=jan,{PEOPLE}", "nsAccountLock", "TRUE"))
    await asyncio.to_thread(until_the_next_second)
    changed = await site.sync(configuration)
    assert (changed.full, done(changed)) == (False, {"change": ["jan"]})
    assert (await site.users())["jan"].state == USER_STATE_DISABLED
    assert done(await site.sync(configuration, full=True)) == {}
    assert (await site.users())["ida"].state == USER_STATE_ENABLED

    slapd.change(f"dn: {inner}\nchangetype: delete\n")
    assert done(await site.sync(configuration)) == {"disable": ["hanna"]}


async def test_removals_that_need_an_approval_do_not_delay_other_changes(
    cluster: Cluster, slapd: openldap.Slapd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    site = Site(cluster, tmp_path, "deleted", openldap.READER_PASSWORD)
    text = re.sub("groups = .*", 'filter = "(uid=gone*)"', ldap(slapd))
    configuration = site.configured(text, "departures_max = 2")
    slapd.change("".join(entry(f"gone{number}") for number in range(5)))
    assert len(done(await site.sync(configuration))["add"]) == 5

    async def approved(run: str) -> None:
        async with site.client() as client:
            await client.approve_connector("deleted", run)

    def delete(number: int) -> None:
        slapd.change(f"dn: uid=gone{number},{PEOPLE}\nchangetype: delete\n")

    for number in range(3):
        delete(number)
    waits = await site.sync(configuration, full=True)
    again = await site.sync(configuration)
    assert waits.waiting is not None
    assert again.waiting == waits.waiting, "a run that reads only changes does not find deleted people"
    await approved(waits.waiting.run)
    assert len(done(await site.sync(configuration))["disable"]) == 3

    # Many removals are due on the same day. A person who leaves on that day is disabled nevertheless.
    delete(3)
    due = site.configured(text, "departures_max = 2\nremove_after_days = 0")
    late = await site.sync(due, full=True)
    assert (done(late), late.put_off) == ({"disable": ["gone3"]}, 3)
    assert len(await site.users()) == 5
    assert late.waiting is not None
    monkeypatch.setattr(reading, "OVERLAP_S", 0)
    await asyncio.to_thread(until_the_next_second)
    for _ in range(2):
        assert (await site.sync(due)).waiting is not None, (
            "the approval is no longer needed, although nothing has changed"
        )
    await approved(late.waiting.run)
    assert len(done(await site.sync(due))["remove"]) == 4
    assert (await site.users()).keys() == {"gone4"}


async def test_an_incomplete_search_result_is_an_error(cluster: Cluster, tmp_path: Path) -> None:
    """By default, OpenLDAP returns at most 500 entries, even in pages."""
    entries = ldif(PEOPLE, "organizationalUnit") + "".join(map(entry, ("anna", "berta", "carl")))
    slapd = openldap.Slapd(tmp_path, entries, most=2)
    try:
        site = Site(cluster, tmp_path, "part", openldap.READER_PASSWORD)
        text = re.sub("groups = .*", "", ldap(slapd))
        with pytest.raises(DirectoryRefused, match="returns only a part"):
            await site.sync(site.configured(text))
    finally:
        slapd.close()


async def test_check_sync_and_status_name_foreign_members_and_failed_servers(
    cluster: Cluster, domain: samba.Domain, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    sid, local = "S-1-5-21-1111-2222-3333-1105", f"CN=With guests,{STAFF}"
    members = [f"CN=Ines,{STAFF}", f"<SID={sid}>", f"CN=S-1-5-11,CN=ForeignSecurityPrincipals,{samba.BASE}"]
    domain.change(person("Ines") + ldif(local, "group", groupType="-2147483644", member=members))
    site = Site(cluster, tmp_path, "guests", samba.READER_PASSWORD)
    with faulty_peer("dies") as peer:
        failing = f"ldaps://127.0.0.1:{peer.port}"
        text = active_directory(domain, failing).replace(VPN, local)
        synchronized = await site.sync(site.configured(text))
        assert [(each.who, each.trouble, each.where) for each in synchronized.problems] == [
            (sid, Trouble.OTHER_DOMAIN, local),
            (local, Trouble.WELL_KNOWN, ""),
        ]
        for command in (
            ["check", "--config", str(site.written(text))],
            ["status", "--lease", "guests", "--profile", str(cluster.directory / "client.toml")],
        ):
            await asyncio.to_thread(run, ["directory", *command])
            said = capsys.readouterr().out
            assert f"{sid}: is skipped, since it belongs to another domain or forest" in said
            assert f"warning: {failing} failed: " in said
