"""The manual's rsyslog example with both framings, and servers that take no events."""

import asyncio
import shutil
import socket
import ssl
import subprocess
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from connectors.syslog import running
from tests.outside.adapter import reported
from tests.support.debian_packages import packages, program
from tests.support.end_to_end.running import WAIT_S, free_ports, wait_for
from tests.support.services.certificates import Authority
from tests.support.syslog.forwarding import START, forwarding_to, problem_of

MANUAL = Path(__file__).resolve().parents[3] / "docs" / "siem.md"
TRUSTING = 'ca_file = "ca.pem"\n'


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    authority = Authority()
    (tmp_path / "ca.pem").write_bytes(authority.certificate_pem)
    for name in ("server", "client"):
        leaf = authority.leaf()
        (tmp_path / f"{name}.pem").write_bytes(leaf.certificate_pem)
        (tmp_path / f"{name}.key").write_bytes(leaf.key_pem)
    return tmp_path


@pytest.fixture
def rsyslog(directory: Path) -> Iterator[int]:
    """The port of an rsyslog with the manual's configuration."""
    # A copy is outside of AppArmor's profile, which forbids reading the test's configuration.
    daemon, port = shutil.copy(program("rsyslogd", "rsyslog"), directory), free_ports()
    packages("rsyslog-openssl")
    text = MANUAL.read_text().partition("## rsyslog")[2].split("```")[1]
    text = text.replace("/etc/rsyslog.d", str(directory)).replace("/var/log", str(directory))
    text = text.replace('port="6514"', f'port="{port}" address="127.0.0.1"')
    (directory / "rsyslog.conf").write_text(text)
    with subprocess.Popen([daemon, "-n", "-f", str(directory / "rsyslog.conf"), "-i", "NONE"]) as process:
        try:
            wait_for(lambda: bool(psutil.Process(process.pid).net_connections("tcp")), "rsyslog to listen")
            yield port
        finally:
            process.kill()


@pytest.mark.parametrize("framing", ["octet-counting", "newline"])
async def test_the_manuals_rsyslog_takes_both_framings(directory: Path, rsyslog: int, framing: str) -> None:
    options = f'{TRUSTING}certificate = "client.pem"\nkey = "client.key"\nframing = "{framing}"'
    sending = asyncio.ensure_future(forwarding_to(directory, rsyslog, options).run())
    log = directory / "watchword.log"
    await asyncio.to_thread(wait_for, lambda: log.exists() and log.read_text().count("\n") == 2, "both events")
    sending.cancel()
    await asyncio.wait([sending])
    assert [line.partition(" watchword - verify - ")[2] for line in log.read_text().splitlines()] == [
        '{"kind":"verify","index":1}',
        '{"kind":"verify","index":2}',
    ]


async def test_a_failure_is_no_longer_reported_once_events_arrive(
    directory: Path, rsyslog: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("connectors.syslog.running.SETTLED_S", 0.0)
    forwarding = forwarding_to(directory, rsyslog, f'{TRUSTING}certificate = "client.pem"\nkey = "client.key"')
    forwarding.record_failure(ConnectionRefusedError())
    assert reported("syslog", rsyslog) == "connection refused"
    sending = asyncio.ensure_future(forwarding.run())
    async with asyncio.timeout(30):
        while reported("syslog", rsyslog):  # noqa: ASYNC110 - there is no event to wait for
            await asyncio.sleep(0.05)
    sending.cancel()
    await asyncio.wait([sending])


async def test_the_log_says_that_a_client_certificate_may_be_required(directory: Path, rsyslog: int) -> None:
    assert "requires a client certificate" in await problem_of(forwarding_to(directory, rsyslog, TRUSTING))
    assert "client certificate" not in await problem_of(forwarding_to(directory, rsyslog, "")), "it is not trusted"


async def test_events_that_the_server_never_took_are_not_counted_as_sent(
    directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """They fit into this machine's buffers, so every write succeeds, as it does when the server's machine is off."""
    monkeypatch.setattr(running, "CHECK_S", 0.05)
    monkeypatch.setattr(running, "SETTLED_S", 0.1)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(directory / "server.pem", directory / "server.key")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
        listener.settimeout(WAIT_S)
        forwarding = forwarding_to(directory, listener.getsockname()[1], f"{TRUSTING}timeout_s = 2", events=100)
        problem = asyncio.ensure_future(problem_of(forwarding))
        with await asyncio.to_thread(lambda: tls.wrap_socket(listener.accept()[0], server_side=True)):
            assert "no answer within the timeout" in await asyncio.wait_for(problem, 30)
    assert forwarding.sent == START
