"""A container's peers and files, as its environment determines them.

DATA/watchword/node, agent, tmp              on the volume, which may have any mode and a lost+found
RUNTIME/kek.key, RUNTIME/next-kek.key        private copies of the platform's secrets, which others may read
RUNTIME/former-ID.key                        a key that the platform's secret no longer has
RUNTIME/operator/client.toml                 the profile of root@NAME, made anew at each start
RUNTIME/control                              the marks through which commands direct `watchword container`
"""

import socket
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from cluster.state.core.names import NODE_NAME, PORT_MAX, Address, is_ip_address, parse_address
from watchword.errors import InvalidArgument

CONTAINER_DATA: Final = Path("/data")
CONTAINER_RUNTIME: Final = Path("/dev/shm/watchword")  # noqa: S108 - a container has its own
CLIENT_PORT: Final = 7400
PEERS_PORT_OFFSET: Final = 4  # containers ask each other at the port for clients plus this
POLL_S: Final = 0.2
_TRUE: Final = frozenset({"1", "true", "t", "yes", "y", "on"})  # as the command line reads a variable


def name_of(peer: Address) -> str:
    """The name of a peer's node and machine: the first label of its host name."""
    return peer.host if is_ip_address(peer.host) else peer.host.partition(".")[0]


def peers_in(text: str) -> tuple[Address, ...]:
    """Raises InvalidArgument."""
    from cluster.state.members.records import MEMBERS_MAX  # every command imports this module, and few need that one

    def make_error(what: str) -> InvalidArgument:
        return InvalidArgument(f"WATCHWORD_PEERS {what}", field="peers", advice="such as node-1,node-2,node-3")

    try:
        words = text.replace(",", " ").split()
        peers = tuple(parse_address(each if ":" in each else f"{each}:{CLIENT_PORT}") for each in words)
        for peer in peers:
            peer.host.encode("idna")
    except ValueError:
        raise make_error("must list HOST or HOST:PORT") from None
    if not 1 <= len(peers) <= MEMBERS_MAX:
        raise make_error(f"must list 1 to {MEMBERS_MAX} containers")
    names = {name_of(each) for each in peers}
    if len(names) < len(peers) or not all(map(NODE_NAME.fullmatch, names)):
        raise make_error("must list host names that differ before their first dot, in at most 64 characters")
    if any(each.port + PEERS_PORT_OFFSET > PORT_MAX for each in peers):
        raise make_error(f"must have ports up to {PORT_MAX - PEERS_PORT_OFFSET}")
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
    """`peers` are the nodes' addresses for clients, and `own` is one of them. `names` go into certificates.

    `web_tls` is the folder with the certificate for browsers. With `ipv6`, the services listen on IPv6 too.
    """

    peers: tuple[Address, ...]
    own: Address
    data: Path
    runtime: Path
    backups: Path | None
    names: tuple[str, ...] = ()
    web_tls: Path | None = None
    ipv6: bool = False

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

    def former_kek(self, kek_id: str) -> Path:
        return self.runtime / f"former-{kek_id}.key"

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

    @property
    def removed(self) -> Path:
        """It exists from the end of a node that `watchword leave` has removed until a command starts another one."""
        return self.control / "removed"

    @property
    def refused(self) -> Path:
        """It says why the node has refused its files, until the secret changes or a command starts the node."""
        return self.control / "refused"

    @property
    def secret_problem(self) -> Path:
        """While the node runs, it says why the mounted secret would not start the next container."""
        return self.control / "secret-problem"

    def stopped_mark(self, unit: str) -> Path:
        return self.control / f"{unit}.stopped"

    def running_marker_path(self, unit: str) -> Path:
        return self.control / f"{unit}.running"


def layout_in(environment: Mapping[str, str]) -> Layout:
    """Raises InvalidArgument."""
    peers = peers_in(environment["WATCHWORD_PEERS"])
    backups = environment.get("WATCHWORD_BACKUPS")
    web_tls = environment.get("WATCHWORD_WEB_TLS_DIR")
    return Layout(
        peers,
        own_peer(peers, environment.get("WATCHWORD_HOST", "")),
        Path(environment.get("WATCHWORD_DATA") or CONTAINER_DATA).absolute(),
        Path(environment.get("WATCHWORD_RUNTIME") or CONTAINER_RUNTIME).absolute(),
        Path(backups).absolute() if backups else None,
        tuple(environment.get("WATCHWORD_CERTIFICATE_NAMES", "").replace(",", " ").split()),
        web_tls=Path(web_tls).absolute() if web_tls else None,
        ipv6=environment.get("WATCHWORD_IPV6", "").strip().lower() in _TRUE,
    )
