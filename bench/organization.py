"""What most organizations run: a synchronized directory, and an agent with RADIUS, SAML and OpenID Connect."""

import asyncio
import secrets
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, closing
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

from bench import agent, browsers, callers
from bench.cluster_under_test import ClusterUnderTest
from bench.directory import Directory, SlowRelay
from bench.population import LEASE, IdleUsers
from bench.ports import LOOPBACK, free_ports
from bench.stream import profile_of
from connectors.directory.run_state import Memory, unpack_memory
from frontends.web.signing import new_key_file
from tests.support.debian_packages import program
from watchword.internal_client import InternalClient

SYNCHRONIZED_S = 1_800.0
APPLICATIONS: dict[str, dict[str, Any]] = {
    "bench": {"kind": "radius", "addresses": [callers.VPN_ADDRESS], "secret": "secret:bench", "password": "ldap"},
    "codes": {"kind": "radius", "addresses": [LOOPBACK], "secret": "secret:codes", "password": "passcode"},
    **browsers.APPLICATIONS,
}
# The addresses of VPN gateways, by their `on_unavailable`.
GATEWAYS = {"silent": callers.VPN_ADDRESS, "reject": "127.0.0.3", "accept": "127.0.0.4"}
APPLICATIONS |= {
    name: APPLICATIONS["bench"] | {"addresses": [GATEWAYS[name]], "secret": f"secret:{name}", "on_unavailable": name}
    for name in ("reject", "accept")
}


@dataclass(frozen=True, slots=True)
class Organization:
    """`sign_ins` has a load generator for each kind of sign-in."""

    sign_ins: dict[str, callers.SignIn]
    machine: agent.Agent
    directory: Directory
    operator: InternalClient
    users: int
    secret: str  # of all applications
    relay: SlowRelay | None
    browsers: browsers.Browsers


@asynccontextmanager
async def running(
    cluster: ClusterUnderTest,
    users: int,
    plain_ldap: bool = False,
    *,
    relayed: bool = False,
    has_sessions: bool = False,
) -> AsyncIterator[Organization]:
    """Run the services from the end of the first synchronization. Later ones happen only on request.

    `relayed`: they reach the directory through a relay that can delay its answers. `has_sessions` adds applications
    with single sign-on.
    """
    program("haproxy", "haproxy")
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        ldap = stack.enter_context(closing(await asyncio.to_thread(Directory, cluster.directory / "ldap", users)))
        (port,), secret, people = free_ports(1), secrets.token_hex(32), IdleUsers(users)
        web = {"address": f"https://localhost:{port}", "certificate_file": "secret:web", "key": "secret:web-key"}
        tables: dict[str, Any] = {
            "web": web | {"posts_per_second": 1_000},  # one application's server makes all token requests
            "directory": ldap.table | {"interval_s": 86_400, "full_interval_s": 86_400},
            "applications": APPLICATIONS | (browsers.WITH_SESSIONS if has_sessions else {}),
        }
        if plain_ldap:
            tables["directory"] |= {"servers": [ldap.plain], "allow_plain": True}
        if relay := await enter(ldap.slow_relay()) if relayed else None:
            tables["directory"] |= {"servers": [relay.url]}
        stored = ldap.secrets | dict.fromkeys(("bench", "codes", "wiki", "reject", "accept"), secret.encode())
        stored |= dict.fromkeys(("web", "web-key"), new_key_file("localhost", datetime.now(UTC)))
        machine = await enter(agent.running(cluster, tables, stored, haproxy=True, web_listen=[f"{LOOPBACK}:{port}"]))
        profile = replace(profile_of(cluster, agent.MACHINE), endpoints=tuple(cluster.endpoints.values()))
        operator = await enter(InternalClient(profile, timeout_s=30.0))
        first = await synchronized(operator, 0)
        assert (first.people, first.problems) == (users, 0), f"the first synchronization is incomplete: {first}"
        pages = browsers.Browsers(people, port, secret)
        sign_ins = {
            "code": await enter(callers.by_radius(people, machine.radius_port, secret)),
            "password-and-code": await enter(callers.by_radius(people, machine.radius_port, secret, password=True)),
            "saml": pages.by_saml,
            "oidc": pages.by_oidc,
        }
        yield Organization(sign_ins, machine, ldap, operator, users, secret, relay, pages)


async def synchronized(operator: InternalClient, after_ms: float) -> Memory:
    """Wait for the end of a comparison of all users that began after this time. Raises TimeoutError."""
    async with asyncio.timeout(SYNCHRONIZED_S):
        while True:
            connector = await operator.get_connector(LEASE)
            if connector and (memory := unpack_memory(connector.memory)).full_ms > after_ms:
                return memory
            await asyncio.sleep(1.0)
