"""`watchword site check`, against servers on loopback."""

import asyncio
import gc
import json
import socket
import warnings
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from agent.children import Child
from agent.plans import plans_of
from agent.probes import probe
from agent.program_files import OPTIONS_FILE
from demo.telephones.message_center import MessageCenter
from frontends.site.machine_options import MachineOptions
from tests.site.one_machine import OneMachine
from tests.support.directory.openldap import BASE, READER, READER_PASSWORD, Slapd
from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.running import Cluster
from tests.support.mail.stand_ins import MailServer
from tools.agent import CHILD_MODULE
from tools.site.check import rows_of
from watchword.v1.site_pb2 import ConnectionReport, DeliveredSecret, Delivery, Machine, MachineReport

__all__ = ["start"]

SERVICES = ["radius", "directory", "mail", "texts", "calls", "syslog"]
VPN = '[applications.vpn]\nkind = "radius"\naddresses = ["127.0.0.1"]\nsecret = "secret:vpn"\npassword = "ldap"\n'


@pytest.fixture
def closed() -> Iterator[int]:
    """A port of the test's own that refuses connections."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held.getsockname()[1]


class Prober:
    def __init__(self, directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self._directory, self._capsys = directory, capsys

    async def states(self, site: str, **secrets: bytes) -> list[str]:
        """The final state of each connection of each program."""
        values = {"watchword.radius-state": b"s" * 64, "vpn": b"v" * 32, **secrets}
        delivered = [DeliveredSecret(name=name, value=value) for name, value in values.items()]
        delivery = Delivery(file=site.encode(), services=SERVICES, secrets=delivered)
        found = {}
        for plan in plans_of(delivery, MachineOptions(), self._directory):
            directory = Child(plan, self._directory, CHILD_MODULE).directory
            # A probe is a process of its own, and does not wait for TLS connections to finish closing.
            with warnings.catch_warnings(action="ignore", category=ResourceWarning):
                await asyncio.to_thread(probe, plan.command.split(), directory / OPTIONS_FILE)
                gc.collect()
            printed = self._capsys.readouterr().err
            assert secrets.get("password", b"\0").decode() not in printed
            found |= {(plan.name, each["server"]): each["state"] for each in map(json.loads, printed.splitlines())}
        return [*found.values()]


@pytest.fixture
def prober(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Prober:
    return Prober(tmp_path, capsys)


async def test_each_directory_server_is_bound_to(prober: Prober, tmp_path: Path, closed: int) -> None:
    (tmp_path / "ldap").mkdir()
    slapd = Slapd(tmp_path / "ldap", "")
    site = f"""{VPN}[directory]
        kind = "ldap"
        servers = ["{slapd.url}", "ldap://127.0.0.1:{closed}"]
        base = "{BASE}"
        bind_name = "{READER}"
        password = "secret:password"
        ca_file = "secret:ca"
        items = [{{name = "all", groups = ["staff"]}}]
    """
    try:
        ca = slapd.ca_file.read_bytes()
        assert await prober.states(site, ca=ca, password=READER_PASSWORD.encode()) == ["ok", "failed"] * 2
        assert await prober.states(site, ca=ca, password=b"not-the-password") == ["failed"] * 4
    finally:
        slapd.close()


@pytest.mark.parametrize(("answer", "state"), [("235 2.7.0 welcome", "ok"), ("535 5.7.8 no", "failed")])
async def test_mail_logs_in_and_sends_nothing(prober: Prober, tmp_path: Path, answer: str, state: str) -> None:
    async with MailServer(tmp_path, "PLAIN", AUTH=answer) as server:
        options = f'host = "127.0.0.1", port = {server.port}, tls = "first", ca_file = "secret:ca"'
        site = f'[mail]\nsender = "a@example.org"\nserver = {{{options}, user = "a", password = "secret:password"}}'
        assert await prober.states(site, ca=server.ca_file.read_bytes(), password=b"mail-password") == [state]
        assert server.accepted == 0


async def test_sms_providers_are_reached_and_get_no_text(prober: Prober, closed: int) -> None:
    texts: list[object] = []

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        assert (await reader.readuntil(b"\r\n\r\n")).startswith(b"HEAD / HTTP")
        writer.write(b"HTTP/1.1 404 x\r\nContent-Length: 0\r\n\r\n")
        writer.close()

    async with MessageCenter.open("127.0.0.1", lambda *text: texts.append(text)) as center:
        hosts = f'["127.0.0.1:{center.port}", "127.0.0.1:{closed}"]'
        table = f'host = {hosts}, system_id = "a", password = "secret:password", tls = false'
        site = f'[texts]\nsender = "Corp"\nsmpp = {{{table}}}'
        assert await prober.states(site, password=b"smpp-pw") == ["ok", "failed"]
    assert texts == []
    async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
        for port, state in ((server.sockets[0].getsockname()[1], "ok"), (closed, "failed")):
            http = f'url = "http://127.0.0.1:{port}/send", fields = {{text = "{{text}}"}}'
            assert await prober.states(f'[texts]\nsender = "Corp"\nhttp = {{{http}}}') == [state]


async def test_syslog_needs_a_trusted_server(prober: Prober, tmp_path: Path) -> None:
    class Silent(MailServer):
        async def talk(self, reader: asyncio.StreamReader, _writer: asyncio.StreamWriter) -> None:
            await reader.read()

    async with Silent(tmp_path) as server:
        site = f'[syslog]\nserver = "127.0.0.1:{server.port}"\n'
        assert await prober.states(site + 'ca_file = "secret:ca"', ca=server.ca_file.read_bytes()) == ["ok"]
        assert await prober.states(site) == ["failed"]


async def test_a_trunk_is_not_checked(prober: Prober, closed: int) -> None:
    assert await prober.states(f'[[calls.trunk]]\nserver = "127.0.0.1:{closed}"') == ["not checked"]


def test_results_of_an_earlier_check_are_not_shown() -> None:
    machine = Machine(name="a", report=MachineReport(checked_ms=1, connections=[ConnectionReport(state="ok")]))
    assert [[row["state"] for row in rows_of(machine, asked_ms)] for asked_ms in (1, 2)] == [["ok"], ["failed"]]


@pytest.mark.long
@pytest.mark.timeout(400)
def test_the_command_has_a_row_for_each_connection(start: Callable[..., Cluster], tmp_path: Path, closed: int) -> None:
    (tmp_path / "mnt").mkdir()
    machine = OneMachine(start, tmp_path, f'backup_folders = ["{tmp_path}/mnt"]')
    site = f'[backups]\ndirectory = "{tmp_path}/mnt"\n[syslog]\nserver = "127.0.0.1:{closed}"\n'
    code, output = machine.apply(site)
    assert code == 0, output
    code, told = machine.document("site", "check")
    rows = [(each["machine"], each["kind"], each["state"], each["detail"]) for each in told["connections"]]
    assert (code, rows) == (1, [("node-1", "folder", "ok", ""), ("node-1", "syslog", "failed", "connection refused")])
