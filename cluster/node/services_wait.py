"""Keeps a starting container's /readyz at 503 until its agent has started the services that listen on ports.

The platform sends browsers and gateways to every container that is ready. It also sends gRPC calls only to those. So
the wait is short and happens once: a service that hangs or fails later never takes the node out of service.
"""

from pathlib import Path
from typing import Final

from cluster.state.core.context import Reads
from cluster.state.site.declarations import SERVICES
from cluster.state.site.machines import services_of
from cluster.state.site.records import MACHINES, NEEDS
from watchword.paths import exists

WAIT_S: Final = 30.0
_LISTENING: Final = frozenset(
    name for name, service in SERVICES.items() if service.command in {"radius", "ldap", "web"}
)


def has_listening_services(reads: Reads, machine: str) -> bool:
    """Whether the machine runs RADIUS, the LDAP proxy or web pages. Before its agent has enrolled, the site decides."""
    if reads.read(MACHINES, machine.encode()) is None:
        return any(reads.read_packed(NEEDS, service.encode()) for service in _LISTENING)
    return not _LISTENING.isdisjoint(services_of(reads, machine))


class ServicesWait:
    """Tracks the wait of one start. The agent removes `mark` when it has started the services; None means no wait."""

    def __init__(self, mark: Path | None, machine: str) -> None:
        self._mark = mark
        self._machine = machine
        self._deadline_s: float | None = None
        self.is_over = mark is None

    def update(self, reads: Reads, now_s: float) -> None:
        """End the wait if nothing is left to wait for. Call this only while the node serves; that starts the time."""
        if self.is_over or self._mark is None:
            return
        if self._deadline_s is None:
            self._deadline_s = now_s + WAIT_S
        is_starting = exists(self._mark) and has_listening_services(reads, self._machine)
        self.is_over = not is_starting or now_s >= self._deadline_s
