"""Random sign-ins, renames, lost packets, reboots and revocations, with the RADIUS server's code and model gateways.

1. No receipt says that all is closed while a session from before the revocation is open.
2. Nobody else's session ends. The manual's exception: a name that has passed on also ends its former user's sessions.
3. A gateway that finds sessions by name is asked in the end, unless the receipt or the manual names a limit.
"""

from collections import Counter
from dataclasses import dataclass
from random import Random
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from cluster.state.disconnects import queue
from connectors.lease import run_under_lease
from frontends import disconnects as delivery
from frontends.addresses import parse_address
from frontends.radius import disconnects, packets
from frontends.radius.packets import Code, Hop, Type
from tests.rules.gateways import KICKED, STAYED, Gateways
from tests.support.long import long_except
from watchword.v1.disconnects_pb2 import Disconnect
from watchword.v1.people_pb2 import PersonChange

SECRET = b"the secret of the gateways"
NAMES = ("anna", "ben", "carl", "dora", "emil")
SPELLINGS = (*["{}".format] * 6, str.title, str.upper, "corp\\{}".format, "{}@corp".format, "anonymous".format)
BY_NAME, BY_ADDRESS, BY_SESSION_ID = 1, 8, 44  # the attribute that a gateway needs
ALL_CLOSED = {"ENDED", "NO_SIGN_IN"}
FALSE = "the receipt is false"


@dataclass(eq=False)
class Tunnel:
    account: str
    name: bytes
    is_revoked: bool = False
    is_renamed: bool = False
    has_passed_on: bool = False
    is_excused: bool = False  # its name has signed in again at its gateway, or was withheld


class ModelGateway:
    def __init__(self, number, random):
        self.address, self.tunnels = parse_address(f"192.0.2.{number}:3799", "gateway"), []
        self.needs = random.choice((BY_NAME, BY_NAME, BY_NAME, BY_ADDRESS, BY_SESSION_ID))
        self.cause, self.fold = random.choice((0, 503, 503, 402)), random.choice((bytes, bytes.lower))

    def answer(self, request):
        asked = dict(packets.attributes_of(request[20:]))
        ended = [e for e in self.tunnels if self.needs in asked and self.fold(e.name) == self.fold(asked[BY_NAME])]
        self.tunnels = [each for each in self.tunnels if each not in ended]
        cause = [(Type.ERROR_CAUSE, self.cause.to_bytes(4, "big"))] * bool(self.cause and not ended)
        code = Code.DISCONNECT_ACK if ended else Code.DISCONNECT_NAK
        return ended, packets.accounting_packet(code, request[1], cause, Hop(SECRET, request[4:20]))


class History:
    def __init__(self, org, seed):
        self.org, self.random, self.seen, self.steps, self.loss = org, Random(seed), Counter(), [], 0.15
        self.gateways = [ModelGateway(each + 1, self.random) for each in range((2, 7, 1, 3)[seed % 4])]
        self.spellings = SPELLINGS if seed % 3 else SPELLINGS[:1]
        self.users, self.revoked, self.ended, self.names = {}, set(), [], {}  # users and names are by their accounts

    async def start(self):
        self.site = await Gateways().start(self.org)
        listed = tuple(each.address for each in self.gateways)
        client = SimpleNamespace(options=SimpleNamespace(name="vpn"), secret=SECRET, disconnect_servers=listed)
        self.send = disconnects.senders_of([client])["vpn"]
        for each in NAMES[:3]:
            await self.hire(each)

    async def exchange(self, server, request, is_authentic, _seconds):
        """The network, which may lose the request or the answer."""
        if self.random.random() < self.loss:
            raise TimeoutError
        ended, reply = next(each for each in self.gateways if each.address == server).answer(request)
        self.ended += ended
        if self.random.random() < self.loss or not is_authentic(reply):
            raise TimeoutError
        return reply

    def tunnels(self, account=None):
        return [one for each in self.gateways for one in each.tunnels if account in {None, one.account}]

    async def put(self, name, account, former=""):
        change, client = (
            PersonChange(user_id=name, source_id=account, former_user_id=former),
            self.org.role("connector"),
        )
        assert await run_under_lease(client, "directory", lambda lease: client.put_people([change], lease=lease)) == [
            None
        ]

    async def hire(self, name):
        self.users[account := f"{name}-{len(self.steps)}"] = name
        await self.put(name, account)

    async def sign_in(self, account):
        gateway, name = (
            self.random.choice(self.gateways),
            self.random.choice(self.spellings)(self.users[account]).encode(),
        )
        self.steps.append(f"  as {name} at {gateway.address}")
        await self.org.operator.enable_user(self.users[account])
        assert await self.site.client.record_signed_in(self.users[account], "vpn", name, gateway.address.host.packed)
        for each in (each for each in self.tunnels() if each.name.lower() == name.lower()):
            each.has_passed_on |= each.is_renamed and each.account != account
            each.is_excused |= each.is_revoked and each in gateway.tunnels
        gateway.tunnels.append(Tunnel(account, name))
        self.names.setdefault(account, {}).pop(name, None)
        self.names[account][name] = None
        for each in self.tunnels(account):  # the manual's limit of four names
            each.has_passed_on |= each.name not in [*self.names[account]][-4:]

    async def rename(self, account):
        name = self.random.choice([each for each in NAMES if each not in self.users.values()])
        await self.put(name, account, self.users[account])
        self.users[account] = name
        for each in self.tunnels(account):
            each.is_renamed = True

    async def revoke(self, account):
        await self.random.choice((self.org.operator.disable_user, self.org.operator.report_lost))(self.users[account])
        self.revoked.add(account)
        is_withheld = (await self.site.receipts(self.users[account]))["vpn"] == "SHARED_NAME"
        for each in self.tunnels(account):
            each.is_revoked, each.is_excused = True, is_withheld

    async def replace_by_namesake(self, account):
        await self.revoke(account)
        await self.org.operator.delete_user(name := self.users.pop(account))
        await self.hire(name)

    async def reboot(self, _account):
        self.random.choice(self.gateways).tunnels.clear()

    async def deliver(self, _account=None):
        """The server may be rebooted before it has reported the answers."""
        self.org.node.now_ms += self.random.choice((queue.RETRY_MS, queue.RETRY_MS_MAX))
        for each in await self.site.take():
            finished = await delivery._send_all(self.send, [each], Mock())
            for one in self.ended:
                is_own = one.account in self.revoked and each.name in self.names[one.account]  # another spelling
                assert one.is_revoked or one.has_passed_on or (is_own and one.name != each.name), f"{KICKED}: {one}"
                self.seen["ended tunnel"] += 1
            self.ended.clear()
            if self.random.random() >= self.loss:
                await self.site.client.take_disconnects([], finished)

    async def step(self):
        weights = {self.sign_in: 10, self.deliver: 8, self.revoke: 3, self.rename: 1, self.reboot: 1}
        (operation,) = self.random.choices([*weights, self.replace_by_namesake], [*weights.values(), 1])
        account = self.random.choice([*self.users])
        self.steps.append(f"{operation.__name__} {account}")
        await operation(account)
        await self.judge()

    async def judge(self):
        for account in sorted(self.revoked & self.users.keys()):
            result = (await self.site.receipts(self.users[account]))["vpn"]
            self.seen[result] += 1
            assert result not in ALL_CLOSED or not any(e.is_revoked for e in self.tunnels(account)), (
                f"{FALSE}: {account}"
            )

    async def finish(self):
        self.loss = 0
        self.org.node.now_ms += queue.RETRY_MS_MAX
        await self.deliver()
        await self.judge()
        for each in (one for gateway in self.gateways if gateway.needs == BY_NAME for one in gateway.tunnels):
            assert not each.is_revoked or each.is_excused or each.has_passed_on, f"{STAYED}: {each}"


@pytest.mark.parametrize("seed", long_except(range(36), 0, 1, 3))
async def test_a_random_history(org, monkeypatch, seed):
    history = History(org, seed)
    monkeypatch.setattr(disconnects, "exchange", history.exchange)
    await history.start()
    try:
        for _ in range(120):
            await history.step()
        await history.finish()
    except AssertionError as error:
        error.add_note("\n".join(history.steps))
        raise
    assert history.seen["ended tunnel"] or all(each.needs != BY_NAME for each in history.gateways)


async def test_one_gateways_confirmation_does_not_speak_for_another(org, monkeypatch):
    history = History(org, 0)
    monkeypatch.setattr(disconnects, "exchange", history.exchange)
    await history.start()
    for gateway, needs in zip(history.gateways, (BY_NAME, BY_ADDRESS), strict=True):
        gateway.needs, gateway.cause = needs, 503
    account = next(iter(history.users))
    while not all(each.tunnels for each in history.gateways):
        await history.sign_in(account)
    await history.revoke(account)
    await history.finish()
    assert history.seen["PARTLY_ENDED"]


@pytest.mark.parametrize(("used", "result"), [(1, delivery.ENDED), (20, delivery.PARTLY_ENDED)])
async def test_only_the_gateway_of_the_sign_in_can_confirm_its_end(monkeypatch, used, result):
    monkeypatch.setattr(disconnects, "_ask", AsyncMock(return_value=(delivery.ENDED, "")))
    client = SimpleNamespace(secret=SECRET, disconnect_servers=(parse_address("192.0.2.1:3799", "gateway"),))
    outcome = await disconnects._disconnect(client, Disconnect(name=b"anna", places=[bytes((192, 0, 2, used))]))
    assert outcome == (result, ""), FALSE
