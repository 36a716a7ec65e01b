"""The memory of one machine with a node and all services that `watchword setup` turns on.

As under systemd, the agent runs HAProxy, and a process for each of the portal, the console, the RADIUS server, the
directory connector and the mail connector. Before the measurement, the connector imports all users from an OpenLDAP
server, and they open pages and sign in by RADIUS. The mail server is absent, so no email is sent.

A process's resident size counts shared libraries in full. Its proportional set size (PSS) counts only its share of
them, so the sum is what the machine needs. Other Python processes take over part of that share: measure on an idle
machine.
"""

from __future__ import annotations

import asyncio
import secrets
import socket
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import httpx
import psutil

from agent.program_files import HAPROXY_PATH
from bench import agent, callers
from bench.cluster_under_test import READY_S, ClusterUnderTest
from bench.directory import Directory
from bench.overload import MIB
from bench.population import PASSWORD, user_id
from bench.ports import LOOPBACK, free_ports
from bench.stream import profile_of
from frontends.web.signing import new_key_file
from watchword.client import Client

USERS = 400
VISITS = 20
SETTLE_S = 5.0
PROGRAMS = {"agent", "haproxy", "portal", "console", "radius", "directory", "mail"}


async def measure_new(directory: Path) -> dict[str, Any]:
    """The figures of each program in MiB, and their sums under `total`."""
    assert Path(HAPROXY_PATH).exists(), "HAProxy is missing: apt-get install haproxy"  # noqa: ASYNC240
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, 0, 1)
    (directory / "backups").mkdir(mode=0o700)
    with (
        closing(await asyncio.to_thread(Directory, directory / "ldap", USERS)) as ldap,
        socket.socket() as mail,
    ):
        mail.bind((LOOPBACK, 0))  # it refuses connections, and no other program can take its port
        cluster.start()
        try:
            await cluster.ready()
            return await _measure(cluster, ldap, mail.getsockname()[1])
        finally:
            await asyncio.to_thread(cluster.stop)


async def _measure(cluster: ClusterUnderTest, ldap: Directory, mail_port: int) -> dict[str, Any]:
    (port,), secret = free_ports(1), secrets.token_hex(16).encode()
    tables = {
        "organization": {"name": "Example"},
        "web": {"address": f"https://localhost:{port}", "certificate_file": "secret:web", "key": "secret:web-key"},
        "portal": {},
        "console": {},
        "directory": ldap.table,
        "mail": {"sender": "mfa@example.org", "server": {"host": LOOPBACK, "port": mail_port, "tls": "none"}},
        "backups": {"directory": str(cluster.directory / "backups")},
        "applications": {
            "vpn": {"kind": "radius", "addresses": [LOOPBACK], "secret": "secret:vpn", "password": "ldap"}
        },
    }
    stored = ldap.secrets | {"vpn": secret}
    stored |= dict.fromkeys(("web", "web-key"), new_key_file("localhost", datetime.now(UTC)))
    options = {"haproxy": True, "web_listen": [f"{LOOPBACK}:{port}"], "backup_folders": [str(cluster.directory)]}
    async with agent.running(cluster, tables, stored, **options) as machine:
        await _until_imported(cluster)
        await _use(port, machine.radius_port, secret)
        await asyncio.sleep(SETTLE_S)
        programs = machine.programs()
        assert programs.keys() == PROGRAMS, f"these programs run: {sorted(programs)}"
        found = {name: _sizes(pids) for name, pids in ({"node": cluster.pids()} | programs).items()}
    return found | {"total": {size: sum(each[size] for each in found.values()) for size in found["node"]}}


async def _until_imported(cluster: ClusterUnderTest) -> None:
    async with Client(profile_of(cluster, agent.MACHINE)) as operator, asyncio.timeout(READY_S):
        while not (await operator.list_users(prefix=user_id(USERS - 1))).users:  # noqa: ASYNC110 - another process
            await asyncio.sleep(agent.POLL_S)


async def _use(port: int, radius_port: int, secret: bytes) -> None:
    """Make each front end load what it needs for requests. The users have no second factor yet, so none is accepted."""
    async with httpx.AsyncClient(base_url=f"https://localhost:{port}", verify=False, timeout=READY_S) as browser:
        with closing(callers.Gateway(radius_port, secret.decode(), LOOPBACK)) as gateway:
            for number in range(VISITS):
                for path in ("/", "/console"):
                    (await browser.get(path, follow_redirects=True)).raise_for_status()
                code, _ = await gateway.ask(user_id(number), PASSWORD)
                assert code, "the RADIUS server did not answer"


def _sizes(pids: list[int]) -> dict[str, float]:
    found = [psutil.Process(pid).memory_full_info() for pid in pids]
    return {
        "resident_mib": sum(each.rss for each in found) / MIB,
        "proportional_mib": sum(each.pss for each in found) / MIB,
        "private_mib": sum(each.uss for each in found) / MIB,
    }
