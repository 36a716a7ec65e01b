"""SIGHUP makes every server reopen its log and reload its certificates, and certificates that expire are reported."""

import os
import pty
import signal
import socket
import ssl
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

import httpx
import pytest

from tests.end_to_end.logs import events
from tests.support.end_to_end.running import WAIT_S, Cluster, Process, free_ports, wait_for
from tests.support.services.certificates import Authority
from tests.warm_start import usual
from watchword.signing_keys import VALID_DAYS, new_key_file

pytestmark = pytest.mark.timeout(400)
SECRET = "4f1d0c7be2a94c55a0d3e86b17f29c40"


def has_reloaded(log: Path) -> bool:
    return log.exists() and "reloaded" in log.read_text()


@contextmanager
def server(log: Path, *arguments: str) -> Iterator[subprocess.Popen[bytes]]:
    """Run a server whose output a shell has redirected to `log`, and check that it stops as asked."""
    with log.open("a") as file, subprocess.Popen(usual(list(arguments)), stdout=file, stderr=file) as process:
        try:
            yield process
        finally:
            process.terminate()
        assert process.wait(WAIT_S) == 0, log.read_text()


def until_started(process: subprocess.Popen[bytes], log: Path) -> None:
    wait_for(lambda: bool(events(log, "started") + events(log, "listening")) or process.poll() is not None, "a start")
    assert process.poll() is None, log.read_text()


def write_private(path: Path, contents: bytes) -> None:
    path.write_bytes(contents)
    path.chmod(0o600)


def watchword(cluster: Cluster, *arguments: str) -> None:
    process = Process(*arguments, "--profile", str(cluster.directory / "client.toml"))
    assert process.wait() == 0, process.output
    process.close()


@pytest.mark.long
def test_up_makes_its_nodes_and_programs_reopen_their_logs(start: Callable[..., Cluster]) -> None:
    cluster = start("--nodes", "1", "--web", "--phones", "--no-samples")
    logs = sorted(cluster.directory.glob("*/log"))
    assert {log.parent.name for log in logs} >= {"node-1", "agent", "mail", "phones"}
    for log in logs:
        log.rename(log.with_suffix(".1"))

    def have_reloaded() -> bool:
        os.kill(int(cluster.pid), signal.SIGHUP)  # repeated, because a program that is still starting ignores it
        return all(map(has_reloaded, logs))

    wait_for(have_reloaded, "all new logs")
    watchword(cluster, "key", "rotate")
    assert "has ended" not in cluster.up.output
    assert cluster.stop() == 0
    assert events(cluster.node(1) / "log", "stopped")
    assert not any(has_reloaded(log.with_suffix(".1")) for log in logs)


@pytest.mark.long
def test_the_other_servers_reopen_their_logs(start: Callable[..., Cluster]) -> None:
    cluster, port = start("--nodes", "1"), free_ports()
    place = cluster.directory / "servers"
    roles = ["--role", "frontend", "--role", "connector", "--role", "auditor"]
    watchword(cluster, "client", "add", "servers", *roles, "--out", str(place))
    (place / "drop").mkdir()
    write_private(place / "secret", SECRET.encode())
    write_private(place / "state", SECRET[::-1].encode())
    configurations = {
        "radius": f'listen = ["127.0.0.1:{port}"]\nstate_key = "file:state"\n'
        '[[clients]]\nname = "vpn"\naddresses = ["127.0.0.1"]\nsecret = "file:secret"',
        "connector syslog": f'server = "127.0.0.1:{port + 1}"',
        "connector imports": 'folder = "drop"',
        "connector directory": f'[directory]\nkind = "active-directory"\nservers = ["ldaps://127.0.0.1:{port + 2}"]\n'
        'bind_name = "watchword@example.com"\npassword = "file:secret"\n[[items]]\nname = "VPN"\ngroups = ["VPN"]',
    }
    with ExitStack() as stack:
        running = {}
        for command, text in configurations.items():
            file = place / f"{command.split()[-1]}.toml"
            file.write_text(f'profile = "client.toml"\n{text}')
            log = file.with_suffix(".log")
            running[log] = stack.enter_context(server(log, *command.split(), "--config", str(file)))
        for log, process in running.items():
            until_started(process, log)
            log.rename(log.with_suffix(".1"))
            process.send_signal(signal.SIGHUP)
        wait_for(lambda: all(map(has_reloaded, running)), "all new logs")
        assert [events(log, "reload_failed") for log in running] == [[]] * len(running)


@pytest.mark.long
def test_the_web_program_reloads_its_certificates_and_warns_before_they_expire(start: Callable[..., Cluster]) -> None:
    cluster, port, authority = start("--nodes", "1"), free_ports(), Authority()
    place, trust = cluster.directory / "pages", ssl.create_default_context(cadata=authority.certificate_pem.decode())
    watchword(cluster, "client", "add", "old", "--role", "frontend", "--out", str(place))
    write_private(place / "secret", SECRET.encode())
    (place / "web.toml").write_text(f"""listen = ["127.0.0.1:{port}"]
        base = "https://mfa.example.org"
        profile = "client.toml"
        state_keys = ["file:secret"]
        certificate_file = "tls.pem"
        key = "file:tls.key"
        [oidc]
        signing_keys = ["file:signing.pem"]
        [[oidc.clients]]
        id = "wiki"
        name = "Wiki"
        first_factor = "application"
        secret = "file:secret"
        redirect_uris = ["https://wiki.example.org/back"]
    """)
    log = place / "log"

    def install(days: int) -> bytes:
        leaf = authority.leaf(valid_for=timedelta(days=days, hours=1))
        write_private(place / "tls.key", leaf.key_pem)
        (place / "tls.pem").write_bytes(leaf.certificate_pem)
        made = datetime.now(UTC) - timedelta(days=VALID_DAYS - days, hours=-1)
        write_private(place / "signing.pem", new_key_file("test", made))
        return ssl.PEM_cert_to_DER_cert(leaf.certificate_pem.decode())

    def served() -> tuple[bytes | None, str]:
        with trust.wrap_socket(socket.create_connection(("127.0.0.1", port)), server_hostname="127.0.0.1") as tls:
            return tls.getpeercert(binary_form=True), get("/oidc/keys").json()["keys"][0]["kid"]

    def get(path: str) -> httpx.Response:
        return httpx.get(f"https://127.0.0.1:{port}{path}", verify=trust, trust_env=False, timeout=WAIT_S)

    def reload() -> None:
        before = len(events(log, "reloaded"))
        process.send_signal(signal.SIGHUP)
        wait_for(lambda: len(events(log, "reloaded")) > before, "the reload")

    first = install(days=20)
    with server(log, "web", "--config", str(place / "web.toml")) as process:
        until_started(process, log)
        wait_for(lambda: len(events(log, "certificate_ends")) == 2, "the warnings")
        warnings = {each["name"]: each["days"] for each in events(log, "certificate_ends")}
        assert warnings == {"certificate_file": 20, "oidc.signing_keys": 20}
        shown, first_key = served()
        assert shown == first

        # Files that can't be used change nothing.
        write_private(place / "tls.key", authority.leaf().key_pem)
        write_private(place / "signing.pem", b"")
        reload()
        assert {each["name"] for each in events(log, "reload_failed")} == set(warnings)
        assert served() == (first, first_key)

        second = install(days=90)
        watchword(cluster, "client", "add", "new", "--role", "frontend", "--out", str(place / "new"))
        for file in (place / "new").iterdir():
            file.replace(place / file.name)
        watchword(cluster, "client", "revoke", "old")
        assert get("/health").status_code == 503
        reload()
        shown, second_key = served()
        assert (shown, second_key != first_key) == (second, True)
        wait_for(lambda: get("/health").status_code == 200, "the cluster to accept the new client certificate")
    assert len(events(log, "certificate_ends")) == 2


def test_a_server_stops_when_its_terminal_is_closed(start: Callable[..., Cluster]) -> None:
    cluster = start("--nodes", "1")
    assert cluster.stop() == 0
    terminal, device = pty.openpty()
    command = ["setsid", "--ctty", *usual(["serve", "--config", str(cluster.node(1) / "watchword.toml")])]
    with subprocess.Popen(command, stdin=device, stdout=device, stderr=device) as node:
        try:
            os.close(device)
            wait_for(lambda: len(events(cluster.node(1) / "log", "started")) == 2, "the second start")
            node.send_signal(signal.SIGHUP)
            wait_for(lambda: has_reloaded(cluster.node(1) / "log"), "the reload")
            os.close(terminal)
            assert node.wait(WAIT_S) == 0
        finally:
            node.kill()
