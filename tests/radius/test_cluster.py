"""RADIUS servers with a real cluster of three nodes, also while a node or a server is down."""

import asyncio
import hashlib
import os
import secrets
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from agent.machine.client_files import stage_client_files
from factors.ms_chap import response_of
from frontends.sign_in.cluster import WatchwordCluster
from tests.radius.ms_chap import hidden_request
from tests.support.debian_packages import program
from tests.support.end_to_end.running import Cluster, Process, code, enrol
from tests.support.radius import manual
from tests.support.radius.asking import (
    ACCEPT,
    CHALLENGE,
    REJECT,
    STATE,
    Gateway,
    access_request,
    free_udp_ports,
    proven,
)
from tests.support.radius.freeradius import ANSWER, CLASSES, PASSWORD, RECEIVE_KEY, SEND_KEY, FreeRadius, radclient
from tests.support.radius.in_process import client, serving
from tests.support.radius.serving import RadiusServers, frontend
from watchword.errors import NotAllowed
from watchword.gateway_exemptions import EnrollmentStatus
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.administration_pb2 import ROLE_AUDITOR, ROLE_EXEMPTIONS, ROLE_FRONTEND, Role
from watchword.v1.people_pb2 import Person, PersonChange
from watchword.v1.settings_pb2 import OATH_PIN_OFF, OATH_PIN_REQUIRED, Settings

pytestmark = pytest.mark.timeout(240)
GATEWAYS = 500
FILTER_ID, CLASS = 11, 25

CLIENTS = """
[[clients]]
name = "vpn"
addresses = ["127.0.0.1"]
secret = "file:secret"
application = "VPN"
attributes = { Filter-Id = "staff", Class = "everybody" }
groups = { Admins = { Filter-Id = "admins" } }
"""


@dataclass
class Site:
    cluster: Cluster
    servers: RadiusServers
    ports: tuple[int, int]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """Two RADIUS servers with one certificate, and three nodes."""
    cluster = Cluster.start(tmp_path_factory.mktemp("radius") / "cluster")
    try:
        servers = RadiusServers(frontend(cluster))
        try:
            yield Site(cluster, servers, (servers.start(CLIENTS), servers.start(CLIENTS)))
        finally:
            servers.close()
    finally:
        cluster.close()


async def enrolled(site: Site, user: str) -> None:
    async with site.cluster.client(timeout_s=20.0) as client:
        await enrol(client, user)


async def test_radclient_signs_in_with_a_code_once(site: Site) -> None:
    await enrolled(site, "alice")
    first, second = site.ports
    attributes = ("User-Name = alice", f"User-Password = {code(0)}")
    assert "Received Access-Accept" in await asyncio.to_thread(radclient, first, "auth", *attributes)
    assert "Received Access-Reject" in await asyncio.to_thread(radclient, second, "auth", *attributes)
    assert "Received Access-Accept" in await asyncio.to_thread(radclient, first, "status")


async def test_windows_vpn_client_signs_in_with_a_hidden_code_once(site: Site) -> None:
    await enrolled(site, "walter")
    ours, devices = b"a gateway's one.", b"and a device's 1"
    joined = hashlib.sha1(devices + ours + b"walter").digest()[:8]
    packet = hidden_request("walter", response_of(code(0), joined), ours, devices)
    with Gateway() as gateway:
        for port in site.ports:
            assert (await gateway.ask(packet, port)).code == ACCEPT, "the same packet has one answer"
        packet.authenticator = bytes(16)
        assert (await gateway.ask(packet, site.ports[0])).code == REJECT


async def test_a_packet_that_is_sent_again_has_one_answer_on_every_server(site: Site) -> None:
    await enrolled(site, "bob")
    packet = access_request("bob", code(0))
    data = packet.RequestPacket()
    with Gateway() as gateway:
        for port in (*site.ports, *site.ports):
            await gateway.send(data, port)
            assert proven(packet, await gateway.receive()).code == ACCEPT
        for _ in range(8):  # as VPN clients do whenever they renew the connection
            again = await gateway.sign_in(site.ports[0], "bob", code(0))
            assert again.code == REJECT, "another packet with the same code is another attempt"
        assert (await gateway.sign_in(site.ports[0], "bob", code(1))).code == ACCEPT, (
            "the repeated code locked its owner"
        )


async def test_freeradius_passes_sign_ins_on(site: Site, tmp_path: Path) -> None:
    """FreeRADIUS requires a Message-Authenticator from the gateway and from our server, and adds a Proxy-State."""
    await enrolled(site, "carol")
    async with site.cluster.client() as client:
        await client.put_people([PersonChange(user_id="carol", person=Person(group="Admins"))])
    free = FreeRadius(tmp_path, site.ports)
    try:
        with Gateway() as gateway:
            answer = await gateway.sign_in(free.proxy, "carol", code(0))
            assert (answer.code, answer[FILTER_ID], answer[CLASS]) == (ACCEPT, [b"admins"], [b"everybody"])
            assert (await gateway.sign_in(free.proxy, "carol", code(0))).code == REJECT
    finally:
        free.close()


async def test_a_pin_is_changed_in_rounds_that_go_to_one_server_and_the_other(site: Site) -> None:
    await enrolled(site, "dave")
    async with site.cluster.client(timeout_s=20.0) as client:
        await client.set_pin("dave", "97539753", must_change=True)
        await client.set_settings(Settings(oath_pin=OATH_PIN_REQUIRED))
        state = None
        with Gateway() as gateway:
            for round_, typed in enumerate(["97539753" + code(0), "86428642", "86428642", code(1)]):
                answer = await gateway.sign_in(site.ports[round_ % 2], "dave", typed, state)
                state = answer.get(STATE, [None])[0]
            assert answer.code == ACCEPT
            assert (await gateway.sign_in(site.ports[0], "dave", "86428642" + code(2))).code == ACCEPT
        await client.set_settings(Settings(oath_pin=OATH_PIN_OFF))


@pytest.mark.long
async def test_the_commands_of_the_manual(site: Site, tmp_path: Path) -> None:
    """The page's addresses are replaced by local ones."""
    await enrolled(site, "alice-of-the-manual")
    blocks = manual.blocks()
    port = free_udp_ports()

    def typed(name: str) -> str:
        program("radclient", "freeradius-utils")
        text = blocks[name].replace("1812", str(port)).replace("=alice", "=alice-of-the-manual")
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        environment = {**os.environ, "PATH": path, "WATCHWORD_PROFILE": str(site.cluster.directory / "client.toml")}
        shell = ["sh", "-euc", text.replace("add radius", "add manual")]
        done = subprocess.run(
            shell, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=60, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    await asyncio.to_thread(typed, "prepare")
    least = blocks["least"].replace("0.0.0.0:1812", f"127.0.0.1:{port}").replace("192.0.2.10", "127.0.0.1")
    (tmp_path / "radius" / "radius.toml").write_text(least)
    assert "is correct: 1 client" in await asyncio.to_thread(typed, "check")
    server = Process("radius", "--config", str(tmp_path / "radius" / "radius.toml"))
    try:
        server.says("listening")
        assert "Received Access-Accept" in await asyncio.to_thread(typed, "try")
        assert server.end() == 0
        assert "renewed manual" in await asyncio.to_thread(typed, "renew")
    finally:
        server.close()


@asynccontextmanager
async def certificate(site: Site, directory: Path, *roles: Role.ValueType) -> AsyncIterator[InternalClient]:
    """A client with a new certificate for a front end that has these further roles."""
    name = f"radius-{secrets.token_hex(4)}"
    async with site.cluster.client(timeout_s=20.0) as operator:
        with stage_client_files(directory / name, name) as made:
            answer = await operator.add_client(name, [ROLE_FRONTEND, *roles], made.request)
            made.finish(answer.certificate_chain, answer.root_certificate, site.cluster.profile.endpoints)
    async with InternalClient(load_profile(directory / name / "client.toml"), timeout_s=20.0) as added:
        yield added


async def test_a_narrow_role_says_whether_a_user_has_enrolled(site: Site, tmp_path: Path) -> None:
    await enrolled(site, "erin")
    async with site.cluster.client() as operator:
        await operator.put_people([PersonChange(user_id="newcomer")])
    for role in (ROLE_EXEMPTIONS, ROLE_AUDITOR):
        async with certificate(site, tmp_path, role) as server, server.stream() as verifier:
            found = [
                await WatchwordCluster(server, verifier).get_enrollment_status(name)
                for name in ("erin", "nobody", "newcomer")
            ]
            assert found == [EnrollmentStatus.USER, EnrollmentStatus.UNKNOWN, EnrollmentStatus.NEVER_HAD_A_TOKEN]
            if role == ROLE_EXEMPTIONS:
                with pytest.raises(NotAllowed):
                    await server.get_user("erin")
    async with certificate(site, tmp_path) as server, server.stream() as verifier:
        with pytest.raises(NotAllowed, match="exemptions"):
            await WatchwordCluster(server, verifier).get_enrollment_status("erin")


@pytest.mark.parametrize(("roles", "answer"), [((), CHALLENGE), ((ROLE_EXEMPTIONS,), ACCEPT)])
async def test_a_new_cluster_exempts_networks_only_for_the_role(
    site: Site, tmp_path: Path, roles: tuple[Role.ValueType, ...], answer: int
) -> None:
    """Without the role, the user is asked for a second factor, and the log says why."""
    user = f"in-the-office-{len(roles)}"
    await enrolled(site, user)
    packet = access_request(user, PASSWORD)
    packet[31] = [b"192.0.2.7"]
    options = client('password = "ignored"', 'exempt_networks = ["192.0.2.0/24"]')
    async with (
        certificate(site, tmp_path, *roles) as server,
        server.stream() as verifier,
        serving(tmp_path, options, WatchwordCluster(server, verifier)) as running,
    ):
        with Gateway() as gateway:
            assert (await gateway.ask(packet, running.port)).code == answer
    assert ("exemption_refused" in running.log.getvalue()) == (not roles)


@pytest.mark.long
@pytest.mark.timed
async def test_upstream_attributes_survive_the_loss_of_a_server_and_a_node(site: Site, tmp_path: Path) -> None:
    """The upstream server sends a challenge first. Each response goes to the other RADIUS server. Before the last
    response, one of these servers and the leader are stopped. radclient prints the decrypted attributes."""
    user = "questioned-and-well-known"
    await enrolled(site, user)
    free = FreeRadius(tmp_path, site.ports)
    options = client('password = "radius"') + (
        f'[upstream]\nservers = ["127.0.0.1:{free.passwords}"]\nsecret = "file:secret"\n'
    )
    try:
        first, second = (site.servers.start(options) for _ in range(2))
        with Gateway() as gateway:
            packet = access_request(user, PASSWORD)
            questioned, again = [await gateway.ask(packet, port) for port in (first, second)]
            assert again[STATE] == questioned[STATE], "the upstream server was asked twice"
            asked = await gateway.sign_in(second, user, ANSWER, questioned[STATE][0])
        site.servers.running[second].close()
        leader = await site.cluster.leader()
        await asyncio.to_thread(site.cluster.kill, leader)
        attributes = (f"User-Name = {user}", f"User-Password = {code(0)}", f"State = 0x{asked[STATE][0].hex()}")
        answer = await asyncio.to_thread(radclient, first, "auth", *attributes)
    finally:
        free.close()
    for expected in (
        "Received Access-Accept",
        *(f"Class = 0x{each.hex()}" for each in CLASSES),
        *(f'"ip:route#{number}=192.0.2.0 255.255.255.0"' for number in range(9)),
        f"MS-MPPE-Send-Key = 0x{SEND_KEY.hex()}",
        f"MS-MPPE-Recv-Key = 0x{RECEIVE_KEY.hex()}",
        'Tunnel-Password:1 = "the password of a tunnel"',
    ):
        assert expected in answer
    site.cluster.restart(leader)
    await site.cluster.until_serving(leader)


@pytest.mark.long
@pytest.mark.timed
async def test_500_gateways_get_their_answers_while_the_leader_dies(site: Site) -> None:
    """Each gateway sends its packet to both servers in turn until it has an answer. Half of the gateways begin when the
    leader is killed."""
    people = {f"user-{number}" for number in range(0, GATEWAYS, 25)}
    await asyncio.gather(*(enrolled(site, user) for user in people))
    begun, dying = asyncio.Event(), asyncio.Event()

    async def sign_in(number: int) -> int:
        packet = access_request(f"user-{number}", code(0))
        if number >= GATEWAYS // 2:
            await dying.wait()
        # Open to the end: the second server's answer must not reach another gateway that got the same port.
        answer = await gateways.enter_context(Gateway()).exchange(packet.RequestPacket(), *site.ports)
        begun.set()
        return proven(packet, answer).code

    async def kill() -> None:
        await begun.wait()
        dying.set()
        await asyncio.to_thread(site.cluster.kill, leader)

    leader = await site.cluster.leader()
    with ExitStack() as gateways:
        *answers, _ = await asyncio.gather(*map(sign_in, range(GATEWAYS)), kill())
    assert answers == [ACCEPT if f"user-{number}" in people else REJECT for number in range(GATEWAYS)]
    with Gateway() as gateway:
        assert (await gateway.sign_in(site.ports[0], "user-0", code(0))).code == REJECT, "used twice"
