"""Says where gateways reach a service that runs in containers, whose own addresses they can't use. It is pure."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from watchword.lookups import host_of
from watchword.v1.cluster_pb2 import GetStatusResponse

_POD_OF_CHART: Final = re.compile(r"(?P<release>[^.]+)-[0-9]+\.(?P=release)(\..+)?")


@dataclass(frozen=True, slots=True)
class PublishedPort:
    """A port that the platform publishes at an address which Watchword can't know.

    `service` is the chart's Service for it. It begins with NAME if the containers aren't named like the chart's pods.
    """

    protocol: str
    port: int
    service: str


def find_published_port(kind: str, servers: Sequence[str], status: GetStatusResponse) -> PublishedPort | None:
    """Return None if gateways can use `servers`: those are installed machines, or have a `host` in agent.toml."""
    if not status.node.in_container:
        return None
    container_hosts = {host_of(node.address) for node in (status.node, *status.peers)}
    internal = next((server for server in servers if host_of(server) in container_hosts), None)
    if internal is None:
        return None
    pod = _POD_OF_CHART.fullmatch(host_of(internal))
    release = pod["release"] if pod else "NAME"
    port = int(internal.rpartition(":")[2])
    return PublishedPort("UDP" if kind == "radius" else "TCP", port, f"{release}-sign-in")
