"""EAP with the client of Debian's eapoltest, which checks the proof and the keys, too."""

import asyncio
import subprocess
import sys
from pathlib import Path

import pytest

from frontends.radius import packets
from frontends.radius.answers import Accepted, Challenged
from frontends.radius.eap import GTC, IDENTITY, MS_CHAP, EapSignIn
from frontends.radius.first_factor import Authenticated
from tests.radius.eap import connects, eap_request
from tests.radius.namespaces import may_have_a_network
from tests.support.debian_packages import packages
from tests.support.radius.asking import REJECT, SECRET, STATE, Gateway
from tests.support.radius.in_process import FakeCluster, access_requests, client, configured, serving

CODE = "755224"
UPSTREAM = '[upstream]\nservers = ["127.0.0.1:1"]\nsecret = "file:secret"\n'
STRONGSWAN = (
    "iproute2",
    "strongswan-charon",
    "strongswan-swanctl",
    "libcharon-extauth-plugins",
    "libcharon-extra-plugins",
    "libstrongswan-standard-plugins",
)


@pytest.mark.parametrize("method", ["MSCHAPV2", "GTC", "GTC MSCHAPV2"])
async def test_a_code_in_the_password_field(tmp_path: Path, method: str) -> None:
    """Our server offers EAP-MSCHAPv2 first, and a device can ask for EAP-GTC."""
    async with serving(tmp_path, client(), FakeCluster(codes={CODE})) as running:
        assert await asyncio.to_thread(connects, tmp_path, running.port, method, CODE)
        assert not await asyncio.to_thread(connects, tmp_path, running.port, method, CODE), "a code works once"
        assert not await asyncio.to_thread(connects, tmp_path, running.port, method, "000000")


@pytest.mark.skipif(not may_have_a_network(), reason="machine: only root may have a network of its own")
@pytest.mark.long
def test_strongswan_as_gateway_and_client(tmp_path: Path) -> None:
    packages(*STRONGSWAN)
    command = ["unshare", "--net", "--mount", sys.executable, "-m", "tests.radius.strongswan", str(tmp_path)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=100, check=False)
    assert "initiate completed successfully" in done.stdout, done.stdout + done.stderr


@pytest.mark.skipif(not may_have_a_network(), reason="machine: only root may have a network of its own")
@pytest.mark.long
@pytest.mark.timeout(900)
def test_disabling_a_user_ends_a_strongswan_tunnel(tmp_path: Path) -> None:
    packages(*STRONGSWAN, "freeradius", "slapd", "ldap-utils")  # its own network has no package server
    command = ["unshare", "--net", "--mount", sys.executable, "-m", "tests.radius.ended_tunnel", str(tmp_path)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=800, check=False)
    sys.stdout.write(done.stdout)
    assert (done.returncode, "with a killed machine" in done.stdout) == (0, True), done.stderr[-6000:]


class AnyPassword:
    """An upstream server that accepts every password."""

    async def check(self, *_: object) -> Authenticated:
        return Authenticated()


async def test_a_password_and_then_a_code_are_two_questions(tmp_path: Path) -> None:
    configuration = configured(tmp_path, client('password = "radius"') + UPSTREAM)
    options = configuration.options
    inner = access_requests(FakeCluster(codes={CODE}), SECRET.encode(), options, {"radius": AnyPassword()})
    sign_in, questions, state = EapSignIn(inner, SECRET.encode(), 120, "Password:"), [], None
    for kind, typed in ((IDENTITY, b"alice"), (GTC, b"whatever"), (GTC, CODE.encode())):
        request = packets.read(eap_request(kind, typed, state).RequestPacket(), SECRET.encode())
        answer = await sign_in.answer(request, configuration.clients[0], str(len(questions)))
        state = answer.state if isinstance(answer, Challenged) else None
        questions.append(dict(answer.attributes)[79][5:].decode())
    assert isinstance(answer, Accepted)
    assert dict(answer.attributes)[1] == b"alice", "RFC 3579 requires the User-Name in an acceptance"
    assert questions == ["Password:", "Code from your authenticator:", ""]


async def test_a_gateway_that_passes_eap_on_has_not_checked_the_password(tmp_path: Path) -> None:
    async with serving(tmp_path, client('password = "ignored"'), FakeCluster(codes={CODE})) as running:
        with Gateway() as gateway:
            assert (await gateway.ask(eap_request(IDENTITY, b"alice"), running.port)).code == REJECT


async def test_messages_that_do_not_fit_are_rejected(tmp_path: Path) -> None:
    async with serving(tmp_path, client("require_message_authenticator = false")) as running:
        with Gateway() as gateway:
            begun = await gateway.ask(eap_request(IDENTITY, b"alice"), running.port)
            for state in (b"", b"-", begun[STATE][0][:-1], begun[STATE][0]):
                for data in (b"", b"\x02\x07\0\x36\x31short", b"\x03"):
                    answer = await gateway.ask(eap_request(MS_CHAP, data, state), running.port)
                    assert answer.code == REJECT
            unproven = eap_request(IDENTITY, b"alice", message_authenticator=None)
            await gateway.send(unproven.RequestPacket(), running.port)
            while "no Message-Authenticator" not in running.log.getvalue():
                await gateway.pause()
        assert running.cluster.asked == []
