"""Passwords for the account in `bind_name` reach neither Active Directory nor another RADIUS server."""

import asyncio
import socket
from contextlib import closing

import pytest

from cluster.services.problems.services import own_user_of
from frontends.password.access import LdapAccess
from frontends.password.directories import Directories
from frontends.password.options import LdapOptions
from frontends.site import services
from tests.radius.upstreams import upstream
from tests.support.directory import examples, openldap, samba
from tests.support.directory.hidden import Connector, domain
from tests.support.directory.servers import ldif, modification
from tests.support.radius.asking import REJECT, Gateway, access_request
from tests.support.radius.in_process import FakeCluster, client, serving, written
from tests.support.rules.organization import organization
from watchword.access import Requirement

__all__ = ["domain"]
SENT = "a stranger's password has reached another server"
OWN = f"cn=Watchword Service,{openldap.BASE}"
ENTRIES = ldif(examples.PEOPLE, "organizationalUnit") + ldif(
    OWN, "inetOrgPerson", sn="Service", uid="svc-mfa", userPassword="Reader-12345"
)


class Cluster(FakeCluster):
    forwards = False

    async def is_user_active(self, name):
        return name in self.users

    async def assess(self, *_, **__):
        return Requirement(kind="FORWARD" if self.forwards else "SECOND_FACTOR")


@pytest.fixture(scope="module")
def slapd(tmp_path_factory):
    with closing(openldap.Slapd(tmp_path_factory.mktemp("slapd"), ENTRIES)) as started:
        yield started


@pytest.mark.parametrize("how", ["radius", "relay", "forward", "looked up"])
async def test_no_other_radius_server_gets_a_password_for_the_own_account(tmp_path, slapd, how):
    """With a directory, the account is known only by a distinguished name that is outside the base."""
    with socket.socket(type=socket.SOCK_DGRAM) as other:
        other.bind(("127.0.0.1", 0))
        other.setblocking(False)
        table, cluster = upstream(other.getsockname()[1]), Cluster()
        text = 'bind_names = ["svc-mfa@corp.example"]\n' + client(f'password = "{how}"', 'phones = "hold"') + table
        if how == "forward":
            cluster.forwards = True
            text = text.replace('"forward"', '"passcode"').replace("[upstream]", "[forward]")
        elif how == "looked up":
            written(tmp_path / "reader", "Reader-12345")
            text = client('password = "radius"') + table
            text += f'[ldap]\nservers = ["{slapd.url}"]\nca_file = "{slapd.ca_file}"\nbase = "{examples.PEOPLE}"\n'
            text += f'bind_name = "{OWN}"\npassword = "file:reader"\n'
        receive = asyncio.create_task(asyncio.get_running_loop().sock_recv(other, 4096))
        async with serving(tmp_path, text, cluster) as running:
            with Gateway() as gateway:
                for name in ("svc-mfa", "CORP\\SVC-MFA", "svc-mfa@corp.example"):
                    asking = asyncio.create_task(gateway.sign_in(running.port, name, "a guess"))
                    await asyncio.wait([asking, receive], return_when=asyncio.FIRST_COMPLETED)
                    assert not receive.done(), SENT
                    assert asking.result().code == REJECT
                cluster.users.add("svc-mfa")
                await gateway.send(access_request("svc-mfa", "a guess").RequestPacket(), running.port)
                assert b"svc-mfa" in await receive


def test_the_site_file_gives_the_names_to_a_server_that_passes_passwords_on():
    tables = {"directory": {"bind_name": "one"}, "directories": {"b": {"bind_name": "two"}}, "applications": {}}
    machine = services.MachineOptions()
    assert "bind_names" not in services._radius(tables, machine)
    for table in ("upstream", "forward"):
        assert services._radius(tables | {"radius": {table: {}}}, machine)["bind_names"] == ["one", "two"]


async def test_a_run_notices_that_an_item_selects_the_own_account(tmp_path, slapd):
    async with organization(tmp_path) as org:
        text = examples.ldap(slapd).partition("[[items]]")[0].replace(openldap.READER, OWN.upper())
        await Connector(org, tmp_path, "Reader-12345", f'{text}[[items]]\nname = "all"').sync()
        assert own_user_of(org.node.state, "directory") == "svc-mfa"


@pytest.mark.long
@pytest.mark.timeout(300)
async def test_active_directory_does_not_lock_the_own_account(domain):
    domain.change(modification(samba.BASE, "lockoutThreshold", "3"))
    names = ("watchword", "WATCHWORD@example.test", "EXAMPLE\\watchword", "example.test/Watchword")
    for bind_name in (samba.READER, "EXAMPLE\\watchword", f"CN=watchword,CN=Users,{samba.BASE}"):
        table = LdapOptions((domain.url,), bind_name=bind_name, base=samba.BASE, timeout_s=30)
        directories = Directories([table], [LdapAccess(domain.ca_file, samba.READER_PASSWORD)])
        found = await asyncio.gather(*(directories.check(name, "a guess", name) for name in names * 3))
        assert {each.because for each in found} == {"own_account"}
        assert (await directories.look_up("anna")).directory_id
        assert "watchword" in await directories._directories[0].own_names()
