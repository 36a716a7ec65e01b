"""What real directories change or leave out without a trace in a person's entry."""

import asyncio
import re
import subprocess
from pathlib import Path

import pytest

from connectors.directory.users import Trouble
from connectors.errors import ConfigurationError, DirectoryRefused
from tests.support.directory import examples as directories
from tests.support.directory import openldap, samba
from tests.support.directory.examples import GROUPS, PEOPLE, STAFF, VPN, done, entry, grouped, ldap
from tests.support.directory.servers import ldif, modification
from tests.support.directory.site import Site
from tests.support.end_to_end.running import Cluster

pytestmark = pytest.mark.timeout(240)
domain, slapd = directories.domain, directories.slapd


def filtered(text: str, filter_text: str) -> str:
    return re.sub("groups = .*", f'filter = "{filter_text}"', text)


async def test_somebody_leaves_a_group_that_a_filter_names(
    cluster: Cluster, domain: samba.Domain, tmp_path: Path
) -> None:
    site = Site(cluster, tmp_path, "filter", samba.READER_PASSWORD)
    text = filtered(directories.active_directory(domain), f"(|(cn=Dora)(memberOf={VPN}))")
    assert done(await site.sync(site.configured(text))) == {"add": ["anna", "dora"]}
    domain.change(modification(VPN, "member", f"CN=Anna,{STAFF}", how="delete"))
    assert done(await site.sync(site.configured(text))) == {"disable": ["anna"]}


def move(name: str, parent: str) -> str:
    return f"dn: {name}\nchangetype: modrdn\nnewrdn: {name.partition(',')[0]}\ndeleteoldrdn: 1\nnewsuperior: {parent}\n"


async def test_somebody_is_moved_out_of_the_base_of_a_domain(
    cluster: Cluster, domain: samba.Domain, tmp_path: Path
) -> None:
    site = Site(cluster, tmp_path, "moved", samba.READER_PASSWORD)
    text = filtered(directories.active_directory(domain, further=f'base = "{STAFF}"'), "(|(cn=user1)(cn=user2))")
    assert done(await site.sync(site.configured(text))) == {"add": ["user1", "user2"]}
    domain.change(move(f"CN=user1,{STAFF}", f"CN=Users,{samba.BASE}"))
    assert done(await site.sync(site.configured(text))) == {"disable": ["user1"]}


async def test_somebody_is_moved_out_of_the_base_in_ldap(
    cluster: Cluster, slapd: openldap.Slapd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("connectors.directory.reading.OVERLAP_S", 0)
    slapd.change(entry("moving") + entry("moved"))
    site = Site(cluster, tmp_path, "left", openldap.READER_PASSWORD)
    text = filtered(ldap(slapd, f'ca_file = "{slapd.ca_file}"\nbase = "{PEOPLE}"'), "(uid=mov*)")
    await asyncio.to_thread(directories.until_the_next_second)
    assert done(await site.sync(site.configured(text))) == {"add": ["moved", "moving"]}
    slapd.change(move(f"uid=moved,{PEOPLE}", GROUPS))
    assert done(await site.sync(site.configured(text))) == {"disable": ["moved"]}


async def test_members_who_are_not_followed_are_named(cluster: Cluster, slapd: openldap.Slapd, tmp_path: Path) -> None:
    dynamic = f"cn=dynamic,{GROUPS}"
    slapd.change(entry("unique") + entry("expired", objectClass="shadowAccount", shadowExpire="1"))
    slapd.change(ldif(f"uid=bare,{PEOPLE}", "account", uid="bare"))
    slapd.change(ldif(dynamic, "groupOfURLs", memberURL=f"ldap:///{PEOPLE}??sub?(uid=*)"))
    members = [f"uid=unique,{PEOPLE}#'0101'B", f"uid=expired,{PEOPLE}", f"uid=bare,{PEOPLE}", dynamic]
    slapd.change(ldif(f"cn=mixed,{GROUPS}", "groupOfUniqueNames", uniqueMember=members))
    site = Site(cluster, tmp_path, "mixed", openldap.READER_PASSWORD)
    first = await site.sync(site.configured(grouped(ldap(slapd), "mixed")))
    assert done(first) == {"add": ["expired", "unique"]}
    assert {each.who: each.trouble for each in first.problems} == {
        dynamic: Trouble.NO_MEMBERS,
        "bare": Trouble.NO_DETAILS,
        "expired": Trouble.MARKED,
    }


async def test_a_misspelt_attribute_removes_no_numbers(cluster: Cluster, slapd: openldap.Slapd, tmp_path: Path) -> None:
    slapd.change("".join(entry(f"called{number}", mobile=f"0171 123456{number}") for number in range(6)))
    site = Site(cluster, tmp_path, "misspelt", openldap.READER_PASSWORD)

    async def with_phones(*names: str, top: str = "") -> list[tuple[str, Trouble]]:
        text = f"{filtered(ldap(slapd), '(uid=called*)')}[attributes]\nphones = {[*names]}\n"
        return [(each.who, each.trouble) for each in (await site.sync(site.configured(text, top))).problems]

    assert await with_phones("mobile", "pager", "mobil") == [("mobil", Trouble.NOWHERE)]
    with pytest.raises(DirectoryRefused, match="6 users would lose theirs"):
        await with_phones("mobil")
    assert all(user.person.phone for user in (await site.users()).values())
    assert await with_phones() == []
    assert all(user.person.phone for user in (await site.users()).values()), "so many removals need an approval"
    assert await with_phones(top="departures_max = 6") == []
    assert not any(user.person.phone for user in (await site.users()).values())


@pytest.mark.parametrize("form", ["PEM", "DER", "UTF-16"])
def test_certificates_that_cannot_be_used_are_named(
    cluster: Cluster, slapd: openldap.Slapd, tmp_path: Path, form: str
) -> None:
    command = ["openssl", "crl2pkcs7", "-nocrl", "-certfile", str(slapd.ca_file), "-outform", form]
    is_bundle = form != "UTF-16"
    data = subprocess.check_output(command) if is_bundle else slapd.ca_file.read_text().encode("utf-16-le")
    (tmp_path / "ca").write_bytes(data)
    with pytest.raises(ConfigurationError, match="directory.ca_file: .*" + ("PKCS #7" if is_bundle else "UTF-16")):
        Site(cluster, tmp_path, "bundle", "password").configured(ldap(slapd, 'ca_file = "ca"'))
