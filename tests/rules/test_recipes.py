"""The manual's rules for RADIUS, as printed: with Samba's nested groups, the connector, and radclient."""

import asyncio
import base64
import re
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import pytest
import structlog

from connectors.directory import daemon
from connectors.directory.configuration import Configuration, load_configuration
from connectors.directory.run import synchronise
from connectors.directory.run_state import unpack_memory
from tests.rules.recipes import recipe
from tests.support.directory import samba
from tests.support.directory.servers import ldif, modification
from tests.support.radius.freeradius import radclient, state_in
from tests.support.radius.in_process import client, written
from tests.support.rules.front_ends import radius
from tests.support.rules.organization import DAY_MS, Organization
from tests.support.voice.calling import until

pytestmark = pytest.mark.timeout(280)

STAFF = f"OU=Staff,{samba.BASE}"
VPN, INNER = f"CN=VPN,{STAFF}", f"CN=Field,{STAFF}"
PASSWORD = "Correct-12345"
USERS = ("direct", "nested", "outsider")
DIRECTORY = """
servers = ["{domain.url}"]
ca_file = "{domain.ca_file}"
bind_name = "{samba.READER}"
password = "file:password"
base = "{samba.BASE}"
timeout_s = 30
"""


@pytest.fixture(scope="module")
def domain(tmp_path_factory: pytest.TempPathFactory) -> Iterator[samba.Domain]:
    entries = [
        ldif(STAFF, "organizationalUnit"),
        *(ldif(f"CN={name},{STAFF}", "user", sAMAccountName=name, userAccountControl="544") for name in USERS),
        ldif(INNER, "group", sAMAccountName="Field", member=f"CN=nested,{STAFF}"),
        ldif(VPN, "group", sAMAccountName="VPN", member=[f"CN=direct,{STAFF}", INNER]),
    ]
    domain = samba.Domain(tmp_path_factory.mktemp("samba") / "dc", "".join(entries))
    try:
        encoded = ": " + base64.b64encode(f'"{PASSWORD}"'.encode("utf-16-le")).decode()
        changes = (modification(f"CN={name},{STAFF}", "unicodePwd", encoded).replace(": : ", ":: ") for name in USERS)
        domain.change("".join(changes))
        yield domain
    finally:
        domain.close()


@dataclass
class Vpn:
    org: Organization
    folder: Path
    connector: Configuration
    port: int

    async def apply(self, text: str) -> None:
        (self.folder / "rules.toml").write_text(text)
        assert await self.org.command("rules", "apply", str(self.folder / "rules.toml"), "--yes") == 0
        found = await self.org.operator.get_rules()
        assert found.active_revision == found.revision

    async def limit(self) -> None:
        """Add the recipe's permitted groups to the VPN, and wait until the connector has read them."""
        await self.org.manage(radius=["vpn"])
        await self.org.manage(recipe("vpn-for-one-group"), radius=["vpn"])
        await until(lambda: any(each.kind == "permitted_groups_changed" for each in self.org.node.recorded))

    async def synchronize(self) -> None:
        await synchronise(self.org.role("connector"), self.connector, lambda _done, _of: None, full=False)

    async def sign_in(self, user: str, address: str = "198.51.100.7", password: str = PASSWORD) -> str:
        """What lets the user in: "password", or "code" after it. Otherwise the message of the rejection."""
        who = (f'User-Name = "{user}"', f'Calling-Station-Id = "{address}"')
        said = await asyncio.to_thread(radclient, self.port, "auth", *who, f'User-Password = "{password}"')
        if "Received Access-Challenge" in said:
            answer = (f'User-Password = "{self.org.code(user)}"', f"State = {state_in(said)}")
            said = await asyncio.to_thread(radclient, self.port, "auth", *who, *answer)
            return "code" if "Received Access-Accept" in said else said
        assert "Received Access-" in said, said
        return "password" if "Received Access-Accept" in said else "".join(re.findall('Reply-Message = "(.*)"', said))


@pytest.fixture
async def vpn(org: Organization, domain: samba.Domain, tmp_path: Path) -> AsyncIterator[Vpn]:
    """The connector's item selects the users by their container, and knows nothing of the groups."""
    written(tmp_path / "password", samba.READER_PASSWORD)
    access = DIRECTORY.format(domain=domain, samba=samba)
    (tmp_path / "directory.toml").write_text(
        f'profile = "{org.profile("connector")}"\n[directory]\nkind = "active-directory"{access}'
        f'[attributes]\nuser_name = ["sAMAccountName"]\n[[items]]\nname = "Staff"\nbase = "{STAFF}"'
    )
    connector = load_configuration(tmp_path / "directory.toml")
    running = asyncio.create_task(daemon.serve(connector, structlog.get_logger()))
    options = client('password = "ldap"', "timeout_s = 30") + f'[ldap]{access}name_attribute = "sAMAccountName"'
    try:
        await until(lambda: running.done() or any(each.kind == "lease_released" for each in org.node.recorded))
        async with radius(org.frontend, tmp_path, options) as port:
            yield Vpn(org, tmp_path, connector, port)
    finally:
        running.cancel()
        with suppress(asyncio.CancelledError):
            await running


async def test_vpn_for_one_group(vpn: Vpn, domain: samba.Domain) -> None:
    for user in USERS:
        await vpn.org.add(user)
    assert await vpn.sign_in("outsider") == "code"
    await vpn.limit()
    assert [await vpn.sign_in(user) for user in ("direct", "nested")] == ["code", "code"]
    assert "don't have access" in await vpn.sign_in("outsider")

    domain.change(modification(INNER, "member", f"CN=outsider,{STAFF}"))
    try:
        await vpn.synchronize()
        assert await vpn.sign_in("outsider") == "code"
        assert "don't have access" in await vpn.sign_in("nested")
    finally:
        domain.change(modification(INNER, "member", f"CN=nested,{STAFF}"))


async def test_a_requested_synchronization_compares_all_users(vpn: Vpn) -> None:
    await vpn.org.operator.delete_user("outsider")  # the directory has no change that would bring the user back
    vpn.org.node.recorded.clear()
    await vpn.org.operator.request_sync("directory")
    await until(lambda: any(each.kind == "lease_released" for each in vpn.org.node.recorded))
    assert (await vpn.org.operator.get_user("outsider")).user.source.id
    connector = await vpn.org.operator.get_connector("directory")
    assert unpack_memory(connector.memory).requested_ms == connector.requested_ms


async def test_no_second_factor_in_the_office(vpn: Vpn) -> None:
    await vpn.org.add("direct")
    await vpn.apply(recipe("no-factor-in-the-office"))
    assert await vpn.sign_in("direct", "192.0.2.7") == "password"
    assert await vpn.sign_in("direct", "192.0.2.7", password="wrong") == ""
    assert [await vpn.sign_in("direct", address) for address in ("198.51.100.7", "unknown")] == ["code", "code"]


async def test_a_gradual_rollout_with_an_end_date(vpn: Vpn) -> None:
    org, printed = vpn.org, "2027-03-31"
    last_day = max(org.date(1), org.date(0).fromisoformat(printed))  # the log's time can't go back to the printed day
    await vpn.limit()
    await vpn.apply(recipe("gradual-rollout").replace(printed, str(last_day)))
    assert [await vpn.sign_in(user) for user in ("direct", "nested")] == ["password", "password"]
    assert "don't have access" in await vpn.sign_in("outsider")
    await org.add("direct")
    assert await vpn.sign_in("direct") == "code"

    org.node.now_ms += ((last_day - org.date(0)).days + 1) * DAY_MS
    assert "no sign-in method" in await vpn.sign_in("nested")
    assert await vpn.sign_in("direct") == "code"
