"""What the LDAP proxy adds to a search. Searches at OpenLDAP and at the proxy alternate, both over TLS.

The proxy runs in a process of its own.
"""

import asyncio
import time
from contextlib import ExitStack, closing
from pathlib import Path

from bench.figures import median
from connectors.ldap import Scope, Session, connect_to_directory
from tests.support.end_to_end.running import Cluster, Process, free_ports
from tests.support.ldap_proxy.proxy import SERVICE, write_configuration
from tests.support.radius.openldap import SERVICE_PASSWORD, OpenLdap

SEARCHES = 2_000


def measure(directory: Path) -> dict[str, float]:
    (directory / "slapd").mkdir(parents=True)
    with ExitStack() as stack:
        cluster = stack.enter_context(closing(Cluster.start(directory / "cluster", "--nodes", "1")))
        port = free_ports()
        slapd = stack.enter_context(closing(OpenLdap(directory / "slapd")))
        profile = {"profile": str(cluster.directory / "client.toml")}
        file, ca_file = write_configuration(directory / "proxy", slapd, port, top=profile)
        stack.enter_context(closing(Process("ldap", "--config", str(file)))).says("listening")
        direct, proxied = asyncio.run(_alternate({slapd.tls: slapd.ca_file, f"ldaps://127.0.0.1:{port}": ca_file}))
    return {"direct_ms": direct, "proxied_ms": proxied, "added_ms": proxied - direct}


async def _alternate(servers: dict[str, Path]) -> list[float]:
    """The median time of a search at each server, in milliseconds."""
    first, second = (
        connect_to_directory(url, ca_file=ca, allow_plain=False, timeout_s=30) for url, ca in servers.items()
    )
    async with first as one, second as other:
        times: dict[Session, list[float]] = {one: [], other: []}
        for session in times:
            await session.bind(SERVICE, SERVICE_PASSWORD)
        for _ in range(SEARCHES):
            for session, taken in times.items():
                started = time.perf_counter()
                found = await session.search("dc=example", Scope.SUBTREE, "(uid=alice)", ["cn", "sn"])
                taken.append((time.perf_counter() - started) * 1e3)
                assert len(found) == 1
    return [median(each) for each in times.values()]
