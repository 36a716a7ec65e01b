"""A container in the place of an installed machine: where its node, its key and its services are.

DATA/watchword/node, agent, tmp              on the volume, which may have any mode and a lost+found
RUNTIME/kek.key, RUNTIME/next-kek.key        private copies of the platform's secrets, which others may read
RUNTIME/operator/client.toml                 the profile of root@NAME, made anew at each start
RUNTIME/control                              the marks through which commands direct `watchword container`

That process takes the place of systemd. A command marks a unit as `stopped`, and waits until it is no longer marked as
`running`. The first mark ends with the command, so a dropped `kubectl exec` leaves no node stopped.
"""

import os
import socket
import tempfile
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from agent.machine.host import AGENT, CONTAINER_DATA, CONTAINER_RUNTIME, NODE, SYSTEMCTL_S, Host
from agent.machine.interrupts import interruptible
from cluster.state.core.names import NODE_NAME, PORT_MAX, Address, is_ip_address, parse_address
from cluster.state.members.records import MEMBERS_MAX
from watchword.errors import FailedPrecondition, InvalidArgument

CLIENT_PORT: Final = 7400
PEERS_PORT_OFFSET: Final = 4  # containers ask each other at the port for clients plus this
POLL_S: Final = 0.2
START_S: Final = 60.0


def name_of(peer: Address) -> str:
    """The name of a peer's node and machine: the first label of its host name."""
    return peer.host if is_ip_address(peer.host) else peer.host.partition(".")[0]


def peers_in(text: str) -> tuple[Address, ...]:
    """Raises InvalidArgument."""

    def wrong(what: str) -> InvalidArgument:
        return InvalidArgument(f"WATCHWORD_PEERS {what}", field="peers", advice="such as node-1,node-2,node-3")

    try:
        words = text.replace(",", " ").split()
        peers = tuple(parse_address(each if ":" in each else f"{each}:{CLIENT_PORT}") for each in words)
        for each in peers:
            each.host.encode("idna")
    except ValueError:
        raise wrong("must list HOST or HOST:PORT") from None
    if not 1 <= len(peers) <= MEMBERS_MAX:
        raise wrong(f"must list 1 to {MEMBERS_MAX} containers")
    names = {name_of(each) for each in peers}
    if len(names) < len(peers) or not all(map(NODE_NAME.fullmatch, names)):
        raise wrong("must list host names that differ before their first dot, in at most 64 characters")
    if any(each.port + PEERS_PORT_OFFSET > PORT_MAX for each in peers):
        raise wrong(f"must have ports up to {PORT_MAX - PEERS_PORT_OFFSET}")
    return peers


def own_peer(peers: tuple[Address, ...], host: str) -> Address:
    """Raises InvalidArgument."""
    wanted = host or socket.gethostname().partition(".")[0]
    for peer in peers:
        if wanted in (name_of(peer), peer.host, str(peer)):
            return peer
    advice = "add it there, or name this container's entry in WATCHWORD_HOST"
    raise InvalidArgument(f"WATCHWORD_PEERS does not list {wanted}", field="host", advice=advice)


@dataclass(frozen=True, slots=True)
class Layout:
    """`peers` are the nodes' addresses for clients, and `own` is one of them. `names` go into certificates."""

    peers: tuple[Address, ...]
    own: Address
    data: Path
    runtime: Path
    backups: Path | None
    names: tuple[str, ...] = ()

    @property
    def home(self) -> Path:
        return self.data / "watchword"

    @property
    def config(self) -> Path:
        """It exists once this container has a node."""
        return self.home / "node" / "watchword.toml"

    @property
    def agent(self) -> Path:
        return self.home / "agent"

    @property
    def kek(self) -> Path:
        return self.runtime / "kek.key"

    @property
    def next_kek(self) -> Path:
        return self.runtime / "next-kek.key"

    @property
    def operator(self) -> Path:
        return self.runtime / "operator"

    @property
    def scratch(self) -> Path:
        return self.home / "tmp"

    @property
    def control(self) -> Path:
        return self.runtime / "control"

    @property
    def left(self) -> Path:
        """It exists from `watchword leave` until the container starts again."""
        return self.control / "left"

    def stopped(self, unit: str) -> Path:
        return self.control / f"{unit}.stopped"

    def running(self, unit: str) -> Path:
        return self.control / f"{unit}.running"


def layout_in(environment: Mapping[str, str]) -> Layout:
    """Raises InvalidArgument."""
    peers, backups = peers_in(environment["WATCHWORD_PEERS"]), environment.get("WATCHWORD_BACKUPS")
    return Layout(
        peers,
        own_peer(peers, environment.get("WATCHWORD_HOST", "")),
        Path(environment.get("WATCHWORD_DATA") or CONTAINER_DATA).absolute(),
        Path(environment.get("WATCHWORD_RUNTIME") or CONTAINER_RUNTIME).absolute(),
        Path(backups).absolute() if backups else None,
        tuple(environment.get("WATCHWORD_CERTIFICATE_NAMES", "").replace(",", " ").split()),
    )


@dataclass(frozen=True)
class ContainerHost(Host):
    layout: Layout = field(kw_only=True)
    lock_wait_s = 150.0  # the container holds the lock while it tries to join

    @classmethod
    def of(cls, layout: Layout) -> "ContainerHost":
        return cls(layout.home, layout.own.port, layout=layout)

    @property
    def container(self) -> Layout:
        return self.layout

    @property
    def node(self) -> Path:
        return self.layout.config.parent

    @property
    def agent(self) -> Path:
        return self.layout.agent

    @property
    def etc(self) -> Path:
        return self.layout.home

    @property
    def profile(self) -> Path:
        return self.layout.operator / "client.toml"

    @property
    def kit(self) -> Path:
        return self.layout.runtime / super().kit.name

    @property
    def memory(self) -> Path:
        return self.layout.control

    def trial_drop_in(self, unit: str) -> Path:  # noqa: ARG002 - one mark stands for all units
        return self.layout.home / "rehearsal"

    def begin(self, command: str) -> None:
        """A new node waits until the command starts it."""
        super().begin(command)
        for unit in (AGENT, NODE):
            self.systemctl("stop", unit)

    def check_installed(self) -> None:
        _wait(self.layout.control.exists, START_S, "`watchword container` is not running in this container")

    def use_scratch(self) -> None:
        if os.environ.get("TMPDIR", "") in {"", str(CONTAINER_RUNTIME.parent)} and self.layout.scratch.exists():
            tempfile.tempdir = str(self.layout.scratch)

    def log_advice(self, unit: str) -> str:  # noqa: ARG002 - all share one log
        return "the container's log has the cause"

    def owner(self) -> tuple[int, int]:
        found = self.layout.home.stat()
        return found.st_uid, found.st_gid

    def name(self) -> str:
        return name_of(self.layout.own)

    def address(self) -> str:
        return self.layout.own.host

    def systemctl(self, *words: str) -> None:
        """Stop or disable a unit. A container has nothing to reload."""
        verb, unit = words[0], words[-1]
        if verb == "disable":
            self.layout.left.touch()
        if verb in {"stop", "disable"}:
            self.layout.stopped(unit).touch()
            _wait(lambda: not self.layout.running(unit).exists(), SYSTEMCTL_S, "the container has not stopped its node")

    def start(self, unit: str) -> None:
        self.layout.stopped(unit).unlink(missing_ok=True)
        _wait(self.layout.running(unit).exists, START_S, "the container has not started its node and services")


@interruptible()
def _wait(condition: Callable[[], bool], seconds: float, problem: str) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise FailedPrecondition(problem, reason="UNIT_FAILED", advice="see the container's log")
        time.sleep(POLL_S)
