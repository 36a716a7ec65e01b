"""An old site with all services that `watchword setup` turns on, whose rules name directory groups of all users.

The agent runs HAProxy, and a process for each of the portal, the console, the RADIUS server, the directory connector
and the mail connector. The mail server is absent, so no email is sent.
"""

import asyncio
import secrets
import socket
import time
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, closing
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import httpx

from agent.machine.client_files import stage_client_files
from bench import agent, callers, cluster_under_test, front_ends, organization
from bench.cluster_under_test import READY_S, ClusterUnderTest
from bench.directory import GROUPS, Directory
from bench.population import LEASE, IdleUsers, user_id
from bench.ports import LOOPBACK, free_ports
from bench.stream import profile_of
from cluster.state.apply import State
from cluster.state.rules.records import MEMBERSHIPS
from frontends.web.signing import new_key_file
from tests.support.debian_packages import program
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.administration_pb2 import ROLE_CONNECTOR

PROGRAMS = {"agent", "haproxy", "portal", "console", "radius", "directory", "mail"}
RULES = f'[[rules]]\nname = "Staff"\ngroups = {[*GROUPS]}\nremember = "1h"\n'.encode()
UNMATCHED = ("emergency", "contractor")  # users without a directory account
CHANGED_SHARE = 0.01  # of the users, before a full synchronization


@dataclass(frozen=True, slots=True)
class Stores:
    """The nodes and the directory. `connector` is a client with that role."""

    cluster: ClusterUnderTest
    directory: Directory
    users: int
    operator: InternalClient
    connector: InternalClient
    start_s: float


@dataclass(frozen=True, slots=True)
class Services:
    """The connector waits until `synchronize` is called, since the benchmark has its lease."""

    stores: Stores
    machine: agent.Agent
    sign_in: callers.SignIn
    epoch: int

    async def synchronize(self) -> tuple[float, float]:
        """Let the connector compare all users. Returns when it began and ended, in Unix time."""
        stores = self.stores
        await stores.connector.release_lease(LEASE, self.epoch)
        run = await organization.synchronized(stores.operator, 0)
        found = (run.people, run.done, run.problems)
        assert found == (stores.users, len(_changed(stores.users)), 0), f"the synchronization is wrong: {run}"
        return run.full_ms / 1e3, run.ended_ms / 1e3


def _changed(users: int) -> range:
    return range(0, users, round(1 / CHANGED_SHARE))


def _with_memberships(state: State, users: int) -> State:
    own = ([name for name, has in sorted(GROUPS.items()) if has(number)] for number in range(users))
    records = (
        (MEMBERSHIPS.name, user_id(number).encode(), MEMBERSHIPS.encode(((LEASE, tuple(groups)),)))
        for number, groups in enumerate(own)
    )
    return State.load(state.position, [*state.records(), *records])


@asynccontextmanager
async def stores(
    folder: Path,
    users: int,
    nodes: int,
    amended: Callable[[State], State] = lambda state: state,
    **tables: Any,
) -> AsyncIterator[Stores]:
    """`amended` and `tables` are as in `ClusterUnderTest.make`.

    A single node has the CPU weight of its systemd unit. Three would then take the cores from the services.
    """

    def make() -> ClusterUnderTest:
        def all_of(state: State) -> State:
            return amended(_with_memberships(state, users))

        return ClusterUnderTest.make(folder / "cluster", users, nodes, amended=all_of, has_tail=True, **tables)

    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        ldap = stack.enter_context(closing(await asyncio.to_thread(Directory, folder / "ldap", users, has_groups=True)))
        cluster = await asyncio.to_thread(make)
        cluster.in_sessions = nodes == 1
        began = time.monotonic()
        await enter(cluster_under_test.running(cluster))
        start_s, endpoints = time.monotonic() - began, tuple(cluster.endpoints.values())
        operator = await enter(
            InternalClient(replace(profile_of(cluster, agent.MACHINE), endpoints=endpoints), timeout_s=30.0)
        )
        await agent.until_upgraded(operator)
        await operator.replace_rules(RULES, (await operator.get_rules()).revision)
        for name in UNMATCHED:
            await operator.add_user(name)
        with stage_client_files(folder / "connector", "connector") as made:
            answer = await operator.add_client("connector", [ROLE_CONNECTOR], made.request)
            made.finish(answer.certificate_chain, answer.root_certificate, endpoints)
        connector = await enter(InternalClient(load_profile(folder / "connector" / "client.toml"), timeout_s=30.0))
        yield Stores(cluster, ldap, users, operator, connector, start_s)


@asynccontextmanager
async def services(site: Stores, **backups: int) -> AsyncIterator[Services]:
    """Run the services from the end of the first backup. `backups` has options of that table."""
    program("haproxy", "haproxy")
    cluster, (port,), secret = site.cluster, free_ports(1), secrets.token_hex(16)
    (cluster.directory / "backups").mkdir(mode=0o700)
    epoch = (await site.connector.acquire_lease(LEASE, 3600)).epoch
    await asyncio.to_thread(site.directory.set_display_names, _changed(site.users), "Another name")
    async with AsyncExitStack() as stack:
        mail = stack.enter_context(socket.socket())
        mail.bind((LOOPBACK, 0))  # it refuses connections, and no other program can take its port
        relay = {"host": LOOPBACK, "port": mail.getsockname()[1], "tls": "none"}
        tables = {
            "organization": {"name": "Example"},
            "web": {"address": f"https://localhost:{port}", "certificate_file": "secret:web", "key": "secret:web-key"},
            "portal": {},
            "console": {},
            "directory": site.directory.table,
            "mail": {"sender": "mfa@example.org", "server": relay},
            "backups": {"directory": str(cluster.directory / "backups"), **backups},
            "applications": {"bench": organization.APPLICATIONS["bench"]},
        }
        stored = site.directory.secrets | {"bench": secret.encode()}
        stored |= dict.fromkeys(("web", "web-key"), new_key_file("localhost", datetime.now(UTC)))
        options = {"haproxy": True, "web_listen": [f"{LOOPBACK}:{port}"], "backup_folders": [str(cluster.directory)]}
        machine = await stack.enter_async_context(agent.running(cluster, tables, stored, **options))
        assert machine.programs().keys() == PROGRAMS, f"these programs run: {sorted(machine.programs())}"
        async with httpx.AsyncClient(base_url=f"https://localhost:{port}", verify=False, timeout=READY_S) as browser:
            for path in ("/", "/console") * 20:  # so that they load what they need for requests
                (await browser.get(path, follow_redirects=True)).raise_for_status()
        vpn = callers.by_radius(IdleUsers(site.users), machine.radius_port, secret, password=True)
        sign_in = await stack.enter_async_context(vpn)
        await front_ends.until_leader_is_known([sign_in])
        await until_logged(cluster, "backup_written", 1)
        yield Services(site, machine, sign_in, epoch)


async def until_logged(cluster: ClusterUnderTest, event: str, times: int) -> None:
    async with asyncio.timeout(organization.SYNCHRONIZED_S):
        while cluster.log_count(event) < times:  # noqa: ASYNC110 - other processes
            await asyncio.sleep(1.0)
