"""Calls through a real SIP server: registration, passwords, TCP, TLS, encrypted sound."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Literal

import pytest
import pytest_asyncio
from structlog.testing import capture_logs

from connectors.voice.calls import SipProcess
from connectors.voice.options import TrunkOptions
from connectors.voice.prompts import Prompts
from connectors.voice.trunks import Trunk, trunks_for
from tests.connectors.voice.sip_server import LOGIN, OWN_LOGIN_USER, PASSWORD, USER, SipServer, sip_server
from tests.support.services.certificates import Authority
from tests.support.voice.calling import (
    Cluster,
    caller_of,
    job_to,
    open_telephones,
    registered,
    short_prompts,
    sip_process,
    until,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")
CALLER_ID = "+493012345"
PRESSED = ("PRESSED", "", f"from {CALLER_ID}")


@dataclass(frozen=True, slots=True)
class Pbx:
    """`callers`: the caller ids that the telephone has shown. `process` trusts the server's authority."""

    server: SipServer
    prompts: Prompts
    callers: list[str]
    process: SipProcess
    authority: str  # its certificate

    def trunk(self, transport: Literal["udp", "tcp", "tls"], password: str = PASSWORD, *, srtp: bool = False) -> Trunk:
        server = self.server.address(transport)
        options = TrunkOptions(server, transport, srtp=srtp, user=USER, register=True, caller_id=CALLER_ID)
        return Trunk(options, password)

    async def call(self, *trunks: Trunk, process: SipProcess | None = None) -> tuple[str, str, str]:
        """The connector's only report."""
        cluster = Cluster()
        await caller_of(list(trunks), self.prompts, process or self.process).carry_out(job_to("001"), cluster.report)
        [report] = cluster.reports
        return report


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def pbx(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Pbx]:
    directory, authority = tmp_path_factory.mktemp("pbx"), Authority()
    (directory / "ca.pem").write_bytes(authority.certificate_pem)
    callers: list[str] = []
    async with (
        open_telephones("127.0.0.1", on_call=lambda caller, *_: callers.append(caller)) as telephones,
        sip_server(directory, authority, telephones.port) as server,
        sip_process(str(directory / "ca.pem")) as process,
    ):
        yield Pbx(server, short_prompts(directory / "prompts"), callers, process, authority.certificate_pem.decode())


async def test_an_extension_calls_with_its_password(pbx: Pbx) -> None:
    pbx.callers.clear()
    ends = await asyncio.gather(*(pbx.call(pbx.trunk(transport)) for transport in ("udp", "tcp", "tls")))
    assert ends == [PRESSED] * 3
    assert pbx.callers == [CALLER_ID] * 3


async def test_sound_is_encrypted_if_the_trunk_says_so(pbx: Pbx) -> None:
    assert await pbx.call(pbx.trunk("tls", srtp=True)) == PRESSED


async def test_the_next_trunk_calls_if_the_password_is_wrong(pbx: Pbx) -> None:
    with capture_logs() as logs:
        assert await pbx.call(pbx.trunk("udp", "wrong"), pbx.trunk("tcp")) == PRESSED
    assert [each["event"] for each in logs] == ["trunk_failed"]


async def test_a_server_with_a_certificate_of_another_authority_gets_no_call(pbx: Pbx, tmp_path: Path) -> None:
    other = tmp_path / "other.pem"
    other.write_bytes(Authority().certificate_pem)
    pbx.callers.clear()
    async with sip_process(str(other)) as process:
        trunk = pbx.trunk("tls")
        assert (await pbx.call(trunk, process=process))[0] == "NO_LINE"
    assert trunk.route.error.startswith("the TLS handshake failed: check ca_file")
    assert not pbx.callers


async def test_a_server_whose_certificate_lacks_its_ip_address_gets_no_call(pbx: Pbx, tmp_path: Path) -> None:
    authority = Authority()
    (tmp_path / "ca.pem").write_bytes(authority.certificate_pem)
    async with (
        open_telephones("127.0.0.1") as telephones,
        sip_server(tmp_path, authority, telephones.port, certified_host="other.example") as server,
        sip_process(str(tmp_path / "ca.pem")) as process,
    ):
        trunk = replace(pbx, server=server).trunk("tls")
        assert (await pbx.call(trunk, process=process))[0] == "NO_LINE"
    assert trunk.route.error.endswith("that the certificate is for 127.0.0.1")


async def test_the_authoritys_certificate_may_be_in_utf_16(pbx: Pbx, tmp_path: Path) -> None:
    marked = tmp_path / "marked.pem"
    marked.write_text(pbx.authority, encoding="utf-16")
    async with sip_process(str(marked)) as process:
        assert (await pbx.call(pbx.trunk("tls"), process=process))[0] != "NO_LINE"


async def test_extensions_register(pbx: Pbx) -> None:
    right, wrong = pbx.trunk("udp"), pbx.trunk("tcp", "wrong")
    with capture_logs() as logs:
        async with registered(pbx.process, right, wrong):
            await until(lambda: len(logs) == 2)
            assert (right.route.error, wrong.route.error[:19]) == ("", "not registered: 401")
            assert trunks_for([wrong, right], "DE", 0.0) == [right, wrong]
    assert sorted(each["event"] for each in logs) == ["trunk_not_registered", "trunk_registered"]


async def test_an_extension_with_its_own_login_name_registers_again_after_a_restart(pbx: Pbx) -> None:
    """The server allows one contact, and each process has another port."""
    trunk = Trunk(TrunkOptions(pbx.server.address("udp"), user=OWN_LOGIN_USER, login=LOGIN, register=True), PASSWORD)
    for _ in range(2):
        with capture_logs() as logs:
            async with sip_process() as process, registered(process, trunk):
                await until(lambda: logs)
        assert [each["event"] for each in logs] == ["trunk_registered"]
    assert (await pbx.call(trunk))[0] == "PRESSED"


async def test_calls_go_through_an_outbound_proxy(pbx: Pbx) -> None:
    options = TrunkOptions("provider.invalid", user=USER, from_user=USER, caller_id=CALLER_ID)
    assert await pbx.call(Trunk(options, PASSWORD, proxy=pbx.server.address("udp"))) == PRESSED
