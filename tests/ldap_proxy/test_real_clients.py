"""SSSD and Java's JNDI use the proxy."""

import asyncio
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from tests.ldap_proxy import sssd
from tests.ldap_proxy.directories import PASSWORD as DOMAIN_PASSWORD
from tests.ldap_proxy.directories import directory
from tests.ldap_proxy.fixtures import OWN_PASSWORDS, REFUSED, operator, person, start
from tests.support.debian_packages import packages, program
from tests.support.end_to_end.running import code, enrol
from tests.support.ldap_proxy import messages
from tests.support.radius.freeradius import PASSWORD
from tests.support.radius.in_process import written
from tests.support.radius.openldap import PEOPLE, OpenLdap
from tests.support.services.fixtures import authority, node, server

__all__ = ["authority", "directory", "node", "operator", "server", "start"]

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]
MUST_CHANGE = {"old-password": "pwdChangedTime: 20200101000000Z", "was-reset": "pwdReset: TRUE"}


@pytest.fixture(scope="module")
def slapd(tmp_path_factory):
    """OpenLDAP lets a user change an expired password only while grace logins are left."""
    people = PEOPLE.replace("pwdMustChange", "pwdGraceAuthNLimit: 5\npwdMustChange")
    for number, (name, why) in enumerate(MUST_CHANGE.items(), 54_321):
        account = f"objectClass: posixAccount\nuidNumber: {number}\ngidNumber: {number}\nhomeDirectory: /\n{why}\n"
        people += person(f"uid={name},dc=example", name, account)
    further = f"{OWN_PASSWORDS}include /etc/ldap/schema/nis.schema\n"
    with closing(OpenLdap(tmp_path_factory.mktemp("slapd"), people, further)) as made:
        yield made


async def test_sssd_changes_an_expired_password(start, operator, tmp_path_factory):
    await asyncio.to_thread(sssd.unpack, root := tmp_path_factory.mktemp("sssd"))
    async with start(remember_s=30) as proxy:
        for name in MUST_CHANGE:
            await enrol(operator, name)
            typed = (name, f"{PASSWORD},{code(0)}", "Another-one")
            result, output = await asyncio.to_thread(sssd.change_password, root, proxy.port, proxy.ca_file, *typed)
            assert result == 0, output + proxy.log.getvalue()
            assert await proxy.bind(name, f"{PASSWORD},{code(1)}") == REFUSED
            assert await proxy.bind(name, f"Another-one,{code(1)}") == 0


async def output_of(*command):
    done = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, timeout=300, check=False)
    return done.returncode, done.stdout + done.stderr


@pytest.mark.parametrize("directory", ["samba"], indirect=True)
async def test_jndi_searches_from_the_root_of_a_domain(directory, start, tmp_path):
    packages("default-jdk-headless")
    ldap = {"servers": [directory.url], "ca_file": str(directory.ca_file), "base": directory.base}
    ldap |= {"bind_name": directory.reader, "password": f"file:{written(tmp_path / 'reader', directory.password)}"}
    java = (program("java", "default-jdk-headless"), str(Path(__file__).with_name("Search.java")))

    def search(proxy, counter):
        account = (directory.names[0], f"{DOMAIN_PASSWORD},{code(counter)}")
        return output_of(*java, f"ldap://127.0.0.1:{proxy.port}", *account, directory.base, "(cn=alice)")

    async with start(ldap=ldap, allow_plain=True, referrals=True) as proxy:
        assert "PartialResultException" in (await search(proxy, 0))[1]
    async with start(ldap=ldap, allow_plain=True) as proxy:
        result, output = await search(proxy, 1)
        assert (result, directory.names[0] in output) == (0, True), output
        _, root = await output_of("ldapsearch", "-x", "-H", f"ldap://127.0.0.1:{proxy.port}", "-b", "", "-s", "base")
        assert ("namingContexts" in root, "SASL" in root) == (True, False)
        application, refusals = await proxy.connect(), set()
        for name in ("alice@example.test", "nobody@example.test"):
            await application.write(messages.bind(name, "wrong"))
            refusals.add(await application.read())
        assert [b"data 52e" in each for each in refusals] == [True]
