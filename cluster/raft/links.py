"""Connections between the nodes: TCP under mutual TLS 1.3, in the node's event loop.

Each node dials every peer. It sends on the connections that it dialed, and receives on those that it accepted, so two
nodes may dial each other at the same moment. Nothing here blocks. A frame that can't be sent is dropped, and Raft sends
its contents again.
"""

import asyncio
import contextlib
import errno
import socket
import ssl
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from random import Random
from typing import NamedTuple

from structlog.typing import FilteringBoundLogger

from cluster.raft.copy_detection import CopyDetection
from cluster.raft.fence_notice import Notice
from cluster.raft.framing import encode_frame
from cluster.raft.handshake import Introduction
from cluster.raft.peer_connection import IncomingConnection, OutgoingConnection, PeerConnection
from cluster.raft.peer_socket import describe_connection_error, set_socket_options
from cluster.raft.unknown_host_limiter import UnknownHostLimiter


@dataclass(frozen=True, slots=True)
class LinkSettings:
    """The limits of peer connections. Times are in seconds."""

    frame_bytes_max: int = 16 << 20
    send_bytes_max: int = 32 << 20
    unauthenticated_max: int = 64
    unknown_hosts_a_second: float = 20.0
    handshake_timeout_s: float = 5.0
    # A refused connection means that the peer is starting, so retry soon. If there is no response, retry later.
    retry_soon_s: float = 0.3
    retry_late_s: float = 2.0
    # A peer that closes connections sooner than this is rejecting this node. Use the long retry delay for it, even when
    # it connects to this node.
    settled_s: float = 1.0
    # Refusing a peer's frames for `refusing_s` is reported as a problem until none has been refused for
    # `refused_lately_s`.
    refusing_s: float = 3.0
    refused_lately_s: float = 30.0
    # A node that is catching up dials members that were replaced since. So it logs that another member answers at a
    # peer's address only if that lasts this long.
    another_answers_s: float = 30.0
    silence_max_s: float = 6.0
    same_log_line_s: float = 60.0
    # The limit on nodes that have a certificate of this cluster but are not yet listed in this node's state.
    strangers_max: int = 16
    # A process whose last frame is younger than this is alive; frames come about ten times as often.
    alive_s: float = 1.0
    # How long peers must keep reporting another process with this member ID. The connection of a dead process may stay
    # open for a while.
    told_s: float = 3.0
    told_again_s: float = 10.0


class PeerAddress(NamedTuple):
    host: str
    port: int


class _RefusalSeries(NamedTuple):
    """A series of refused frames of one peer: when it began, when the latest one was, and the reason for that."""

    first: float
    last: float
    reason: str


class _SecondProcess(NamedTuple):
    """A process that was refused at `at`, because its member had the connection `first`."""

    host: str
    at: float
    first: IncomingConnection


class Links:
    """All connections of one node, in one event loop."""

    def __init__(
        self,
        *,
        own: Introduction,
        identify: Callable[[bytes], tuple[str, str] | None],
        server_tls: ssl.SSLContext,
        client_tls: ssl.SSLContext,
        resolve: Callable[[str, float], Awaitable[Sequence[str]]],
        receive: Callable[[str, bytes], None],
        connected: Callable[[str], None],
        disconnected: Callable[[str], None],
        random: Random,
        log: FilteringBoundLogger,
        settings: LinkSettings = LinkSettings(),
        was_removed: Callable[[str], bool] = lambda _: False,
        told_of_removal: Callable[[str], None] = lambda _: None,
        told_of_another: Callable[[], None] = lambda: None,
        gone: Callable[[str], None] = lambda _: None,
    ) -> None:
        """Takes callbacks, which run in the event loop.

        `identify(certificate)` returns the cluster id and member id of a node's certificate (DER), or None.
        `resolve(host, timeout_s)` returns a host's IP addresses, or raises OSError.
        `was_removed(member)` tells whether this cluster has removed a member.
        `told_of_removal(peer)`: a peer reports that this node was removed.
        `told_of_another()`: this process is the copy of a running node.
        `gone(peer)`: nothing listens at the peer's address.
        """
        self.own = own
        self.identify = identify
        self.receive = receive
        self.settings = settings
        self.log = log
        self.was_removed = was_removed
        self.told_of_removal = told_of_removal
        self.told_of_failover: Callable[[Notice], None] = lambda _: None  # the node sets this
        self.on_serving_peer: Callable[[], None] = lambda: None  # and this
        self._told_of_another = told_of_another
        self._on_peer_gone = gone
        self._resolve = resolve
        self._copy_detection = CopyDetection(own.member_id, settings.told_s, settings.told_again_s)
        self._strangers: dict[str, PeerAddress] = {}
        self._listed: dict[str, PeerAddress] = {}
        self._server_tls = server_tls
        self._client_tls = client_tls
        self._connected = connected
        self._disconnected = disconnected
        self._random = random
        self._peers: dict[str, PeerAddress] = {}
        self._dialling: dict[str, asyncio.Task[None]] = {}
        self._wake: dict[str, asyncio.Event] = {}
        self._outgoing: dict[str, OutgoingConnection] = {}
        self._incoming: dict[str, IncomingConnection] = {}
        self._unauthenticated: dict[PeerConnection, None] = {}
        self._accepting: asyncio.Task[None] | None = None
        self._greeting: dict[asyncio.Task[None], None] = {}
        self._known_hosts = UnknownHostLimiter(settings.unauthenticated_max, settings.unknown_hosts_a_second)
        self._logged_at: dict[tuple[str, str], float] = {}
        self._refused: dict[str, _RefusalSeries] = {}
        self._second_processes: dict[str, _SecondProcess] = {}
        self._closed = False

    # Called by the node

    def listen(self, listening: socket.socket) -> None:
        """Accept peers on a bound, listening, non-blocking socket; it is closed with the links."""
        assert self._accepting is None, "listens already"
        self._accepting = asyncio.get_running_loop().create_task(self._accept(listening))
        self._accepting.add_done_callback(lambda _: listening.close())  # also if it is cancelled before it starts

    def renew(self, server_tls: ssl.SSLContext, client_tls: ssl.SSLContext, *, distrusted: bool = False) -> None:
        """Use other certificates for new connections. Open ones stay, unless a root certificate is `distrusted` now."""
        self._server_tls = server_tls
        self._client_tls = client_tls
        if distrusted:
            for connection in list(self._unauthenticated):
                connection.end()
            peers = self._peers
            self._connect_to({})  # this also ends the attempts that are under way
            self._connect_to(peers)

    def set_peers(self, peers: Mapping[str, PeerAddress]) -> None:
        """Set the addresses of the other members, by member id, and end the connections to all others.

        A node that has connected stays a peer until it is removed, even if this node's state doesn't list it. A new
        node's first snapshot may be from before its leader joined.
        """
        assert self.own.member_id not in peers, "a node is not its own peer"
        self._listed = dict(peers)
        self._strangers = {
            member_id: address
            for member_id, address in self._peers.items()
            if member_id in self._strangers or member_id in self._incoming
            if member_id not in peers and not self.was_removed(member_id)
        }
        self._connect_to({**self._strangers, **peers})

    def _connect_to(self, peers: Mapping[str, PeerAddress]) -> None:
        """Dial exactly these peers. End the connections to those that have left or have another address."""
        for member_id in [peer for peer in self._peers if peers.get(peer) != self._peers[peer]]:
            self._dialling.pop(member_id).cancel()
            for connections in (self._outgoing, self._incoming):
                if (connection := connections.get(member_id)) is not None:
                    connection.end()
        for member_id, task in list(self._dialling.items()):
            if task.done() and not self._closed:  # by an unexpected error, which must not end the dialing for good
                del self._dialling[member_id]
                reason = "canceled" if task.cancelled() else type(task.exception()).__name__
                self.warn("peer_unreachable", member_id, reason=reason)
        new = [peer for peer in peers if peer not in self._dialling]
        self._peers = dict(peers)
        for member_id in new:
            self._wake[member_id] = asyncio.Event()
            self._dialling[member_id] = asyncio.get_running_loop().create_task(self._dial(member_id))

    def send(self, member_id: str, frame: bytes) -> None:
        """Queue a frame for a peer. It is dropped if there is no connection."""
        connection = self._outgoing.get(member_id)
        if connection is None:
            return
        if not connection.send(encode_frame(frame), self.settings.send_bytes_max):
            self.warn("peer_too_slow", member_id, waiting_bytes_max=self.settings.send_bytes_max)
            connection.end()

    def refuse(self, member_id: str, reason: str) -> None:
        """Log that a frame of that peer was refused, and end the connection on which it came."""
        now = asyncio.get_running_loop().time()
        earlier = self._refused.get(member_id)
        first = now
        if earlier is not None and now - earlier.last < self.settings.refused_lately_s:
            first = earlier.first
        self._refused[member_id] = _RefusalSeries(first, now, reason)
        self.warn("peer_frame_refused", member_id, reason=reason)
        if (connection := self._incoming.get(member_id)) is not None:
            connection.end()

    def list_refused_peers(self) -> dict[str, str]:
        """The peers whose frames are refused repeatedly, and why.

        Single refusals do not count: during a change of members, a new member's frame may arrive before its entry.
        """
        now = asyncio.get_running_loop().time()
        self._refused = {
            member_id: refused
            for member_id, refused in self._refused.items()
            if member_id in self._peers and now - refused.last < self.settings.refused_lately_s
        }
        return {
            member_id: refused.reason
            for member_id, refused in self._refused.items()
            if refused.last - refused.first >= self.settings.refusing_s
        }

    def on_leader_changed(self, leader: str | None) -> None:
        self._copy_detection.leader = leader

    @property
    def client_tls(self) -> ssl.SSLContext:
        return self._client_tls

    @property
    def hosts(self) -> set[str]:
        return {address.host for address in self._peers.values()}

    def is_connected(self, member_id: str) -> bool:
        return member_id in self._outgoing

    def find_incoming_only_host(self, member_id: str) -> str | None:
        """The host from which a peer is connected, if this node's own connection to that peer is not open."""
        incoming = self._incoming.get(member_id)
        return incoming.host if incoming is not None and member_id not in self._outgoing else None

    def find_host_of_copy(self, member_id: str, within_s: float) -> str | None:
        """The host on which a second process of a peer has lately run.

        It counts only if the first one went on sending afterward. Otherwise the peer has merely restarted.
        """
        second = self._second_processes.get(member_id)
        if second is None or second.first.received_at < second.at + self.settings.alive_s:
            return None
        return second.host if asyncio.get_running_loop().time() - second.at < within_s else None

    async def close(self) -> None:
        """End all connections and tasks, without waiting for what is queued."""
        self._closed = True
        tasks = [*self._dialling.values(), *self._greeting]
        if self._accepting is not None:
            tasks.append(self._accepting)
        for task in tasks:
            task.cancel()
        for connection in [*self._outgoing.values(), *self._incoming.values(), *self._unauthenticated]:
            connection.end()
        await asyncio.gather(*tasks, return_exceptions=True)
        for _ in range(3):  # transports let go of their sockets in the next turns of the loop
            await asyncio.sleep(0)

    # Called by the connections

    def admits(self, introduction: Introduction) -> bool:
        """Whether the node that introduces itself is a peer, or becomes one now.

        A node that was offline while others joined does not list them yet, and one of them may need its vote,
        or be the leader that will send it the entries in which they joined.
        """
        member_id = introduction.member_id
        if member_id in self._peers:
            return True
        is_full = len(self._strangers) >= self.settings.strangers_max
        if not introduction.host or not introduction.port or is_full or member_id == self.own.member_id:
            return False
        self.log.info("peer_met", peer=member_id)
        self._strangers[member_id] = PeerAddress(introduction.host, introduction.port)
        self._connect_to({**self._strangers, **self._listed})
        return True

    def has_other_process(self, introduction: Introduction, host: str) -> bool:
        """Whether the member that introduces itself from `host` is already connected by another, live process."""
        other = self._incoming.get(introduction.member_id)
        if other is None or other.session == introduction.session:
            return False
        now = asyncio.get_running_loop().time()
        is_alive = now - other.received_at < self.settings.alive_s
        if is_alive:
            self._second_processes[introduction.member_id] = _SecondProcess(host, now, other)
        return is_alive

    def on_other_process_reported(self, by: str) -> None:
        """A peer reports that another process of this member is connected to it."""
        self.warn("another_process", by, way_out="stop one of the two processes, and never run a copy of a node")
        if self._copy_detection.record_refusal(by, asyncio.get_running_loop().time()):
            self._told_of_another()

    def on_connection_opened(self, connection: PeerConnection, member_id: str) -> None:
        """Start to use a connection whose peer has introduced itself, and was accepted."""
        self._unauthenticated.pop(connection, None)
        if self._closed:
            connection.end()
        elif isinstance(connection, OutgoingConnection):
            self._outgoing[member_id] = connection
            self.log.info("peer_connected", peer=member_id)
            self._connected(member_id)
        elif isinstance(connection, IncomingConnection):
            if (older := self._incoming.get(member_id)) is not None:
                older.end()
            self._incoming[member_id] = connection
            self._known_hosts.add(connection.host)
            self._wake[member_id].set()  # the peer is running: dial it now
            if connection.was_serving:
                self.on_serving_peer()

    def on_connection_ended(self, connection: PeerConnection, member_id: str | None) -> None:
        """Forget a connection that has ended. `member_id` is None if it was never opened."""
        self._unauthenticated.pop(connection, None)
        if member_id is None:
            return
        if self._incoming.get(member_id) is connection:
            del self._incoming[member_id]
        if self._outgoing.get(member_id) is connection:
            del self._outgoing[member_id]
            self.log.info("peer_disconnected", peer=member_id)
            if not self._closed:
                self._disconnected(member_id)

    def warn(self, event: str, about: str, **fields: object) -> None:
        """Log a warning at most once a minute for each event and peer, so that unknown hosts cannot fill the disk."""
        now = asyncio.get_running_loop().time()
        logged_at = self._logged_at.get((event, about))
        if logged_at is not None and now - logged_at < self.settings.same_log_line_s:
            return
        if len(self._logged_at) >= 256:
            self._logged_at = {
                key: at for key, at in self._logged_at.items() if now - at < self.settings.same_log_line_s
            }
            if len(self._logged_at) >= 256:
                return
        self._logged_at[event, about] = now
        self.log.warning(event, peer=about, **fields)

    # Accepting

    async def _accept(self, listening: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                await _wait_until_readable(listening)
                accepted, address = listening.accept()
            except BlockingIOError:
                continue  # the peer has closed the connection already
            except OSError as error:  # for example, no free file descriptor
                self.warn("peer_not_accepted", "", reason=error.strerror)
                await asyncio.sleep(0.1)
                continue
            accepted.setblocking(False)
            host = str(address[0]).removeprefix("::ffff:")  # as an IPv6 socket shows an IPv4 address
            if not self._known_hosts.admits(host, loop.time()):
                accepted.close()
                self.warn(
                    "peer_refused",
                    host,
                    reason="too many connections from unknown hosts; allow only nodes to reach this port",
                )
                continue
            if len(self._greeting) >= self.settings.unauthenticated_max:
                next(iter(self._greeting)).cancel()  # the oldest, since a normal handshake takes milliseconds
            self._start_handshake(accepted, host)

    def _start_handshake(self, accepted: socket.socket, host: str) -> None:
        connection = IncomingConnection(self, host)

        def on_handshake_done(task: asyncio.Task[None]) -> None:  # also if the task is cancelled before it starts
            del self._greeting[task]
            self._unauthenticated.pop(connection, None)
            if not connection.is_open:
                connection.end()
                accepted.close()

        self._unauthenticated[connection] = None
        task = asyncio.get_running_loop().create_task(self._run_handshake(connection, accepted, host))
        self._greeting[task] = None
        task.add_done_callback(on_handshake_done)

    async def _run_handshake(self, connection: IncomingConnection, accepted: socket.socket, host: str) -> None:
        """Do the TLS handshake and the introduction of an accepted connection, within a time limit."""
        loop = asyncio.get_running_loop()
        try:
            set_socket_options(accepted, self.settings.silence_max_s)
            async with asyncio.timeout(self.settings.handshake_timeout_s):
                await loop.connect_accepted_socket(lambda: connection, accepted, ssl=self._server_tls)
                await connection.introduced
        except (OSError, TimeoutError) as error:
            self.warn("peer_refused", host, reason=describe_connection_error(error))

    # Dialing

    async def _dial(self, member_id: str) -> None:
        """Keep one connection to a peer open, until the task is cancelled."""
        loop = asyncio.get_running_loop()
        delay = 0.0
        began = loop.time()
        while True:
            connection = OutgoingConnection(self, member_id)
            delay_max = self.settings.retry_soon_s
            is_flapping = False
            try:
                await self._connect(connection, self._peers[member_id])
                opened_at = loop.time()
                await connection.closed
                if loop.time() - opened_at >= self.settings.settled_s:
                    delay = 0.0
                else:
                    delay_max = self.settings.retry_late_s
                    is_flapping = connection.member_id is not None
            except ConnectionRefusedError:
                self._on_peer_gone(member_id)
            except ssl.SSLError as error:
                connection.refusal = describe_connection_error(error)
            except (OSError, TimeoutError) as error:
                delay_max = self.settings.retry_late_s
                self.warn("peer_unreachable", member_id, reason=describe_connection_error(error))
            finally:
                connection.end()
            if connection.refusal is not None:
                delay_max = self.settings.retry_late_s
                if not connection.another_answered or loop.time() - began >= self.settings.another_answers_s:
                    self.warn("peer_refused", member_id, reason=connection.refusal)
            delay = min(max(delay * 2, 0.04), delay_max)
            self._wake[member_id].clear()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(delay * (0.5 + self._random.random() / 2)):
                    await self._wake[member_id].wait()
                    if is_flapping and delay > self.settings.retry_soon_s:
                        # Both sides refuse each other, so an incoming connection is no reason to retry sooner.
                        await loop.create_future()  # only the timeout ends this

    async def _connect(self, connection: OutgoingConnection, address: PeerAddress) -> None:
        """Connect to the first of the host's IP addresses that answers, and wait for the peer's introduction."""
        loop = asyncio.get_running_loop()
        ip_addresses = await self._resolve(address.host, self.settings.handshake_timeout_s)
        for ip_address in ip_addresses:
            self._known_hosts.add(ip_address)
        async with asyncio.timeout(self.settings.handshake_timeout_s):
            for ip_address in ip_addresses:
                try:
                    transport, _ = await loop.create_connection(
                        lambda: connection, ip_address, address.port, ssl=self._client_tls, server_hostname=address.host
                    )
                    break
                except OSError as error:
                    if ip_address == ip_addresses[-1] or isinstance(error, ssl.SSLError):
                        raise
            connected = transport.get_extra_info("socket")
            if connected is None or connected.fileno() < 0:
                raise ConnectionResetError(errno.ECONNRESET, "the connection was reset right after the TLS handshake")
            set_socket_options(connected, self.settings.silence_max_s)
            await connection.introduced


async def _wait_until_readable(listening: socket.socket) -> None:
    """Wait for a connection to accept. `loop.sock_accept` would lose an accepted socket when it is cancelled."""
    loop = asyncio.get_running_loop()
    readable = asyncio.Event()
    loop.add_reader(listening, readable.set)
    try:
        await readable.wait()
    finally:
        loop.remove_reader(listening)
