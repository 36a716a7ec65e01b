"""A site with a RADIUS server that takes disconnects, and users who are connected."""

import pytest

from cluster.state.invariants import find_violations
from tests.support.rules.directory import Connector
from tests.support.rules.permitting import permit
from watchword.v1 import disconnects_pb2 as messages
from watchword.v1 import people_pb2 as people
from watchword.v1.settings_pb2 import Settings

GATEWAY = bytes([192, 0, 2, 1])
APPLICATIONS = {
    "vpn": {"kind": "radius", "password": "passcode", "disconnect_servers": ["192.0.2.1:3799"]},
    "wifi": {"kind": "radius", "password": "passcode", "disconnect_servers": ["192.0.2.2:3799"]},
    "intranet": {"kind": "saml", "name": "Intranet"},
}
STAYED, KICKED = "a user who has lost access stays connected", "a user was disconnected without cause"


class Gateways:
    """The calls of a site's RADIUS server."""

    async def start(self, org):
        self.org = org
        await self.permit()
        self.client = await org.service("radius")
        return self

    async def permit(self, *groups):
        await permit(self.org, {"vpn": groups}, APPLICATIONS, radius=["vpn", "wifi"], saml=["intranet"], directory=[])

    async def connect(self, *users, name=""):
        for each in users:
            assert await self.client.record_signed_in(each, "vpn", (name or each).encode(), GATEWAY)

    async def take(self, *finished):
        """All that is due, as a server takes it."""
        found = []
        while (taken := await self.client.take_disconnects(["vpn", "wifi"], finished)).more:
            found, finished = [*found, *taken.disconnects], ()
        return found

    async def answer(self, result="ENDED"):
        """Answer all that is due, and return the names."""
        taken, value = await self.take(), messages.DisconnectResult.Value(f"DISCONNECT_RESULT_{result}")
        await self.take(*(messages.FinishedDisconnect(disconnect_id=e.disconnect_id, result=value) for e in taken))
        return sorted(each.name.decode() for each in taken)

    async def receipts(self, user="anna"):
        found = (await self.org.operator.explain_person(user)).disconnects
        return {name: messages.DisconnectResult.Name(e.result)[18:] for e in found for name in e.applications}

    def events(self, *kinds):
        return [(e.kind, e.user_id, e.subject) for e in self.org.node.recorded if e.kind in kinds]


@pytest.fixture
async def gateways(org):
    """Disconnects are sent at once. test_disconnect_limit.py has the limit, which makes them wait for further ones."""
    await org.operator.set_settings(Settings(disconnects_max=0))
    made = await Gateways().start(org)
    await org.add("anna", group="VPN")
    await org.add("ben", group="VPN")
    await made.permit("local:VPN")
    await made.connect("anna", name="CORP\\Anna")
    await made.connect("ben")
    assert await made.take() == []
    yield made
    assert not list(find_violations(org.node.state))


@pytest.fixture
async def directory(org, gateways):
    """Eight synchronized users are connected, as members of a directory's group."""
    connector = await Connector.of(org)
    connector.users = [f"user{number}" for number in range(8)]
    for each in connector.users:
        assert not await connector.put(each, f"id-{each}")
    await org.role("connector").put_connector(connector.lease, b"")
    await connector.store_groups(dict.fromkeys(connector.users, ("remote",)), ["remote"])
    await gateways.permit("local:VPN", "directory:remote")
    await gateways.connect(*connector.users)
    assert await gateways.take() == []
    return connector


async def synchronize(directory, memberships, allowed=2):
    await directory.store_groups(memberships, ["remote"])
    return await directory.org.role("connector").settle_disconnects(directory.lease, allowed)


async def set_group(org, user, group):
    assert await org.operator.put_people([people.PersonChange(user_id=user, person=people.Person(group=group))]) == [
        None
    ]
