"""People of an organisation: from its domain into the cluster, with a PIN by mail, through its RADIUS server, and out.

All servers are real. The leader and the working connector are killed meanwhile.
"""

import asyncio
import os
import signal
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.directory import samba
from tests.support.directory.servers import ldif, modification
from tests.support.directory.site import Site, connector_profile
from tests.support.end_to_end.running import SECRET_BYTES, Cluster, Process, code, wait_for
from tests.support.mail import postfix
from tests.support.mail.messages import pin_in, text_of
from tests.support.radius.asking import ACCEPT, REJECT, Gateway
from tests.support.radius.freeradius import FreeRadius
from tests.support.radius.serving import RadiusServers, frontend
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP
from watchword.v1.settings_pb2 import OATH_PIN_REQUIRED, Settings

pytestmark = pytest.mark.timeout(900)

COUNT = int(os.environ.get("WATCHWORD_PEOPLE", "1000"))
LONG_S = 400.0
STAFF = f"OU=Staff,{samba.BASE}"
DISABLED = "546"
ANNA = "anna@example.test"

DIRECTORY = """
[directory]
kind = "active-directory"
servers = ["{url}"]
bind_name = "{reader}"
password = "file:password"
ca_file = "{ca_file}"

[[items]]
name = "VPN"
groups = ["CN=VPN,{staff}"]
country = "DE"
pin_mode = true
mail = true

[[items]]
name = "everybody else"
base = "{staff}"
"""
MAIL = """
profile = "{profile}"
sender = "Watchword <watchword@example.org>"

[server]
host = "127.0.0.1"
port = {port}
tls = "none"

[enrolment]
url = "{url}"
"""
ENROLMENT_URL = "https://mfa.example.test/enrol"
RADIUS = """
[[clients]]
name = "vpn"
addresses = ["127.0.0.1"]
secret = "file:secret"
"""


def person(name: str, **values: str) -> str:
    given = {"userPrincipalName": f"{name}@example.test", "sAMAccountName": name, "userAccountControl": "544", **values}
    return ldif(f"CN={name},{STAFF}", "user", **given)


def organisation() -> str:
    """Anna is in a group of the VPN's group, Berta, who has no phone, in the VPN's group, and the others in none."""
    return "".join(
        [
            ldif(STAFF, "organizationalUnit"),
            person("anna", mail=f"anna@{postfix.DOMAIN}", telephoneNumber="030 901820"),
            person("berta", mail=f"berta@{postfix.DOMAIN}"),
            person("carl", mail=f"carl@{postfix.DOMAIN}", telephoneNumber="030 901821"),
            *(person(f"person{number}") for number in range(COUNT)),
            ldif(f"CN=Sales,{STAFF}", "group", sAMAccountName="Sales", member=f"CN=anna,{STAFF}"),
            ldif(f"CN=VPN,{STAFF}", "group", sAMAccountName="VPN", member=[f"CN=Sales,{STAFF}", f"CN=berta,{STAFF}"]),
        ]
    )


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    """Closes all that was started, in reverse order."""
    with ExitStack() as stack:
        yield stack


async def count(site: Site) -> int:
    """The number of users that the connector keeps."""
    found, token = 0, ""
    async with site.cluster.client(timeout_s=30.0) as client:
        while True:
            page = await client.list_users(source=site.lease, page_size=1000, page_token=token)
            found, token = found + len(page.users), page.next_page_token
            if not token:
                return found


async def until(site: Site, number: int) -> None:
    async with asyncio.timeout(LONG_S):
        while await count(site) < number:  # noqa: ASYNC110
            await asyncio.sleep(0.5)


@pytest.mark.long
async def test_an_organisation_s_users_sign_in_until_they_leave(tmp_path: Path, stack: ExitStack) -> None:
    def started(*arguments: str) -> Process:
        process = Process(*arguments)
        stack.callback(process.close)
        return process

    domain = await asyncio.to_thread(samba.Domain, tmp_path / "dc", organisation())
    stack.callback(domain.close)
    cluster = await asyncio.to_thread(Cluster.start, tmp_path / "cluster")
    stack.callback(cluster.close)
    async with cluster.client(timeout_s=30.0) as client:
        await client.set_settings(Settings(oath_pin=OATH_PIN_REQUIRED, pin_initial_kept=True))

    # All of them, while the connector is killed, and then the leader.
    site = Site(cluster, tmp_path, "directory", samba.READER_PASSWORD)
    text = DIRECTORY.format(url=domain.url, reader=samba.READER, ca_file=domain.ca_file, staff=STAFF)
    configuration = str(await asyncio.to_thread(site.written, text))
    first = started("connector", "directory", "--config", configuration)
    await until(site, COUNT // 10)
    assert first.end(signal.SIGKILL) == -signal.SIGKILL
    second = started("connector", "directory", "--config", configuration)
    async with cluster.client(timeout_s=30.0) as client:
        (lease,) = await client.list_leases()
        await client.release_lease(lease.name, lease.epoch)  # otherwise it would end by itself after half a minute
    await until(site, COUNT // 3)
    await asyncio.to_thread(cluster.kill, await cluster.leader())
    await until(site, COUNT + 3)
    await asyncio.to_thread(second.says, "synchronised")
    assert await count(site) == COUNT + 3

    # Anna gets her PIN and Berta the link to enrol. The others get no mail: their item does not send any.
    mailboxes = await asyncio.to_thread(postfix.Postfix, "anna", "berta", "berta.c")
    stack.callback(mailboxes.close)
    mail = tmp_path / "mail.toml"
    profile = connector_profile(cluster)
    mail.write_text(MAIL.format(profile=profile, port=mailboxes.ports["none"], url=ENROLMENT_URL))
    async with cluster.client(timeout_s=30.0) as client:
        assert (await client.list_mail()).waiting == 2
    mailer = started("connector", "mail", "--config", str(mail))
    (message,) = await asyncio.to_thread(mailboxes.arrived, "anna")
    pin = pin_in(message)
    (enrolment,) = await asyncio.to_thread(mailboxes.arrived, "berta")
    assert ENROLMENT_URL in text_of(enrolment)
    assert "PIN" not in text_of(enrolment)
    await asyncio.to_thread(wait_for, lambda: mailer.output.count("mail_sent") == 2, "both to be written down")

    # The VPN's RADIUS server forwards to ours, which asks the cluster.
    async with cluster.client(timeout_s=30.0) as client:
        assert (await client.list_mail()).waiting == 0
        await client.add_token(ANNA, TOKEN_TYPE_HOTP, secret=SECRET_BYTES)
    servers = RadiusServers(await asyncio.to_thread(frontend, cluster))
    stack.callback(servers.close)
    port = await asyncio.to_thread(servers.start, RADIUS)
    (tmp_path / "freeradius").mkdir()
    proxy = await asyncio.to_thread(FreeRadius, tmp_path / "freeradius", [port])
    stack.callback(proxy.close)
    with Gateway() as gateway:

        async def sign_in(passcode: str) -> int:
            return int((await gateway.sign_in(proxy.proxy, ANNA, passcode)).code)

        assert await sign_in(code(0)) == REJECT, "a code without the PIN"
        assert await sign_in(pin + code(0)) == ACCEPT
        await asyncio.to_thread(domain.change, modification(f"CN=anna,{STAFF}", "userAccountControl", DISABLED))
        await asyncio.to_thread(domain.change, modification(f"CN=berta,{STAFF}", "mail", f"berta.c@{postfix.DOMAIN}"))
        synchronised = await site.sync(site.configured(text))
        assert (synchronised.full, len(synchronised.changes)) == (False, 2)
        assert await sign_in(pin + code(1)) == REJECT, "her account is disabled"

    # Berta gets mail at her old address and at her new one.
    for name, number in (("berta", 2), ("berta.c", 1)):
        found = await asyncio.to_thread(mailboxes.arrived, name, number)
        assert sum("mail address" in text_of(each) for each in found) == 1
