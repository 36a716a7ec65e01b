"""An example organization in Samba and in OpenLDAP, and the connector's configuration for each."""

import json
import re
import time
from collections.abc import Iterator

import pytest

from connectors.directory.plan import Action
from connectors.directory.run import Comparison
from tests.support.directory import openldap, samba
from tests.support.directory.servers import ldif
from tests.support.end_to_end.running import wait_for

STAFF = f"OU=Staff,{samba.BASE}"
VPN, INNER = f"CN=VPN,{STAFF}", f"CN=Inner (all),{STAFF}"
ENABLED, DISABLED = "544", "546"  # without a password
PEOPLE, GROUPS = f"ou=people,{openldap.BASE}", f"ou=groups,{openldap.BASE}"


def person(name: str, control: str = ENABLED, **values: str) -> str:
    given = {"userPrincipalName": f"{name}@example.test", **values}
    return ldif(f"CN={name},{STAFF}", "user", sAMAccountName=name, userAccountControl=control, **given)


def domain_entries() -> str:
    many = [f"user{number}" for number in range(8)]
    return "".join(
        [
            ldif(STAFF, "organizationalUnit"),
            person("Anna", telephoneNumber="030 901820 x12", mobile="0171 1234567", mail="anna@example.test"),
            person("Berta", telephoneNumber="ask the desk", preferredLanguage="fr-CH, en;q=0.5"),
            person("Carl", DISABLED),
            person("Dora"),
            *map(person, many),
            ldif(INNER, "group", sAMAccountName="inner", member=[f"CN={name},{STAFF}" for name in ("Berta", *many)]),
            ldif(VPN, "group", sAMAccountName="VPN", member=[f"CN=Anna,{STAFF}", f"CN=Carl,{STAFF}", INNER]),
        ]
    )


@pytest.fixture(scope="module")
def domain(tmp_path_factory: pytest.TempPathFactory) -> Iterator[samba.Domain]:
    domain = samba.Domain(tmp_path_factory.mktemp("samba") / "dc", domain_entries())
    yield domain
    domain.close()


def active_directory(domain: samba.Domain, server: str = "", further: str = "") -> str:
    return f"""
[directory]
kind = "active-directory"
servers = [{f'"{server}", ' if server else ""}"{domain.url}"]
bind_name = "{samba.READER}"
password = "file:password"
ca_file = "{domain.ca_file}"
timeout_s = 10
{further}

[[items]]
name = "VPN"
groups = ["{VPN}"]
country = "DE"
group = "vpn"
language = "de"
"""


def done(compared: Comparison) -> dict[str, list[str]]:
    """The names of changed users, without the domain, by action."""
    return {
        action.value: names
        for action in Action
        if (names := [change.user_id.partition("@")[0] for change in compared.changes if change.action is action])
    }


def grouped(text: str, *groups: str) -> str:
    """The configuration with these groups."""
    return re.sub("groups = .*", lambda _: f"groups = {json.dumps(groups)}", text)


def entry(name: str, **values: str) -> str:
    return ldif(f"uid={name},{PEOPLE}", "inetOrgPerson", uid=name, cn=name, sn=name, **values)


@pytest.fixture(scope="module")
def slapd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[openldap.Slapd]:
    entries = [
        ldif(PEOPLE, "organizationalUnit"),
        ldif(GROUPS, "organizationalUnit"),
        entry("anna", mobile="0171 1234567", mail="anna@example.org", preferredLanguage="de"),
        *map(entry, ("berta", "carl", "dora", "2021_17")),
        # A name that some LDAP libraries refuse.
        ldif(f"cn=Room #2,{PEOPLE}", "inetOrgPerson", uid="room", sn="room"),
        # Groups that contain each other, with names that are spelled differently from those of the entries.
        ldif(f"cn=staff,{GROUPS}", "groupOfNames", member=[f"uid=anna,{PEOPLE}", f"cn=sales,{GROUPS}"]),
        ldif(f"cn=sales,{GROUPS}", "groupOfNames", member=[f"UID=Berta, {PEOPLE}", f"cn=staff,{GROUPS}"]),
        ldif(f"cn=unix,{GROUPS}", "posixGroup", gidNumber="100", memberUid=["carl", "2021_17"]),
    ]
    slapd = openldap.Slapd(tmp_path_factory.mktemp("slapd"), "".join(entries))
    yield slapd
    slapd.close()


def ldap(slapd: openldap.Slapd, further: str = "") -> str:
    return f"""
[directory]
kind = "ldap"
servers = ["{slapd.url}"]
bind_name = "{openldap.READER}"
password = "file:password"
{further or f'ca_file = "{slapd.ca_file}"'}

[[items]]
name = "staff"
groups = ["cn=staff,{GROUPS}", "cn=unix,{GROUPS}"]
base = "{PEOPLE}"
country = "DE"
method = "call"
pin_mode = true
"""


def until_the_next_second() -> None:
    """Wait for the next second. OpenLDAP's times are whole seconds, so later changes then have a later time."""
    second = int(time.time())
    wait_for(lambda: int(time.time()) > second, "the next second")
