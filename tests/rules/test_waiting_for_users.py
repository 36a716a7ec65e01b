"""With `forward.wait_for_user`, the previous server has time to call the user, and the phone rings once."""

import asyncio
import json
import re
import textwrap
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, closing
from pathlib import Path
from typing import Any

import pytest

from connectors.outgoing import reported_failures
from frontends.errors import ConfigurationError
from frontends.radius.server import Server
from frontends.sign_in import admission
from frontends.sign_in.cluster import WatchwordCluster
from tests.rules.calling_server import CallingServer
from tests.support.long import long_except
from tests.support.radius import manual
from tests.support.radius.asking import ACCEPT, CHALLENGE, REJECT, Gateway, access_request, free_udp_ports, proven
from tests.support.radius.freeradius import PASSWORD
from tests.support.radius.in_process import Running, client, configured, serving
from tests.support.rules.front_ends import asked, message_of
from tests.support.rules.organization import Organization
from tools.site import changes
from watchword.v1 import console_pb2 as console

GUIDE = manual.MOVING.with_name("nps-extension.md")
USERS = ("anna", "ben", "cleo", "dora")
PATIENT = "127.0.0.2"  # a gateway that always waits long enough for a busy machine
RANG_AGAIN = "the phone has rung again"
SITE = """
[radius.forward]
servers = ["192.0.2.30:1812"]
secret = "secret:nps"
{}
[applications.vpn]
kind = "radius"
password = "passcode"
addresses = ["192.0.2.10"]
secret = "secret:vpn"
{}
"""
WAITING_SITE = SITE.format("wait_for_user = true", "timeout_s = 60")


@pytest.fixture
def first(tmp_path: Path) -> Iterator[CallingServer]:
    with closing(CallingServer(tmp_path / "first")) as server:
        yield server


@pytest.fixture
def second(tmp_path: Path) -> Iterator[CallingServer]:
    with closing(CallingServer(tmp_path / "second")) as server:
        yield server


@asynccontextmanager
async def forwarding(org: Organization, folder: Path, timeout_s: float, *ports: int) -> AsyncIterator[list[Running]]:
    """Two of Watchword's servers. They would give up on a server that is not known to call users after 0.2 s."""
    for user in USERS:
        await org.add(user, token=False)
    await org.apply(manual.blocks()["forwarding"].replace('"vpn"', '"vpn", "patient"'))
    options = client(f"timeout_s = {timeout_s}", 'password = "ignored"')
    options += client("timeout_s = 15", 'password = "ignored"').replace("vpn", "patient").replace("127.0.0.1", PATIENT)
    options += f'[forward]\nservers = {[f"127.0.0.1:{port}" for port in ports]}\nsecret = "file:secret"\n'
    options += "timeout_s = 0.2\nwait_for_user = true\n"
    async with AsyncExitStack() as stack:
        cluster: Any = WatchwordCluster(org.frontend, await stack.enter_async_context(org.frontend.stream()))
        yield [await stack.enter_async_context(serving(folder, options, cluster)) for _ in range(2)]


async def is_accepted(server: Running, user: str) -> bool:
    with Gateway(PATIENT) as gateway:
        return (await gateway.ask(access_request(user, PASSWORD), server.port)).code == ACCEPT


def problem_of(server: CallingServer | int) -> str:
    """What `watchword status` would say about the server."""
    return reported_failures().get(("radius", f"127.0.0.1:{getattr(server, 'port', server)}"), "")


async def until_held(server: Server, count: int) -> None:
    async with asyncio.timeout(5):
        while server._sign_in.held < count:  # noqa: ASYNC110  # the server has no event for this
            await asyncio.sleep(0.01)


@pytest.mark.parametrize("takes_s", long_except([1, 45], 1))
@pytest.mark.timed
async def test_the_phone_rings_once_while_the_gateway_repeats_the_request_at_both_servers(
    org: Organization, tmp_path: Path, first: CallingServer, second: CallingServer, takes_s: int
) -> None:
    async with forwarding(org, tmp_path, 60, first.port, second.port) as servers:
        with Gateway() as gateway:
            packet = access_request("anna", PASSWORD)
            for _ in range(4):
                for each in servers:
                    await gateway.send(packet.RequestPacket(), each.port)
                await first.until_ringing("anna")
                await asyncio.sleep(takes_s / 4)  # the user looks for the phone
            first.decide("anna")
            assert [proven(packet, await gateway.receive()).code for _ in servers] == [ACCEPT] * 2, "it has not waited"
        first.decide("ben", approves=False)
        assert (await asked(servers[0].port, "ben", PASSWORD)).code == REJECT
        assert (await asked(servers[0].port, "cleo", "wrong")).code == REJECT
    assert (first.rings, second.rings) == (["anna", "ben"], []), RANG_AGAIN


async def test_a_call_that_outlasts_the_memory_of_request_ids_is_not_made_again(
    org: Organization, tmp_path: Path, first: CallingServer
) -> None:
    async with forwarding(org, tmp_path, 120, first.port) as (one, other):
        with Gateway() as gateway:
            packet = access_request("anna", PASSWORD)
            await gateway.send(packet.RequestPacket(), one.port)
            await first.until_ringing("anna")
            org.node.now_ms += 110_000
            await gateway.send(packet.RequestPacket(), other.port)
            await until_held(other.server, 1)
            first.decide("anna")
            assert [proven(packet, await gateway.receive()).code for _ in range(2)] == [ACCEPT] * 2
    assert first.rings == ["anna"], RANG_AGAIN


async def test_silence_is_a_rejection_in_time_and_the_next_sign_in_goes_to_another_server(
    org: Organization, tmp_path: Path, first: CallingServer, second: CallingServer
) -> None:
    second.decide("anna")
    async with forwarding(org, tmp_path, 3, first.port, second.port) as (one, other):
        with Gateway() as gateway:
            packet = access_request("anna", PASSWORD)
            await gateway.send(packet.RequestPacket(), one.port)
            (answer,) = await asyncio.gather(asyncio.wait_for(gateway.receive(), 3), return_exceptions=True)
            assert isinstance(answer, bytes), "the gateway would try again"
            assert proven(packet, answer).code == REJECT, RANG_AGAIN
            assert [(await gateway.ask(packet, each.port)).code for each in (one, other)] == [REJECT] * 2
        assert (first.rings, second.rings) == (["anna"], []), RANG_AGAIN
        # A packet that is sent when the time is up may not have arrived yet, but the log names each server's failure.
        assert [f":{each.port}: " in one.log.getvalue() for each in (first, second)] == [True, False], RANG_AGAIN
        assert (problem_of(first), problem_of(second)) == ("", ""), "one silence is a problem"
        assert await is_accepted(one, "anna"), "the silent server was asked again"
        assert "forwarded_without_answer" in one.log.getvalue()


async def test_a_server_has_failed_if_it_is_silent_for_three_users_in_a_row(
    org: Organization, tmp_path: Path, first: CallingServer
) -> None:
    async def ignored(*users: str) -> str:
        answers = await asyncio.gather(*(asked(one.port, each, PASSWORD) for each in users))
        assert {each.code for each in answers} == {REJECT}
        return problem_of(first)

    first.decide("dora")
    async with forwarding(org, tmp_path, 2, first.port) as (one, _):
        assert await ignored("anna", "Anna", "anna", "ben") == "", "one silence is a problem"
        assert await ignored("cleo") == "no answer for 3 users in a row", "a dead server is not reported"
        assert await is_accepted(one, "dora")
        assert await ignored("anna") == "", "an answer is forgotten"


async def test_a_closed_port_is_skipped_at_once(org: Organization, tmp_path: Path, first: CallingServer) -> None:
    closed = free_udp_ports()
    first.decide("anna")
    async with forwarding(org, tmp_path, 60, closed, first.port) as (one, _):
        assert (await asked(one.port, "anna", PASSWORD)).code == ACCEPT
        assert problem_of(closed) == "connection refused"


async def test_waiting_requests_hold_up_neither_other_users_nor_a_restart(
    org: Organization, tmp_path: Path, first: CallingServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(admission, "PLACES", 1)
    await org.add("moved")
    async with forwarding(org, tmp_path, 60, first.port) as servers:
        with Gateway() as gateway:
            packet = access_request("anna", PASSWORD).RequestPacket()
            for each in servers:
                await gateway.send(packet, each.port)
                await first.until_ringing("anna")
            for each in reversed(servers):
                asking = asyncio.wait_for(asked(each.port, "moved", "x"), 5)
                (answer,) = await asyncio.gather(asking, return_exceptions=True)
                assert getattr(answer, "code", None) == CHALLENGE, "a waiting request keeps its place"
                _, pending = await asyncio.wait([asyncio.create_task(each.server.drain())], timeout=5)
                if pending:
                    first.decide("anna")
                assert not pending, "the restart waits for the phone"


def test_only_this_option_or_hold_allow_a_long_timeout(tmp_path: Path) -> None:
    with pytest.raises(ConfigurationError, match=r"timeout_s: at most 30, .*forward\.wait_for_user"):
        configured(tmp_path, client("timeout_s = 60") + '[forward]\nservers = ["127.0.0.1:1"]\nsecret = "file:secret"')


async def test_the_guide_moves_one_group_at_a_time(org: Organization, tmp_path: Path, first: CallingServer) -> None:
    text = GUIDE.read_text()
    (listed,) = re.findall(r"(?ms)^ *```csv\n(.*?)^ *```$", text)
    (tmp_path / "phones.csv").write_text(textwrap.dedent(listed))
    commands = [line.split()[1:] for line in text.splitlines() if re.match(r" +watchword (user imp|phones gr)", line)]
    preview, importing, allowing = (
        [each.replace("phones.csv", str(tmp_path / "phones.csv")) for each in words] for words in commands
    )
    anna, ben = "anna@corp.example", "ben@corp.example"
    await org.open_phones()
    async with forwarding(org, tmp_path, 60, first.port) as (one, _):
        for user in (anna, ben):
            first.decide(user)
            await org.add(user, token=False, method="METHOD_OATH_TOKEN")
        assert [await org.command(*each) for each in (preview, importing, allowing)] == [0, 0, 0]
        assert [(await asked(one.port, user, PASSWORD)).code for user in (anna, ben)] == [ACCEPT] * 2

        await org.add(anna, token=False, group="Moved")
        prompt = await asked(one.port, anna, PASSWORD)
        assert "We are calling" in message_of(await asked(one.port, anna, "phone", after=prompt))
        assert (await asked(one.port, ben, PASSWORD)).code == ACCEPT

        await org.add(anna, token=False, group="")
        assert (await asked(one.port, anna, PASSWORD)).code == REJECT, "a user who has moved is forwarded again"
    assert first.rings == [anna, ben, ben]


async def test_the_option_changes_nobodys_access(
    org: Organization, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    async def exemptions() -> list[list[str]]:
        page = await org.operator.get_report(console.GetReportRequest(kind=console.REPORT_KIND_EXEMPTIONS))
        return [list(each.cells) for each in page.rows]

    await org.add("anna", token=False)
    for name in ("vpn", "nps"):
        await org.operator.set_secret(name, f"a secret of enough bytes for {name}".encode(), 0)
    await changes.activate(org.operator, SITE.format("", ""), 0)
    await org.apply(manual.blocks()["forwarding"])
    before = await exemptions()
    assert any("forward" in each for each in before)
    (tmp_path / "site.toml").write_text(WAITING_SITE)
    assert await org.command("site", "apply", str(tmp_path / "site.toml"), "--dry-run", "--json") == 0
    assert json.loads(capsys.readouterr().out)["changes"] == []
    await changes.activate(org.operator, WAITING_SITE, 1)
    assert await exemptions() == before

    assert await org.command("site", "revert", "1", "--yes") == 0
    assert (await org.operator.get_site()).file.decode() == SITE.format("", "")
